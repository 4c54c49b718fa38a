//! Logs in an object store, restore points, and restores. The crate `ringlog_remote` has the formats and the
//! calls; this folder decides what is uploaded, and when.
//!
//! The store, its last point and a restore are `entries` in the settings of the cluster. Each shard follows
//! them (`registry`, `tasks`), uploads the logs that it leads (`uploads`), and moves their start
//! (`retention`). One node (`supervisor`) writes the restore points (`points`): it asks all shards
//! (`requests`) for their share (`drafts`, `journaling`). That node also deletes unused objects, and leads a
//! restore (`preparation`), for which each shard imports its partitions (`importing`). Before that,
//! `restores` opens the store (`source`), finds the point (`choice`, `history`), and waits for the cluster
//! that has it (`takeover`). Operators reach all of this through `administration` and `status`, and other
//! operations through `backup`.
//!
//! Before an unclean election, a replica gets what the store has (`elections`, `replica_jobs`, `filling`,
//! `stored_log`). Other losses on the disks are in `recovered`, `corruption` and `absences`.
//!
//! Invariant: no producer and no local read waits for the store. Tested by
//! `an_outage_delays_no_producer_and_no_local_reader`.

mod absences;
pub mod administration;
mod backup;
mod checking;
mod choice;
mod corruption;
pub mod drafts;
pub mod elections;
mod entries;
mod filling;
mod history;
mod importing;
mod journaling;
mod messages;
mod points;
mod preparation;
mod recovered;
pub mod registry;
pub mod replica_jobs;
pub mod requests;
mod restores;
mod retention;
mod source;
pub mod status;
mod stored_log;
mod stores;
mod supervisor;
mod takeover;
mod tasks;
mod uploads;
