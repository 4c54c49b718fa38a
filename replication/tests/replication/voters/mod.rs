//! A simulation of voters, with models of their disks, their logs and their network. Faults are random. A
//! witness checks Raft's five properties.

pub mod disk;
pub mod node;
pub mod witness;
pub mod world;

/// A random number below the bound. It depends only on the seed of the simulation.
pub fn below(bound: u64) -> u64 {
    ringlog_reactor::random_u64() % bound
}

/// True with this probability, in thousandths.
pub fn chance(in_thousand: u64) -> bool {
    below(1_000) < in_thousand
}
