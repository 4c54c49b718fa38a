//! Queues on the command line: `consume --queue`, and their part of `ringlog group`.

pub mod description;
pub mod program;
pub mod worker;
