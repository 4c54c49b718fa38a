//! The CPUs on which a thread may run.

use std::io;

/// A set of CPUs, one bit for each.
type CpuSet = Vec<u64>;

/// The size of the largest CPU set that is tried, in 64-bit words: enough for 65,536 CPUs.
const MOST_CPU_WORDS: usize = 1024;

/// Binds this thread to one CPU.
pub(crate) fn pin_to_cpu(cpu: usize) -> io::Result<()> {
    let mut set = vec![0; cpu / 64 + 1];
    set[cpu / 64] = 1 << (cpu % 64);
    run_on(&set)
}

/// The CPUs this thread may run on.
pub(crate) fn allowed_cpus() -> io::Result<Vec<usize>> {
    cpus_of(0).map(|set| list(&set))
}

/// The CPUs of the process at its start. The first thread is never pinned.
pub(crate) fn cpus_of_process() -> io::Result<Vec<usize>> {
    cpus_of(std::process::id() as libc::pid_t).map(|set| list(&set))
}

/// Lets this thread run on all CPUs of the process. It may have been started by a pinned thread.
pub(crate) fn unpin() -> io::Result<()> {
    run_on(&cpus_of(std::process::id() as libc::pid_t)?)
}

fn run_on(set: &CpuSet) -> io::Result<()> {
    // SAFETY: `set` is readable for the size given; 0 is the calling thread.
    let result = unsafe { libc::sched_setaffinity(0, size_of_val(&set[..]), set.as_ptr().cast()) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The CPUs of a thread; 0 is the calling one.
fn cpus_of(thread: libc::pid_t) -> io::Result<CpuSet> {
    let mut words = libc::CPU_SETSIZE as usize / 64;
    loop {
        let mut set = vec![0_u64; words];
        // SAFETY: `set` is writable for the size given, and any bits are a value of it.
        if unsafe { libc::sched_getaffinity(thread, size_of_val(&set[..]), set.as_mut_ptr().cast()) } == 0 {
            return Ok(set);
        }
        let error = io::Error::last_os_error();
        // EINVAL: the kernel has more possible CPUs than the set has bits. See sched_setaffinity(2), "Notes".
        if error.raw_os_error() != Some(libc::EINVAL) || words >= MOST_CPU_WORDS {
            return Err(error);
        }
        words *= 2;
    }
}

fn list(set: &CpuSet) -> Vec<usize> {
    (0..set.len() * 64).filter(|cpu| set[cpu / 64] >> (cpu % 64) & 1 != 0).collect()
}
