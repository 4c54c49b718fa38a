//! The object store of a cluster, its restore points, and restores. These messages need version 10.

use rkyv::{Archive, Deserialize, Serialize};

/// The body of `Remote`: what to do.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum RemoteRequest {
    /// Changes nothing, and does not ask the store. The reply has a `status`. After a restore, it has
    /// that one's point in `points`, and in `notes` what it has brought, unless it was cancelled.
    Describe,
    /// Gives the cluster a store, or changes its settings. The reply has `notes`, or `waits`.
    Set(RemoteSpec),
    /// Ends the uploads and the restore points. The store stays as it is.
    Unset,
    /// Lists the restore points of the cluster's store, or of the given store. The reply has `points`,
    /// and in `notes` the cluster of each.
    ListPoints(Option<StoreAddress>),
    /// Makes a restore point now. The reply has it in `points`, and in `notes` why it is not exact.
    MakePoint,
    /// Begins a restore. The reply has its point in `points` and `notes`, of which the first says what it
    /// brings. Or it has `waits`.
    Restore(RestoreSpec),
    /// Ends a restore, and deletes the topics that it has not finished.
    CancelRestore,
    /// Begins to check the newest restore point, unless this broker is already running a check. With `true`,
    /// all records are read.
    BeginCheck(bool),
    /// Asks this broker for its last check. The reply has a `check`, as for `BeginCheck`.
    DescribeCheck,
}

/// Where an object store is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct StoreAddress {
    /// `s3://BUCKET/PREFIX` or `file:///DIRECTORY`.
    pub url: String,
    /// The server, if it is not that of AWS. Otherwise empty.
    pub endpoint: String,
    /// The region of the store. Empty for the default.
    pub region: String,
}

/// The settings of an object store. In a request, `None` keeps a setting, or gives it its default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemoteSpec {
    /// Where the store is.
    pub address: Option<StoreAddress>,
    /// The time between two restore points.
    pub point_ms: Option<u64>,
    /// How long a restore point is kept.
    pub keep_ms: Option<u64>,
    /// The most bytes of segments that each node may upload per second; 0 for no limit.
    pub copy_rate: Option<u64>,
    /// The bytes a second that each node may read; 0 for no limit.
    pub fetch_rate: Option<u64>,
    /// Skips the wait that verifies that an earlier cluster at this address has stopped.
    pub is_urgent: bool,
}

/// What to restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RestoreSpec {
    /// The store. `None`: the cluster's own store.
    pub from: Option<StoreAddress>,
    /// The one topic to restore. `None` restores the whole cluster.
    pub topic: Option<String>,
    /// A new name for the restored topic.
    pub new_name: Option<String>,
    /// The point must be from this time or before it, in Unix milliseconds.
    pub at_ms: Option<i64>,
    /// Whether a restore point that is not exact may be used, and old segments may be missing.
    pub takes_partial: bool,
    /// The cluster only reads the store, now and later.
    pub is_drill: bool,
    /// Takes the store over at once, even if the old cluster still runs.
    pub is_urgent: bool,
    /// Settings that the topics get instead of their old ones.
    pub settings: Vec<(String, String)>,
}

/// The reply to `Remote`. The documentation of each request names the fields that it fills.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemoteReply {
    /// The state of the store and of the topics.
    pub status: RemoteStatus,
    /// Restore points, oldest first.
    pub points: Vec<RestorePoint>,
    /// Human-readable notes for the operator.
    pub notes: Vec<String>,
    /// Set if nothing was done, because another cluster may still write to the store. It has the time of that
    /// cluster's last restore point, and the milliseconds until the client should ask again.
    pub waits: Option<(i64, u64)>,
    /// The progress of a check.
    pub check: Option<RemoteCheck>,
}

/// A restore point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RestorePoint {
    /// When the point began, in Unix milliseconds. It has what was on stable storage then.
    pub time_ms: i64,
    /// All partitions took part, and each transaction is whole.
    pub is_exact: bool,
}

/// The state of a cluster's object store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemoteStatus {
    /// The store's settings. The address is `None` if the cluster has no store.
    pub spec: RemoteSpec,
    /// The cluster only reads the store, after a drill.
    pub is_read_only: bool,
    /// The time of the newest restore point, in Unix milliseconds.
    pub point_ms: Option<i64>,
    /// The time of the newest exact restore point.
    pub exact_point_ms: Option<i64>,
    /// Human-readable messages about what does not work.
    pub problems: Vec<String>,
    /// The topics that the client may describe.
    pub topics: Vec<RemoteTopic>,
    /// The restore that is in progress.
    pub restore: Option<RestoreProgress>,
}

impl RemoteStatus {
    /// Human-readable messages for all problems that need an operator. `now_ms` is in Unix milliseconds.
    pub fn problems_at(&self, now_ms: i64) -> Vec<String> {
        let mut all = self.problems.clone();
        all.extend(self.restore.iter().flat_map(|restore| restore.obstacles.iter().cloned()));
        let makes_points = !self.is_read_only && self.restore.is_none();
        let age_ms =
            self.point_ms.filter(|_| makes_points).map_or(0, |ms| now_ms.saturating_sub(ms).max(0) as u64);
        if age_ms > 3 * self.spec.point_ms.unwrap_or(0) + 10_000 {
            all.push(format!("the newest restore point is {} s old", age_ms / 1000));
        }
        all
    }
}

/// The state of a topic's copy in the object store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemoteTopic {
    /// The topic's name.
    pub name: String,
    /// The topic is copied.
    pub is_copied: bool,
    /// The topic's uploads are paused.
    pub is_paused: bool,
    /// The number of its partitions whose leaders have not reported. The other figures exclude these
    /// partitions.
    pub unknown_partitions: u32,
    /// About how many bytes its segments in the store have.
    pub remote_bytes: u64,
    /// About how many bytes are not in a remote segment yet. The store's journals have these bytes up to the
    /// newest restore point.
    pub waiting_bytes: u64,
    /// The number of offsets that only the store has.
    pub remote_only: u64,
    /// For how long its oldest upload has been due, in milliseconds.
    pub due_ms: u64,
}

impl RemoteTopic {
    /// The state of the topic's uploads as one word, for display.
    pub fn word(&self) -> &'static str {
        match self {
            RemoteTopic { is_copied: false, .. } => "off",
            RemoteTopic { is_paused: true, .. } => "paused",
            RemoteTopic { unknown_partitions: 1.., .. } => "unknown",
            _ => "on",
        }
    }
}

/// The progress of a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RestoreProgress {
    /// The time of its point, in Unix milliseconds.
    pub point_ms: i64,
    /// The number of topics that do not accept clients yet.
    pub topics: u32,
    /// The number of incomplete partitions in these topics.
    pub partitions: u32,
    /// Human-readable messages about what the cluster cannot restore without an operator.
    pub obstacles: Vec<String>,
}

/// The progress and the findings of a check of a restore point.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemoteCheck {
    /// The time of the point, in Unix milliseconds.
    pub point_ms: i64,
    /// The check has ended.
    pub is_over: bool,
    /// Why the check has ended early. Otherwise empty.
    pub failure: String,
    /// The number of partitions in the restore point.
    pub partitions: u64,
    /// The number of partitions that were checked so far.
    pub checked: u64,
    /// The number of objects that the partitions need.
    pub objects: u64,
    /// The bytes of these objects.
    pub bytes: u64,
    /// Human-readable messages for the first faults: data that is missing or corrupt.
    pub faults: Vec<String>,
    /// The number of all faults.
    pub fault_count: u64,
    /// The names of the first objects in the store that Ringlog has not written.
    pub unknown: Vec<String>,
}
