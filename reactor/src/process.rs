//! The id of this process, without a system call for each use.
//!
//! A client checks before each send that it is not a copy in a child process.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// The cached id of this process; zero if it is not known.
static ID: AtomicU32 = AtomicU32::new(0);
/// Whether the fork handler is registered. This is not a `Once`, because a child could inherit a `Once` that
/// another thread has locked. A second handler does no harm.
static HAS_HANDLER: AtomicBool = AtomicBool::new(false);

/// The result of [`std::process::id`], also after `fork`.
#[inline]
pub fn process_id() -> u32 {
    match ID.load(Ordering::Relaxed) {
        0 => look_up(),
        id => id,
    }
}

#[cold]
fn look_up() -> u32 {
    let id = std::process::id();
    // SAFETY: `forget` only stores into an atomic, which is allowed in the child of a process with threads.
    if HAS_HANDLER.load(Ordering::SeqCst) || unsafe { libc::pthread_atfork(None, None, Some(forget)) } == 0 {
        HAS_HANDLER.store(true, Ordering::SeqCst);
        ID.store(id, Ordering::SeqCst);
    }
    id
}

extern "C" fn forget() {
    ID.store(0, Ordering::SeqCst);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_has_its_own_id() {
        assert_eq!([process_id(), process_id()], [std::process::id(); 2]);
        let mut status = -1;
        // SAFETY: the child takes no lock and allocates nothing before it ends. `status` is a valid place.
        unsafe {
            match libc::fork() {
                0 => libc::_exit(i32::from(process_id() != std::process::id())),
                child => assert_eq!(libc::waitpid(child, &raw mut status, 0), child),
            }
        }
        assert_eq!(status, 0);
    }
}
