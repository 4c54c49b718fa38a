//! What is wrong with the nodes of a cluster, and how many of them it can lose.

use std::sync::Arc;

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeHealthReply, NodeSymptom};

use super::Admin;
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

/// The health of a cluster, or of a broker that is alone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// How many more nodes may fail, whichever they are, while all partitions take records. `None` if the
    /// metadata quorum has no leader.
    pub survives: Option<u32>,
    /// A message for the operator that explains what limits `survives`.
    pub limit: String,
    /// What running nodes report about themselves: by node, the worst first.
    pub symptoms: Vec<Symptom>,
}

/// Something that is wrong with a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Symptom {
    /// The node.
    pub node: u32,
    /// Whether the node cannot do all of its work. Otherwise this is only a hint.
    pub is_fault: bool,
    /// A machine-readable name, such as `disk_hangs`. Later versions may add more.
    pub cause: String,
    /// A message for the operator: what is wrong, and what to do.
    pub message: String,
}

impl Admin {
    /// What is wrong with which node, and how many nodes the cluster can lose.
    ///
    /// # Errors
    /// A refusal if the user may not describe the cluster, or the broker is too old to know this.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn health(&self) -> Result<ClusterHealth, AdminError> {
        self.ask_health().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn ask_health(&self) -> Result<ClusterHealth, AdminError> {
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if !connection.has_health() {
                    return Err(too_old(
                        "the broker is of an earlier release, which does not examine itself",
                    ));
                }
                connection.send(Kind::DescribeHealth, 0, &())
            };
            match control::ask(&pool, &send).await? {
                Reply::Health(found) => Ok(health_of(found)),
                other => Err(unexpected_reply(&other).into()),
            }
        };
        self.commands.call(work).await
    }
}

fn health_of(reply: DescribeHealthReply) -> ClusterHealth {
    let DescribeHealthReply { survives, limit, symptoms } = reply;
    let symptom =
        |NodeSymptom { node, is_fault, cause, words }| Symptom { node, is_fault, cause, message: words };
    ClusterHealth { survives, limit, symptoms: symptoms.into_iter().map(symptom).collect() }
}
