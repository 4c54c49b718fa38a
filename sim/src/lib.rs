//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Runs whole brokers and their clients in a simulation with faults, and checks the results.
//!
//! The seed determines a run. A *plan* is drawn from the seed. A *scenario* for each broker carries out the
//! plan on simulated machines. What the clients saw is the *history*, and the *checkers* look for violations
//! in it. `docs/testing.md` says how to use it and how to read a failure.
//!
//! # Map
//! - `plan`: sizes, lives, workloads and faults of a run. `plans` draws them from the seed, with `random`.
//! - `scenario`: the run itself, with `machines`, `broker`, `faults`, `evidence` and `segments`. `workloads`:
//!   producers, consumers, the administrator, malformed clients, the census and the dump. `context`: what the
//!   workloads of one broker share.
//! - `cluster`: the same for several brokers, with `members`, `sickness` and `incidents`.
//! - `history`, `record`: what clients saw. `check`: one checker for each invariant. `invariant`: their
//!   names.
//! - `controls`: show that every checker can fail. `mutants`: mutants that the tests must find.
//!   `coverage`: rare states.
//! - `run`, `panics`: one run. `swarm`, `tally`: many runs. `cli`, `report`, `log`, `ci`: the commands and
//!   their output. `seeds`: past failures.
#![forbid(unsafe_code)]

mod broker;
mod check;
mod ci;
pub mod cli;
mod cluster;
mod context;
pub mod controls;
mod coverage;
mod evidence;
mod faults;
pub mod history;
mod incidents;
pub mod invariant;
mod log;
mod machines;
mod members;
pub mod mutant;
pub mod mutants;
mod panics;
pub mod plan;
mod plans;
mod random;
pub mod record;
mod report;
pub mod run;
mod scenario;
mod secured;
mod seeds;
mod segments;
mod sickness;
pub mod swarm;
mod tally;
mod workloads;
