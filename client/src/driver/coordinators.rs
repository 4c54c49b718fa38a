//! Sends requests to the coordinators of consumer groups and transactional ids.

use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::Kind;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of};
use ringlog_protocol::messages::{GroupReply, MemberRequest, TransactionReply, TransactionRequest};

use super::connection::{Connection, RequestError, unexpected_reply};
use super::next_leader::{NextLeader, is_temporary};
use super::pool::Pool;
use crate::error::AdminError;
use crate::limits::COORDINATOR_WITHIN;
use crate::session::Reply;

/// A request is not sent any more when this returns false: a commit that the application has given up must
/// not arrive after a later one.
pub(crate) type IsWanted<'a> = dyn Fn() -> bool + Sync + 'a;

/// Sends a request to the coordinator of a consumer group.
pub(crate) async fn ask_group(
    pool: &Arc<Pool>,
    request: &MemberRequest,
    patience: Duration,
    is_wanted: &IsWanted<'_>,
) -> Result<GroupReply, AdminError> {
    let send = |connection: Arc<Connection>| async move { connection.ask_group(request).await };
    match ask(pool, (GROUPS_TOPIC, &request.request.group), send, patience, is_wanted).await? {
        Reply::Group(reply) => Ok(reply),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Sends a request to the coordinator of a transactional id.
pub(crate) async fn transact(
    pool: &Arc<Pool>,
    request: &TransactionRequest,
    is_wanted: &IsWanted<'_>,
) -> Result<TransactionReply, AdminError> {
    let log = (TRANSACTIONS_TOPIC, request.id.as_str());
    let send =
        |connection: Arc<Connection>| async move { connection.ask(Kind::Transaction, 0, request).await };
    match ask(pool, log, send, COORDINATOR_WITHIN, is_wanted).await? {
        Reply::Transaction(reply) => Ok(reply),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Sends a request to the coordinator of `name`. If that broker has failed, this waits for the next
/// coordinator. The request must be safe to repeat.
async fn ask<F: Future<Output = Result<Reply, RequestError>>>(
    pool: &Arc<Pool>,
    (log, name): (&str, &str),
    send: impl Fn(Arc<Connection>) -> F,
    patience: Duration,
    is_wanted: &IsWanted<'_>,
) -> Result<Reply, AdminError> {
    let mut next_leader = NextLeader::within(patience);
    loop {
        let found = coordinator(pool, log, name).await;
        if !is_wanted() {
            return Err(AdminError::OutcomeUnknown);
        }
        let node = found.as_ref().ok().map(|connection| connection.shard().node);
        let answer = match found {
            Ok(connection) => send(connection).await.map_err(AdminError::from),
            Err(error) => Err(error),
        };
        if !answer.as_ref().is_err_and(|error| is_temporary(pool, error)) {
            return answer;
        }
        // The node may name itself as the leader for as long as it is cut off.
        node.into_iter().for_each(|node| pool.distrust_node(node));
        if !next_leader.wait(pool, log).await {
            return answer;
        }
    }
}

async fn coordinator(pool: &Arc<Pool>, log: &str, name: &str) -> Result<Arc<Connection>, AdminError> {
    let topic = Arc::from(log);
    match pool.topic(&topic).await {
        Ok(known) => Ok(pool.route(&topic, partition_of(name, known.partitions.len() as u32)).await?.1),
        // Any broker can create the internal topic.
        Err(AdminError::UnknownTopic { .. }) => pool.current().await,
        Err(error) => Err(error),
    }
}
