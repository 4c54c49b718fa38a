//! Sends admin requests to a node with the newest state of the cluster.

use std::sync::Arc;
use std::time::Duration;

use super::connection::{Answer, Connection, RequestError};
use super::next_leader::NextLeader;
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::session::Reply;

/// Sends a request on a connection. With a trait object, all kinds of requests share one copy of [`ask`].
pub(crate) type SendRequest<'a> = dyn Fn(&Connection) -> Result<Answer, RequestError> + Sync + 'a;

/// Sends a request, and repeats it for ten seconds while the cluster elects a leader or a node is replaced.
pub(crate) async fn ask(pool: &Arc<Pool>, send: &SendRequest<'_>) -> Result<Reply, AdminError> {
    ask_within(pool, send, NEXT_LEADER_WITHIN).await
}

/// As [`ask`], for `patience`. A request whose outcome is unknown is never repeated.
pub(crate) async fn ask_within(
    pool: &Arc<Pool>,
    send: &SendRequest<'_>,
    patience: Duration,
) -> Result<Reply, AdminError> {
    let mut next_leader = NextLeader::within(patience);
    let mut is_first = true;
    loop {
        let connection = pool.current().await?;
        let error = match ask_at(&connection, send).await {
            Ok(reply) => return Ok(reply),
            Err(error) => error,
        };
        let has_other_node = match &error {
            RequestError::Lost { sent: false } => true,
            RequestError::Refused(Refusal { code: ErrorCode::NotLeader, .. }) => false,
            RequestError::Refused(Refusal {
                code: ErrorCode::NoQuorum | ErrorCode::ShuttingDown, ..
            }) if pool.is_cluster() => {
                pool.distrust_node(connection.shard().node);
                pool.describe(None).await.is_ok() && pool.known_as_current().is_some()
            }
            _ => return Err(error.into()),
        };
        // A node that is cut off may use up the whole time before it refuses. Another one still gets a try.
        let repeats_at_once = std::mem::take(&mut is_first) && has_other_node;
        if !repeats_at_once && !next_leader.pause(pool).await {
            return Err(error.into());
        }
    }
}

async fn ask_at(connection: &Connection, send: &SendRequest<'_>) -> Result<Reply, RequestError> {
    send(connection)?.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true }))
}

/// The error for a request that the broker's version does not have.
pub(crate) fn too_old(message: &str) -> RequestError {
    let code = ErrorCode::UnsupportedVersion;
    RequestError::Refused(Refusal { code, retryable: false, message: message.into() })
}
