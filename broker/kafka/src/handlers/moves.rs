//! ElectLeaders and AlterPartitionReassignments: which nodes lead partitions, and which have their replicas.
//! They run on the controller's core.

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::cluster::change_partitions;
use ringlog_broker_engine::ops::error::QuorumError;
use ringlog_broker_engine::ops::layout::{Layout, cluster_id};
use ringlog_broker_engine::ops::owners::locate;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::brokers::node_of;
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, number, number_and_message, refusal, refused};
use ringlog_kafka::Code;
use ringlog_kafka::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ringlog_kafka::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ringlog_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId, ElectLeadersRequest,
    ElectLeadersResponse, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_replication::cluster::command::{Command, Refusal as Refused};

/// The kind of an election that may lose records.
const UNCLEAN: i8 = 1;

/// How to change a partition. `None`: it is as the client wants it.
type Planned = Result<Option<Command>, Refusal>;

/// Changes partitions, all at the same time.
async fn change(
    call: &Call,
    allowed: Allowed<to::ChangeCluster>,
    planned: Vec<Planned>,
) -> Vec<Result<(), Refusal>> {
    let commands: Vec<Command> = planned.iter().flatten().flatten().cloned().collect();
    let mut results = change_partitions(call.shard(), &call.caller, allowed, &commands).await.into_iter();
    let result = |planned: Planned| {
        let Some(_) = planned? else { return Ok(()) };
        results.next().expect("there is one for each command").map_err(|error| match error {
            QuorumError::Refused(Refused::BadReplicas) => Refusal::new(Code::InvalidReplicaAssignment, error),
            QuorumError::Refused(Refused::NotEligible) => Code::PreferredLeaderNotAvailable.into(),
            _ => refusal(&error),
        })
    };
    planned.into_iter().map(result).collect()
}

/// Moves the leadership of partitions to their preferred nodes.
pub async fn elect(call: &Call, asked: ElectLeadersRequest) -> ElectLeadersResponse {
    let allowed = call.check(());
    let (is_all, is_unclean) = (asked.topic_partitions.is_none(), asked.election_type == UNCLEAN);
    let topics: Vec<(TopicName, Vec<i32>)> = match asked.topic_partitions {
        Some(topics) => topics.into_iter().map(|one| (one.topic, one.partitions)).collect(),
        None if allowed.is_err() => Vec::new(),
        None => {
            let table = call.shard().topics().borrow();
            let all = |count: u32| (0..count as i32).collect();
            table.iter().map(|topic| (TopicName(text(&topic.name)), all(topic.partitions))).collect()
        }
    };
    let partitions =
        topics.iter().flat_map(|(topic, partitions)| partitions.iter().map(move |one| (topic, one)));
    let plan =
        |(topic, partition): (&TopicName, &i32)| plan_election(call.shard(), topic, *partition, is_unclean);
    let elected = match allowed {
        Ok(allowed) => change(call, allowed, partitions.map(plan).collect()).await,
        Err(denied) => partitions.map(|_| Err(denied.into())).collect(),
    };
    let mut elected = elected.into_iter();
    let results = topics.into_iter().map(|(topic, partitions)| {
        let results = partitions.into_iter().zip(&mut elected).filter_map(|(partition, elected)| {
            let result = PartitionResult::default().with_partition_id(partition);
            match elected {
                Ok(()) => Some(result),
                // In a request for all partitions, those that need no election are left out.
                Err(refused) if is_all && refused.code == Code::ElectionNotNeeded => None,
                Err(error) => Some(refused!(result, error)),
            }
        });
        ReplicaElectionResult::default().with_topic(topic).with_partition_result(results.collect())
    });
    let error = number(allowed.err().filter(|_| call.version >= 1));
    ElectLeadersResponse::default().with_error_code(error).with_replica_election_results(results.collect())
}

fn plan_election(shard: &Shard, topic: &str, partition: i32, is_unclean: bool) -> Planned {
    let (_, id) = locate(shard, topic, partition)?;
    // A node without a cluster leads all its partitions.
    let Some(layout) = Layout::of(shard) else { return Err(Code::ElectionNotNeeded.into()) };
    let id = cluster_id(id);
    let known = layout.partition(id).ok_or(Code::UnknownTopicOrPartition)?;
    let preferred = known.target().next();
    match is_unclean {
        true if known.leader.is_some() => Err(Code::ElectionNotNeeded.into()),
        true => {
            let message = "records may be lost; `ringlog cluster elect` shows which replica has most of them, and lets it lead";
            Err(Refusal::new(Code::EligibleLeadersNotAvailable, message))
        }
        false if known.leader.is_some() && known.leader == preferred => Err(Code::ElectionNotNeeded.into()),
        false if layout.preferred_leader(known) != preferred => Err(Code::PreferredLeaderNotAvailable.into()),
        false => Ok(Some(Command::ElectPreferred { partition: id })),
    }
}

/// Moves partitions to other nodes, or ends such moves.
pub async fn reassign(
    call: &Call,
    asked: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let allowed = match call.check(()) {
        Ok(allowed) => allowed,
        Err(denied) => return refused!(AlterPartitionReassignmentsResponse::default(), denied),
    };
    let partitions =
        asked.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
    let may_resize = asked.allow_replication_factor_change;
    let planned = partitions.map(|(topic, one)| {
        plan_move(call.shard(), &topic.name, one.partition_index, one.replicas.as_deref(), may_resize)
    });
    let mut moved = change(call, allowed, planned.collect()).await.into_iter();
    let responses = asked.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut moved).map(|(one, moved)| {
            let response = ReassignablePartitionResponse::default().with_partition_index(one.partition_index);
            let (code, message) = number_and_message(moved);
            response.with_error_code(code).with_error_message(message)
        });
        ReassignableTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(may_resize)
        .with_error_message(None)
        .with_responses(responses.collect())
}

/// `wanted` has the new nodes. `None`: the partition stays where it was.
fn plan_move(
    shard: &Shard,
    topic: &str,
    partition: i32,
    wanted: Option<&[BrokerId]>,
    may_resize: bool,
) -> Planned {
    let (_, id) = locate(shard, topic, partition)?;
    let wanted = wanted.map(|nodes| nodes.iter().map(|node| node_of(*node)).collect::<Vec<_>>());
    let Some(layout) = Layout::of(shard) else {
        return match wanted {
            Some(nodes) if nodes == [shard.node().number] => Ok(None),
            Some(_) => Err(Code::InvalidReplicaAssignment.into()),
            None => Err(Code::NoReassignmentInProgress.into()),
        };
    };
    let id = cluster_id(id);
    let known = layout.partition(id).ok_or(Code::UnknownTopicOrPartition)?;
    let replicas = match wanted {
        Some(nodes) if !may_resize && nodes.len() != known.target().count() => {
            return Err(Code::InvalidReplicationFactor.into());
        }
        Some(nodes) => nodes,
        None if !known.is_moving() => return Err(Code::NoReassignmentInProgress.into()),
        None => known.replicas.iter().copied().filter(|node| !known.adding.contains(node)).collect(),
    };
    Ok(Some(Command::Reassign { partition: id, replicas }))
}
