//! Asks the brokers that have consumer groups and transactional ids.

use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of};
use ringlog_protocol::messages::{GroupReply, GroupRequest, TransactionReply, TransactionRequest};
use ringlog_protocol::{Body, Kind};

use super::connection::{Connection, unexpected_reply};
use super::next_leader::{NextLeader, is_temporary};
use super::pool::Pool;
use crate::error::AdminError;
use crate::limits::COORDINATOR_WITHIN;
use crate::session::Reply;

/// Asks the broker that has a consumer group. The request is not sent any more when `is_wanted` returns
/// false: a commit that the application has given up must not arrive after a later one.
pub(crate) async fn ask_group(
    pool: &Arc<Pool>,
    request: &GroupRequest,
    patience: Duration,
    is_wanted: impl Fn() -> bool,
) -> Result<GroupReply, AdminError> {
    match ask(pool, (GROUPS_TOPIC, &request.group), (Kind::Group, request), patience, is_wanted).await? {
        Reply::Group(reply) => Ok(reply),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Asks the broker that has a transactional id.
pub(crate) async fn transact(
    pool: &Arc<Pool>,
    request: &TransactionRequest,
) -> Result<TransactionReply, AdminError> {
    let log = (TRANSACTIONS_TOPIC, request.id.as_str());
    match ask(pool, log, (Kind::Transaction, request), COORDINATOR_WITHIN, || true).await? {
        Reply::Transaction(reply) => Ok(reply),
        other => Err(unexpected_reply(&other).into()),
    }
}

/// Asks the broker that has the log for a name. If it has failed, this waits for the next one. Such requests
/// may be repeated.
async fn ask<B: Body>(
    pool: &Arc<Pool>,
    (log, name): (&str, &str),
    (kind, request): (Kind, &B),
    patience: Duration,
    is_wanted: impl Fn() -> bool,
) -> Result<Reply, AdminError> {
    let mut next_leader = NextLeader::within(patience);
    loop {
        let found = coordinator(pool, log, name).await;
        if !is_wanted() {
            return Err(AdminError::OutcomeUnknown);
        }
        let node = found.as_ref().ok().map(|connection| connection.shard().node);
        let answer = async { Ok(found?.ask(kind, 0, request).await?) }.await;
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
        // Every broker can create it.
        Err(AdminError::UnknownTopic { .. }) => pool.current().await,
        Err(error) => Err(error),
    }
}
