//! Asks a broker whether it would make a change.

use std::sync::Arc;

use ringlog_protocol::frame::VALIDATE_ONLY;
use ringlog_protocol::messages::{AlterTopic, CreateTopic, DeleteTopic};
use ringlog_protocol::{Kind, VALIDATE_VERSION};

use super::Admin;
use crate::driver::command::CommandSender;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

/// Validates changes, and makes none; from [`Admin::validator`]. Each method is refused where the method of
/// [`Admin`] with its name would be, and is cancel safe.
///
/// For a broker of an earlier release, each method fails with
/// [`UnsupportedVersion`](crate::ErrorCode::UnsupportedVersion), and sends nothing.
#[derive(Clone, Debug)]
pub struct Validator {
    commands: CommandSender,
}

/// A request that can be validated.
pub(crate) enum Proposal {
    Create(CreateTopic),
    Alter(AlterTopic),
    Delete(DeleteTopic),
    #[cfg(feature = "tls")]
    Access(ringlog_protocol::messages::AccessRequest),
}

impl Admin {
    /// For dry runs: asks the broker whether it would make changes.
    pub fn validator(&self) -> Validator {
        Validator { commands: self.commands.clone() }
    }
}

impl Validator {
    /// Validates a new topic. Returns the settings that it would get.
    pub async fn create_topic(
        &self,
        name: &str,
        partitions: u32,
        config: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Vec<(String, String)>, AdminError> {
        let create = CreateTopic { name: name.to_owned(), partitions, config: config.into_iter().collect() };
        match self.ask(Proposal::Create(create)).await? {
            Reply::Created(topic) => Ok(topic.config),
            other => Err(unexpected_reply(&other).into()),
        }
    }

    /// Validates new settings of a topic. Returns the broker's warnings, such as the number of records that
    /// the change would drop.
    pub async fn alter_topic(
        &self,
        name: &str,
        config: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<Vec<String>, AdminError> {
        let alter = AlterTopic { partitions: 0, name: name.to_owned(), config: config.into_iter().collect() };
        match self.ask(Proposal::Alter(alter)).await? {
            Reply::Validated(found) => Ok(found.warnings),
            other => Err(unexpected_reply(&other).into()),
        }
    }

    /// Validates that a topic can grow to `partitions`.
    pub async fn add_partitions(&self, name: &str, partitions: u32) -> Result<(), AdminError> {
        let alter = AlterTopic { partitions, name: name.to_owned(), config: Vec::new() };
        self.ask(Proposal::Alter(alter)).await.map(drop)
    }

    /// Validates the deletion of a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<(), AdminError> {
        self.ask(Proposal::Delete(DeleteTopic { name: name.to_owned() })).await.map(drop)
    }

    #[boxed_lazily(Send + Sync)]
    pub(crate) async fn ask(&self, proposal: Proposal) -> Result<Reply, AdminError> {
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if connection.welcome().version < VALIDATE_VERSION {
                    return Err(too_old("it is of an earlier release, which cannot validate a change"));
                }
                let flagged = |kind: Kind| (kind, VALIDATE_ONLY);
                match &proposal {
                    Proposal::Create(body) => connection.send_flagged(flagged(Kind::CreateTopic), 0, body),
                    Proposal::Alter(body) => connection.send_flagged(flagged(Kind::AlterTopic), 0, body),
                    Proposal::Delete(body) => connection.send_flagged(flagged(Kind::DeleteTopic), 0, body),
                    #[cfg(feature = "tls")]
                    Proposal::Access(body) => connection.send_flagged(flagged(Kind::Access), 0, body),
                }
            };
            control::ask(&pool, &send).await
        };
        self.commands.call(work).await
    }
}
