//! OffsetCommit and TxnOffsetCommit: up to where a group has read.

use ringlog_broker_base::limits::OFFSETS_KEPT_MS;
use ringlog_broker_engine::coordinators::groups::member::CommitAs;
use ringlog_broker_engine::coordinators::offsets::{self, NewOffset, new_offset};
use ringlog_broker_engine::coordinators::transactions::joining::TransactionOf;
use ringlog_kafka::Code;
use ringlog_kafka::group_log::Committed;
use ringlog_kafka::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use ringlog_kafka::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ringlog_kafka::messages::{
    ApiKey, OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};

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
            let allowed = $call.check(topic.name.as_str());
            for one in &topic.partitions {
                let metadata = one.committed_metadata.as_deref().unwrap_or_default();
                let at = (one.committed_offset, one.committed_leader_epoch);
                let new = allowed.and_then(|topic| {
                    new_offset($call.shard(), (topic, one.partition_index), at, metadata).map_err(code_of)
                });
                codes.push(new.as_ref().err().copied());
                offsets.extend(new.map(offsets::into_owned));
            }
        }
        (offsets, codes)
    }};
}

/// The error of a partition. A missing permission comes first, as in Kafka: trying again would not help.
fn error_of(whole: Option<Code>, own: Option<Code>) -> Option<Code> {
    match (whole, own) {
        (Some(Code::GroupAuthorizationFailed | Code::TransactionalIdAuthorizationFailed), _) => whole,
        (None, _) | (_, Some(Code::TopicAuthorizationFailed)) => own,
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
    let commit = async {
        let (coordinator, group) = call.group(&asked.group_id).await?;
        offsets::commit(&coordinator, group, client, new.collect()).await.map_err(code_of)
    };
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
    let commit = async {
        let transaction =
            TransactionOf::new(call.check(asked.transactional_id.as_str())?, call.version >= ADDS_OFFSETS);
        let within = (transaction, (asked.producer_id.0, asked.producer_epoch));
        let (coordinator, group) = call.group(&asked.group_id).await?;
        offsets::commit_in_transaction(coordinator, group, client, new, within).await.map_err(code_of)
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
