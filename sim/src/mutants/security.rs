//! Mutants of TLS, logins, access rules and quotas.

use crate::mutant::{Finder, Mutant, mutant};

const LOGIN: &str = "each request has a valid login";
const RULES: &str = "the access rules decide";

/// Those of the broker, and then those of the crate `security`.
pub const MUTANTS: &[Mutant] = &[
    mutant(
        "bytes-lost-at-handover",
        "bytes that arrive with the end of a TLS handshake are dropped",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "close-ends-both-sides",
        "a client that has closed its side of TLS gets no more replies",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant("half-record-for-ever", "half a TLS record has no time limit", "stalled clients are disconnected")
        .found_by(Finder::Broker),
    mutant(
        "plain-peer-taken",
        "a node without TLS is accepted although TLS is required",
        "only nodes get copies",
    )
    .found_by(Finder::Broker),
    mutant(
        "certificate-for-both-ports",
        "a client is accepted as a node if one root is above both CAs",
        "only nodes get copies",
    )
    .found_by(Finder::Broker),
    mutant("refused-renewal-taken", "a certificate that clients refuse replaces a good one", "7 liveness")
        .found_by(Finder::Broker),
    mutant("chain-not-verified", "a chain with an unfit intermediate replaces a good one", "7 liveness")
        .found_by(Finder::Broker),
    mutant("first-call-warned-of", "the first start of a cluster logs a warning", "a normal start is quiet")
        .found_by(Finder::Broker),
    mutant("only-first-certificate-counts", "an intermediate expires without a warning", "7 liveness")
        .found_by(Finder::Broker),
    mutant(
        "silent-during-recovery",
        "an emptied first node founds a cluster while its members recover",
        "1 acked",
    )
    .found_by(Finder::Broker),
    mutant("served-before-login", "a client is served without the required login", LOGIN)
        .found_by(Finder::Broker),
    mutant("certificate-replaces-login", "a certificate is enough where a password is required too", LOGIN)
        .found_by(Finder::Broker),
    mutant("listeners-lost-at-founding", "a new cluster does not know the further listeners", "7 liveness")
        .found_by(Finder::Broker),
    mutant("any-proxy-trusted", "any client can name its own address", RULES).found_by(Finder::Broker),
    mutant("loopback-always-trusted", "a client of a sidecar counts as a program of this machine", LOGIN)
        .found_by(Finder::Broker),
    mutant("guesses-unlimited", "passwords can be tried at any rate", LOGIN).found_by(Finder::Broker),
    mutant("one-queue-of-handshakes", "idle connections end the login of another machine", "7 liveness")
        .found_by(Finder::Broker),
    mutant("one-queue-for-workers", "a login waits for all those of another machine", "7 liveness")
        .found_by(Finder::Broker),
    mutant("refusal-unrecorded", "a refused connection has no audit record", "the audit topic is true")
        .found_by(Finder::Broker),
    mutant("renewal-changes-user", "a client becomes another user when it renews its login", LOGIN)
        .found_by(Finder::Broker),
    mutant("renewal-not-reset", "a client of Kafka cannot renew its login", "7 liveness")
        .found_by(Finder::Broker),
    mutant("expired-login-served", "a client of Kafka is served after its login has expired", LOGIN)
        .found_by(Finder::Broker),
    mutant("principal-not-forwarded", "another core takes a user for an anonymous client", RULES)
        .found_by(Finder::Broker),
    mutant("rights-kept", "an open partition keeps its rights when the rules change", RULES)
        .found_by(Finder::Broker),
    mutant("subscription-keeps-rights", "a subscription continues without the right to read", RULES)
        .found_by(Finder::Broker),
    mutant("long-produce-unchecked", "a very long produce request needs no right", RULES)
        .found_by(Finder::Broker),
    mutant("existence-shown", "a client without rights learns whether a topic exists", RULES)
        .found_by(Finder::Broker),
    mutant("unruled-resource-open", "all users may use a resource that has no rule", RULES)
        .found_by(Finder::Broker),
    mutant("snapshot-without-access", "a snapshot of the metadata lacks users, rules and quotas", "1 acked")
        .found_by(Finder::Broker),
    mutant("lone-users-forgotten", "a single node loses its users when it founds a cluster", "1 acked")
        .found_by(Finder::Broker),
    mutant(
        "rate-for-each-core",
        "the connections of a user do not share its quota",
        "quotas hold for a node",
    )
    .found_by(Finder::Broker),
    mutant(
        "throttle-before-answer",
        "the answer waits for the quota, and not the next request",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "quota-without-turns",
        "a connection also waits for what others use after its reply",
        "replies state the whole pause",
    )
    .found_by(Finder::Broker),
    mutant("pause-understated", "a reply states a shorter pause than the next request gets", "2 offset")
        .found_by(Finder::Broker),
    mutant(
        "gone-client-served",
        "a request that waits for a quota is served after its client has gone",
        "2 offset",
    )
    .found_by(Finder::Broker),
    mutant(
        "native-pause-unstated",
        "the bundled client times out while it waits for its quota",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "gone-native-client-served",
        "a batch that waits for a quota is stored after its client has gone",
        "2 offset",
    )
    .found_by(Finder::Broker),
    mutant("audit-before-commit", "a change that has failed is recorded as done", "the audit topic is true")
        .found_by(Finder::Broker),
    mutant("allow-before-deny", "a rule that allows wins over one that denies", RULES)
        .found_by(Finder::Security),
    mutant("deny-implies-describe", "a rule that denies reading also denies describing", RULES)
        .found_by(Finder::Security),
    mutant("prefix-star-is-all", "the prefix `*` matches all names", RULES).found_by(Finder::Security),
    mutant(
        "random-salt-for-unknown",
        "an unknown user gets another salt at each try",
        "user names are secret",
    )
    .found_by(Finder::Security),
    mutant("audience-unchecked", "a token for another audience is accepted", LOGIN)
        .found_by(Finder::Security),
    mutant("hmac-with-public-key", "a token that is signed with the public key is accepted", LOGIN)
        .found_by(Finder::Security),
];
