//! The coordinators of consumer groups and transactions, for the clients of all protocols.
//!
//! The path of a commit, on the core that has its group, up to the operation that appends all batches:
//! `Coordinators::ready`, `commit_in_place`, `admit_commit`, `batch_of`, `StateLog::append_in_place`,
//! `produce`. And back, from the acknowledgement of the batch: `PendingCommits::acked`, `end`, `stored`,
//! `CommitSink::committed`. From another core, a commit takes the general path: `offsets::commit`.

pub mod groups;
pub mod offsets;
pub mod registry;
pub mod state_machine;
pub mod topic_id;
pub mod transactions;
