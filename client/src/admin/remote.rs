//! The object store of a cluster, its restore points, and restores.

use std::sync::Arc;

use ringlog_protocol::messages::{RemoteReply, RemoteRequest, RemoteStatus};
use ringlog_protocol::{Kind, REMOTE_VERSION};

use super::Admin;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

impl Admin {
    /// The state of the object store, of the topics in it, and of a restore. The store is not asked.
    ///
    /// # Errors
    /// A refusal if the user may not describe the cluster, or the broker is too old to know an object store.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn remote_status(&self) -> Result<RemoteStatus, AdminError> {
        Ok(self.remote(RemoteRequest::Describe).await?.status)
    }

    /// Sets the object store, lists or makes restore points, or begins a restore or a check.
    ///
    /// # Errors
    /// A refusal that says what is wrong with the request or the store.
    ///
    /// # Cancel safety
    /// A request that was sent has its effect.
    pub async fn remote(&self, request: RemoteRequest) -> Result<RemoteReply, AdminError> {
        self.ask_remote(request).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn ask_remote(&self, request: RemoteRequest) -> Result<RemoteReply, AdminError> {
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if connection.welcome().version < REMOTE_VERSION {
                    return Err(too_old("the broker is of an earlier release, without an object store"));
                }
                connection.send(Kind::Remote, 0, &request)
            };
            match control::ask(&pool, &send).await? {
                Reply::Remote(found) => Ok(*found),
                other => Err(unexpected_reply(&other).into()),
            }
        };
        self.commands.call(work).await
    }
}
