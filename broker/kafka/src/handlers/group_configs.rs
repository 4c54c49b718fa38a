//! Handles groups in DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. The settings of their queues
//! can be changed, and those of consumer groups are fixed.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_broker_base::metadata::topic_config::{Described, SettingChange};
use ringlog_broker_engine::coordinators::groups::consumer::{HEARTBEAT, SESSION};
use ringlog_broker_engine::ops::error::{ErrorKind, HasKind};
use ringlog_broker_engine::queues::{administration, inspection};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, refusal};
use ringlog_kafka::Code;
use ringlog_reactor::cold::ColdCollect;

/// The group setting that Kafka does not have, so its clients cannot be expected to send it.
const OWN: &str = "order";

/// Whether a setting of groups can be changed.
pub fn is_changeable(key: &str) -> bool {
    !key.starts_with("consumer.")
}

/// All settings of a group.
pub fn describe(call: &Call, group: &str) -> Result<Vec<Described>, Code> {
    let time = |key, time: Duration| Described { key, value: time.as_millis().to_string(), is_set: false };
    let mut all =
        vec![time("consumer.heartbeat.interval.ms", HEARTBEAT), time("consumer.session.timeout.ms", SESSION)];
    if call.shard().has_queues() {
        all.extend(inspection::settings(call.shard(), call.check(group)?));
    }
    Ok(all)
}

/// The changes that give a group these settings, and the defaults for the others.
pub fn replacing(call: &Call, group: &str, set: impl Iterator<Item = SettingChange>) -> Vec<SettingChange> {
    let present = call.shard().groups().borrow().get(group).cloned().unwrap_or_default();
    let unset = present.config.keys().filter(|key| *key != OWN).map(|key| (key.clone(), None));
    Vec::from_iter(unset.chain(set).collect_cold::<BTreeMap<_, _>>())
}

/// Changes settings of a group.
pub async fn change(
    call: &Call,
    group: &str,
    changes: Vec<SettingChange>,
    only_check: bool,
) -> Result<(), Refusal> {
    let (shard, group) = (call.shard(), call.check(group)?);
    let changed = match only_check {
        true => administration::check_changes(shard, &call.caller, group, &changes),
        false => administration::alter(shard, &call.caller, group, changes).await,
    };
    changed.map_err(|error| match error.kind() {
        ErrorKind::LevelTooLow | ErrorKind::InvalidGroupId => Refusal::new(Code::InvalidRequest, error),
        _ => refusal(&error),
    })
}
