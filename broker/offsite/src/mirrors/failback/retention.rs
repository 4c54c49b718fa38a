//! Checks, before a failback, that the settings of the source remove no record that a topic keeps here.
//!
//! Invariant: a failback shortens the retention of a topic only by settings that the operator has named.
//! Tested by `a_failback_is_refused_if_the_settings_of_its_source_would_remove_records`.

use std::ops::Range;

use ringlog_broker_base::metadata::topic_config::{RETENTION_QUEUES, partition_config};
use ringlog_kafka::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ringlog_kafka::messages::metadata_response::MetadataResponseTopic;
use ringlog_kafka::messages::{BrokerId, ListOffsetsRequest};

use crate::mirrors::definition::Mirror;
use crate::mirrors::link::check;
use crate::mirrors::source::{EARLIEST, RANGE_VERSIONS, Source};
use crate::mirrors::topic_settings::{POLICY, Settings};

/// The flags `--set` with which a topic keeps all that it keeps now. Empty if `wanted` removes no more.
pub fn keeping_flags(present: &Settings, wanted: &Settings, mirror: &Mirror) -> Result<String, String> {
    let before = partition_config(present)?;
    let mut next = present.clone();
    next.extend(wanted.clone());
    let mut keeping = Vec::new();
    if before.compaction.is_none() && partition_config(&next)?.compaction.is_some() && !mirror.sets(POLICY) {
        // The limits of retention, which a compacted source ignores, count with this policy.
        next.insert(POLICY.to_owned(), "delete".to_owned());
        keeping.push((POLICY, "delete".to_owned()));
    }
    let after = partition_config(&next)?;
    for (key, old, new) in [
        ("retention.ms", before.retention_ms, after.retention_ms),
        ("retention.bytes", before.retention_bytes, after.retention_bytes),
    ] {
        if new.unwrap_or(u64::MAX) < old.unwrap_or(u64::MAX) {
            keeping.push((key, old.map_or("-1".to_owned(), |limit| limit.to_string())));
        }
    }
    if let (Some(old), Some(new)) = (&before.compaction, &after.compaction) {
        for (key, old, new) in [
            ("min.compaction.lag.ms", old.min_lag_ms, new.min_lag_ms),
            ("delete.retention.ms", old.keep_deletes_ms, new.keep_deletes_ms),
        ] {
            keeping.extend((new < old).then(|| (key, old.to_string())));
        }
    }
    if before.retention_queues.iter().any(|queue| !after.retention_queues.contains(queue)) {
        keeping.push((RETENTION_QUEUES, before.retention_queues.join(",")));
    }
    keeping.retain(|(key, _)| !mirror.sets(key));
    Ok(Vec::from_iter(keeping.iter().map(|(key, value)| format!("--set {key}={value}"))).join(" "))
}

/// How many of the offsets in `logs`, by partition, are before the starts of the source.
pub async fn before_source(
    source: &mut Source,
    topic: &MetadataResponseTopic,
    logs: &[Range<i64>],
) -> Result<i64, String> {
    let (mut count, mut answers) = (0, 0);
    for (id, address) in source.brokers.clone() {
        let led = topic.partitions.iter().filter(|one| one.leader_id.0 == id);
        let earliest = ListOffsetsPartition::default().with_timestamp(EARLIEST);
        let asked = Vec::from_iter(led.map(|one| earliest.clone().with_partition_index(one.partition_index)));
        if asked.is_empty() {
            continue;
        }
        let asked = ListOffsetsTopic::default()
            .with_name(topic.name.clone().unwrap_or_default())
            .with_partitions(asked);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![asked]);
        let reply = source.at(&address, async |link| link.ask(RANGE_VERSIONS, request).await).await?;
        for found in reply.topics.iter().flat_map(|topic| &topic.partitions) {
            check(found.error_code)?;
            let Some(log) = logs.get(found.partition_index as usize) else { continue };
            count += found.offset.min(log.end).saturating_sub(log.start).max(0);
            answers += 1;
        }
    }
    if answers == logs.len() { Ok(count) } else { Err("a partition has no leader at the source".to_owned()) }
}
