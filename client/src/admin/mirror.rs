//! Mirrors: copies of the topics of another cluster, with the same offsets.

use ringlog_protocol::messages::{MirrorAction, MirrorReply, MirrorRequest, MirrorState};

use super::Admin;
use crate::driver::command::Command;
use crate::error::AdminError;

impl Admin {
    async fn ask_mirror(&self, name: &str, action: MirrorAction) -> Result<MirrorReply, AdminError> {
        let ask = Box::new(MirrorRequest { name: name.to_owned(), action });
        self.commands.request(|reply| Command::Mirror { ask, reply }).await
    }

    /// All mirrors, and how far they are. One that was promoted is gone when its topics accept producers.
    ///
    /// # Errors
    /// A refusal if the user may not describe the cluster, or the broker is too old to know mirrors.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn mirrors(&self) -> Result<Vec<MirrorState>, AdminError> {
        Ok(self.ask_mirror("", MirrorAction::Describe).await?.mirrors)
    }

    /// Creates, changes or promotes a mirror. It returns when the cluster has stored that.
    ///
    /// # Errors
    /// A refusal that says why the source cannot be mirrored, or what else is wrong.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn change_mirror(&self, name: &str, action: MirrorAction) -> Result<(), AdminError> {
        self.ask_mirror(name, action).await.map(drop)
    }
}
