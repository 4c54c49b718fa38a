//! Memory that was freed but is kept by the allocator.

use crate::{core, threads};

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
        let _ = threads::start("freed-memory", trim);
    }
}

/// Lets the allocator keep all freed memory of this process. Simulated machines start thousands of times, and
/// the page faults of their fresh buffers would take a quarter of the time.
pub fn keep_freed() {
    #[cfg(target_env = "gnu")]
    for (setting, bytes) in
        [(libc::M_MMAP_THRESHOLD, 32 << 20), (libc::M_TRIM_THRESHOLD, 1 << 30), (libc::M_TOP_PAD, 64 << 20)]
    {
        // SAFETY: the function takes no pointer, and locks the allocator's settings.
        unsafe { libc::mallopt(setting, bytes) };
    }
}

fn trim() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the function takes no pointer and can be called at any time from any thread.
    unsafe {
        libc::malloc_trim(0);
    }
}
