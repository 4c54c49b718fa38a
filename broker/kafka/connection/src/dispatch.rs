//! Finds a request in the table, and runs its handler on the right core. `broker/kafka/` has the table.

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
use super::handlers::{fetch, produce, share_fetch};
use super::quota;
use super::receiver::Ending;
use super::reply::{Answer, Reply};
use super::reply_queue::Waiting;
use super::unserved::Served;

/// For each kind of request, the first and the last version that is answered, and how.
pub type Table = &'static [(ApiKey, i16, i16, Runs)];

/// A future that gives a whole reply.
pub type Whole = Pin<Box<dyn Future<Output = Result<Bytes, RequestError>>>>;

/// Where a request runs, and its handler.
pub enum Runs {
    /// The request is handled in `login.rs`, before the table is used.
    Login,
    /// On the core that has the client's socket. The next request of the client begins when its batches are
    /// in the log.
    Produce,
    /// On the core that has the client's socket. The reply has slices of the log.
    Fetch,
    /// On the core that has the client's socket, and so its share session.
    Share,
    /// The whole request runs on one core.
    On(Place, fn(Call, Request) -> Whole),
}

/// A core that answers whole requests.
#[derive(Clone, Copy)]
pub enum Place {
    /// The core with the client's socket. It may ask other cores.
    Socket,
    /// The controller's core.
    Controller,
    /// The core of the coordinator of a group, whose name is the request's first field.
    Group,
    /// The core of the coordinator of a group, whose name is the request's second field.
    SecondGroup,
    /// The core of the coordinator of a transactional id, which is the request's first field.
    Transaction,
}

/// A function for [`Runs::On`] that decodes the request, awaits a handler, and encodes its reply. The crate
/// that uses the macro compiles the handler.
#[macro_export]
macro_rules! whole {
    ($handler:path) => {
        |call, request| {
            let (correlation, asked) = (request.correlation, request.body());
            Box::pin(async move {
                let mut body = $handler(&call, asked?).await;
                $crate::dispatch::encode(&call, correlation, &mut body)
            })
        }
    };
}

/// Encodes the reply of a handler, with the pause of a client that is over its quota.
///
/// # Errors
/// If a string is too long for the version of the request.
pub fn encode(call: &Call, correlation: i32, body: &mut dyn ReplyBody) -> Result<Bytes, RequestError> {
    body.set_throttle_ms(call.version, quota::stated_ms(call));
    reply::encode(call.version, correlation, body)
}

/// The kinds of requests that this node answers. A cluster below feature level 3 has no queues, and so no
/// share groups.
pub fn served_by_node(table: Table, has_queues: bool) -> Vec<Served> {
    let all = table.iter().map(|(kind, first, last, _)| (*kind, *first, *last));
    all.filter(|(kind, ..)| has_queues || !needs_queues(*kind)).collect()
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
pub(crate) async fn begin(
    table: Table,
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
    let Some((kind, _, _, runs)) = table.iter().find(is_this).filter(|row| is_served(row.0)) else {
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
        // A join releases the memory of its request, because it waits for other members.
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
    // If no core has the log, this core returns the error.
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
