//! How the cores of a node communicate: bounded mailboxes and their messages.

mod connection_id;
pub mod connections;
pub mod forwarding;
pub mod inner;
pub mod listings;
pub mod services;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, mailbox, oneshot, spawn};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::settings::Settings;
use ringlog_replication::cluster::state::{Cluster, NodeInfo, PartitionId};
use ringlog_replication::introduction::Introduction;
use ringlog_replication::packet::{Decision, TransactionRequest};
use ringlog_replication::queue_request::QueueRequest;
use ringlog_replication::report::NodeRequest;
use ringlog_security::access::Access;
use ringlog_storage::{FolderTurn, PreviousGeneration, RecoveryError, RecoverySummary, StoreError};

use self::connections::Connections;
use self::services::{Services, Work};
use crate::config::NodeAddress;
use crate::metadata::group::{Group, Groups};
use crate::metadata::hosted_topic::HostedTopic;
use crate::metadata::identity::{Identity, OtherNode};
use crate::metadata::load::Metadata;
use crate::metadata::quorum_file::QuorumFile;
use crate::metadata::starts_file::StartsFile;
use crate::metadata::this_node::ThisNode;
use crate::metadata::topic::Topic;
use crate::net::stream::{Stream, StreamParts};
use crate::security::node::NodeSecurity;

pub use self::connection_id::ConnectionId;

/// The shard with the listening ports and the controller.
pub const HOME_SHARD: u32 = 0;

/// Takes the reply to a message that needs one.
pub type ReplyTo<T> = oneshot::Sender<Result<T, CoreError>>;

/// Runs work in a task of its own, and sends its result. The calling core may have ended by then.
pub fn reply_later<T: Send + 'static>(done: oneshot::Sender<T>, work: impl Future<Output = T> + 'static) {
    spawn(async move { done.send(work.await) }).detach();
}

/// Why a core could not do what a message asked for.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CoreError {
    /// The disk is full: the same request may succeed when there is space.
    #[error("{0}")]
    DiskFull(String),
    /// The core has ended: the node is stopping.
    #[error("shard {0} has ended")]
    Ended(usize),
    /// Another failure.
    #[error("{0}")]
    Failed(String),
}

impl CoreError {
    fn of_shard(self, shard: usize) -> CoreError {
        let named = |why| format!("shard {shard}: {why}");
        match self {
            CoreError::DiskFull(why) => CoreError::DiskFull(named(why)),
            CoreError::Failed(why) => CoreError::Failed(named(why)),
            CoreError::Ended(_) => self,
        }
    }
}

impl From<StoreError> for CoreError {
    fn from(error: StoreError) -> CoreError {
        let why = error.to_string();
        if error.is_disk_full() { CoreError::DiskFull(why) } else { CoreError::Failed(why) }
    }
}

impl From<RecoveryError> for CoreError {
    fn from(error: RecoveryError) -> CoreError {
        let why = error.to_string();
        if error.is_disk_full() { CoreError::DiskFull(why) } else { CoreError::Failed(why) }
    }
}

/// Chooses the error to report when several shards failed. A permanent failure comes first: after `DiskFull`
/// the client would try again, which would be wrong if another shard has failed permanently.
fn more_severe(before: Option<CoreError>, error: CoreError) -> Option<CoreError> {
    match before {
        Some(CoreError::DiskFull(_) | CoreError::Ended(_)) if matches!(error, CoreError::Failed(_)) => {
            Some(error)
        }
        None => Some(error),
        before => before,
    }
}

/// A message from one core to another.
pub enum CoreMessage {
    /// Recover the partitions that the receiving shard owns.
    Recover {
        /// What to recover, the same for all shards.
        plan: Arc<RecoveryPlan>,
        done: ReplyTo<RecoverySummary>,
    },
    /// The new generation is durable, so the shard may write.
    Activate {
        /// The contents of the metadata files; only for the controller's shard.
        metadata: Option<Metadata>,
        /// The journals of the old generation are kept, so their files are not used again.
        keeps_journals: bool,
        done: ReplyTo<()>,
    },

    /// A message about a client that uses partitions of another core than its own.
    Forwarding(forwarding::Message),
    /// Do some work.
    Work(Work),
    /// One step of a change to a topic.
    Topics { change: TopicChange, done: ReplyTo<()> },
    /// Handle another node's request about a transaction. The answer is Kafka's error code, or 0.
    TransactionRequest { request: TransactionRequest, done: oneshot::Sender<i16> },
    /// Handle a request of another node for the queues of this shard.
    QueueRequest { request: QueueRequest, done: oneshot::Sender<String> },
    /// Answer a request about the whole node; only for the controller's shard.
    NodeRequest { request: NodeRequest, done: oneshot::Sender<Vec<u8>> },
    /// A message about the cluster of this node.
    OfCluster(ClusterMessage),
    /// Finish all commits, write a checkpoint, and stop.
    Stop { done: ReplyTo<()> },
    /// All shards have stopped, so the core can end.
    End,
}

/// A message between the cores of a node that belongs to a cluster.
pub enum ClusterMessage {
    /// Another node has connected to the receiving shard.
    NewNode(StreamParts, Box<OtherNode>),
    /// The cluster has changed.
    Changed { change: ClusterChange, done: ReplyTo<()> },
    /// Take part in the metadata quorum; only for the controller's shard.
    Join {
        /// What the quorum needs.
        join: Box<JoinCluster>,
        /// Takes the result, when the cluster has accepted the node.
        done: ReplyTo<()>,
    },
    /// Let the metadata quorum decide about commands; only for the controller's shard.
    Propose {
        commands: Vec<Command>,
        /// Takes the decisions, in the same order.
        done: oneshot::Sender<Vec<Decision>>,
    },
    /// This node has lost or regained contact with the leader of the metadata quorum. `unseen_starts` counts
    /// the starts of other nodes that it has met while it had no contact.
    Contact { has_contact: bool, unseen_starts: u32 },
}

/// A change of the cluster, for all shards.
#[derive(Clone, Debug)]
pub enum ClusterChange {
    /// The whole state: the cluster has just accepted this node.
    Install(Arc<Cluster>),
    /// The next commands.
    Apply(Arc<[Command]>),
    /// This node has now created its replicas of the topic with this id, after an earlier attempt had failed.
    Created(u64),
}

/// What the metadata quorum needs to start.
#[derive(Debug)]
pub struct JoinCluster {
    /// The contents of the file `quorum`.
    pub file: QuorumFile,
    /// The contents of the file `starts`.
    pub starts: StartsFile,
    /// How this node registers.
    pub info: NodeInfo,
    /// The replicas in which recovery found corruption.
    pub damaged: BTreeSet<PartitionId>,
}

/// The cluster that a node belongs to.
#[derive(Clone, Debug)]
pub struct Membership {
    /// This node.
    pub identity: Identity,
    /// The addresses of the first nodes, in the order of their numbers.
    pub first_nodes: Vec<NodeAddress>,
    /// The addresses of some members.
    pub members: Vec<NodeAddress>,
    /// How this node introduces itself to the others.
    pub introduction: Introduction,
    /// The node's certificates.
    pub security: Arc<NodeSecurity>,
}

/// What all shards need for recovery.
#[derive(Debug)]
pub struct RecoveryPlan {
    /// The number of this start, and of the generation that it creates.
    pub generation: u64,
    /// Where the shards find space for the entries of the journals.
    pub way: ringlog_storage::Way,
    /// The generation to recover from, if there was one.
    pub previous: Option<PreviousGeneration>,
    /// The number and the address of this node.
    pub this_node: ThisNode,
    /// The cluster of this node. `None`: it is alone.
    pub membership: Option<Membership>,
    /// The topics with partitions on this node's disk.
    pub hosted: Vec<HostedTopic>,
    /// All topics of the cluster.
    pub topics: Vec<Arc<Topic>>,
    /// The settings and queues of groups.
    pub groups: Groups,
    /// The settings of a node that is alone.
    pub settings: Arc<Settings>,
    /// The users, ACLs and quotas of a node that is alone.
    pub access: Option<Arc<Access>>,
    /// The number of open files that each shard's storage may have.
    pub open_files: usize,
    /// Lets one shard at a time create partition directories.
    pub folder_turn: FolderTurn,
}

/// One step of a change to a topic or its queues.
#[derive(Clone, Debug)]
pub enum TopicChange {
    /// Create the partitions that the shard owns. The topic is not visible yet.
    Prepare(Arc<HostedTopic>),
    /// The topic is durable: make it visible to clients.
    Publish(Arc<Topic>),
    /// Use the changed settings of the topic.
    Configure(Arc<HostedTopic>),
    /// Only the next start shows whether the topic is deleted. Refuse appends, and keep the files.
    Freeze(Arc<HostedTopic>),
    /// The topic is deleted, or could not be created: hide it from clients, and remove its partitions.
    Withdraw(Arc<HostedTopic>),
    /// Remove these partitions. The topic stays.
    Remove(Arc<HostedTopic>),
    /// Create the further logs that the partitions of the shard lack.
    AddLogs(Arc<HostedTopic>),
    /// The settings or queues of the group with this name have changed durably.
    Group(Arc<str>, Arc<Group>),
    /// The settings of a node without a cluster have changed durably.
    Settings(Arc<Settings>),
}

/// The mailboxes of all cores.
#[derive(Clone)]
pub struct Cores {
    own: u32,
    mailboxes: Arc<[mailbox::Sender<CoreMessage>]>,
    /// The number of clients on all cores.
    connections: Arc<Connections>,
}

impl Cores {
    /// The mailboxes as shard 0 uses them; see [`Cores::seen_from`] for the other shards.
    pub fn new(mailboxes: Vec<mailbox::Sender<CoreMessage>>) -> Cores {
        Cores { own: 0, mailboxes: mailboxes.into(), connections: Arc::default() }
    }

    /// The same mailboxes, for another shard.
    pub fn seen_from(&self, own: u32) -> Cores {
        Cores { own, ..self.clone() }
    }

    /// The number of clients on all cores.
    pub fn connections(&self) -> &Arc<Connections> {
        &self.connections
    }

    /// The shard of this core.
    #[inline]
    pub fn own(&self) -> u32 {
        self.own
    }

    /// The number of shards.
    pub fn count(&self) -> u32 {
        self.mailboxes.len() as u32
    }

    /// Sends a message to a shard, and waits for room in its mailbox. If that core has ended, the message is
    /// dropped: the node is stopping.
    pub async fn send(&self, shard: u32, message: CoreMessage) {
        reached("message between cores");
        let _ = self.mailboxes[shard as usize].send(message).await;
    }

    /// Moves a client to the core that serves it. This does not wait, so the client's handshake is over when
    /// it returns, and a newer handshake cannot displace the client.
    pub fn pass_on(&self, core: u32, stream: Stream, serve: impl FnOnce(&Services, Stream) + Send + 'static) {
        let (cores, parts) = (self.clone(), stream.into_parts());
        let client = CoreMessage::Work(Box::new(move |services| serve(services, Stream::from_parts(parts))));
        spawn(async move { cores.send(core, client).await }).detach();
    }

    /// As [`send`](Cores::send), for a message about a client that uses partitions of another core.
    pub async fn forward(&self, shard: u32, message: forwarding::Message) {
        self.send(shard, CoreMessage::Forwarding(message)).await;
    }

    /// Takes part in the metadata quorum. Waits until the cluster has accepted this node.
    ///
    /// # Errors
    /// If the cluster does not accept it.
    #[boxed]
    pub async fn join_cluster(&self, join: JoinCluster) -> Result<(), CoreError> {
        let (done, answer) = oneshot::channel();
        self.send(0, CoreMessage::OfCluster(ClusterMessage::Join { join: Box::new(join), done })).await;
        answer.await.unwrap_or(Err(CoreError::Ended(0)))
    }

    /// Lets the metadata quorum decide about commands. Returns the decisions in their order; none if the node
    /// is stopping.
    #[boxed]
    pub async fn propose(&self, commands: Vec<Command>) -> Vec<Decision> {
        let (done, answer) = oneshot::channel();
        self.send(0, CoreMessage::OfCluster(ClusterMessage::Propose { commands, done })).await;
        answer.await.unwrap_or_default()
    }

    /// Starts work on a core, which may be this one. The result comes later; there is none if the node is
    /// stopping. The work runs to its end, even if the caller stops waiting for the result.
    pub async fn start<C: 'static, F: Future<Output: Send + 'static> + 'static>(
        &self,
        core: u32,
        work: impl FnOnce(Rc<C>) -> F + Send + 'static,
    ) -> oneshot::Receiver<F::Output> {
        let (done, result) = oneshot::channel();
        let work: Work = Box::new(move |services| reply_later(done, work(services.get())));
        self.send(core, CoreMessage::Work(work)).await;
        result
    }

    /// Runs work on a core, which may be this one. `None`: the node is stopping.
    pub async fn call<C: 'static, F: Future<Output: Send + 'static> + 'static>(
        &self,
        core: u32,
        work: impl FnOnce(Rc<C>) -> F + Send + 'static,
    ) -> Option<F::Output> {
        self.start(core, work).await.await
    }

    /// Sends a message to all shards and collects their replies, in the order of the shards.
    ///
    /// # Errors
    /// The error of the first shard that failed, with its number. Permanent failures take precedence over
    /// temporary ones.
    pub async fn ask_all<T: Send + 'static>(
        &self,
        message: impl Fn(u32, ReplyTo<T>) -> CoreMessage,
    ) -> Result<Vec<T>, CoreError> {
        let mut waiting = Vec::new();
        for shard in 0..self.count() {
            let (done, answer) = oneshot::channel();
            self.send(shard, message(shard, done)).await;
            waiting.push(answer);
        }
        let mut answers = Vec::new();
        let mut failure = None;
        for (shard, answer) in waiting.into_iter().enumerate() {
            match answer.await {
                Some(Ok(answer)) => answers.push(answer),
                Some(Err(error)) => failure = more_severe(failure, error.of_shard(shard)),
                None => failure = more_severe(failure, CoreError::Ended(shard)),
            }
        }
        failure.map_or(Ok(answers), Err)
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::spawn;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    /// The error that is reported if the shards reply with `answers`. A shard without an answer ends.
    fn reported(answers: Vec<Option<CoreError>>) -> CoreError {
        Simulation::new(1).run(async {
            let (mailboxes, inboxes): (Vec<_>, Vec<_>) = answers.iter().map(|_| mailbox::channel(1)).unzip();
            let cores = Cores::new(mailboxes);
            let shards =
                answers.into_iter().zip(inboxes).map(|(answer, inbox): (_, mailbox::Receiver<_>)| {
                    spawn(async move {
                        let Some(CoreMessage::Stop { done }) = inbox.recv().await else {
                            panic!("asked to stop")
                        };
                        if let Some(error) = answer {
                            done.send(Err(error));
                        }
                    })
                });
            let _shards: Vec<_> = shards.collect();
            cores.ask_all(|_, done| CoreMessage::Stop { done }).await.unwrap_err()
        })
    }

    #[test]
    fn a_failure_that_is_final_is_told_before_one_that_may_go_well_later() {
        let full = || Some(CoreError::DiskFull("full".into()));
        let failed = || Some(CoreError::Failed("rotten".into()));
        for (answers, shard) in [([full(), failed()], "shard 1"), ([failed(), full()], "shard 0")] {
            assert!(matches!(reported(answers.into()), CoreError::Failed(why) if why.contains(shard)));
        }
        let both_full = reported(vec![full(), full()]);
        assert!(matches!(both_full, CoreError::DiskFull(why) if why.contains("shard 0")));
        assert!(matches!(reported(vec![None, failed()]), CoreError::Failed(_)));
        assert!(matches!(reported(vec![None, full()]), CoreError::Ended(0)));
    }
}
