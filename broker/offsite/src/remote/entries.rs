//! The entries of the object store in the settings of the cluster. `docs/on_disk.md` describes their JSON.

use std::rc::Rc;

use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::entries::{self, Keys, Unreadable};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_remote::address::Address;
use ringlog_remote::bucket::Error;
use ringlog_remote::collector::Keep;
use ringlog_remote::homes::Announced;
use ringlog_remote::names::{Listed, PointName};
use serde::{Deserialize, Serialize};

pub const DEFAULT_POINT_MS: u64 = 60_000;
pub const DEFAULT_KEEP_MS: u64 = 24 * 60 * 60 * 1000;

/// One of the entries.
pub trait Entry: entries::Entry + Serialize + Clone + PartialEq {
    const KEY: &str;

    /// The entry as this shard knows it. `Ok(None)`: it does not exist.
    fn of(shard: &Shard) -> Result<Option<Self>, Unreadable> {
        Ok(Self::shared(shard)?.map(Rc::unwrap_or_clone))
    }

    /// As [`Entry::of`], without a copy.
    fn shared(shard: &Shard) -> Result<Option<Rc<Self>>, Unreadable> {
        shard.with_entries(ByBroker, |table| table.get(""))
    }

    /// The change that stores an entry, or removes it.
    fn change(value: Option<&Self>) -> (String, Option<String>) {
        (Self::KEY.to_owned(), value.map(|value| serde_json::to_string(value).expect("it is plain data")))
    }
}

macro_rules! keys {
    ($($type:ty => $key:literal,)*) => {
        $(impl Entry for $type {
            const KEY: &str = $key;
        }

        impl entries::Entry for $type {
            const KEYS: Keys = Keys::Exactly($key);

            fn parse(_: &str, text: &str) -> serde_json::Result<Self> {
                serde_json::from_str(text)
            }
        })*
    };
}

keys! {
    Definition => "remote.store",
    LastPoint => "remote.point",
    Restore => "remote.restore",
    Outcome => "remote.outcome",
}

/// Makes these changes, unless the entry differs from `seen`. Only on shard 0.
pub async fn replace<E: Entry>(
    shard: &Shard,
    seen: Option<&E>,
    changes: Vec<(String, Option<String>)>,
) -> Result<(), TopicError> {
    // Compare with the stored text, because a later release may have written more fields.
    let stored = shard.with_settings(ByBroker, |settings| settings.0.get(E::KEY).cloned());
    let is_seen = E::shared(shard)?.as_deref() == seen;
    if is_seen && shard.decider().replace_entries(vec![(E::KEY.to_owned(), stored)], changes).await? {
        Ok(())
    } else {
        Err(TopicError::Config("another request was faster; see `ringlog remote status`".to_owned()))
    }
}

/// The object store of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    pub address: Address,
    pub mode: Mode,
    /// The id of the cluster that has set the store. After `cluster recover` the id differs, and the records
    /// may differ too.
    pub cluster: String,
    /// The folder that the cluster writes to.
    pub home: u64,
    /// The folders of earlier clusters, which this cluster reads, and in which it deletes unused objects.
    pub adopted: Vec<u64>,
    /// Since when the cluster has had this home, in Unix milliseconds.
    pub since_ms: i64,
    pub point_ms: u64,
    pub keep_ms: u64,
    /// Each node's limits for uploads and for reads, in bytes per second. 0: no limit.
    pub rates: [u64; 2],
    /// The store has moved to this address, and no check has found all objects there yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unchecked: bool,
    /// The home and the number of the point that a drill has named by its time. A check takes that point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drilled: Option<(u64, u64)>,
}

/// What a cluster does with its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Active,
    ReadOnly,
    /// The store was unset. The entry stays, so that a node that was offline forgets its remote parts too.
    Off,
}

impl Definition {
    /// The store that the cluster has now.
    pub fn in_use(shard: &Shard) -> Result<Option<Definition>, Unreadable> {
        Ok(Definition::of(shard)?.filter(|definition| definition.mode != Mode::Off))
    }

    /// All folders of the cluster. Its own is the last.
    pub fn homes(&self) -> Vec<u64> {
        self.adopted.iter().copied().chain([self.home]).collect()
    }

    /// A home that the store must have. A cluster that only reads may have none of its own.
    pub fn known_home(&self) -> u64 {
        if self.mode == Mode::Active { self.home } else { self.adopted.last().copied().unwrap_or(0) }
    }

    pub fn keep(&self) -> Keep {
        Keep { ms: self.keep_ms as i64, points: (self.keep_ms / self.point_ms.max(1)) as usize }
    }
}

/// The last restore points of the cluster's home.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastPoint {
    /// The number and the time of the last point that was begun. They are stored before the point is written,
    /// so a point after it comes from another copy of the cluster.
    pub begun: (u64, i64),
    /// The time of the last point that was written.
    pub written_ms: Option<i64>,
    pub exact_ms: Option<i64>,
    /// A message that explains why the last written point is not exact. Empty if it is.
    pub flaw: String,
}

impl LastPoint {
    /// Whether the last point that was begun is not written. It may have failed.
    pub fn is_in_progress(&self) -> bool {
        self.begun.0 > 0 && self.written_ms != Some(self.begun.1)
    }

    /// [`LastPoint::begun`], for the check that no other cluster writes to the home.
    pub fn announced(shard: &Shard) -> Result<Announced, Error> {
        let last = LastPoint::shared(shard).map_err(|error| Error::Unavailable(error.to_string()))?;
        Ok(last.map_or((0, 0), |last| last.begun))
    }
}

/// The restore in progress. Its topics have the setting `remote.restored.from`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    pub address: Address,
    /// The home, the number and the time of the restored point.
    pub point: (u64, u64, i64),
    pub is_exact: bool,
    pub point_bytes: u64,
    /// The name of the only topic, and its new name. `None`: the whole cluster.
    pub topic: Option<(String, String)>,
    /// The store is not the cluster's own, so all records are imported.
    pub is_foreign: bool,
    pub settings: Vec<(String, String)>,
    /// A topic is opened although some of its old segments are missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_gaps: bool,
    /// The topics, groups and users of the point are created.
    pub is_prepared: bool,
}

impl Restore {
    /// Whether the settings still have this restore.
    pub fn goes_on(&self, shard: &Shard) -> bool {
        Restore::shared(shard).is_ok_and(|stored| stored.as_deref() == Some(self))
    }

    pub fn listed(&self) -> Listed<PointName> {
        let (home, number, time_ms) = self.point;
        let name = PointName { home, number, time_ms, is_exact: self.is_exact };
        Listed { name, bytes: self.point_bytes, written_ms: time_ms }
    }
}

/// How the last restore has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The time of its point.
    pub point_ms: i64,
    pub is_exact: bool,
    /// A message about what it has brought. `None`: it was cancelled.
    pub brought: Option<String>,
}

impl Outcome {
    /// The changes that end a restore.
    pub fn end(restore: &Restore, brought: Option<String>) -> Vec<(String, Option<String>)> {
        let outcome = Outcome { point_ms: restore.point.2, is_exact: restore.is_exact, brought };
        vec![Restore::change(None), Outcome::change(Some(&outcome))]
    }
}
