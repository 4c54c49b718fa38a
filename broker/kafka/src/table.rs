//! The table of requests: their versions, the core that answers them, and their handlers.

use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::net::reassembly_budget::ReassemblyPermit;
use ringlog_broker_engine::ops::owners::log_of;
use ringlog_kafka::kinds::ReplyBody;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::messages::ApiKey::*;
use ringlog_kafka::messages::TxnOffsetCommitRequest;
use ringlog_kafka::reply;
use ringlog_kafka::request::{Request, RequestError};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};

use super::client::{Call, Client};
use super::handlers::{
    acls, cluster, configs, consumer_groups, epochs, fetch, group_admin, group_members, group_offsets,
    log_dirs, metadata, moves, offsets, partitions, produce, quorum, quotas, records, share_fetch,
    share_groups, share_offsets, topics, transaction_tools, transactions, users,
};
use super::quota;
use super::receiver::Ending;
use super::reply::{Answer, Reply};
use super::reply_queue::Waiting;
use super::unserved::Served;

/// A future that gives a whole reply.
type Whole = Pin<Box<dyn Future<Output = Result<Bytes, RequestError>>>>;

/// Where a request runs, and its handler.
enum Runs {
    /// Before this table, in `login.rs`.
    Login,
    /// On the core that has the client's socket. The next request of the client begins when its batches are
    /// in the log.
    Produce,
    /// On the same core. The reply has slices of the log.
    Fetch,
    /// On the same core, which has the share session of the client.
    Share,
    /// As a whole on one core.
    On(Place, fn(Call, Request) -> Whole),
}

/// A core that answers whole requests.
#[derive(Clone, Copy)]
enum Place {
    /// The core with the client's socket. It may ask other cores.
    Socket,
    /// The controller's core.
    Controller,
    /// The core of the coordinator of a group, which is the first field.
    Group,
    /// The core of the coordinator of a group, which is the second field.
    SecondGroup,
    /// The core of the coordinator of a transactional id, which is the first field.
    Transaction,
}

macro_rules! on {
    ($place:ident, $handler:path) => {
        Runs::On(Place::$place, |call, request| {
            let (correlation, asked) = (request.correlation, request.body());
            Box::pin(async move {
                let mut body = $handler(&call, asked?).await;
                body.set_throttle_ms(call.version, quota::stated_ms(&call));
                reply::encode(call.version, correlation, &body)
            })
        })
    };
}

/// A kind of request, the first and the last version that is answered, and how. The table is a static,
/// because the closures of a constant can be compiled again for each of its users.
static TABLE: &[(ApiKey, i16, i16, Runs)] = &[
    // Versions below 3 are refused, but librdkafka compresses batches only if version 0 is named
    // (KAFKA-18659).
    (Produce, 0, 12, Runs::Produce),
    (Fetch, 4, 18, Runs::Fetch),
    (ListOffsets, 1, 10, on!(Socket, offsets::answer)),
    (Metadata, 0, 13, on!(Socket, metadata::answer)),
    (OffsetCommit, 2, 9, on!(Group, group_offsets::commit)),
    (OffsetFetch, 1, 9, on!(Socket, group_admin::fetch_offsets)),
    (FindCoordinator, 0, 6, on!(Controller, group_members::find_coordinator)),
    (JoinGroup, 0, 9, on!(Group, group_members::join)),
    (Heartbeat, 0, 4, on!(Group, group_members::heartbeat)),
    (LeaveGroup, 0, 5, on!(Group, group_members::leave)),
    (SyncGroup, 0, 5, on!(Group, group_members::sync)),
    (DescribeGroups, 0, 6, on!(Socket, group_admin::describe)),
    (ListGroups, 0, 5, on!(Socket, group_admin::list)),
    (SaslHandshake, 0, 1, Runs::Login),
    (ApiVersions, 0, 4, Runs::Login),
    (CreateTopics, 2, 7, on!(Controller, topics::create)),
    (DeleteTopics, 1, 6, on!(Controller, topics::delete)),
    (DeleteRecords, 0, 2, on!(Socket, records::delete)),
    (InitProducerId, 0, 5, on!(Transaction, transactions::begin)),
    (OffsetForLeaderEpoch, 2, 4, on!(Socket, epochs::answer)),
    (AddPartitionsToTxn, 0, 3, on!(Transaction, transactions::add_partitions)),
    (AddOffsetsToTxn, 0, 4, on!(Transaction, transactions::add_offsets)),
    (EndTxn, 0, 5, on!(Transaction, transactions::end)),
    (WriteTxnMarkers, 1, 1, on!(Socket, transaction_tools::write_markers)),
    (TxnOffsetCommit, 0, 5, on!(SecondGroup, group_offsets::commit_in_transaction)),
    (DescribeAcls, 1, 3, on!(Controller, acls::describe)),
    (CreateAcls, 1, 3, on!(Controller, acls::create)),
    (DeleteAcls, 1, 3, on!(Controller, acls::delete)),
    (DescribeConfigs, 1, 4, on!(Socket, configs::describe)),
    (AlterConfigs, 0, 2, on!(Controller, configs::replace)),
    (DescribeLogDirs, 1, 4, on!(Socket, log_dirs::answer)),
    (SaslAuthenticate, 0, 2, Runs::Login),
    (CreatePartitions, 0, 3, on!(Controller, topics::grow)),
    (DeleteGroups, 0, 2, on!(Socket, group_admin::delete)),
    (ElectLeaders, 0, 2, on!(Controller, moves::elect)),
    (IncrementalAlterConfigs, 0, 1, on!(Controller, configs::alter)),
    (AlterPartitionReassignments, 0, 1, on!(Controller, moves::reassign)),
    (ListPartitionReassignments, 0, 0, on!(Socket, cluster::moves)),
    (OffsetDelete, 0, 0, on!(Group, group_offsets::delete)),
    (DescribeClientQuotas, 0, 1, on!(Controller, quotas::describe)),
    (AlterClientQuotas, 0, 1, on!(Controller, quotas::alter)),
    (DescribeUserScramCredentials, 0, 0, on!(Controller, users::describe)),
    (AlterUserScramCredentials, 0, 0, on!(Controller, users::alter)),
    (DescribeQuorum, 0, 2, on!(Controller, quorum::describe)),
    (DescribeCluster, 0, 1, on!(Socket, cluster::describe)),
    (DescribeProducers, 0, 0, on!(Socket, transaction_tools::describe_producers)),
    (UnregisterBroker, 0, 0, on!(Controller, quorum::unregister)),
    (DescribeTransactions, 0, 0, on!(Socket, transaction_tools::describe)),
    (ListTransactions, 0, 2, on!(Socket, transaction_tools::list)),
    (ConsumerGroupHeartbeat, 0, 1, on!(Group, consumer_groups::heartbeat)),
    (ConsumerGroupDescribe, 0, 1, on!(Socket, consumer_groups::describe)),
    (DescribeTopicPartitions, 0, 0, on!(Socket, partitions::describe)),
    (ShareGroupHeartbeat, 1, 1, on!(Group, share_groups::heartbeat)),
    (ShareGroupDescribe, 1, 1, on!(Socket, share_groups::describe)),
    (ShareFetch, 1, 2, Runs::Share),
    (ShareAcknowledge, 1, 2, Runs::Share),
    (
        DescribeShareGroupOffsets,
        0,
        1,
        Runs::On(Place::Socket, |call, request| Box::pin(share_offsets::describe(call, request))),
    ),
    (AlterShareGroupOffsets, 0, 0, on!(Group, share_offsets::alter)),
    (DeleteShareGroupOffsets, 0, 0, on!(Group, share_offsets::delete)),
];

/// The kinds of requests that are answered, with their first and their last version.
pub fn served() -> Vec<Served> {
    TABLE.iter().map(|(kind, first, last, _)| (*kind, *first, *last)).collect()
}

/// The kinds of requests that this node answers. A cluster below feature level 3 has no queues, and so no
/// share groups.
pub fn served_by_node(has_queues: bool) -> Vec<Served> {
    served().into_iter().filter(|(kind, ..)| has_queues || !needs_queues(*kind)).collect()
}

fn needs_queues(kind: ApiKey) -> bool {
    matches!(
        kind,
        ShareGroupHeartbeat
            | ShareGroupDescribe
            | ShareFetch
            | ShareAcknowledge
            | DescribeShareGroupOffsets
            | AlterShareGroupOffsets
            | DeleteShareGroupOffsets
    )
}

/// Begins a request. When this returns, the next request of the client may begin: its batches come after
/// those of this one. `in_place` is the number of its batches that are in the log already.
///
/// # Errors
/// If the client must be disconnected.
pub async fn begin(
    client: &Rc<Client>,
    request: Request,
    memory: Option<ReassemblyPermit>,
    in_place: usize,
) -> Result<Waiting, Ending> {
    let Request { key, version, correlation, .. } = request;
    let is_this = |(kind, first, last, _): &&(ApiKey, i16, i16, Runs)| {
        *kind as i16 == key && (*first..=*last).contains(&version)
    };
    let is_served = |kind| !needs_queues(kind) || client.core.shard.has_queues();
    let Some((kind, _, _, runs)) = TABLE.iter().find(is_this).filter(|row| is_served(row.0)) else {
        let client = request.client.as_ref().map(|name| name.to_string());
        return Err(RequestError::Unknown { key, version, correlation, client }.into());
    };
    client.set_name(request.client.as_deref().unwrap_or_default());
    let call = client.call(*kind, version);
    call.shard().meters().requested(*kind);
    if !matches!(runs, Runs::Produce) {
        quota::hold(client, quota::rate_of(*kind), true).await?;
    }
    let close = |error: RequestError| Reply::Close(error.to_string());
    let answer: Answer = match *runs {
        Runs::Produce => return produce::begin(client, &call, &request, in_place).await,
        Runs::Login => unreachable!("`Dialogue::take` has answered it"),
        Runs::Fetch => {
            let client = Rc::clone(client);
            Box::pin(async move { fetch::answer(&client, request).await.unwrap_or_else(close) })
        }
        Runs::Share => {
            let client = Rc::clone(client);
            Box::pin(async move { share_fetch::answer(&client, call, request).await.unwrap_or_else(close) })
        }
        Runs::On(place, handler) => {
            Box::pin(async move { answer_on(place, handler, call, request).await.unwrap_or_else(close) })
        }
    };
    let answer = match memory {
        // A join waits for other members without its request.
        Some(memory) if *kind != ApiKey::JoinGroup => Box::pin(async move {
            let _memory = memory;
            answer.await
        }),
        _ => answer,
    };
    Ok(Waiting::Later(answer, Some(*kind)))
}

/// Lets a core answer a request.
async fn answer_on(
    place: Place,
    handler: fn(Call, Request) -> Whole,
    call: Call,
    request: Request,
) -> Result<Reply, RequestError> {
    // If there is no such core, this one says so.
    let owner =
        |topic, name: &str| log_of(call.shard(), topic, name).map_or(call.shard().index(), |(core, _)| core);
    let there = match place {
        Place::Socket => call.shard().index(),
        Place::Controller => HOME_SHARD,
        Place::Group => owner(GROUPS_TOPIC, &request.first_string()?),
        Place::SecondGroup => owner(GROUPS_TOPIC, &request.body::<TxnOffsetCommitRequest>()?.group_id),
        Place::Transaction => owner(TRANSACTIONS_TOPIC, &request.first_string()?),
    };
    if there == call.shard().index() {
        return handler(call, request).await.map(Reply::from);
    }
    let Call { core, caller, kind, version, .. } = call;
    let work = move |core| handler(Call { core, caller, kind, version, last_resort: Rc::default() }, request);
    match core.shard.cores().call(there, work).await {
        Some(reply) => reply.map(Reply::from),
        None => Ok(Reply::Close("the broker is stopping".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_names_the_same_versions() {
        let page = include_str!("../../../docs/kafka.md");
        let table = page.split("| number | request | versions |").nth(1).expect("the table").lines().skip(2);
        let rows: Vec<&str> = table.take_while(|line| line.starts_with('|')).collect();
        let served = served()
            .into_iter()
            .map(|(kind, first, last)| format!("| {} | {kind:?} | {first} to {last} |", kind as i16));
        assert_eq!(rows, served.collect::<Vec<_>>());
    }

    #[test]
    fn everything_that_earlier_versions_answered_is_answered() {
        let rows =
            include_str!("../../../compat/kafka-requests.txt").lines().filter(|row| !row.starts_with('#'));
        for row in rows {
            let parts: Vec<&str> = row.split(' ').collect();
            let number = |at: usize| parts[at].parse::<i16>().unwrap();
            let is_answered = |(kind, first, last): &Served| {
                *kind as i16 == number(0) && *first <= number(2) && *last >= number(3)
            };
            assert!(served().iter().any(is_answered), "{row}");
        }
    }
}
