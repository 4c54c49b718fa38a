//! Queues on the command line: `consume --queue`, `ringlog queue`, and their part of `ringlog group`.

pub mod dead;
pub mod description;
mod letters;
pub mod program;
pub mod worker;
