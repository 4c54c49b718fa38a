//! OffsetCommit, TxnOffsetCommit and OffsetDelete: up to where a group has read.

use std::sync::Arc;

use ringlog_broker_base::limits::OFFSETS_KEPT_MS;
use ringlog_broker_engine::coordinators::groups::group::Group;
use ringlog_broker_engine::coordinators::groups::member::CommitAs;
use ringlog_broker_engine::coordinators::offsets::{self, NewOffset, new_offset};
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_kafka::Code;
use ringlog_kafka::group_log::Committed;
use ringlog_kafka::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ringlog_kafka::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ringlog_kafka::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ringlog_kafka::messages::{
    ApiKey, OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use ringlog_security::access::{Operation, Resource};

use crate::client::Call;
use crate::errors::{code_of, for_clients, number};

/// From this version on, the coordinator adds the offsets of the group to the transaction (KIP-890).
const ADDS_OFFSETS: i16 = 5;

/// The offsets of a request, and an error for each that cannot be committed. OffsetCommit and TxnOffsetCommit
/// have the same fields, in types of their own.
macro_rules! read_offsets {
    ($call:ident, $asked:ident) => {{
        let (mut offsets, mut codes) = (Vec::new(), Vec::new());
        for topic in &$asked.topics {
            let allowed = $call.check(Operation::Read, Resource::topic(&topic.name));
            for one in &topic.partitions {
                let metadata = one.committed_metadata.as_deref().unwrap_or_default();
                let (place, at) = ((&*topic.name.0, one.partition_index), one.committed_offset);
                let new = new_offset($call.shard(), place, (at, one.committed_leader_epoch), metadata);
                let new = allowed.and(new);
                codes.push(new.as_ref().err().copied());
                offsets.extend(new.map(offsets::into_owned));
            }
        }
        (offsets, codes)
    }};
}

/// The error of a partition. A missing right comes first, as in Kafka: trying again would not help.
fn error_of(whole: Option<Code>, own: Option<ErrorKind>) -> Option<Code> {
    match (whole, own) {
        (Some(Code::GroupAuthorizationFailed | Code::TransactionalIdAuthorizationFailed), _) => whole,
        (None, _) | (_, Some(ErrorKind::TopicDenied)) => own.map(code_of),
        _ => whole,
    }
}

/// The topics of the reply. `done` has the error of the whole request.
macro_rules! describe {
    ($asked:ident, $codes:ident, $done:ident, $topic:ident, $partition:ident) => {{
        let mut codes = $codes.into_iter();
        let topics = $asked.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().zip(&mut codes).map(|(one, code)| {
                let code = number(error_of($done, code));
                $partition::default().with_partition_index(one.partition_index).with_error_code(code)
            });
            $topic::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
        });
        topics.collect()
    }};
}

/// Stores offsets. The reply comes when they are durable.
pub async fn commit(call: &Call, asked: OffsetCommitRequest) -> OffsetCommitResponse {
    let (new, codes) = read_offsets!(call, asked);
    let new = new.into_iter().map(|(place, committed): NewOffset| {
        let committed_ms = counts_from(committed.committed_ms, asked.retention_time_ms);
        (place, Some(Committed { committed_ms, ..committed }))
    });
    let client = CommitAs {
        member: &asked.member_id,
        instance: asked.group_instance_id.as_deref(),
        generation: asked.generation_id_or_member_epoch,
    };
    let group = &*asked.group_id;
    let commit = async { offsets::commit(&*call.group(group).await?, group, client, new.collect()).await };
    let done = commit.await.err().map(|code| for_clients(ApiKey::OffsetCommit, call.version, code));
    let topics = describe!(asked, codes, done, OffsetCommitResponseTopic, OffsetCommitResponsePartition);
    OffsetCommitResponse::default().with_topics(topics)
}

/// Stores offsets that a transaction commits when it ends.
pub async fn commit_in_transaction(call: &Call, asked: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let (new, codes) = read_offsets!(call, asked);
    let client = CommitAs {
        member: &asked.member_id,
        instance: asked.group_instance_id.as_deref(),
        generation: asked.generation_id,
    };
    let adds = call.version >= ADDS_OFFSETS;
    let transaction = TransactionOf { id: Arc::from(&*asked.transactional_id.0), adds };
    let within = (transaction, (asked.producer_id.0, asked.producer_epoch));
    let group = &*asked.group_id;
    let commit = async {
        call.check(Operation::Write, Resource::transaction(&asked.transactional_id))?;
        offsets::commit_in_transaction(call.group(group).await?, group, client, new, within).await
    };
    let done = commit.await.err().map(|code| for_clients(ApiKey::TxnOffsetCommit, call.version, code));
    let topics =
        describe!(asked, codes, done, TxnOffsetCommitResponseTopic, TxnOffsetCommitResponsePartition);
    TxnOffsetCommitResponse::default().with_topics(topics)
}

/// The time from which the age of an offset counts. Old versions of the request can ask for an offset to be
/// kept for longer than usual. Then its age begins later, so that it expires at the right time.
fn counts_from(now_ms: i64, kept_ms: i64) -> i64 {
    now_ms.saturating_add(kept_ms.saturating_sub(OFFSETS_KEPT_MS).max(0))
}

/// Deletes offsets of topics that no member of the group reads.
pub async fn delete(call: &Call, asked: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let done = async {
        call.check(Operation::Delete, Resource::group(&asked.group_id)).map_err(code_of)?;
        let coordinator = call.core.groups.of(&asked.group_id).await.map_err(code_of)?;
        let check = |group: &Group, topic: &str, partition| {
            let (_, id) = call.locate(Operation::Read, topic, partition).map_err(code_of)?;
            if group.reads(topic, id.topic) { Err(Code::GroupSubscribedToTopic) } else { Ok(()) }
        };
        let topics = coordinator.look(&asked.group_id, |group| {
            group.check_delete()?;
            let topics = asked.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|one| {
                    OffsetDeleteResponsePartition::default()
                        .with_partition_index(one.partition_index)
                        .with_error_code(number(check(group, &topic.name, one.partition_index).err()))
                });
                OffsetDeleteResponseTopic::default()
                    .with_name(topic.name.clone())
                    .with_partitions(partitions.collect())
            });
            Ok::<_, ErrorKind>(topics.collect::<Vec<_>>())
        });
        let topics = topics.ok_or(Code::GroupIdNotFound)?.map_err(code_of)?;
        let deleted = topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter().filter(|one| one.error_code == 0);
            partitions.map(|one| ((topic.name.to_string(), one.partition_index), None))
        });
        coordinator.commit(&asked.group_id, deleted.collect()).await.map_err(code_of)?;
        call.audit("delete", format_args!("offsets of {}", Resource::group(&asked.group_id)));
        Ok(topics)
    };
    let response = OffsetDeleteResponse::default();
    match done.await {
        Err(code) => response.with_error_code(Code::code(&code)),
        Ok(topics) => response.with_topics(topics),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_kept_for_as_long_as_the_client_asks_but_not_for_less_than_usual() {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        let kept_days = |asked_ms| (counts_from(0, asked_ms) + OFFSETS_KEPT_MS) / DAY_MS;
        assert_eq!([-1, 0, DAY_MS, 7 * DAY_MS, 30 * DAY_MS].map(kept_days), [7, 7, 7, 7, 30]);
        assert_eq!(counts_from(5, i64::MAX), i64::MAX - OFFSETS_KEPT_MS + 5);
    }
}
