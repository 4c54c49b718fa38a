//! Mirrors: copies of the topics of another cluster, with the same offsets. The source is read with Kafka's
//! protocol, so it can be Kafka or Ringlog.
//!
//! A mirror is an entry in the settings of the cluster (`definition`), and its topics name it in their
//! settings. Each shard runs it (`registry`, `tasks`), and copies the partitions that it leads (`fetcher`,
//! `copy`), with their scheduled records (`schedule_fetcher`, `schedule`). Each node copies the offsets and
//! the queues of the groups that it coordinates (`groups`, `queues`). The leader of the quorum creates the
//! topics, copies the ACLs, and ends the mirror (`supervisor`). Further entries have what the logs do not
//! show (`beginnings`, `tombstones`, `history`).
//!
//! Invariant: a copy is a prefix of its source, or has stopped with a reason. A mirror deletes no topic, and
//! cuts a log only in a `failback`. Tested by `a_mirror_stops_when_its_source_differs_and_deletes_nothing`.

mod acls;
pub mod administration;
mod beginnings;
mod copy;
mod definition;
mod failback;
mod fetcher;
mod groups;
mod history;
mod link;
pub mod progress;
mod properties;
mod queues;
pub mod registry;
pub mod reports;
mod schedule;
mod schedule_fetcher;
mod source;
mod supervisor;
mod tail;
mod tasks;
mod tombstones;
mod topic_settings;
mod topics;
