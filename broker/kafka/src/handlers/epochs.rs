//! OffsetForLeaderEpoch: where the log of an earlier leader ends. A consumer asks after a change of the
//! leader, to find out whether records that it has read are gone.

use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::owners::locate;
use ringlog_broker_engine::ops::seek::{Position, Target};
use ringlog_kafka::Code;
use ringlog_kafka::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use ringlog_kafka::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use ringlog_security::access::{Operation, Resource};

use super::offsets::{Sought, seek_here};
use crate::client::Call;
use crate::errors::code_of;

/// Finds the ends.
pub async fn answer(call: &Call, asked: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let (shard, is_last_resort) = (call.shard(), call.is_last_resort());
    let partitions = asked.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            if !call.allows(Operation::ClusterAction, Resource::CLUSTER) {
                call.check_describe(&topic.topic).map_err(code_of)?;
            }
            let (owner, id) = locate(shard, &topic.topic, partition.partition).map_err(code_of)?;
            let (at, leader_epoch) =
                (Target::EndOfEpoch(partition.leader_epoch), partition.current_leader_epoch);
            Ok((owner, Sought { partition: id, at, is_committed: false, leader_epoch, is_last_resort }))
        })
    });
    let partitions: Vec<_> = partitions.collect();
    let mut found = ask_owners(shard, &partitions, seek_here, Code::NotLeaderOrFollower).await;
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
