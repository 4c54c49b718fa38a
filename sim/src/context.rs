//! What the workloads and the scenario of one broker, or of one cluster, share: the topics, the current life,
//! and the history.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::{Notify, marks, now, timeout};

use crate::history::{Event, History, Node, Outcome, Place, TopicMade, Trust};

/// Without faults, every request of a client gets a reply in this time.
pub const ANSWERED_WITHIN: Duration = Duration::from_secs(120);
/// During faults, the client library tries for this long to deliver a record, unless a producer has another
/// limit. It is Kafka's `delivery.timeout.ms`.
const DEFAULT_DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// A topic that producers and consumers may use.
#[derive(Debug)]
pub struct LiveTopic {
    /// The topic as it was created.
    pub made: TopicMade,
    /// The topic's number in the plan.
    pub number: usize,
    /// The topic's number of partitions.
    pub partitions: u32,
    /// The topic will be deleted, so no new work may use it.
    pub leaving: Cell<bool>,
}

/// The history of all brokers, and the numbers of producers and consumers, which are unique in a run.
#[derive(Debug)]
pub struct SharedHistory {
    history: RefCell<History>,
    /// The machine of each producer, by its number.
    producers: RefCell<Vec<usize>>,
    readers: Cell<u32>,
}

impl SharedHistory {
    /// The state before the first life. `trust` and `calm` are as in [`History::over`].
    pub fn new(trust: Trust, calm: bool) -> Rc<SharedHistory> {
        Rc::new(SharedHistory {
            history: RefCell::new(History::over(trust, calm)),
            producers: RefCell::default(),
            readers: Cell::new(0),
        })
    }

    /// The events so far.
    pub fn history(&self) -> &RefCell<History> {
        &self.history
    }
}

/// What the workloads and the scenario of one broker, or of one cluster, share: the topics, the current life,
/// and the history.
#[derive(Debug)]
pub struct Context {
    shared: Rc<SharedHistory>,
    node: Node,
    addresses: RefCell<Vec<SocketAddr>>,
    /// Partitions that the broker quarantined at its last start.
    quarantined: RefCell<Vec<Place>>,
    topics: RefCell<Vec<Rc<LiveTopic>>>,
    /// How often each topic of the plan had to change its name.
    names: RefCell<BTreeMap<usize, u32>>,
    /// How many lives of the broker have begun. A workload that has done its work of a life waits for the
    /// next one.
    life: Cell<u32>,
    broker_up: Cell<bool>,
    finishing: Cell<bool>,
    changed: Notify,
    workloads: Cell<usize>,
    /// Records that were acknowledged.
    acks: Cell<u64>,
    acked: Notify,
}

impl Context {
    /// The state before the first life of the broker `node`. `addresses` has the one where it listens, and
    /// those of the other brokers of its cluster.
    pub fn new(shared: Rc<SharedHistory>, node: Node, addresses: Vec<SocketAddr>) -> Rc<Context> {
        Rc::new(Context {
            shared,
            node,
            addresses: RefCell::new(addresses),
            quarantined: RefCell::default(),
            topics: RefCell::default(),
            names: RefCell::default(),
            life: Cell::new(0),
            broker_up: Cell::new(false),
            finishing: Cell::new(false),
            changed: Notify::new(),
            workloads: Cell::new(0),
            acks: Cell::new(0),
            acked: Notify::new(),
        })
    }

    /// The number of the broker.
    pub fn node(&self) -> Node {
        self.node
    }

    /// The address of the first broker.
    pub fn address(&self) -> SocketAddr {
        self.addresses.borrow()[0]
    }

    /// The addresses of all brokers that have the topics.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.borrow().clone()
    }

    /// Sets the addresses for clients that start from now on. Running clients must find the brokers by
    /// themselves.
    pub fn set_addresses(&self, addresses: Vec<SocketAddr>) {
        self.addresses.replace(addresses);
    }

    /// Whether several brokers have the topics.
    pub fn is_cluster(&self) -> bool {
        self.addresses.borrow().len() > 1
    }

    /// The partition's name in the history. `topic` is the id that the broker gave the topic.
    pub fn place(&self, topic: u64, partition: u32) -> Place {
        Place { topic, partition }
    }

    /// Adds an event to the history, at the current time.
    pub fn saw(&self, event: Event) {
        tracing::debug!(target: "history", "{event:?}");
        if matches!(event, Event::Resolved(_, Outcome::Acked(..))) {
            self.acks.set(self.acks.get() + 1);
            self.acked.notify_all();
        }
        match event {
            Event::Up { .. } => self.broker_up.set(true),
            Event::Down { .. } => self.broker_up.set(false),
            _ => {}
        }
        self.shared.history.borrow_mut().push(now().as_nanos(), event);
    }

    /// Whether the broker accepts clients.
    pub fn is_broker_up(&self) -> bool {
        self.broker_up.get()
    }

    /// Waits until this many more records are acknowledged.
    pub async fn acknowledged(&self, more: u64) {
        let until = self.acks.get().saturating_add(more);
        loop {
            let acked = self.acked.notified();
            if self.acks.get() >= until {
                return;
            }
            acked.await;
        }
    }

    /// Records that the broker accepts clients now.
    pub fn is_up(&self, damage: Vec<String>, quarantined: Vec<Place>, removed: Vec<String>) {
        if !damage.is_empty() {
            marks::reached("damage named by a start");
        }
        *self.quarantined.borrow_mut() = quarantined.clone();
        self.saw(Event::Up { node: self.node, damage, quarantined, removed });
    }

    /// Whether the broker has quarantined the partition.
    pub fn is_quarantined(&self, place: Place) -> bool {
        self.quarantined.borrow().contains(&place)
    }

    /// The events of all brokers so far.
    pub fn history(&self) -> &RefCell<History> {
        self.shared.history()
    }

    /// Records that the broker has ended.
    pub fn is_down(&self, in_order: bool) {
        self.saw(Event::Down { node: self.node, in_order });
    }

    /// Waits for a future that must complete in time. If it does not, adds that to the history and returns
    /// `None`.
    pub async fn in_time<F: Future>(&self, what: &str, future: F) -> Option<F::Output> {
        self.within(ANSWERED_WITHIN, what, future).await
    }

    /// Like [`Context::in_time`], but adds the default delivery timeout, for a future that first waits for
    /// the outcomes of records.
    pub async fn after_delivery<F: Future>(&self, what: &str, future: F) -> Option<F::Output> {
        self.within(DEFAULT_DELIVERY_TIMEOUT + ANSWERED_WITHIN, what, future).await
    }

    async fn within<F: Future>(&self, limit: Duration, what: &str, future: F) -> Option<F::Output> {
        match timeout(limit, future).await {
            Ok(output) => Some(output),
            Err(_) => {
                marks::note(&format!("not done within {limit:?}: {what}"));
                self.saw(Event::Late(format!("{what} was not done within {limit:?}")));
                None
            }
        }
    }

    /// The current name of topic `number` of the plan.
    pub fn topic_name(&self, number: usize) -> String {
        match self.names.borrow().get(&number) {
            Some(times) => format!("topic-{number}-{times}"),
            None => format!("topic-{number}"),
        }
    }

    /// Changes the name of the next topic, because a delete request for the old name may still arrive.
    pub fn give_up_name(&self, number: usize) {
        *self.names.borrow_mut().entry(number).or_default() += 1;
    }

    /// Topics whose deletion has begun and is not confirmed.
    pub fn leaving_topics(&self) -> Vec<Rc<LiveTopic>> {
        self.topics.borrow().iter().filter(|topic| topic.leaving.get()).cloned().collect()
    }

    /// Topics that workloads may use.
    pub fn topics(&self) -> Vec<Rc<LiveTopic>> {
        self.topics.borrow().iter().filter(|topic| !topic.leaving.get()).cloned().collect()
    }

    /// Adds a topic that was created.
    pub fn add_topic(&self, made: TopicMade, number: usize, partitions: u32) {
        if self.topics.borrow().iter().any(|topic| topic.made.id == made.id) {
            return;
        }
        marks::note(&format!("topic `{}` has id {}", made.name, made.id));
        self.saw(Event::Made(made.clone()));
        let topic = LiveTopic { made, number, partitions, leaving: Cell::new(false) };
        self.topics.borrow_mut().push(Rc::new(topic));
        self.changed.notify_all();
    }

    /// Removes a deleted topic.
    pub fn remove_topic(&self, id: u64) {
        self.topics.borrow_mut().retain(|topic| topic.made.id != id);
    }

    /// A number for a new producer on this machine.
    pub fn next_producer(&self, machine: usize) -> u32 {
        let mut producers = self.shared.producers.borrow_mut();
        producers.push(machine);
        producers.len() as u32 - 1
    }

    /// Records that a client's machine was killed.
    pub fn lost_client(&self, machine: usize) {
        let producers = self.shared.producers.borrow();
        let gone = (0..).zip(producers.iter()).filter(|(_, home)| **home == machine).map(|(id, _)| id);
        self.saw(Event::ClientKilled { producers: gone.collect() });
    }

    /// A number for a new consumer.
    pub fn next_reader(&self) -> u32 {
        self.shared.readers.replace(self.shared.readers.get() + 1)
    }

    /// Begins the next life of the broker.
    pub fn begin_life(&self) {
        self.life.set(self.life.get() + 1);
        self.changed.notify_all();
    }

    /// How many lives have begun.
    pub fn life(&self) -> u32 {
        self.life.get()
    }

    /// Asks all workloads to end.
    pub fn finish(&self) {
        self.finishing.set(true);
        self.changed.notify_all();
    }

    /// Whether workloads must end and not begin anything new.
    pub fn is_finishing(&self) -> bool {
        self.finishing.get()
    }

    /// Waits until the life with the number `life` is over. Returns false if no other life will follow.
    pub async fn next_life(&self, life: u32) -> bool {
        loop {
            let changed = self.changed.notified();
            if self.finishing.get() {
                return false;
            }
            if self.life.get() != life {
                return true;
            }
            changed.await;
        }
    }

    /// Does the work of one client in each life, until all workloads must end. `work` gets the number of the
    /// life.
    pub async fn in_every_life(self: &Rc<Self>, mut work: impl AsyncFnMut(u32)) {
        let _guard = self.begin_workload();
        loop {
            let life = self.life();
            if !self.is_finishing() {
                work(life).await;
            }
            if !self.next_life(life).await {
                return;
            }
        }
    }

    /// Whether `life` is still the current life, and workloads may begin new work.
    pub fn goes_on(&self, life: u32) -> bool {
        !self.is_finishing() && self.life() == life
    }

    /// Registers a workload, until the returned guard is dropped.
    pub fn begin_workload(self: &Rc<Self>) -> WorkloadGuard {
        self.workloads.set(self.workloads.get() + 1);
        WorkloadGuard { context: Rc::clone(self) }
    }

    /// Waits until all workloads have ended.
    pub async fn workloads_ended(&self) {
        loop {
            let changed = self.changed.notified();
            if self.workloads.get() == 0 {
                return;
            }
            changed.await;
        }
    }

    /// Pauses, unless workloads must end.
    pub async fn pause(&self, pause: Duration) {
        if !pause.is_zero() && !self.finishing.get() {
            ringlog_reactor::sleep(pause).await;
        }
    }
}

/// A workload counts as running until this guard is dropped.
#[derive(Debug)]
pub struct WorkloadGuard {
    context: Rc<Context>,
}

impl Drop for WorkloadGuard {
    fn drop(&mut self) {
        self.context.workloads.set(self.context.workloads.get() - 1);
        self.context.changed.notify_all();
    }
}
