//! The feature level of a cluster: one number that determines what its nodes may write and send. It lets
//! nodes of two releases work together while a cluster is upgraded.
//!
//! - **1**: commit ee1e531. The first format of the metadata log, and the packets of
//!   [`Packet`](crate::packet::Packet).
//! - **2**: version 0.2. Listeners by name, snapshots with numbered sections,
//!   [`Command::SetLevel`](crate::cluster::command::Command::SetLevel), users, ACLs, quotas and audit
//!   records.
//! - **3**: queues and scheduled records: the entries of groups, further logs, queue requests, and the
//!   settings of topics for queues.
//! - **4**: the settings of topics that demand schema ids.
//! - **5**: the settings and the goals of the cluster.
//! - **6**: `min.insync.racks` and `leader.racks`, mirrors, readers at followers, and reports of nodes.
//! - **7**: gateways for other protocols: their entries and inner clients, and queues that drop records.
//! - **8**: an object store: the remote parts of logs, restore points and restores.
//!
//! # Invariants
//! - A new kind of entry, a new field of one, and a new rule for applying one need a new level. Until the
//!   cluster has that level, everything is written and applied as before.
//! - The level rises only when each registered node knows the new one and has stored it in its data
//!   directory. So no earlier release ever gets an entry that it cannot read.
//! - The level never falls. A node that does not know it takes part in nothing.
//!
//! Tested by `a_level_has_the_same_kinds_and_sections_as_in_earlier_versions`,
//! `commands_of_earlier_versions_lead_to_the_same_states`,
//! `a_node_goes_back_at_any_time_before_the_level_rises` and
//! `a_new_cluster_has_the_newest_level_and_refuses_earlier_releases`.

use ringlog_reactor::marks::release;

/// The feature level of a cluster: one number that determines what its nodes may write and send.
pub type Level = u8;

/// The feature level of the first release with clusters. A new cluster has it until all its nodes have
/// registered.
pub const FIRST: Level = 1;
/// The feature level that has listeners by name, and snapshots with sections.
pub const SECTIONS: Level = 2;
/// The feature level that has queues.
pub const QUEUES: Level = 3;
/// The feature level at which a topic can demand schema ids.
pub const SCHEMA_IDS: Level = 4;
/// The feature level that has settings and goals of the cluster.
pub const SETTINGS: Level = 5;
/// The feature level that has mirrors, and rules about the racks of a topic.
pub const SITES: Level = 6;
/// The feature level that has gateways for AMQP, MQTT and STOMP.
pub const GATEWAYS: Level = 7;
/// The feature level that has an object store, and restore points.
pub const REMOTE: Level = 8;

/// The newest feature level that this release knows.
pub const NEWEST: Level = REMOTE;

/// The newest feature level that the running software knows. In tests, a simulated machine can have an
/// earlier release.
pub fn newest() -> Level {
    release().unwrap_or(NEWEST)
}

/// The version of the running software.
pub fn software() -> &'static str {
    if newest() == FIRST { "0.1.0" } else { env!("CARGO_PKG_VERSION") }
}
