//! The definition of a mirror, as it is stored in the settings of the cluster.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use regex::Regex;
use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_base::limits::MAX_MIRROR_NAME_BYTES;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::{MIRROR_NAME, check_new, is_of_mirror, partition_config};
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::error::TopicError;
use ringlog_broker_engine::shard::entries::{Entry, Keys, Parsed, Table, Unreadable};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{MirrorSpec, MirrorStage};
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::cluster::settings::{MIRRORS, SettingChanges, mirror_key};
use ringlog_storage::PartitionId;
use serde::{Deserialize, Serialize};

/// The definition of a mirror, as it is stored in the settings of the cluster, in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    #[serde(skip)]
    pub name: String,
    /// Grows with each change of the mirror. The shards then restart it, and their reports name the revision.
    pub revision: u64,
    #[serde(with = "Stage")]
    pub stage: MirrorStage,
    /// The id of the source cluster.
    pub cluster: String,
    #[serde(with = "Spec")]
    pub spec: MirrorSpec,
    /// The offsets of its promotion are in the history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recorded: bool,
    /// Its promotion has waited for all records of the source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_complete: bool,
    /// The failback in progress. The stage is `Paused` then, so that an earlier release copies nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failback: Option<Failback>,
}

/// A failback, which makes topics that have records a prefix of the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failback {
    /// The second stage has begun, which cannot be cancelled.
    pub is_cutting: bool,
    pub topics: Vec<Returning>,
}

/// A topic in a failback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returning {
    pub id: u64,
    /// Its new value of `mirror.source`.
    pub source: String,
    /// No record of it stays.
    pub is_whole: bool,
    /// The cut of each partition. Empty in the first stage.
    pub cuts: Vec<Cut>,
}

/// The result of comparing a partition with the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// The offsets before this one stay.
    pub at: i64,
    /// The end of the log before the cut.
    pub end: i64,
    /// The records from `at` on, which are in a side file.
    pub records: u64,
    /// The offset after the last batch that the source has too, if the cut is before it.
    #[serde(default)]
    pub differs_at: Option<i64>,
    /// How many offsets leave the log and are not copied again, because the source begins after them.
    #[serde(default)]
    pub before_source: i64,
}

impl Failback {
    pub fn topic(&self, id: u64) -> Option<&Returning> {
        self.topics.iter().find(|topic| topic.id == id)
    }
}

impl Returning {
    /// The partitions that lose offsets, and their new ends.
    pub fn shortened(&self) -> impl Iterator<Item = (PartitionId, i64)> {
        let all = (0..).zip(&self.cuts).filter(|(_, cut)| cut.at < cut.end);
        all.map(|(partition, cut)| (PartitionId { topic: self.id, partition }, cut.at))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "MirrorStage", rename_all = "lowercase")]
enum Stage {
    Running,
    Paused,
    Promoting,
    Ending,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "MirrorSpec")]
struct Spec {
    from: Vec<String>,
    topics: String,
    groups: String,
    properties: String,
    copies_acls: bool,
    settings: Vec<(String, String)>,
}

impl Entry for Mirror {
    const KEYS: Keys = Keys::Under(MIRRORS);

    fn parse(name: &str, text: &str) -> serde_json::Result<Mirror> {
        Ok(Mirror { name: name.to_owned(), ..serde_json::from_str(text)? })
    }
}

impl Mirror {
    pub fn new(name: &str, stage: MirrorStage, spec: MirrorSpec) -> Mirror {
        Mirror {
            name: name.to_owned(),
            revision: 0,
            stage,
            cluster: String::new(),
            spec,
            is_recorded: false,
            is_complete: false,
            failback: None,
        }
    }

    /// All mirrors, in the order of their names.
    pub fn all(shard: &Shard) -> Vec<Parsed<Mirror>> {
        shard.with_entries(ByBroker, Table::all)
    }

    pub fn named(shard: &Shard, name: &str) -> Result<Option<Rc<Mirror>>, Unreadable> {
        shard.with_entries(ByBroker, |table| table.get(name))
    }

    /// The change of the settings that stores its next revision.
    pub fn stored(self) -> (String, Option<String>) {
        let next = Mirror { revision: self.revision + 1, ..self };
        (mirror_key(&next.name), Some(serde_json::to_string(&next).expect("it has only texts and numbers")))
    }

    /// Whether the settings still have this revision.
    pub fn is_in_settings(&self, shard: &Shard) -> bool {
        Mirror::named(shard, &self.name).is_ok_and(|stored| stored.as_deref() == Some(self))
    }

    /// Makes changes of the settings, unless this revision was replaced: it returns false then. The steps of
    /// a failback leave that check to the metadata log, because a lost step would leave topics suspended.
    pub async fn change(&self, shard: &Shard, changes: SettingChanges) -> Result<bool, TopicError> {
        if !self.is_in_settings(shard) {
            return Ok(false);
        }
        if self.failback.is_none() {
            return shard.decider().change_entries(changes).await.map(|()| true);
        }
        let text =
            shard.with_entries(ByBroker, |table: &Table<Mirror>| table.text(&self.name).map(str::to_owned));
        shard.decider().replace_entries(vec![(mirror_key(&self.name), text)], changes).await
    }

    /// All topics of the mirror.
    pub fn topics(&self, shard: &Shard) -> Vec<Arc<Topic>> {
        shard.topics().borrow().iter().filter(|topic| self.has(topic)).cloned().collect()
    }

    /// Whether an operator has given this setting with `--set`.
    pub fn sets(&self, key: &str) -> bool {
        self.spec.settings.iter().any(|(named, _)| named == key)
    }

    /// Whether the mirror writes to this topic.
    pub fn has(&self, topic: &Topic) -> bool {
        topic.config.get(MIRROR_NAME) == Some(&self.name)
    }
}

/// The names of the topics or the groups of a mirror.
#[derive(Debug)]
pub struct Pattern {
    wanted: Regex,
    left_out: Regex,
}

impl Pattern {
    pub fn is_match(&self, name: &str) -> bool {
        self.wanted.is_match(name) && !self.left_out.is_match(name)
    }
}

/// Regular expressions for whole names, with commas outside of brackets between them, as in MirrorMaker. An
/// expression that begins with `!` leaves its names out.
pub fn pattern(text: &str) -> Result<Pattern, String> {
    let mut depth = 0;
    let is_separator = |letter| {
        depth += i32::from("({[".contains(letter)) - i32::from(")}]".contains(letter));
        letter == ',' && depth == 0
    };
    let (left_out, wanted): (Vec<_>, Vec<_>) =
        text.split(is_separator).map(str::trim).partition(|one| one.starts_with('!'));
    let any_of = |all: Vec<&str>| {
        let all = Vec::from_iter(all.iter().map(|one| one.trim_start_matches('!').trim_start())).join("|");
        // The expression is first compiled alone, because a stray bracket could close the group around it.
        Regex::new(&all).and_then(|_| Regex::new(&format!("^(?:{all})$"))).map_err(|error| {
            let why = error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
            format!("`{text}` is not a regular expression ({why}); `.*` is any name, `orders.*` each that begins so, and `.*, !_.*` leaves those with `_` out")
        })
    };
    Ok(Pattern { wanted: any_of(wanted)?, left_out: any_of(left_out)? })
}

fn is_plain(name: &str) -> bool {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    (1..=MAX_MIRROR_NAME_BYTES).contains(&name.len())
        && name.chars().all(is_allowed)
        && !name.starts_with(['.', '-'])
}

/// Checks what a client wants, as far as that is possible without the source.
pub fn check(name: &str, spec: &MirrorSpec) -> Result<(), String> {
    if !is_plain(name) {
        return Err(format!(
            "the name of a mirror has up to {MAX_MIRROR_NAME_BYTES} letters, digits, `-`, `_` and `.`, such as `from-kafka`"
        ));
    }
    if spec.from.is_empty() || spec.topics.trim().is_empty() {
        return Err("a mirror needs the address of its source, and a pattern for its topics".to_owned());
    }
    if let Some(wrong) = spec.from.iter().find(|address| address.parse::<NodeAddress>().is_err()) {
        return Err(format!("`{wrong}` is no address; write HOST:PORT, such as kafka-1.example.com:9092"));
    }
    if !spec.properties.is_empty() && !is_plain(&spec.properties) {
        return Err(
            "name the file of properties without a directory; each broker reads it in its --mirror-dir"
                .to_owned(),
        );
    }
    pattern(&spec.topics).and(pattern(&spec.groups))?;
    let settings: BTreeMap<_, _> = spec.settings.iter().cloned().collect_cold();
    if let Some(key) = settings.keys().find(|key| is_of_mirror(key)) {
        return Err(format!("the mirror sets `{key}` itself"));
    }
    partition_config(&settings).and_then(|_| check_new(&settings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_for_whole_names_and_may_be_a_list() {
        let list = pattern("orders.*, a{1,2},users").unwrap();
        assert_eq!(
            ["orders.eu", "aa", "users", "old-orders", "users2"].map(|name| list.is_match(name)),
            [true, true, true, false, false]
        );
        let most = pattern(".*, !_.*, ! users").unwrap();
        assert_eq!(["orders", "_schemas", "users"].map(|name| most.is_match(name)), [true, false, false]);
        assert!(pattern("*").unwrap_err().contains("`.*` is any name") && pattern("a)|(b").is_err());
    }

    /// This text is stored in data directories, and other releases read it.
    #[test]
    fn the_stored_form_stays_the_same() {
        let spec = MirrorSpec { from: vec!["a:1".into()], topics: ".*".into(), ..MirrorSpec::default() };
        let mirror =
            Mirror { revision: 1, cluster: "c".into(), ..Mirror::new("m", MirrorStage::Paused, spec) };
        let (key, text) = mirror.clone().stored();
        let spec =
            r#"{"from":["a:1"],"topics":".*","groups":"","properties":"","copies_acls":false,"settings":[]}"#;
        assert_eq!(text, Some(format!(r#"{{"revision":2,"stage":"paused","cluster":"c","spec":{spec}}}"#)));
        assert_eq!(key, "mirror.m");
        assert_eq!(Mirror::parse("m", &text.unwrap()).unwrap(), Mirror { revision: 2, ..mirror });
    }

    #[test]
    fn a_file_of_properties_is_only_in_its_directory() {
        for (file, is_valid) in
            [("kafka.properties", true), ("/etc/shadow", false), ("../x", false), ("..", false)]
        {
            let spec = MirrorSpec {
                from: vec!["a:1".into()],
                topics: "t".into(),
                properties: file.into(),
                ..MirrorSpec::default()
            };
            assert_eq!(check("m", &spec).is_ok(), is_valid, "{file}");
        }
    }
}
