//! The offsets at which mirrors were promoted, and at which failbacks have cut their topics.
//!
//! Invariant: the offsets of a promotion are stored before its topics accept producers. Tested by
//! `a_promotion_stores_the_offsets_at_which_it_has_ended_the_copy`.

use ringlog_broker_base::limits::{MAX_MIRROR_EVENTS, MAX_MIRROR_HISTORY_BYTES};
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::shard::entries::{Entry, Keys, Table, Unreadable};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{MirrorSpec, MirrorStage, MirrorState, MirroredPartition, MirroredTopic};
use ringlog_reactor::wall_clock_ms;
use ringlog_replication::cluster::settings::SettingChanges;
use serde::{Deserialize, Serialize};

use super::definition::Mirror;

/// A request with this name asks for the history. No mirror can have it.
pub const HISTORY: &str = ".history";
/// The key of an event is this and its number, with ten digits.
const PREFIX: &str = "mirror-history.";

/// The name of a topic. For each partition: the first offset that may differ from the source, and the number
/// of records that were moved into a side file.
pub type TopicOffsets = (String, Vec<(i64, u64)>);

/// The partitions of a topic that were cut before the sites differ. For each: its number, and `differs_at`
/// and `before_source` of its cut.
pub type EarlyCuts = Vec<(usize, Option<i64>, i64)>;

/// A promotion or a failback.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Event {
    mirror: String,
    from: Vec<String>,
    is_failback: bool,
    /// The promotion has waited for all records of the source.
    is_complete: bool,
    at_ms: i64,
    /// The records in side files, also those of the topics that are left out.
    records: u64,
    topics: Vec<TopicOffsets>,
    /// In the order of `topics`, which earlier releases read in its present form.
    early_cuts: Vec<EarlyCuts>,
    /// How many further topics have no room in the entry.
    left_out: usize,
}

impl Entry for Event {
    const KEYS: Keys = Keys::Under(PREFIX);

    fn parse(_: &str, text: &str) -> serde_json::Result<Event> {
        serde_json::from_str(text)
    }
}

/// Logs the offsets at which a mirror ends its failback, or else itself. Returns the changes that store them,
/// and that remove the oldest events.
pub fn record(shard: &Shard, mirror: &Mirror, mut topics: Vec<(TopicOffsets, EarlyCuts)>) -> SettingChanges {
    let is_failback = mirror.stage != MirrorStage::Ending;
    let step = if is_failback { "failback" } else { "promotion" };
    let mut records = 0;
    for ((topic, partitions), _) in &topics {
        let offsets = Vec::from_iter(partitions.iter().map(|(offset, _)| *offset));
        tracing::info!(
            mirror = mirror.name,
            topic,
            ?offsets,
            "{step}: the partitions match the source before these offsets"
        );
        records += partitions.iter().map(|(_, records)| records).sum::<u64>();
    }
    let count = topics.len();
    let mut bytes = 0;
    topics.retain(|topic| {
        bytes += text_of(topic).len() + 1;
        bytes <= MAX_MIRROR_HISTORY_BYTES
    });
    let (topics, early_cuts): (Vec<_>, Vec<_>) = topics.into_iter().unzip();
    let text = text_of(&Event {
        mirror: mirror.name.clone(),
        from: mirror.spec.from.clone(),
        is_failback,
        is_complete: mirror.is_complete,
        at_ms: wall_clock_ms(),
        records,
        left_out: count - topics.len(),
        topics,
        early_cuts,
    });
    shard.with_settings(ByBroker, |settings| {
        let known = Vec::from_iter(settings.under(PREFIX));
        let last = known.iter().filter_map(|(number, _)| number.parse::<u64>().ok()).max().unwrap_or(0);
        let mut bytes = text.len();
        let mut changes = vec![(format!("{PREFIX}{:010}", last + 1), Some(text))];
        for (newer, (number, old)) in known.iter().rev().enumerate() {
            bytes += old.len();
            if newer + 1 >= MAX_MIRROR_EVENTS || bytes > MAX_MIRROR_HISTORY_BYTES {
                changes.push((format!("{PREFIX}{number}"), None));
            }
        }
        changes
    })
}

fn text_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it has only texts and numbers")
}

/// All events, oldest first, in the form that `docs/wire.md` describes.
pub fn describe(shard: &Shard, may_see: &dyn Fn(&str) -> bool) -> Result<Vec<MirrorState>, Unreadable> {
    let events = shard.with_entries(ByBroker, Table::<Event>::all);
    events.into_iter().map(|event| Ok(event?.describe(may_see))).collect()
}

/// Says which records of a partition are in a side file, and which of them the source lacks.
fn note(records: u64, differs_at: Option<i64>, before_source: i64) -> String {
    if records == 0 {
        return String::new();
    }
    let mut parts = vec![format!("{records} records are in a side file")];
    if before_source > 0 {
        parts.push(format!(
            "its first {before_source} offsets are before the start of the source, and are not copied again"
        ));
    }
    parts.extend(differs_at.map(|offset| format!(
        "the sites differ from offset {offset} on: produce only what `ringlog side-file print --from {offset}` prints, which the source lacks"
    )));
    parts.join("; ")
}

impl Event {
    fn describe(&self, may_see: &dyn Fn(&str) -> bool) -> MirrorState {
        let topic = |(index, (name, partitions)): (usize, &TopicOffsets)| {
            let partition = |(number, &(end, records)): (usize, &(i64, u64))| {
                let early = self.early_cuts.get(index).and_then(|all| all.iter().find(|one| one.0 == number));
                let (_, differs_at, before_source) = early.copied().unwrap_or_default();
                let trouble = note(records, differs_at, before_source);
                MirroredPartition { end, source_end: -1, lag_ms: 0, is_stopped: false, trouble }
            };
            MirroredTopic {
                name: name.clone(),
                partitions: partitions.iter().enumerate().map(partition).collect(),
            }
        };
        MirrorState {
            name: self.mirror.clone(),
            spec: MirrorSpec { from: self.from.clone(), ..MirrorSpec::default() },
            stage: if self.is_failback { MirrorStage::Paused } else { MirrorStage::Ending },
            groups: 0,
            problems: Vec::new(),
            waits_for: self.summary(),
            topics: self
                .topics
                .iter()
                .enumerate()
                .filter(|(_, (name, _))| may_see(name))
                .map(topic)
                .collect(),
        }
    }

    fn summary(&self) -> String {
        let Event { mirror, records, left_out, .. } = self;
        let from = self.from.join(",");
        let time = jiff::Timestamp::from_millisecond(self.at_ms).unwrap_or_default();
        let what = match (self.is_failback, records) {
            (false, _) if self.is_complete => {
                "was promoted with all records that its source had; new records begin at these offsets"
                    .to_owned()
            }
            (false, _) => {
                "was promoted; the records that its source has from these offsets on are not here".to_owned()
            }
            (true, 0) => {
                "has failed back, and copies from these offsets on; no record was removed".to_owned()
            }
            (true, _) => format!(
                "has failed back, and copies from these offsets on; {records} records were moved into side files, which `ringlog side-file list --data DIR` shows on the brokers"
            ),
        };
        let more = match left_out {
            0 => String::new(),
            count => format!("; {count} more topics are only in the log of the controller"),
        };
        format!("{time:.3}: mirror {mirror} of {from} {what}{more}")
    }
}
