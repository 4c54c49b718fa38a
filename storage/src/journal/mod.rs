//! The journal of a shard: a batch becomes an `entry` in one of the `frames`, which are in log `memory`.
//! The `commit` task writes them to the `files`.

pub(crate) mod commit;
pub(crate) mod committer;
pub(crate) mod entry;
pub(crate) mod files;
pub(crate) mod frames;
pub(crate) mod memory;
