//! ListOffsets: the offset of the start, of the end, or of a time.

use std::rc::Rc;

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::on_owners::ask_owners;
use ringlog_broker_engine::ops::partitions::readable;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::seek::{self, Position, Target};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::fetch::READ_COMMITTED;
use ringlog_kafka::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use ringlog_kafka::messages::{ListOffsetsRequest, ListOffsetsResponse};
use ringlog_storage::PartitionId;

use crate::client::Call;
use crate::errors::{code_of, for_readers};
use crate::leader_epoch::check_epoch;

/// A position in a partition.
#[derive(Clone, Copy, Debug)]
struct Sought {
    partition: Allowed<to::DescribeTopic, PartitionId>,
    /// The position.
    at: Target,
    /// Only up to the first open transaction.
    is_committed: bool,
    /// The epoch of the leader that the client knows. Negative if it knows none.
    leader_epoch: i32,
    /// Whether to answer even if another node may be the leader by now.
    is_last_resort: bool,
}

/// Finds the offsets.
pub async fn answer(call: &Call, asked: ListOffsetsRequest) -> ListOffsetsResponse {
    let (shard, is_last_resort) = (call.shard(), call.is_last_resort());
    let partitions = asked.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let (owner, id) = call.locate(&topic.name, partition.partition_index)?;
            let at = match partition.timestamp {
                -1 => Target::End,
                -2 => Target::Start,
                -3 => Target::Newest,
                -4 => Target::LocalStart,
                -5 => Target::LastRemote,
                0.. => Target::Time(partition.timestamp),
                _ => return Err(Code::InvalidRequest),
            };
            let leader_epoch = partition.current_leader_epoch;
            let is_committed = asked.isolation_level == READ_COMMITTED;
            Ok((owner, Sought { partition: id, at, is_committed, leader_epoch, is_last_resort }))
        })
    });
    let partitions: Vec<_> = partitions.collect();
    let mut found = ask_owners(shard, &partitions, seek_here, Code::NotLeaderOrFollower).await;
    let topics = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut found).map(|(partition, found)| {
            let response =
                ListOffsetsPartitionResponse::default().with_partition_index(partition.partition_index);
            match found {
                Ok(Position { offset, timestamp, leader_epoch }) => {
                    let response = response.with_offset(offset).with_timestamp(timestamp);
                    if call.version >= 4 { response.with_leader_epoch(leader_epoch) } else { response }
                }
                Err(code) => response.with_error_code(call.number_for(code)),
            }
        });
        ListOffsetsTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

/// Finds positions in partitions of this shard.
async fn seek_here(shard: Rc<Shard>, sought: Vec<Sought>) -> Vec<Result<Position, Code>> {
    let mut all = Vec::with_capacity(sought.len());
    for one in sought {
        all.push(seek_one(&shard, one).await);
    }
    all
}

async fn seek_one(shard: &Shard, sought: Sought) -> Result<Position, Code> {
    let Sought { partition, at, is_committed, leader_epoch, is_last_resort } = sought;
    let partition = readable(shard, partition, is_last_resort).map_err(code_of)?;
    check_epoch(partition.leader_epoch(), leader_epoch)?;
    let found = seek::seek(shard, &partition, at, is_committed).await.map_err(|error| for_readers(&error))?;
    // The clients ask again. With an end that is too low, they would assume that their records are lost.
    found.ok_or(Code::OffsetNotAvailable)
}
