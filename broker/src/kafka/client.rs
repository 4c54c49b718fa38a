//! What the handlers of requests know of a client, and of the core that has its socket.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_kafka::messages::ApiKey;

use super::fetch_session::{FetchSession, SessionBudget};
use super::fetch_waits::FetchWaits;
use super::unserved::Served;
use crate::config::BrokerConfig;
use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::Coordinators;
use crate::coordinators::transactions::coordinator::TransactionCoordinator;
use crate::net::outbox::Outbox;
use crate::ops::last_resort::LastResort;
use crate::peers::ConnectionId;
use crate::security::caller::Caller;
use crate::shard::state::Shard;

/// A core that serves Kafka's clients.
pub struct Core {
    /// Its shard.
    pub shard: Rc<Shard>,
    /// The consumer groups whose log is here.
    pub groups: Rc<Coordinators<GroupCoordinator>>,
    /// The transactional ids whose log is here.
    pub transactions: Rc<Coordinators<TransactionCoordinator>>,
    /// Fetches of clients on other cores that wait for records here.
    pub watches: FetchWaits,
    /// The fetch sessions of the clients.
    pub sessions: SessionBudget,
    /// The requests that are answered.
    pub served: Vec<Served>,
    /// The data folder of the node.
    pub data_dir: PathBuf,
    /// A topic is created with so many partitions when a client first names it. Zero: it is not.
    pub new_topics: u32,
}

impl Core {
    /// A core without clients.
    pub fn new(shard: Rc<Shard>, config: &BrokerConfig, served: Vec<Served>) -> Rc<Core> {
        let log_bytes = config.storage.coordinator_log_bytes;
        Rc::new(Core {
            groups: Coordinators::new(&shard, log_bytes),
            transactions: Coordinators::new(&shard, log_bytes),
            shard,
            watches: FetchWaits::default(),
            sessions: SessionBudget::default(),
            served,
            data_dir: config.data_dir.clone(),
            new_topics: config.kafka.as_ref().map_or(0, |kafka| kafka.new_topics),
        })
    }

    /// The number of partitions of a topic that does not say it.
    pub fn default_partitions(&self) -> u32 {
        self.new_topics.max(1)
    }
}

/// A client.
pub struct Client {
    /// The core that has its socket.
    pub core: Rc<Core>,
    /// Its connection.
    pub id: ConnectionId,
    /// Who it is.
    pub caller: RefCell<Arc<Caller>>,
    /// Its replies.
    pub outbox: Rc<Outbox>,
    /// The partitions that it reads.
    pub session: RefCell<FetchSession>,
    /// Whether it has looked for newer leaders.
    pub last_resort: Rc<LastResort>,
}

impl Client {
    /// Begins a request. Each one has the client's name, which seldom changes.
    pub fn call(&self, kind: ApiKey, version: i16, name: &str) -> Call {
        let mut caller = self.caller.borrow_mut();
        if caller.client != name {
            name.clone_into(&mut Arc::make_mut(&mut caller).client);
        }
        let (core, last_resort) = (Rc::clone(&self.core), Rc::clone(&self.last_resort));
        Call { core, caller: Arc::clone(&caller), kind, version, last_resort }
    }
}

/// What a handler gets besides the body of its request.
pub struct Call {
    /// The core on which it runs.
    pub core: Rc<Core>,
    /// The client.
    pub caller: Arc<Caller>,
    /// The kind of the request.
    pub kind: ApiKey,
    /// Its version.
    pub version: i16,
    /// As in [`Client`].
    pub last_resort: Rc<LastResort>,
}

impl Call {
    /// The shard of this core.
    pub fn shard(&self) -> &Rc<Shard> {
        &self.core.shard
    }

    /// Whether the client may read where other nodes may lead now.
    pub fn is_last_resort(&self) -> bool {
        let has_contact = self.core.shard.replicas().is_none_or(|replicas| replicas.has_contact());
        !has_contact && self.last_resort.is_reached()
    }
}
