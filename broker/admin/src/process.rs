//! What the kernel knows about this process. All functions return `None` if there is no `/proc`.

use std::fs;

/// The bytes that the process has read from disks.
pub fn read_bytes() -> Option<u64> {
    number_in("/proc/self/io", "read_bytes:")
}

/// The bytes of memory that the process uses.
pub fn resident_bytes() -> Option<u64> {
    number_in("/proc/self/status", "VmRSS:").map(|kib| kib << 10)
}

/// The process's open files and sockets.
pub fn open_descriptors() -> Option<usize> {
    fs::read_dir("/proc/self/fd").ok().map(Iterator::count)
}

fn number_in(path: &str, key: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}
