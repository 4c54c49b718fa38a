//! What the handlers of requests know of a client, and of the core that has its socket.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use ringlog_broker_base::config::NodeConfig;
use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::topic_id::topic_of;
use ringlog_broker_engine::coordinators::transactions::coordinator::TransactionCoordinator;
use ringlog_broker_engine::ops::access::{Allowed, Subject};
use ringlog_broker_engine::ops::error::HasKind;
use ringlog_broker_engine::ops::last_resort::LastResort;
use ringlog_broker_engine::ops::partitions::{Located, locate, place};
use ringlog_broker_engine::ops::permissions::{Action, to};
use ringlog_broker_engine::ops::{access, access_changes};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::{Code, Uuid};
use ringlog_security::access::Change;

use super::errors::{IntoCode, Refusal, for_clients, refusal};
use super::fetch::gathered::Gathered;
use super::fetch::session::{FetchSession, SessionBudget};
use super::fetch::waits::FetchWaits;
use super::parcels::Parcels;
use super::reply_queue::ReplyQueue;
use super::share::members::Members;
use super::share::session::ShareSession;

use crate::errors::code_of;

/// A core that serves Kafka's clients.
pub struct Core {
    /// The shard of this core.
    pub shard: Rc<Shard>,
    /// The consumer groups whose log is here.
    pub groups: Rc<Coordinators<GroupCoordinator>>,
    /// The transactional ids whose log is here.
    pub(crate) transactions: Rc<Coordinators<TransactionCoordinator>>,
    /// The members of the share groups whose coordinator is here.
    pub share_members: RefCell<Members>,
    /// Fetches of clients on other cores that wait for records here.
    pub(crate) watches: FetchWaits,
    /// The batches that this core passes to other cores, or gets from them.
    pub(crate) parcels: Rc<Parcels>,
    /// The fetch sessions of the clients.
    pub(crate) sessions: SessionBudget,
    /// What the fetch that is being answered has found.
    pub(crate) gathered: RefCell<Gathered>,
    /// Memory for the commits whose replies wait.
    pub(crate) commits: RefCell<BytesMut>,

    /// The data directory of the node.
    pub data_dir: PathBuf,
    /// The number of partitions of a topic that is created when a client first names it. Zero: topics are not
    /// created in this way.
    pub new_topics: u32,
}

impl Core {
    /// Creates the state of a core, with no clients yet.
    pub(crate) fn new(services: &Services, config: &NodeConfig) -> Rc<Core> {
        Rc::new(Core {
            shard: services.get(),
            groups: services.get(),
            transactions: services.get(),
            share_members: RefCell::default(),
            watches: FetchWaits::default(),
            parcels: services.get(),
            sessions: SessionBudget::default(),
            gathered: RefCell::default(),
            commits: RefCell::default(),
            data_dir: config.broker.data_dir.clone(),
            new_topics: config.kafka_new_topics,
        })
    }

    /// The number of partitions of a new topic whose request names none.
    pub fn default_partitions(&self) -> u32 {
        self.new_topics.max(1)
    }
}

/// A client.
pub(crate) struct Client {
    /// The core that has the client's socket.
    pub core: Rc<Core>,
    /// The client's connection.
    pub id: ConnectionId,
    /// The client's socket.
    pub stream: Stream,
    /// The client's identity.
    pub caller: RefCell<Arc<Caller>>,
    /// The client's quotas, as they were at its last request.
    pub throttle: RefCell<Rc<Throttle>>,
    /// The client's replies.
    pub outbox: Rc<Outbox>,
    /// The replies that are not ready, or wait for earlier ones.
    pub replies: Rc<ReplyQueue>,
    /// The partitions that the client reads.
    pub session: RefCell<FetchSession>,
    /// The client's share session. A request takes it out while it runs.
    pub share: Cell<Option<Box<ShareSession>>>,
    /// Tracks whether the client has looked for newer leaders for long enough to read here.
    pub last_resort: Rc<LastResort>,
}

impl Client {
    /// The client's quotas. They depend on its name and its principal.
    pub fn throttle(&self) -> Rc<Throttle> {
        let (caller, mut throttle) = (self.caller.borrow(), self.throttle.borrow_mut());
        if !Arc::ptr_eq(&caller, &throttle.caller) {
            *throttle = Rc::new(Throttle::new(self.core.shard.security(), Arc::clone(&caller)));
        }
        Rc::clone(&throttle)
    }

    /// Updates the client's name. Each request has the name, which seldom changes.
    pub fn set_name(&self, name: &str) {
        let mut caller = self.caller.borrow_mut();
        if caller.client != name {
            name.clone_into(&mut Arc::make_mut(&mut caller).client);
        }
    }

    /// Waits until the batches that the client has passed to other cores are in their logs, or refused.
    pub async fn settle(&self) {
        self.core.parcels.settle(self.id.number, &self.replies).await;
    }

    /// Begins a request.
    pub fn call(&self, kind: ApiKey, version: i16) -> Call {
        let (core, last_resort) = (Rc::clone(&self.core), Rc::clone(&self.last_resort));
        Call { core, caller: Arc::clone(&self.caller.borrow()), kind, version, last_resort }
    }
}

/// What a handler gets besides the body of its request.
pub struct Call {
    /// The core on which the handler runs.
    pub core: Rc<Core>,
    /// The client.
    pub caller: Arc<Caller>,
    /// The kind of the request.
    pub kind: ApiKey,
    /// The version of the request.
    pub version: i16,
    /// Tracks whether the client has looked for newer leaders for long enough to read here.
    pub last_resort: Rc<LastResort>,
}

impl Call {
    /// The shard of this core.
    pub fn shard(&self) -> &Rc<Shard> {
        &self.core.shard
    }

    /// Checks that the client may do the action `A` with what it has named.
    pub fn check<A: Action, T: Subject>(&self, subject: T) -> Result<Allowed<A, T>, Code> {
        access::check(self.shard(), &self.caller, subject).map_err(|denied| code_of(denied.kind()))
    }

    /// Whether the client may do the action `A` with something that it has not asked for.
    pub fn may<A: Action>(&self, name: &str) -> bool {
        access::may::<A>(self.shard(), &self.caller, name)
    }

    /// Checks a topic that the client wants to see.
    pub fn check_describe<T: Subject>(&self, topic: T) -> Result<Allowed<to::DescribeTopic, T>, Code> {
        self.check(topic)
    }

    /// The number of an error, as clients of this request expect it.
    pub fn number_for(&self, error: impl IntoCode) -> i16 {
        for_clients(self.kind, self.version, error).code()
    }

    /// Changes users, ACLs and quotas for the client, on the controller's core.
    pub async fn change_access(&self, changes: impl Iterator<Item = Change>) -> Result<(), Refusal> {
        let changed = access_changes::change(self.shard(), &self.caller, changes.collect()).await;
        changed.map_err(|error| refusal(&error))
    }

    /// Finds a partition and its core, if the client may do the action `A` with it.
    pub fn locate<A: Action>(&self, topic: &str, partition: i32) -> Result<Located<A>, Code> {
        locate(self.shard(), self.check(topic)?, partition).map_err(code_of)
    }

    /// As [`Call::locate`], by the id of the topic.
    pub fn locate_by_id<A: Action>(&self, (topic, partition): (Uuid, i32)) -> Result<Located<A>, Code> {
        let table = self.shard().topics().borrow();
        let topic = topic_of(topic).and_then(|id| table.find(id)).ok_or(Code::UnknownTopicId)?;
        place(self.shard(), self.check(&**topic)?, partition).map_err(code_of)
    }

    /// The coordinator of a group on this core, if the client may be a member.
    pub async fn group<'a>(
        &self,
        name: &'a str,
    ) -> Result<(Rc<GroupCoordinator>, Allowed<to::UseGroup, &'a str>), Code> {
        let group = self.check(name)?;
        Ok((self.core.groups.of(name).await.map_err(code_of)?, group))
    }

    /// The coordinator of a transactional id on this core.
    pub async fn transaction(
        &self,
        id: Allowed<to::UseTransaction, &str>,
    ) -> Result<Rc<TransactionCoordinator>, Code> {
        self.core.transactions.of(*id).await.map_err(code_of)
    }

    /// Whether the client may read here, although other nodes may be the leaders now.
    pub fn is_last_resort(&self) -> bool {
        !self.shard().has_contact() && self.last_resort.is_reached()
    }
}
