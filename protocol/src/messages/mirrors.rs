//! Mirrors: copies of the topics of another cluster, with the same offsets. These messages need version 9.

use rkyv::{Archive, Deserialize, Serialize};

/// The body of `Mirror`.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirrorRequest {
    /// The name of the mirror. Empty to describe all mirrors.
    pub name: String,
    /// What to do.
    pub action: MirrorAction,
}

/// What to do with a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum MirrorAction {
    /// Changes nothing.
    Describe,
    /// Begins a mirror.
    Create(MirrorSpec),
    /// Changes the settings of the mirror.
    Alter(MirrorSpec),
    /// The mirror copies nothing until `Resume`.
    Pause,
    /// The mirror copies again, and a promotion that still waits is cancelled.
    Resume,
    /// The mirror ends when it has copied everything and its source gets no new records. Its topics then
    /// accept producers.
    Promote,
    /// The mirror ends at once, with the records that it has copied.
    PromoteNow,
}

/// The settings of a mirror.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirrorSpec {
    /// Addresses of the source for Kafka's clients, as `HOST:PORT`.
    pub from: Vec<String>,
    /// A regular expression for the whole names of the topics.
    pub topics: String,
    /// A regular expression for the groups whose offsets are copied. Empty: none.
    pub groups: String,
    /// The name of the file with the settings for TLS and SASL, on each node. Empty: there is none.
    pub properties: String,
    /// Whether ACLs are copied.
    pub copies_acls: bool,
    /// Settings that the topics get instead of those of the source.
    pub settings: Vec<(String, String)>,
}

/// The stage of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[repr(u8)]
pub enum MirrorStage {
    /// The mirror copies.
    Running,
    /// The mirror copies nothing.
    Paused,
    /// The mirror copies the rest, and waits until the source gets no new records.
    Promoting,
    /// The mirror copies nothing any more, and its topics are about to accept producers.
    Ending,
}

impl MirrorStage {
    /// The name of the stage, for display.
    pub fn word(self) -> &'static str {
        match self {
            MirrorStage::Running => "running",
            MirrorStage::Paused => "paused",
            MirrorStage::Promoting => "promoting",
            MirrorStage::Ending => "ending",
        }
    }
}

/// The reply to `Mirror`. After a change it is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirrorReply {
    /// The mirrors that were asked for.
    pub mirrors: Vec<MirrorState>,
}

/// A mirror and its progress.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirrorState {
    /// The mirror's name.
    pub name: String,
    /// The mirror's settings.
    pub spec: MirrorSpec,
    /// The mirror's stage.
    pub stage: MirrorStage,
    /// The number of groups whose offsets the mirror copies.
    pub groups: u32,
    /// Human-readable messages about what does not work.
    pub problems: Vec<String>,
    /// A human-readable message about what a promotion waits for. Empty if there is no promotion.
    pub waits_for: String,
    /// The mirror's topics that the client may describe.
    pub topics: Vec<MirroredTopic>,
}

/// A topic of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirroredTopic {
    /// The topic's name.
    pub name: String,
    /// The topic's partitions, in the order of their numbers.
    pub partitions: Vec<MirroredPartition>,
}

impl MirroredTopic {
    /// The number of offsets that the copy lacked when the source last answered. `None`: not all ends are
    /// known.
    pub fn lag(&self) -> Option<i64> {
        let lag = |one: &MirroredPartition| {
            (one.end >= 0 && one.source_end >= 0).then(|| (one.source_end - one.end).max(0))
        };
        self.partitions.iter().try_fold(0_i64, |sum, one| Some(sum.saturating_add(lag(one)?)))
    }
}

/// A partition of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct MirroredPartition {
    /// The end of the copy; -1 if its leader has not answered.
    pub end: i64,
    /// The end at the source when it last answered; -1 if it has not.
    pub source_end: i64,
    /// For how long the copy has lacked records, or has had no answer from the source.
    pub lag_ms: u64,
    /// Copying has stopped, because the source differs from the copy.
    pub is_stopped: bool,
    /// A human-readable reason why the partition has stopped, or does not copy now. Usually empty.
    pub trouble: String,
}
