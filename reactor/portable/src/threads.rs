//! Starts detached threads.
//!
//! The standard library compiles its whole start of a thread again for each closure. Here it gets only boxes.

use std::{io, thread};

/// Runs `work` on a new thread with this name.
///
/// # Errors
/// If the system cannot start a thread.
pub fn start(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    start_boxed(name, Box::new(work))
}

#[inline(never)]
fn start_boxed(name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
}
