//! Queues on the command line: `consume --queue`, `ringlog queue`, and their part of `ringlog group`.

pub mod dead;
pub mod description;
pub mod program;
pub mod worker;
