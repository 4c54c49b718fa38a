//! The throttles that `kafka-reassign-partitions` sets on brokers. Both are the node's `move.rate`.

use ringlog_broker_base::metadata::topic_config::{Described, SettingChange};
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::errors::{Refusal, invalid};
use ringlog_replication::cluster::settings::{MOVE_RATE, move_rate_of};

const RATES: [&str; 2] = ["follower.replication.throttled.rate", "leader.replication.throttled.rate"];

/// Whether a setting of a broker is one of the two throttles.
pub fn is_rate(key: &str) -> bool {
    RATES.contains(&key)
}

/// Kafka's number for a value that a client has set: for all brokers, or for one.
pub fn source(broker: &str) -> i8 {
    if broker.is_empty() { 3 } else { 2 }
}

/// The key among the settings of the cluster. A broker without a name stands for all.
fn key_of(broker: &str) -> Option<String> {
    if broker.is_empty() { Some(MOVE_RATE.to_owned()) } else { broker.parse().ok().map(move_rate_of) }
}

/// Both throttles, if the rate is set.
pub fn describe(shard: &Shard, broker: &str) -> Vec<Described> {
    let rate =
        Layout::of(shard).zip(key_of(broker)).and_then(|(all, key)| all.settings().0.get(&key).cloned());
    rate.into_iter()
        .flat_map(|value| RATES.map(|key| Described { key, value: value.clone(), is_set: true }))
        .collect()
}

/// The change for these keys and values. Of two rates, the lower one applies. `None`: there is no throttle
/// among them.
pub fn change<'a>(
    broker: &str,
    asked: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Result<Option<SettingChange>, Refusal> {
    let rates = Vec::from_iter(asked.filter(|(key, _)| is_rate(key)).map(|(_, value)| value));
    if rates.is_empty() {
        return Ok(None);
    }
    let key = key_of(broker).ok_or_else(|| invalid("the name of a broker is its id"))?;
    // A value that is not a number sorts first, and is then refused.
    let lowest = rates.into_iter().flatten().min_by_key(|value| value.trim().parse::<u64>().ok());
    Ok(Some((key, lowest.map(str::to_owned))))
}
