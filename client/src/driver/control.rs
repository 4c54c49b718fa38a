//! Sends admin requests to a node with the newest state of the cluster.

use std::sync::Arc;

use super::connection::{Answer, Connection, RequestError};
use super::pool::Pool;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::session::Reply;

/// Sends a request on a connection. With a trait object, all kinds of requests share one copy of [`ask`].
pub(crate) type SendRequest<'a> = dyn Fn(&Connection) -> Result<Answer, RequestError> + Sync + 'a;

/// Sends a request that must not run twice. It is repeated only if the first one certainly had no effect.
pub(crate) async fn ask(pool: &Arc<Pool>, send: &SendRequest<'_>) -> Result<Reply, AdminError> {
    let first = pool.current().await?;
    let error = match ask_at(&first, send).await {
        Ok(reply) => return Ok(reply),
        Err(error) => error,
    };
    let next = match &error {
        RequestError::Lost { sent: false } => pool.current().await?,
        RequestError::Refused(Refusal { code: ErrorCode::NoQuorum | ErrorCode::ShuttingDown, .. })
            if pool.is_cluster() =>
        {
            pool.distrust_node(first.shard().node);
            match pool.describe(None).await.ok().and_then(|_| pool.known_as_current()) {
                Some(next) => next,
                None => return Err(error.into()),
            }
        }
        _ => return Err(error.into()),
    };
    Ok(ask_at(&next, send).await?)
}

async fn ask_at(connection: &Connection, send: &SendRequest<'_>) -> Result<Reply, RequestError> {
    send(connection)?.recv_async().await.unwrap_or(Err(RequestError::Lost { sent: true }))
}

/// The error for a request that the broker's version does not have.
pub(crate) fn too_old(message: &str) -> RequestError {
    let code = ErrorCode::UnsupportedVersion;
    RequestError::Refused(Refusal { code, retryable: false, message: message.into() })
}
