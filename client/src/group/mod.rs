//! Members of consumer groups: the group shares the partitions of its topics, and remembers up to where it
//! has read.

mod builder;
mod committer;
mod consumer;
pub(crate) mod membership;
mod transactions;

pub use builder::GroupBuilder;
pub use committer::Committer;
pub use consumer::{GroupBatches, GroupConsumer};
pub(crate) use transactions::Rewind;
