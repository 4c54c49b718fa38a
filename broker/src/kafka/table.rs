//! The table of requests: their versions, the core that answers them, and their handlers.

use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_kafka::messages::ApiKey::{self, *};
use ringlog_kafka::messages::TxnOffsetCommitRequest;
use ringlog_kafka::request::{Request, RequestError};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};

use super::client::{Client, Core};
use super::handlers::{
    acls, cluster, configs, consumer_groups, epochs, fetch, group_members, group_offsets, group_questions,
    log_dirs, metadata, moves, offsets, partitions, produce, records, sasl, topics, transaction_tools,
    transactions, versions,
};
use super::receiver::Ending;
use super::reply_queue::{Answer, Reply};
use super::unserved::Served;
use crate::control::controller::HOME_SHARD;
use crate::net::reassembly_budget::ReassemblyPermit;
use crate::ops::owners::log_of;
use crate::shard::state::Shard;

/// What gives a whole reply.
type Whole = Pin<Box<dyn Future<Output = Result<Bytes, RequestError>>>>;

/// Where a request runs, and its handler.
enum Runs {
    /// On the core that has the client's socket. The next request of the client begins when its batches are
    /// in the log.
    InOrder,
    /// On the core that has the client's socket. It may ask others.
    Here(fn(Rc<Client>, Request) -> Answer),
    /// As a whole on another core, with the address of the client.
    On(Place, fn(Rc<Core>, Request, String) -> Whole),
}

/// A core that answers whole requests.
#[derive(Clone, Copy)]
enum Place {
    /// That of the controller.
    Controller,
    /// That of the coordinator of a group, which is the first field.
    Group,
    /// The same, if the group is the second field.
    SecondGroup,
    /// That of the coordinator of a transactional id, which is the first field.
    Transaction,
}

macro_rules! here {
    ($client:ident, $request:ident => $answer:expr) => {
        Runs::Here(|client, request| {
            Box::pin(async move {
                let ($client, $request) = (&*client, &request);
                let answer = async { Ok::<Reply, RequestError>($answer?.into()) };
                answer.await.unwrap_or_else(|error| Reply::Close(error.to_string()))
            })
        })
    };
}

macro_rules! on {
    ($place:ident, $core:ident, $request:ident => $answer:expr) => {
        on!($place, $core, $request, _host => $answer)
    };
    ($place:ident, $core:ident, $request:ident, $host:ident => $answer:expr) => {
        Runs::On(Place::$place, |core, $request, $host| {
            Box::pin(async move {
                let $core = &core;
                $answer.await
            })
        })
    };
}

/// A kind of request, the first and the last version that is answered, and how.
#[rustfmt::skip]
const TABLE: &[(ApiKey, i16, i16, Runs)] = &[
    // Versions below 3 are refused, but librdkafka compresses batches only if version 0 is named
    // (KAFKA-18659).
    (Produce, 0, 12, Runs::InOrder),
    (Fetch, 4, 18, here!(client, request => fetch::answer(client, request).await)),
    (ListOffsets, 1, 10, here!(client, request => offsets::answer(client, request).await)),
    (Metadata, 0, 13, here!(client, request => metadata::answer(client, request).await)),
    (OffsetCommit, 2, 9, on!(Group, core, request => group_offsets::commit(core, &request))),
    (OffsetFetch, 1, 9, here!(client, request => group_questions::fetch_offsets(client, request).await)),
    (FindCoordinator, 0, 6,
        on!(Controller, core, request => group_members::find_coordinator(&core.shard, &request))),
    (JoinGroup, 0, 9, on!(Group, core, request, host => group_members::join(core, request, host))),
    (Heartbeat, 0, 4, on!(Group, core, request => group_members::heartbeat(core, &request))),
    (LeaveGroup, 0, 5, on!(Group, core, request => group_members::leave(core, &request))),
    (SyncGroup, 0, 5, on!(Group, core, request => group_members::sync(core, &request))),
    (DescribeGroups, 0, 6, here!(client, request => group_questions::describe(client, request).await)),
    (ListGroups, 0, 5, here!(client, request => group_questions::list(client, request).await)),
    (SaslHandshake, 0, 1, here!(client, request => sasl::refuse(client, request))),
    (ApiVersions, 0, 4, here!(client, request => versions::answer(&client.core.served, request))),
    (CreateTopics, 2, 7, on!(Controller, core, request => topics::create(core, &request))),
    (DeleteTopics, 1, 6, on!(Controller, core, request => topics::delete(&core.shard, &request))),
    (DeleteRecords, 0, 2, here!(client, request => records::delete(&client.core.shard, request).await)),
    (InitProducerId, 0, 5, on!(Transaction, core, request => transactions::begin(core, &request))),
    (OffsetForLeaderEpoch, 2, 4, here!(client, request => epochs::answer(client, request).await)),
    (AddPartitionsToTxn, 0, 3,
        on!(Transaction, core, request => transactions::add_partitions(core, &request))),
    (AddOffsetsToTxn, 0, 4, on!(Transaction, core, request => transactions::add_offsets(core, &request))),
    (EndTxn, 0, 5, on!(Transaction, core, request => transactions::end(core, &request))),
    (WriteTxnMarkers, 1, 1,
        here!(client, request => transaction_tools::write_markers(client, request).await)),
    (TxnOffsetCommit, 0, 5,
        on!(SecondGroup, core, request => group_offsets::commit_in_transaction(core, &request))),
    (DescribeAcls, 1, 3, here!(_client, request => acls::describe(request))),
    (CreateAcls, 1, 3, here!(_client, request => acls::create(request))),
    (DeleteAcls, 1, 3, here!(_client, request => acls::delete(request))),
    (DescribeConfigs, 1, 4, here!(client, request => configs::describe(&client.core, request))),
    (AlterConfigs, 0, 2, on!(Controller, core, request => configs::replace(&core.shard, &request))),
    (DescribeLogDirs, 1, 4, here!(client, request => log_dirs::answer(&client.core, request).await)),
    (CreatePartitions, 0, 3, on!(Controller, core, request => topics::grow(&core.shard, &request))),
    (DeleteGroups, 0, 2, here!(client, request => group_questions::delete(client, request).await)),
    (ElectLeaders, 0, 2, on!(Controller, core, request => moves::elect(&core.shard, &request))),
    (IncrementalAlterConfigs, 0, 1, on!(Controller, core, request => configs::alter(&core.shard, &request))),
    (AlterPartitionReassignments, 0, 1,
        on!(Controller, core, request => moves::reassign(&core.shard, &request))),
    (ListPartitionReassignments, 0, 0, here!(client, request => cluster::moves(&client.core.shard, request))),
    (OffsetDelete, 0, 0, on!(Group, core, request => group_offsets::delete(core, &request))),
    (DescribeCluster, 0, 1, here!(client, request => cluster::describe(&client.core.shard, request))),
    (DescribeProducers, 0, 0,
        here!(client, request => transaction_tools::describe_producers(client, request).await)),
    (DescribeTransactions, 0, 0,
        here!(client, request => transaction_tools::describe(client, request).await)),
    (ListTransactions, 0, 2, here!(client, request => transaction_tools::list(client, request).await)),
    (ConsumerGroupHeartbeat, 0, 1,
        on!(Group, core, request, host => consumer_groups::heartbeat(core, &request, &host))),
    (ConsumerGroupDescribe, 0, 1, here!(client, request => consumer_groups::describe(client, request).await)),
    (DescribeTopicPartitions, 0, 0, here!(client, request => partitions::describe(client, request))),
];

/// The kinds of requests that are answered, with their first and their last version.
pub fn served() -> Vec<Served> {
    TABLE.iter().map(|(kind, first, last, _)| (*kind, *first, *last)).collect()
}

/// Begins a request. When this returns, the next request of the client may begin: its batches come after
/// those of this one.
///
/// # Errors
/// If the client must be disconnected.
pub async fn begin(
    client: &Rc<Client>,
    request: Request,
    memory: Option<ReassemblyPermit>,
) -> Result<Answer, Ending> {
    let Request { key, version, correlation, .. } = request;
    let is_this = |(kind, first, last, _): &&(ApiKey, i16, i16, Runs)| {
        *kind as i16 == key && (*first..=*last).contains(&version)
    };
    let Some((kind, _, _, runs)) = TABLE.iter().find(is_this) else {
        let client = request.client.as_ref().map(|name| name.to_string());
        return Err(RequestError::Unknown { key, version, correlation, client }.into());
    };
    let answer: Answer = match runs {
        Runs::InOrder => return Ok(produce::begin(&client.core.shard, &request).await?),
        Runs::Here(answer) => answer(Rc::clone(client), request),
        Runs::On(place, answer) => Box::pin(answer_on(Rc::clone(client), request, *place, *answer)),
    };
    Ok(match memory {
        // A join waits for other members without its request.
        Some(memory) if *kind != ApiKey::JoinGroup => Box::pin(async move {
            let _memory = memory;
            answer.await
        }),
        _ => answer,
    })
}

/// Lets another core answer a request.
async fn answer_on(
    client: Rc<Client>,
    request: Request,
    place: Place,
    answer: fn(Rc<Core>, Request, String) -> Whole,
) -> Reply {
    let (shard, host) = (&client.core.shard, client.host.clone());
    // Also on this core, so that the work ends if the client disconnects.
    let reply = match core_of(shard, &request, place) {
        Ok(core) => shard.peers().call(core, move |core| answer(core, request, host)).await,
        Err(error) => Some(Err(error)),
    };
    match reply {
        Some(Ok(reply)) => reply.into(),
        Some(Err(error)) => Reply::Close(error.to_string()),
        None => Reply::Close("the broker is stopping".to_owned()),
    }
}

fn core_of(shard: &Shard, request: &Request, place: Place) -> Result<u32, RequestError> {
    let (topic, name) = match place {
        Place::Controller => return Ok(HOME_SHARD),
        Place::Group => (GROUPS_TOPIC, request.first_string()?),
        Place::SecondGroup => (GROUPS_TOPIC, request.body::<TxnOffsetCommitRequest>()?.group_id.0),
        Place::Transaction => (TRANSACTIONS_TOPIC, request.first_string()?),
    };
    // If there is no such core, this one says so.
    Ok(log_of(shard, topic, &name).map_or(shard.index(), |(core, _)| core))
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
