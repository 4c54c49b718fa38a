//! Remembers the compacted copies that may lack tombstones. A source removes a tombstone after
//! `delete.retention.ms`. If a copy was that late, a deleted key stays in it.

use std::rc::Rc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::limits::MAX_MIRROR_PROBLEMS;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::MIRROR_NAME;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::state::Shard;

/// The keys of a mirror's doubtful topics begin with this, and end with the id of the topic.
pub fn prefix(mirror: &str) -> String {
    format!("mirror-tombstones.{mirror}/")
}

/// The key of one such topic.
pub fn key(mirror: &str, topic: u64) -> String {
    format!("{}{topic}", prefix(mirror))
}

/// The ids of the topics of a mirror that may lack tombstones.
pub fn doubtful(shard: &Shard, mirror: &str) -> Vec<u64> {
    let prefix = prefix(mirror);
    shard.with_settings(ByBroker, |settings| {
        settings.under(&prefix).filter_map(|(id, _)| id.parse().ok()).collect()
    })
}

/// Stores that a topic may lack tombstones. Returns false if that has failed. Any core may call this.
pub async fn note_doubt(shard: &Shard, topic: &Topic) -> bool {
    let Some(mirror) = topic.config.get(MIRROR_NAME) else { return false };
    let key = key(mirror, topic.id);
    if shard.with_settings(ByBroker, |settings| settings.has(&key)) {
        return true;
    }
    tracing::warn!(mirror, "{}", message(mirror, &topic.name));
    let store = async move |home: Rc<Shard>| {
        home.decider().change_entries(vec![(key, Some(String::new()))]).await.is_ok()
    };
    shard.cores().call(HOME_SHARD, store).await == Some(true)
}

/// A message for each topic of a mirror that may lack tombstones.
pub fn problems(shard: &Shard, mirror: &str) -> Vec<String> {
    let table = shard.topics().borrow();
    let topics = doubtful(shard, mirror).into_iter().filter_map(|id| table.find(id));
    topics.take(MAX_MIRROR_PROBLEMS).map(|topic| message(mirror, &topic.name)).collect()
}

fn message(mirror: &str, topic: &str) -> String {
    format!(
        "topic `{topic}` may have keys that the source has deleted: the copy was late for longer than delete.retention.ms, and the source has compacted records meanwhile; `ringlog mirror alter {mirror} --failback` moves its records into side files, and copies it again"
    )
}
