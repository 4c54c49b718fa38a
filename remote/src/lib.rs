//! Logs and restore points in an object store. `docs/on_disk.md` describes the objects.
//!
//! - [`bucket`] has the calls of a store, [`real`] makes them at S3 or in a directory, and [`simulated`]
//!   in a simulation. [`objects`] adds deadlines, rates and counters.
//! - [`names`], [`pack`] and [`point`] are the formats. The names of the segments are their only list.
//! - [`segments`] finds them, [`reader`] serves consumers, and [`journals`] a restore.
//! - [`homes`] keeps two clusters apart, and [`lineage`] finds their order.
//! - [`collector`] deletes, and [`check`] finds what is missing.
//!
//! This crate knows no cluster and no shard: `broker/offsite` decides what is uploaded, and when.

#![forbid(unsafe_code)]

pub mod address;
pub mod bucket;
pub mod check;
pub mod collector;
pub mod homes;
pub mod journals;
pub mod limits;
pub mod lineage;
pub mod names;
pub mod objects;
mod overlaps;
pub mod pack;
pub mod point;
pub mod reader;
pub mod real;
pub mod segments;
pub mod simulated;
#[cfg(test)]
mod tests;
