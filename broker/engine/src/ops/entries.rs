//! The entries of gateways in the metadata: texts that all cores of all nodes have. Gateways give them their
//! meaning. Keys are without their prefix here.

use std::rc::Rc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::boxed;
use ringlog_replication::cluster::settings::ROUTING;

use super::access::Allowed;
use super::error::TopicError;
use super::permissions::to;
use crate::shard::entries::{Change, Entry, Keys, Table, Unreadable};
use crate::shard::state::Shard;

/// The keys of the gateways' entries.
pub const KEYS: Keys = Keys::Under(ROUTING);

impl From<Unreadable> for TopicError {
    fn from(error: Unreadable) -> TopicError {
        TopicError::Config(error.to_string())
    }
}

/// Keys and their values. `None`: there is no such entry.
pub type Entries = Vec<(String, Option<String>)>;

/// Waits until this node has the changes of the metadata that any node has confirmed.
#[boxed]
pub async fn catch_up(shard: &Shard) {
    if shard.replicas().is_some() {
        shard.cores().call(HOME_SHARD, async |home: Rc<Shard>| home.decider().catch_up().await).await;
    }
}

/// A number that grows when entries may have changed.
pub fn version(shard: &Shard) -> u64 {
    shard.settings_version()
}

/// Waits until [`version`] grows.
pub fn changed(shard: &Shard) -> impl Future<Output = ()> + use<> {
    shard.settings_changed()
}

/// Brings a table of the gateways' entries up to date, and returns what has changed.
pub fn update<E: Entry>(shard: &Shard, table: &mut Table<E>) -> Vec<Change<E>> {
    assert_eq!(E::KEYS, KEYS, "a gateway reads no other entries");
    shard.update_entries(&mut table.0).into_iter().map(Change::typed).collect()
}

/// Makes all of these changes, and returns when all cores of this node know them. Returns false, and changes
/// nothing, if an entry differs from `seen`.
#[boxed]
pub async fn replace(
    shard: &Shard,
    _: Allowed<to::ChangeEntries>,
    seen: Entries,
    changes: Entries,
) -> Result<bool, TopicError> {
    let stored =
        |all: Entries| all.into_iter().map(|(key, value)| (format!("{ROUTING}{key}"), value)).collect();
    let seen = stored(seen);
    let changes = stored(changes);
    let replace = async move |home: Rc<Shard>| home.decider().replace_entries(seen, changes).await;
    shard.cores().call(HOME_SHARD, replace).await.unwrap_or(Err(TopicError::Stopping))
}
