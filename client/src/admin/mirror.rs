//! Mirrors: copies of the topics of another cluster, with the same offsets.

use std::sync::Arc;

use ringlog_protocol::messages::{MirrorAction, MirrorReply, MirrorRequest, MirrorState};
use ringlog_protocol::{Kind, SITES_VERSION};

use super::Admin;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

impl Admin {
    #[boxed_lazily(Send + Sync)]
    async fn ask_mirror(&self, name: &str, action: MirrorAction) -> Result<MirrorReply, AdminError> {
        let request = MirrorRequest { name: name.to_owned(), action };
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if connection.welcome().version < SITES_VERSION {
                    return Err(too_old("the broker is of an earlier release, without mirrors"));
                }
                connection.send(Kind::Mirror, 0, &request)
            };
            match control::ask(&pool, &send).await? {
                Reply::Mirrors(found) => Ok(found),
                other => Err(unexpected_reply(&other).into()),
            }
        };
        self.commands.call(work).await
    }

    /// All mirrors and their progress. A promoted mirror leaves this list when its topics accept producers.
    ///
    /// # Errors
    /// A refusal if the user may not describe the cluster, or the broker is too old to know mirrors.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn mirrors(&self) -> Result<Vec<MirrorState>, AdminError> {
        Ok(self.ask_mirror("", MirrorAction::Describe).await?.mirrors)
    }

    /// The last promotions and failbacks, oldest first. A promotion has the stage `Ending`, and a failback
    /// `Paused`. `waits_for` describes the event, and the `end` of a partition is the offset before which it
    /// matches the source. A broker of an earlier release returns none.
    ///
    /// # Errors
    /// As [`Admin::mirrors`].
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn mirror_history(&self) -> Result<Vec<MirrorState>, AdminError> {
        Ok(self.ask_mirror(".history", MirrorAction::Describe).await?.mirrors)
    }

    /// Creates, changes or promotes a mirror. It returns when the cluster has stored the change. With
    /// `mirror.failback` = `true` among its settings, `Create` or `Alter` begins a failback.
    ///
    /// # Errors
    /// A refusal that says why the source cannot be mirrored, or what else is wrong.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn change_mirror(&self, name: &str, action: MirrorAction) -> Result<(), AdminError> {
        self.ask_mirror(name, action).await.map(drop)
    }
}
