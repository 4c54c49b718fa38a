//! Checks the settings of a new topic and each change of settings, for all protocols, gateways, mirrors and
//! restores. The checks here need the state of the node. The decider then checks the values
//! (`topic_config.rs`), the racks and the feature level, and adds the settings about replicas.
//!
//! Invariants:
//! - A validation has the checks of the real request.
//! - A change that drops records that only the object store has is refused, unless the change itself accepts
//!   that.
//!
//! Tested by `a_validation_is_refused_like_its_change_and_changes_nothing` and
//! `only_the_request_itself_gives_up_the_only_copy`.

use std::sync::Arc;

use ringlog_broker_base::metadata::remote_config::{
    DELETE_ON_DISABLE, EARLIER_IDS, ENABLE, PAUSE, RESTORED_FROM, check_limits, is_copied, says,
};
use ringlog_broker_base::metadata::topic::{Alteration, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{
    Described, MIRROR_NAME, QUEUE_NAME, SettingChange, is_followed, is_of_mirror, is_schema_demand,
    partition_config, with_changes,
};
use ringlog_broker_base::metadata::topic_defaults::in_effect;
use ringlog_broker_control::at_once::at_once;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_protocol::internal_topics::{SCHEMAS_TOPIC, is_internal};
use ringlog_reactor::boxed;
use ringlog_replication::cluster::settings::mirror_key;

use super::backup::BackupService;
use super::owners::named;
use super::schema_ids::NO_REGISTRY;
use crate::shard::entries::{Entry, Keys, Table};
use crate::shard::state::Shard;

/// Who asks for settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A client of any protocol, also the console and the command line.
    Client,
    /// A gateway may set `queue.name`.
    Gateway,
    /// A mirror may set its own keys, and those that it takes from its source. It gives the same local
    /// retention to all its topics, so that may be without effect in some.
    Mirror,
    /// A restore brings back settings that a cluster had, for a new or an empty topic. Only the decider
    /// checks them, so that nothing else holds up a recovery.
    Restore,
}

/// The fields of the object store's entry that the checks need.
struct StoreMode {
    is_off: bool,
}

impl Entry for StoreMode {
    const KEYS: Keys = Keys::Exactly("remote.store");

    /// An unreadable entry counts as a store, so the checks stay on. `broker/offsite` reports it.
    fn parse(_: &str, text: &str) -> serde_json::Result<StoreMode> {
        let is_off =
            serde_json::from_str::<serde_json::Value>(text).is_ok_and(|entry| entry["mode"] == "off");
        Ok(StoreMode { is_off })
    }
}

fn has_store(shard: &Shard) -> bool {
    let mode = shard.with_entries(ByBroker, |table: &Table<StoreMode>| table.get(""));
    mode.is_ok_and(|mode| mode.is_some_and(|mode| !mode.is_off))
}

/// All settings of a topic, with the values in effect.
pub fn describe(shard: &Shard, topic: &Topic) -> Vec<Described> {
    in_effect(&topic.name, &topic.config, has_store(shard))
}

/// Checks and creates topics, on the controller's shard. Returns the results in order.
#[boxed]
pub async fn create(
    _: ByBroker,
    shard: &Shard,
    asker: Asker,
    requests: Vec<NewTopic>,
) -> Vec<Result<Arc<Topic>, TopicError>> {
    let checked = Vec::from_iter(requests.iter().map(|new| check_new(shard, asker, new)));
    let created = shard.decider().create_topics(valid(requests, &checked)).await;
    merge(checked, created)
}

/// The topics that [`create`] would create, with their complete settings and the id 0.
#[boxed]
pub async fn validate_new(
    _: ByBroker,
    shard: &Shard,
    asker: Asker,
    requests: Vec<NewTopic>,
) -> Vec<Result<Arc<Topic>, TopicError>> {
    let checked = Vec::from_iter(requests.iter().map(|new| check_new(shard, asker, new)));
    let planned = shard.decider().check_topics(valid(requests, &checked)).await;
    let without_id = |topic: Topic| Arc::new(Topic { id: 0, ..topic });
    merge(checked, planned.into_iter().map(|topic| topic.map(without_id)).collect())
}

/// Checks and changes settings of different topics, on the controller's shard. Returns the results in order.
#[boxed]
pub async fn alter(
    _: ByBroker,
    shard: &Shard,
    asker: Asker,
    wanted: &[Alteration],
) -> Vec<Result<(), TopicError>> {
    let checked = at_once(wanted, |one| check_alteration(shard, asker, one)).await;
    let altered = shard.decider().alter_topics(&valid(wanted.to_vec(), &checked)).await;
    merge(checked, altered)
}

/// Checks that [`alter`] would make a change. Returns warnings about its effect.
#[boxed]
pub async fn validate_alteration(
    _: ByBroker,
    shard: &Shard,
    asker: Asker,
    wanted: &Alteration,
) -> Result<Vec<String>, TopicError> {
    check_alteration(shard, asker, wanted).await?;
    shard.decider().check_alteration(wanted).await?;
    match named(shard, &wanted.name) {
        Some(topic) if has_store(shard) && ends_copy(&topic, &wanted.changes) => Ok(vec![format!(
            "`{ENABLE}=false` ends the backup, and {}",
            loss(remote_only(shard, &topic).await)
        )]),
        _ => Ok(Vec::new()),
    }
}

/// The requests that have passed their checks.
pub(super) fn valid<T>(all: Vec<T>, checked: &[Result<(), TopicError>]) -> Vec<T> {
    all.into_iter().zip(checked).filter(|(_, checked)| checked.is_ok()).map(|(one, _)| one).collect()
}

/// The results of all requests, from their checks and the results of the [`valid`] ones.
pub(super) fn merge<T>(
    checked: Vec<Result<(), TopicError>>,
    made: Vec<Result<T, TopicError>>,
) -> Vec<Result<T, TopicError>> {
    let mut made = made.into_iter();
    let result = |checked: Result<(), TopicError>| {
        checked.and_then(|()| made.next().expect("each valid request has a result"))
    };
    checked.into_iter().map(result).collect()
}

/// The mirror that writes to a topic, if it still exists.
pub(super) fn mirror_of(shard: &Shard, topic: &str) -> Option<String> {
    let name = named(shard, topic)?.config.get(MIRROR_NAME)?.clone();
    shard.with_settings(ByBroker, |settings| settings.has(&mirror_key(&name))).then_some(name)
}

/// The checks of a new topic that come before those of the decider.
pub fn check_new(shard: &Shard, asker: Asker, new: &NewTopic) -> Result<(), TopicError> {
    if asker == Asker::Restore {
        return Ok(());
    }
    for (key, value) in &new.config {
        check_setting(shard, asker, &new.name, key, value).map_err(TopicError::Config)?;
    }
    match partition_config(&new.config) {
        Ok(config) if asker != Asker::Mirror && is_copied(&new.name, &new.config) && has_store(shard) => {
            check_limits(&config).map_err(TopicError::Config)
        }
        _ => Ok(()),
    }
}

/// The checks of a change that come before those of the decider. Only on the controller's shard.
pub async fn check_alteration(shard: &Shard, asker: Asker, wanted: &Alteration) -> Result<(), TopicError> {
    if asker == Asker::Restore {
        return Ok(());
    }
    let topic = named(shard, &wanted.name);
    check_keys(shard, asker, topic.as_deref(), wanted).map_err(TopicError::Config)?;
    match topic {
        Some(topic) if topic.config.contains_key(RESTORED_FROM) => Err(TopicError::Config(format!(
            "topic `{}` is being restored; change its settings after that",
            topic.name
        ))),
        Some(topic) if has_store(shard) => {
            check_copy(shard, asker, &topic, &wanted.changes).await.map_err(TopicError::Config)
        }
        _ => Ok(()),
    }
}

/// Checks each change by itself. A topic that is still being created is `None`.
fn check_keys(shard: &Shard, asker: Asker, topic: Option<&Topic>, wanted: &Alteration) -> Result<(), String> {
    let mirror = mirror_of(shard, &wanted.name).filter(|_| asker != Asker::Mirror);
    for (key, value) in &wanted.changes {
        match (&mirror, value) {
            (Some(name), _) if is_followed(key) => {
                return Err(format!(
                    "mirror `{name}` takes `{key}` from its source; use `ringlog mirror alter {name} --set {key}=VALUE`"
                ));
            }
            (Some(name), _) if is_of_mirror(key) => {
                return Err(format!("`{key}` stays until `ringlog mirror promote {name}`"));
            }
            // Tools send back the settings that they have read.
            (_, Some(value))
                if key == EARLIER_IDS && topic.and_then(|it| it.config.get(key)) == Some(value) => {}
            (_, Some(value)) => check_setting(shard, asker, &wanted.name, key, value)?,
            (_, None) => {}
        }
    }
    Ok(())
}

/// Checks that the asker may set a key, and that records could pass a demand for schema ids.
fn check_setting(shard: &Shard, asker: Asker, topic: &str, key: &str, value: &str) -> Result<(), String> {
    let demands_ids = is_schema_demand(key, value);
    Err(match key {
        _ if is_of_mirror(key) && asker != Asker::Mirror => {
            format!("only a mirror sets `{key}`; see `ringlog mirror create`")
        }
        QUEUE_NAME if asker != Asker::Gateway => {
            format!("only the broker sets `{key}`, when a client of AMQP or STOMP declares a queue")
        }
        RESTORED_FROM | EARLIER_IDS => format!("only a restore sets `{key}`; see `ringlog restore --help`"),
        _ if demands_ids && (is_internal(topic) || topic == SCHEMAS_TOPIC) => {
            format!("`{topic}` cannot have `{key}`, because its records have no schema ids")
        }
        _ if demands_ids && shard.security().node().registry.get().is_none() => {
            format!("`{key}` needs a registry, and this broker {NO_REGISTRY}")
        }
        _ => return Ok(()),
    })
}

/// Checks a change against the topic's copy in the object store.
async fn check_copy(
    shard: &Shard,
    asker: Asker,
    topic: &Topic,
    changes: &[SettingChange],
) -> Result<(), String> {
    if ends_copy(topic, changes) {
        return check_end_of_copy(shard, topic, changes).await;
    }
    let next = with_changes(&topic.config, changes);
    // The decider reports invalid settings.
    let (Ok(before), Ok(after)) = (partition_config(&topic.config), partition_config(&next)) else {
        return Ok(());
    };
    let was_copied = is_copied(&topic.name, &topic.config);
    if was_copied && before.compaction.is_some() != after.compaction.is_some() {
        let cause = if after.compaction.is_some() {
            "compaction cannot reach the records in the object store"
        } else {
            "the object store has records that compaction has removed, and they would come back"
        };
        let count = remote_only(shard, topic).await;
        let way_out =
            if count == Some(0) { "" } else { "; to keep those, copy them into another topic first" };
        return Err(format!(
            "{cause}. Set `{ENABLE}=false` and `{DELETE_ON_DISABLE}=true` with this change, and switch the copy on again afterwards. That {}{way_out}",
            loss(count)
        ));
    }
    // Limits that were set before the cluster had a store stay allowed.
    let had_wrong_limits = was_copied && check_limits(&before).is_err();
    if asker == Asker::Mirror || had_wrong_limits || !is_copied(&topic.name, &next) {
        return Ok(());
    }
    check_limits(&after)
}

fn ends_copy(topic: &Topic, changes: &[SettingChange]) -> bool {
    is_copied(&topic.name, &topic.config) && !is_copied(&topic.name, &with_changes(&topic.config, changes))
}

/// Refuses to switch a copy off if that may drop records, unless the changes accept it. A stored
/// `remote.log.delete.on.disable` may be left from a time when the store had no such records.
async fn check_end_of_copy(shard: &Shard, topic: &Topic, changes: &[SettingChange]) -> Result<(), String> {
    let is_set = says(&with_changes(&topic.config, changes), DELETE_ON_DISABLE, true);
    if is_set && changes.iter().any(|(key, _)| key == DELETE_ON_DISABLE) {
        return Ok(());
    }
    let has_local_retention = partition_config(&topic.config).is_ok_and(|config| {
        config.compaction.is_none() && config.local_retention_ms.or(config.local_retention_bytes).is_some()
    });
    let effect = match remote_only(shard, topic).await {
        Some(0) if is_set || !has_local_retention => return Ok(()),
        Some(0) => "drops the records that local retention removes until then, which are 0 so far".to_owned(),
        count => loss(count),
    };
    Err(format!(
        "`{ENABLE}=false` {effect}. It needs `{DELETE_ON_DISABLE}=true` in the same request: `ringlog topic alter {} --set {ENABLE}=false --set {DELETE_ON_DISABLE}=true`; {PAUSE}=true only pauses the uploads",
        topic.name
    ))
}

/// The number of a topic's offsets that only the store has, if it is known.
async fn remote_only(shard: &Shard, topic: &Topic) -> Option<u64> {
    let backup = shard.service::<BackupService>()?;
    backup.0.remote_only(topic).await
}

/// The part of a message that says what the end of a copy drops.
fn loss(remote_only: Option<u64>) -> String {
    let records = match remote_only {
        Some(0) => return "drops 0 records, because the disks have all of them".to_owned(),
        Some(1) => "1 record".to_owned(),
        Some(count) => format!("{count} records"),
        None => "an unknown number of records (a leader of the topic has not reported)".to_owned(),
    };
    format!("drops {records} that only the object store has")
}
