//! `consume --queue`: prints the jobs of a queue, or runs a program for each.

pub mod program;
pub mod worker;
