//! Finds a node that has the newest state of its cluster.
//!
//! A node that is cut off from the others, or whose disk hangs, still answers. But it knows nothing of later
//! topics, and cannot make a change. Such a node names no leader of the metadata quorum, or reports itself as
//! not running.

use std::pin::pin;
use std::sync::Arc;

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeCluster, DescribeClusterReply};

use super::connection::{Connection, RequestError, unexpected_reply};
use super::lock::Lock;
use super::node_shard::NodeShard;
use super::pool::Pool;
use super::race::first_success;
use crate::error::{AdminError, ErrorCode};
use crate::limits::{CURRENT_FOR, CURRENT_FOUND_WITHIN, NEXT_BROKER_AFTER};
use crate::platform::marks::reached;
use crate::platform::now;
use crate::session::Reply;

/// What a node says about its cluster.
pub(crate) struct Description {
    pub connection: Arc<Connection>,
    pub reply: Result<DescribeClusterReply, AdminError>,
}

impl Description {
    fn knows_leader(&self) -> bool {
        self.reply.as_ref().is_ok_and(|reply| reply.controller > 0)
    }

    fn is_current(&self) -> bool {
        let node = self.connection.shard().node;
        let runs =
            |reply: &DescribeClusterReply| reply.nodes.iter().any(|one| one.node == node && one.is_running);
        self.knows_leader() && self.reply.as_ref().is_ok_and(runs)
    }
}

impl Pool {
    /// A connection to a node with the newest state. If there is none, a connection to any node.
    pub async fn current(self: &Arc<Self>) -> Result<Arc<Connection>, AdminError> {
        if let Some(connection) = self.known_as_current() {
            return Ok(connection);
        }
        self.learn_nodes().await?;
        if self.is_cluster() {
            Ok(self.describe(None).await?.connection)
        } else {
            Ok(self.connection(None).await?)
        }
    }

    /// The connection to a node that had the newest state a moment ago.
    pub fn known_as_current(&self) -> Option<Arc<Connection>> {
        let (connection, at) = self.current.lock().clone()?;
        (now() - at < CURRENT_FOR && !connection.has_ended()).then_some(connection)
    }

    /// Asks one node after the other, until one has the newest state. If none has it, returns the first
    /// answer, or the first one that names a leader of the quorum.
    pub async fn describe(self: &Arc<Self>, topic: Option<String>) -> Result<Description, AdminError> {
        self.learn_nodes().await?;
        let (request, best) = (DescribeCluster { topic }, Lock::new(None));
        let asked = self.nodes_to_ask().into_iter().map(|node| self.describe_at(node, &request, &best));
        let mut race = pin!(first_success(&self.runtime, NEXT_BROKER_AFTER, asked));
        loop {
            // Nodes whose machines are gone would delay the answer for the whole connect time-out.
            let ended = self.runtime.timeout(CURRENT_FOUND_WITHIN, race.as_mut()).await;
            let best = best.lock().take();
            match (ended, best) {
                (Ok(Ok(found)), _) => {
                    if found.is_current() {
                        *self.current.lock() = Some((Arc::clone(&found.connection), now()));
                    }
                    return Ok(found);
                }
                (_, Some(best)) => {
                    *self.current.lock() = None;
                    return Ok(best);
                }
                (Ok(Err(errors)), None) => {
                    return Err(errors.into_iter().flatten().next().expect("no node has answered"));
                }
                (Err(_), None) => {}
            }
        }
    }

    /// Asks one node. If its state may be old, the error is `None`, and its answer may become the `best` one.
    async fn describe_at(
        self: &Arc<Self>,
        node: Option<NodeShard>,
        request: &DescribeCluster,
        best: &Lock<Option<Description>>,
    ) -> Result<Description, Option<AdminError>> {
        let connection = self.connection(node).await.map_err(AdminError::from)?;
        let reply = match connection.ask(Kind::DescribeCluster, 0, request).await {
            Ok(Reply::Cluster(reply)) => Ok(reply),
            Ok(other) => Err(unexpected_reply(&other).into()),
            Err(RequestError::Refused(refusal)) => Err(refusal.into()),
            Err(lost) => return Err(Some(lost.into())),
        };
        let found = Description { connection, reply };
        // All nodes have the same ACLs, and each refusal is an audit record.
        let is_denied = found.reply.as_ref().is_err_and(|error| error.has_code(ErrorCode::NOT_AUTHORIZED));
        if found.is_current() || is_denied {
            return Ok(found);
        }
        if found.reply.is_ok() {
            reached("node with an old state passed over");
            self.distrust_node(found.connection.shard().node);
        }
        let mut best = best.lock();
        if best.as_ref().is_none_or(|best| found.knows_leader() && !best.knows_leader()) {
            *best = Some(found);
        }
        Err(None)
    }

    /// A node with a connection, and then all others. The last attempt is for any node, because the first
    /// connection may have been stale.
    fn nodes_to_ask(&self) -> Vec<Option<NodeShard>> {
        let first = self.live((None, 0)).map(|connection| connection.shard());
        let is_other = |shard: &Option<NodeShard>| shard.map(|it| it.node) != first.map(|it| it.node);
        [first].into_iter().chain(self.informants().into_iter().filter(is_other)).collect()
    }

    /// Asks which nodes there are, unless the client has done so before.
    async fn learn_nodes(self: &Arc<Self>) -> Result<(), AdminError> {
        if self.nodes.lock().values().all(|node| node.advertised.is_none()) {
            self.refresh(Vec::new()).await?;
        }
        Ok(())
    }
}
