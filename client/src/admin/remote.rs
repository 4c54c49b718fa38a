//! The object store of a cluster, its restore points, and restores.

use ringlog_protocol::messages::{RemoteReply, RemoteRequest, RemoteStatus};

use super::Admin;
use crate::driver::command::Command;
use crate::error::AdminError;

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
        let ask = Box::new(request);
        self.commands.request(|reply| Command::Remote { ask, reply }).await
    }
}
