// Linked into the static binary only.
//
// /etc/nsswitch.conf can name modules, such as `resolve` or `myhostname`, which glibc loads to look up a host. They
// need the machine's own glibc, and crash a program that contains another one. So only the two sources that glibc
// has built in are used: /etc/hosts and DNS.
#include <features.h>
#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "a static binary needs glibc 2.34 or newer: earlier versions load even these two sources as modules"
#endif

__attribute__((constructor)) static void use_built_in_sources(void) {
    __nss_configure_lookup("hosts", "files dns");
}
