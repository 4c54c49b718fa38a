//! Commands from the application to the driver, from any thread.
//!
//! Commands go through a bounded queue; a sender waits while it is full. The doorbell only says which
//! endpoint's shared state has changed. Its queue needs no limit of its own, because the number of endpoints
//! is limited.
//!
//! A command that opens a producer or consumer has the `CommandSender` of the new endpoint in it. So the
//! driver runs at least until the reply is received. If the `build` was cancelled, dropping the endpoint
//! rings the doorbell.
//!
//! After fork(2), the child has no driver. So it does not wait for replies, and all its endpoints are closed.

use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::{
    AccessReply, AccessRequest, AlterTopic, ChangeCluster, DescribeClusterReply, DescribeHealthReply,
    GroupReply, GroupRequest, ListOffsetsReply, MirrorReply, MirrorRequest, Opened, Operate, OperateReply,
    Position, QueueReply, QueueRequest, RemoteReply, RemoteRequest, ReplicaState, TopicMetadata,
    TransactionReply, TransactionRequest, UpgradeAction, UpgradeReply,
};

use super::doorbell::{Doorbell, EndpointId, Shared};
use super::runtime::EventLoop;
use super::worker::WorkerEnd;
use crate::block_on;
use crate::consumer::inbox::Inbox;
use crate::consumer::plan::{ConsumerPlan, MemberPlan, WorkerPlan};
use crate::error::{AdminError, ConnectError, OpenError};
use crate::group::membership::{Commit, Joined, Membership};
use crate::limits;
use crate::platform::{mailbox, oneshot, process_id};
use crate::producer::accumulator::{Accumulator, ProducerSettings};
use crate::producer::identity::NamedStart;
use crate::producer::ticket::{Fate, RecordNumber, Source};
use crate::record::ConsumedRecord;

/// Takes the reply to one command. The receiver may have been dropped.
pub(crate) type ReplyTo<T, E> = oneshot::Sender<Result<T, E>>;

/// A position whose offset is looked up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sought {
    pub position: Position,
    /// It is for a reader of committed records, whose end is before any open transaction.
    pub is_committed: bool,
}

#[derive(Debug)]
pub(crate) enum Command {
    Connect {
        /// How long to wait for a broker.
        patience: Duration,
        reply: ReplyTo<(), ConnectError>,
    },
    CreateTopic {
        name: String,
        partitions: u32,
        config: Vec<(String, String)>,
        reply: ReplyTo<TopicMetadata, AdminError>,
    },
    AlterTopic {
        ask: AlterTopic,
        reply: ReplyTo<(), AdminError>,
    },
    DeleteTopic {
        name: String,
        reply: ReplyTo<(), AdminError>,
    },
    Topics {
        reply: ReplyTo<Vec<TopicMetadata>, AdminError>,
    },
    Topic {
        name: Arc<str>,
        reply: ReplyTo<TopicMetadata, AdminError>,
    },
    Offsets {
        topic: Arc<str>,
        partition: u32,
        at: Sought,
        /// How long this waits for a leader.
        patience: Duration,
        reply: ReplyTo<(Opened, ListOffsetsReply), AdminError>,
    },
    Cluster {
        topic: Option<String>,
        reply: ReplyTo<DescribeClusterReply, AdminError>,
    },
    ChangeCluster {
        change: ChangeCluster,
        reply: ReplyTo<u32, AdminError>,
    },
    /// Asks the broker that has a group.
    Group {
        ask: GroupRequest,
        /// How long to wait for that broker.
        patience: Duration,
        reply: ReplyTo<GroupReply, AdminError>,
    },
    /// Names all groups.
    Groups {
        reply: ReplyTo<Vec<(String, String)>, AdminError>,
    },
    JoinGroup {
        plan: MemberPlan,
        commands: CommandSender,
        reply: ReplyTo<(Endpoint<Inbox>, Joined), AdminError>,
    },
    /// Stores offsets of a member. The reply says whether it still had all their partitions.
    Commit {
        member: Arc<Membership>,
        commit: Commit,
        reply: ReplyTo<bool, AdminError>,
    },
    LeaveGroup {
        member: Arc<Membership>,
        deadline: Duration,
        awaits_marks: bool,
        reply: ReplyTo<(), AdminError>,
    },
    /// Asks the broker that has a transactional id.
    Transact {
        ask: TransactionRequest,
        reply: ReplyTo<TransactionReply, AdminError>,
    },
    /// Finds records of a named producer, by their sequence numbers.
    Resolve {
        source: Source,
        /// They are not before this offset.
        after: i64,
        records: Vec<RecordNumber>,
        reply: ReplyTo<Vec<Fate>, AdminError>,
    },
    /// Finds the last batch of a named producer.
    LastWritten {
        topic: Arc<str>,
        topic_id: u64,
        partition: u32,
        start: NamedStart,
        reply: ReplyTo<Vec<ConsumedRecord>, AdminError>,
    },
    Replicas {
        node: u32,
        topic_id: u64,
        reply: ReplyTo<Vec<ReplicaState>, AdminError>,
    },
    #[cfg_attr(not(feature = "tls"), expect(dead_code))]
    Access {
        ask: AccessRequest,
        reply: ReplyTo<AccessReply, AdminError>,
    },
    BrokerVersion {
        reply: ReplyTo<String, AdminError>,
    },
    Operate {
        ask: Operate,
        reply: ReplyTo<OperateReply, AdminError>,
    },
    Mirror {
        ask: Box<MirrorRequest>,
        reply: ReplyTo<MirrorReply, AdminError>,
    },
    Remote {
        ask: Box<RemoteRequest>,
        reply: ReplyTo<RemoteReply, AdminError>,
    },
    Health {
        reply: ReplyTo<DescribeHealthReply, AdminError>,
    },
    Upgrade {
        action: UpgradeAction,
        reply: ReplyTo<UpgradeReply, AdminError>,
    },
    OpenProducer {
        topic: Arc<str>,
        settings: ProducerSettings,
        /// The name that it keeps over restarts.
        name: Option<Arc<str>>,
        commands: CommandSender,
        reply: ReplyTo<Endpoint<Accumulator>, OpenError>,
    },
    CloseProducer {
        id: EndpointId,
        deadline: Duration,
        reply: ReplyTo<(), ()>,
    },
    Queue {
        ask: QueueRequest,
        reply: ReplyTo<QueueReply, AdminError>,
    },
    OpenQueue {
        plan: WorkerPlan,
        commands: CommandSender,
        reply: ReplyTo<WorkerEnd, AdminError>,
    },
    OpenConsumer {
        topic: Arc<str>,
        plan: ConsumerPlan,
        commands: CommandSender,
        /// Also the id of the topic.
        reply: ReplyTo<(Endpoint<Inbox>, u64), OpenError>,
    },
}

/// The driver's end of the command queue and the doorbell.
#[derive(Debug)]
pub(crate) struct CommandReceiver {
    pub queue: mailbox::Receiver<Command>,
    pub doorbell: Arc<Doorbell>,
}

impl Drop for CommandReceiver {
    fn drop(&mut self) {
        self.doorbell.remove();
    }
}

/// The application's end of the command queue and the doorbell.
#[derive(Clone, Debug)]
pub(crate) struct CommandSender {
    queue: mailbox::Sender<Command>,
    doorbell: Arc<Doorbell>,
    /// The id of the process that has the driver.
    process: u32,
    /// With this, the application's threads can run the driver.
    pub event_loop: Option<Arc<EventLoop>>,
}

impl CommandSender {
    pub fn new() -> (Self, CommandReceiver) {
        let (queue, receiver) = mailbox::channel(limits::COMMAND_QUEUE);
        let doorbell = Arc::new(Doorbell::default());
        let sender = Self { queue, doorbell: Arc::clone(&doorbell), process: process_id(), event_loop: None };
        (sender, CommandReceiver { queue: receiver, doorbell })
    }

    fn has_driver(&self) -> bool {
        self.process == process_id()
    }

    /// Sends a command and waits for the reply. `None`: the driver has ended.
    pub async fn ask<T, E>(&self, command: impl FnOnce(ReplyTo<T, E>) -> Command) -> Option<Result<T, E>> {
        if !self.has_driver() {
            return None;
        }
        self.remember();
        let (reply, answer) = oneshot::channel();
        self.queue.send(command(reply)).await.ok()?;
        answer.await
    }

    /// As `ask`, but returns `ConnectError::Closed` if the driver has ended.
    pub async fn request<T, E: From<ConnectError>>(
        &self,
        command: impl FnOnce(ReplyTo<T, E>) -> Command,
    ) -> Result<T, E> {
        match self.ask(command).await {
            Some(answer) => answer,
            None => Err(E::from(ConnectError::Closed)),
        }
    }

    /// Asks the driver to check an endpoint's shared state. False: the driver has ended.
    pub fn ring(&self, id: EndpointId) -> bool {
        self.has_driver() && self.doorbell.ring(id)
    }

    /// As `ring`, and this thread does the driver's work if it can.
    pub fn ring_and_run(&self, id: EndpointId) -> bool {
        let Some(event_loop) = &self.event_loop else { return self.ring(id) };
        self.has_driver() && event_loop.run_at_once(|| self.doorbell.ring(id))
    }

    /// The next `block_on` of this thread probably waits for this client.
    pub fn remember(&self) {
        self.event_loop.iter().for_each(block_on::remember);
    }
}

/// The application's end of a producer or consumer. Dropping it ends that producer or consumer.
#[derive(Debug)]
pub(crate) struct Endpoint<S: Shared> {
    pub id: EndpointId,
    pub commands: CommandSender,
    pub shared: Arc<S>,
}

impl<S: Shared> Drop for Endpoint<S> {
    fn drop(&mut self) {
        if self.shared.release() {
            self.commands.ring(self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block_on::block_on_timeout;

    #[test]
    fn a_child_process_does_not_wait_for_the_driver_of_its_parent() {
        let (mut sender, _receiver) = CommandSender::new();
        assert!(sender.ring(1));
        sender.process += 1;
        let asked = block_on_timeout(Duration::from_secs(5), sender.ask(|reply| Command::Topics { reply }));
        assert!(matches!(asked, Some(None)));
        assert!(!sender.ring(1));
    }
}
