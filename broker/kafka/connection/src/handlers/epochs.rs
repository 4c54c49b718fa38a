//! OffsetForLeaderEpoch: where the log of an earlier leader ends. A consumer asks after a change of the
//! leader, to find out whether records that it has read are gone.

use std::rc::Rc;

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::partitions::readable;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::seek::{Position, end_of_epoch};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use ringlog_kafka::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use ringlog_storage::PartitionId;

use crate::client::Call;
use crate::errors::code_of;
use crate::leader_epoch::check_epoch;

/// An epoch of a partition.
#[derive(Clone, Copy)]
struct Sought {
    id: Allowed<to::FindEndOfEpoch, PartitionId>,
    epoch: i32,
    /// The epoch of the leader that the client knows. Negative if it knows none.
    known_epoch: i32,
    /// Whether to answer even if another node may be the leader by now.
    is_last_resort: bool,
}

/// Finds the end offset of each requested epoch.
pub async fn answer(call: &Call, asked: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let (shard, is_last_resort) = (call.shard(), call.is_last_resort());
    let partitions = asked.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let (owner, id) = call.locate(&topic.topic, partition.partition)?;
            let (epoch, known_epoch) = (partition.leader_epoch, partition.current_leader_epoch);
            Ok((owner, Sought { id, epoch, known_epoch, is_last_resort }))
        })
    });
    let partitions: Vec<_> = partitions.collect();
    let mut found = ask_owners(shard, &partitions, find_here, Code::NotLeaderOrFollower).await;
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut found).map(|(partition, found)| {
            let end = EpochEndOffset::default().with_partition(partition.partition);
            match found {
                Ok(Position { offset, leader_epoch, .. }) => {
                    end.with_end_offset(offset).with_leader_epoch(leader_epoch)
                }
                Err(code) => end.with_error_code(code.code()),
            }
        });
        OffsetForLeaderTopicResult::default()
            .with_topic(topic.topic.clone())
            .with_partitions(partitions.collect())
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}

async fn find_here(shard: Rc<Shard>, sought: Vec<Sought>) -> Vec<Result<Position, Code>> {
    let find = async |Sought { id, epoch, known_epoch, is_last_resort }| {
        let partition = readable(&shard, id, is_last_resort).map_err(code_of)?;
        check_epoch(partition.leader_epoch(), known_epoch)?;
        Ok(end_of_epoch(&shard, &partition, epoch).await)
    };
    let mut all = Vec::with_capacity(sought.len());
    for one in sought {
        all.push(find(one).await);
    }
    all
}
