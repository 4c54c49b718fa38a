//! Memory that was freed but is kept by the allocator.

use std::thread;

use crate::core;

/// Returns freed memory to the system, if the C library supports it. Cores that allocate or free at that time
/// have to wait, for a few milliseconds for each ten megabytes. Does nothing in a simulation, where many
/// machines share the memory.
pub fn give_back_freed() {
    if !core::is_simulated() {
        trim();
    }
}

/// Like [`give_back_freed`], on a thread of its own. A core waits only if it needs the allocator at that
/// time.
pub fn give_back_freed_aside() {
    if !core::is_simulated() {
        // If no thread can start, the memory is returned the next time.
        let _ = thread::Builder::new().name("freed-memory".to_owned()).spawn(trim);
    }
}

fn trim() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the function takes no pointer and can be called at any time from any thread.
    unsafe {
        libc::malloc_trim(0);
    }
}
