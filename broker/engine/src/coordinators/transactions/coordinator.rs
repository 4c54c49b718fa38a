//! The transactional ids whose log is on this core.
//!
//! Invariants:
//! - The reply to a change comes only when the change is durable. Each id has one change at a time.
//! - No marker is durable before the outcome is, and the next transaction of the id begins after all markers
//!   are durable.
//! - When another producer gets the id, or a transaction takes too long, the epoch grows. So nothing that the
//!   earlier producer sends later is accepted.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::{MAX_TRANSACTION_MS, MAX_TRANSACTIONS};
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_kafka::transaction_log::{Phase, Transaction, decode, encode};
use ringlog_protocol::batch::{Marker, Record};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use ringlog_protocol::producer_ids::random_producer_id;
use ringlog_reactor::marks::{mutant, reached, shortened};
use ringlog_reactor::{
    Instant, boxed, now, oneshot, random_u64, sleep, spawn, timeout, wall_clock_ms, yield_now,
};
use ringlog_replication::packet::TransactionRequest;
use ringlog_storage::{PartitionId, TopicAck};

use super::ending::end_in_partition;
use super::error_numbers::error_of;
use crate::coordinators::state_machine::Coordinator;
use crate::ops::access::Allowed;
use crate::ops::append::{Acked, StoredLater, acknowledged};
use crate::ops::error::ErrorKind;
use crate::ops::owners::{elsewhere, locate};
use crate::ops::permissions::to;
use crate::ops::produce::end_transaction;
use crate::ops::state_log::{StateLog, StateRecord};
use crate::shard::state::Shard;

/// How long a request waits for an earlier one about the same id. Clients send it again after that.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long an answer waits until all partitions have their markers. Some may have no leader for long.
const MARKED_WITHIN: Duration = Duration::from_secs(5);
/// How long to wait before a marker is sent again to a partition without a leader.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How often coordinators look for unused ids.
const EXPIRE_EVERY: Duration = Duration::from_secs(600);
/// How long an unused id is known, in milliseconds. Kafka's default: seven days.
const KEPT_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The id and the epoch of a producer.
pub type Producer = (i64, i16);

/// A partition, by the name of its topic.
pub type Place = (String, i32);

/// The transactional ids whose log is on this core.
pub struct TransactionCoordinator {
    log: StateLog,
    transactions: RefCell<BTreeMap<String, Transaction>>,
    /// The previous epoch of each producer: the one with which it asked for its current epoch, or that it had
    /// when its transaction timed out. A producer that does not know its current epoch asks with this one.
    asked_with: RefCell<BTreeMap<String, i16>>,
    /// The producers whose epochs were used up, each with the new id that it got. A producer asks again if
    /// the reply with that id was lost.
    replaced: RefCell<BTreeMap<String, (Producer, Producer)>>,
    /// The ids whose transaction is open or not completely ended, and until when it may be open. The others
    /// need no ticks.
    unended: RefCell<BTreeMap<String, Instant>>,
    /// When to look for unused ids again.
    expire_at: Cell<Instant>,
    /// The ids that are being changed.
    changing: RefCell<BTreeSet<String>>,
    /// The ids whose last outcome may not be stored, because the journal has failed. Only the next start
    /// finds that out.
    doubtful: RefCell<BTreeSet<String>>,
    /// The partitions that producers want to add to their transactions. The first request that gets its turn
    /// stores them all.
    joining: RefCell<BTreeMap<(String, Producer), BTreeSet<Place>>>,
}

/// The exclusive permission to change a transactional id.
struct Turn {
    coordinator: Rc<TransactionCoordinator>,
    id: String,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.coordinator.changing.borrow_mut().remove(&self.id);
        self.coordinator.log.notify();
    }
}

impl Coordinator for TransactionCoordinator {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    const UNNAMED: ErrorKind = ErrorKind::InvalidRequest;

    fn new(log: StateLog) -> TransactionCoordinator {
        TransactionCoordinator {
            log,
            transactions: RefCell::default(),
            unended: RefCell::default(),
            expire_at: Cell::new(now()),
            asked_with: RefCell::default(),
            replaced: RefCell::default(),
            changing: RefCell::default(),
            doubtful: RefCell::default(),
            joining: RefCell::default(),
        }
    }

    fn log(&self) -> &StateLog {
        &self.log
    }

    fn restore(&self, record: &Record<'_>) -> bool {
        match decode(record.key.unwrap_or_default(), record.value) {
            Some((id, Some(transaction))) => self.know(&id, transaction),
            Some((id, None)) => self.forget(&id),
            None => return false,
        }
        true
    }

    fn state(&self) -> Vec<StateRecord> {
        let transactions = self.transactions.borrow();
        transactions.iter().map(|(id, transaction)| encode(id, Some(transaction))).collect()
    }

    /// Aborts transactions that take too long, continues those that are not completely ended, and forgets
    /// unused ids.
    async fn tick(self: &Rc<Self>) {
        for (id, until) in &*self.unended.borrow() {
            let is_due = *until <= now() || self.transactions.borrow()[id].phase != Phase::Ongoing;
            if is_due && !self.changing.borrow().contains(id) {
                self.end_later(id);
            }
        }
        if self.expire_at.get() <= now() {
            self.expire_at.set(now() + EXPIRE_EVERY);
            let this = Rc::clone(self);
            spawn(async move { this.forget_unused().await }).detach();
        }
    }

    fn end(&self) {
        self.transactions.borrow_mut().clear();
        self.unended.borrow_mut().clear();
    }
}

impl TransactionCoordinator {
    /// Gives an id to a producer. An open transaction of an earlier one is aborted. `known` is the producer
    /// id and epoch of a producer that has the id already and wants a new epoch.
    ///
    /// # Errors
    /// If another producer has the id, or this cannot be stored now.
    #[boxed]
    pub async fn begin(
        self: &Rc<Self>,
        id: Allowed<to::UseTransaction, &str>,
        timeout_ms: i32,
        known: Option<Producer>,
    ) -> Result<Producer, ErrorKind> {
        let id = *id;
        if !(1..=MAX_TRANSACTION_MS).contains(&timeout_ms) {
            return Err(ErrorKind::InvalidTransactionTimeout);
        }
        let _turn = self.turn(id).await?;
        let last = self.transactions.borrow().get(id).cloned();
        let next = match last {
            None if self.transactions.borrow().len() >= MAX_TRANSACTIONS => {
                return Err(ErrorKind::TooManyTransactions);
            }
            None => (random_producer_id(random_u64()), 0),
            Some(mut last) => {
                if let Some((producer, epoch)) =
                    known.filter(|known| *known != (last.producer_id, last.epoch))
                {
                    let was_answered = self.asked_with.borrow().get(id) == Some(&epoch);
                    return match was_answered && producer == last.producer_id {
                        true => Ok((producer, last.epoch)),
                        false => Err(ErrorKind::ReplacedProducer),
                    };
                }
                if last.phase == Phase::Ongoing {
                    reached("transaction aborted for the next producer");
                    last = self.store(id, decided(last, false, true)).await?;
                }
                if matches!(last.phase, Phase::Ending(_)) {
                    // If this takes too long, the next tick continues it.
                    let finished = timeout(MARKED_WITHIN, self.finish(id, last)).await;
                    last = finished.map_err(|_| ErrorKind::ConcurrentTransactions)??;
                }
                next_producer((last.producer_id, last.epoch + 1))
            }
        };
        let began = Transaction {
            producer_id: next.0,
            epoch: next.1,
            timeout_ms,
            phase: Phase::Empty,
            partitions: BTreeSet::new(),
            changed_ms: 0,
            began_ms: -1,
        };
        self.store(id, began).await?;
        if let Some((_, epoch)) = known.filter(|known| known.0 == next.0) {
            self.asked_with.borrow_mut().insert(id.to_owned(), epoch);
        }
        Ok(next)
    }

    /// Adds these partitions to a producer's transaction. If `adds` is false, the producer must have added
    /// them before.
    pub(crate) async fn join(
        self: &Rc<Self>,
        id: &str,
        producer: Producer,
        partitions: Vec<Place>,
        adds: bool,
    ) -> Result<(), ErrorKind> {
        let last = self.of(id, producer)?;
        let has = |partition| last.partitions.contains(partition);
        if last.phase == Phase::Ongoing && partitions.iter().all(has) {
            return Ok(());
        }
        if !adds {
            return Err(ErrorKind::InvalidTransaction);
        }
        let key = (id.to_owned(), producer);
        self.joining.borrow_mut().entry(key.clone()).or_default().extend(partitions.iter().cloned());
        let turn = self.turn(id).await;
        // Yield, so that the other partitions of the same request join this change.
        yield_now().await;
        let all = self.joining.borrow_mut().remove(&key).unwrap_or_default();
        let _turn = turn?;
        let mut transaction = self.of(id, producer)?;
        match transaction.phase {
            Phase::Ongoing if partitions.iter().all(|one| transaction.partitions.contains(one)) => {
                return Ok(());
            }
            Phase::Ongoing => {}
            Phase::Empty | Phase::Ended(_) => {
                (transaction.phase, transaction.began_ms) = (Phase::Ongoing, wall_clock_ms());
            }
            Phase::Ending(_) => return Err(ErrorKind::ConcurrentTransactions),
        }
        transaction.partitions.extend(all.into_iter().chain(partitions));
        self.store(id, transaction).await.map(drop)
    }

    /// Ends a producer's transaction. If `renews` is true, the producer gets a new epoch for the next one.
    /// Returns its id and epoch from now on, after all partitions have their markers or after a time-out.
    ///
    /// # Errors
    /// If the producer has no open transaction, or this cannot be stored now.
    #[boxed]
    pub async fn end_by(
        self: &Rc<Self>,
        id: Allowed<to::UseTransaction, &str>,
        producer: Producer,
        is_commit: bool,
        renews: bool,
    ) -> Result<Producer, ErrorKind> {
        let id = *id;
        let turn = self.turn(id).await?;
        // A restore aborts what is open, so only a commit can be half done.
        let _commit = if is_commit { Some(self.log.shard().commits(ByBroker).begin().await) } else { None };
        if let Some((_, next)) = self.replaced.borrow().get(id).filter(|(earlier, _)| *earlier == producer) {
            return Ok(*next);
        }
        // If the producer has not got the reply to this request, its epoch has grown already.
        let repeated = self.of(id, (producer.0, producer.1.saturating_add(1))).ok();
        let is_same = |phase| matches!(phase, Phase::Ending(was) | Phase::Ended(was) if was == is_commit);
        let decided = match repeated.filter(|later| renews && is_same(later.phase)) {
            Some(Transaction { phase: Phase::Ended(_), producer_id, epoch, .. }) => {
                return Ok((producer_id, epoch));
            }
            Some(later) => later,
            None => {
                let transaction = self.of(id, producer)?;
                match transaction.phase {
                    Phase::Ongoing => self.decide(id, decided(transaction, is_commit, renews)).await?,
                    Phase::Ended(was) if was == is_commit && !renews => return Ok(producer),
                    Phase::Ending(was) if was == is_commit && !renews => transaction,
                    // The producer has written nothing, and only wants a new epoch.
                    Phase::Empty | Phase::Ended(_) if renews && !is_commit => {
                        self.decide(id, decided(transaction, false, true)).await?
                    }
                    _ => return Err(ErrorKind::InvalidTransaction),
                }
            }
        };
        self.complete(turn, decided, producer).await
    }

    /// Writes the markers of a transaction whose outcome is durable, and stores that this is done. If that
    /// takes long, the work continues after the reply, and the next transaction waits for it.
    async fn complete(
        self: &Rc<Self>,
        turn: Turn,
        decided: Transaction,
        producer: Producer,
    ) -> Result<Producer, ErrorKind> {
        let next = (decided.producer_id, decided.epoch);
        let (done, marked) = oneshot::channel();
        let this = Rc::clone(self);
        spawn(async move {
            let ended = match this.mark(&turn.id, decided).await {
                Ok(ended) => ended,
                Err(code) => {
                    done.send(Err(code));
                    return;
                }
            };
            let next = (ended.producer_id, ended.epoch);
            if next.0 == producer.0 {
                done.send(Ok(next));
                return this.store_later(turn, ended).await;
            }
            // The producer's epochs are used up. The new id must be durable first.
            let stored = this.store(&turn.id, ended).await;
            if stored.is_ok() {
                this.replaced.borrow_mut().insert(turn.id.clone(), (producer, next));
            }
            done.send(stored.map(|_| next));
        })
        .detach();
        let marked = async { marked.await.unwrap_or(Err(ErrorKind::NotCoordinator)) };
        match next.1 == last_epoch() {
            true => marked.await,
            false => timeout(MARKED_WITHIN, marked).await.unwrap_or(Ok(next)),
        }
    }

    async fn forget_unused(self: &Rc<Self>) {
        let is_unused = |id: &String| {
            let transactions = self.transactions.borrow();
            let store = self.log.shard().store();
            let unused = transactions.get(id).filter(|one| store.age_ms(one.changed_ms) > KEPT_MS);
            unused.is_some_and(|one| matches!(one.phase, Phase::Empty | Phase::Ended(_)))
        };
        let ids: Vec<String> = self.transactions.borrow().keys().cloned().collect();
        for id in ids.iter().filter(|id| is_unused(id)) {
            let Ok(_turn) = self.turn(id).await else { continue };
            // The producer of the id may have come back meanwhile.
            if is_unused(id) && self.log.write(vec![encode(id, None)]).await.is_ok() {
                self.forget(id);
            }
        }
    }

    fn know(&self, id: &str, transaction: Transaction) {
        match transaction.phase {
            Phase::Ongoing | Phase::Ending(_) => {
                let age_ms = self.log.shard().store().age_ms(transaction.began_ms);
                let end = || end_of(&transaction, age_ms);
                self.unended.borrow_mut().entry(id.to_owned()).or_insert_with(end);
            }
            Phase::Empty | Phase::Ended(_) => drop(self.unended.borrow_mut().remove(id)),
        }
        self.transactions.borrow_mut().insert(id.to_owned(), transaction);
    }

    fn forget(&self, id: &str) {
        self.unended.borrow_mut().remove(id);
        self.transactions.borrow_mut().remove(id);
    }

    /// Whether a transaction is committed, and some of its partitions may lack their markers.
    pub fn has_unmarked_commit(&self) -> bool {
        let transactions = self.transactions.borrow();
        self.unended.borrow().keys().any(|id| transactions[id].phase == Phase::Ending(true))
    }

    /// All transactions, with their ids.
    pub(crate) fn all(&self) -> Vec<(String, Transaction)> {
        let transactions = self.transactions.borrow();
        transactions.iter().map(|(id, transaction)| (id.clone(), transaction.clone())).collect()
    }

    /// Waits until no other request changes this id.
    async fn turn(self: &Rc<Self>, id: &str) -> Result<Turn, ErrorKind> {
        let free = async {
            while self.changing.borrow().contains(id) {
                self.log.changed().await;
            }
        };
        timeout(PATIENCE, free).await.map_err(|_| ErrorKind::ConcurrentTransactions)?;
        if self.doubtful.borrow().contains(id) && !mutant("doubtful-outcome-marked") {
            return Err(ErrorKind::CoordinatorNotAvailable);
        }
        if !self.log.is_current() {
            return Err(ErrorKind::NotCoordinator);
        }
        let is_free = self.changing.borrow_mut().insert(id.to_owned());
        assert!(is_free, "an id has one change at a time");
        Ok(Turn { coordinator: Rc::clone(self), id: id.to_owned() })
    }

    /// The transaction of an id, if this producer has it.
    fn of(&self, id: &str, (producer, epoch): Producer) -> Result<Transaction, ErrorKind> {
        let transactions = self.transactions.borrow();
        let transaction = transactions.get(id).filter(|transaction| transaction.producer_id == producer);
        let transaction = transaction.ok_or(ErrorKind::OtherProducer)?;
        if transaction.epoch == epoch || mutant("earlier-producer-accepted") {
            Ok(transaction.clone())
        } else {
            Err(ErrorKind::ReplacedProducer)
        }
    }

    async fn store(&self, id: &str, transaction: Transaction) -> Result<Transaction, ErrorKind> {
        let transaction = Transaction { changed_ms: wall_clock_ms(), ..transaction };
        self.log.write(vec![encode(id, Some(&transaction))]).await?;
        self.show(id, transaction.clone());
        Ok(transaction)
    }

    /// Stores that all markers of a transaction are written. The next change need not wait until this is
    /// durable, because it comes later in the same log. If this is lost, the markers are only written again.
    async fn store_later(&self, turn: Turn, ended: Transaction) {
        let ended = Transaction { changed_ms: wall_clock_ms(), ..ended };
        let Ok(appended) = self.log.append(vec![encode(&turn.id, Some(&ended))]).await else { return };
        self.show(&turn.id, ended);
        drop(turn);
        let _ = appended.durable().await;
    }

    fn show(&self, id: &str, transaction: Transaction) {
        debug_assert!(self.changing.borrow().contains(id), "an id is changed only during its turn");
        self.asked_with.borrow_mut().remove(id);
        self.replaced.borrow_mut().remove(id);
        if let Some(earlier) = self.transactions.borrow().get(id) {
            let is_later =
                earlier.producer_id != transaction.producer_id || earlier.epoch <= transaction.epoch;
            assert!(is_later, "the epoch of a producer never falls");
            if let Phase::Ending(outcome) = earlier.phase {
                let is_same = [earlier.phase, Phase::Ended(outcome)].contains(&transaction.phase);
                assert!(is_same, "an outcome stays until all its markers are durable");
            }
        }
        self.know(id, transaction);
    }

    /// Stores the outcome of a transaction. The markers that go into the same journal need no commit of their
    /// own, so they are written, too. Returns the transaction with the partitions that still need one.
    async fn decide(&self, id: &str, decided: Transaction) -> Result<Transaction, ErrorKind> {
        let outcome = self.log.append(vec![encode(id, Some(&decided))]).await?;
        let (mut left, mut early) = (decided.clone(), Vec::new());
        // In a cluster, the other replicas must have the outcome first.
        if outcome.is_in_journal() && self.log.shard().replicas().is_none() {
            // No batch may join the transaction after a marker.
            self.show(id, decided.clone());
            self.doubtful.borrow_mut().insert(id.to_owned());
            early = self.mark_in_journal(&decided);
        }
        outcome.durable().await?;
        self.doubtful.borrow_mut().remove(id);
        self.show(id, decided);
        for (place, stored) in early {
            if acknowledged(stored).await.is_ok() {
                reached("marker in the commit of its outcome");
                left.partitions.remove(&place);
            }
        }
        Ok(left)
    }

    /// Writes the markers that are durable only after everything that this core has appended before.
    fn mark_in_journal(&self, decided: &Transaction) -> Vec<(Place, StoredLater)> {
        let (shard, marker) = (self.log.shard(), self.marker_of(decided));
        let places = decided.partitions.iter().filter_map(|place| {
            let (core, id) = locate(shard, &place.0, place.1).ok()?;
            let is_here = core == shard.index() && place.0 != GROUPS_TOPIC;
            let stored = is_here.then(|| end_in_journal(shard, id, marker))??;
            Some((place.clone(), stored))
        });
        places.collect()
    }

    fn marker_of(&self, decided: &Transaction) -> Marker {
        Marker {
            producer_id: decided.producer_id,
            producer_epoch: decided.epoch,
            coordinator_epoch: self.log.epoch(),
            is_commit: decided.phase == Phase::Ending(true),
            first_offset: None,
        }
    }

    /// Writes the markers of a transaction whose outcome is stored, and stores that this is done.
    async fn finish(&self, id: &str, transaction: Transaction) -> Result<Transaction, ErrorKind> {
        let ended = self.mark(id, transaction).await?;
        self.store(id, ended).await
    }

    /// Writes the markers of a transaction whose outcome is stored. Returns the ended transaction.
    async fn mark(&self, id: &str, transaction: Transaction) -> Result<Transaction, ErrorKind> {
        let Phase::Ending(is_commit) = transaction.phase else { return Ok(transaction) };
        if let Some(known) = self.transactions.borrow().get(id) {
            let is_stored = known.phase == transaction.phase && known.epoch == transaction.epoch;
            assert!(is_stored, "no marker comes before the outcome");
        }
        let marker = self.marker_of(&transaction);
        self.end_in_all(marker, transaction.partitions.iter().cloned().collect()).await?;
        let (producer_id, epoch) = next_producer((transaction.producer_id, transaction.epoch));
        let phase = Phase::Ended(is_commit);
        let partitions = BTreeSet::new();
        Ok(Transaction { producer_id, epoch, phase, partitions, began_ms: -1, ..transaction })
    }

    /// Writes a marker to each of these partitions. A partition without a leader gets it later.
    async fn end_in_all(&self, marker: Marker, mut left: Vec<Place>) -> Result<(), ErrorKind> {
        let shard = self.log.shard();
        loop {
            let ending = left.into_iter().filter_map(|place| {
                let (shard, log) = (Rc::clone(shard), self.log.id());
                let found = locate(&shard, &place.0, place.1);
                // A deleted topic needs no marker. But the partition may exist, and not be created here yet.
                let is_needed = found.is_ok() || is_in_cluster(&shard, &place);
                let ending = async move {
                    let (core, id) = found?;
                    end_in(&shard, core, id, marker, log).await
                };
                is_needed.then(|| (place, spawn(ending)))
            });
            let ending: Vec<_> = ending.collect();
            left = Vec::new();
            for (place, ended) in ending {
                if ended.await.is_err() {
                    left.push(place);
                }
            }
            if left.is_empty() {
                return Ok(());
            }
            if !self.log.is_current() || shard.is_stopping() {
                return Err(ErrorKind::NotCoordinator);
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Ends a transaction that takes too long, or continues one that is not completely ended.
    fn end_later(self: &Rc<Self>, id: &str) {
        let (this, id) = (Rc::clone(self), id.to_owned());
        spawn(async move {
            let Ok(_turn) = this.turn(&id).await else { return };
            let Some(mut transaction) = this.transactions.borrow().get(&id).cloned() else { return };
            let is_late = this.unended.borrow().get(&id).is_some_and(|until| *until <= now());
            let mut late = None;
            match transaction.phase {
                Phase::Ending(_) => {}
                Phase::Ongoing if is_late => {
                    late = Some(transaction.epoch);
                    let decided = decided(transaction, false, true);
                    let Ok(stored) = this.store(&id, decided).await else { return };
                    transaction = stored;
                }
                // The producer has ended the transaction meanwhile, and may have begun the next one.
                _ => return,
            }
            // If this fails, the next tick tries it again.
            if this.finish(&id, transaction).await.is_ok()
                && let Some(epoch) = late
            {
                // The producer may continue, as long as no other producer has the id.
                this.asked_with.borrow_mut().insert(id, epoch);
            }
        })
        .detach();
    }
}

/// Whether the cluster has a partition, even if this node has not created it yet.
fn is_in_cluster(shard: &Shard, (topic, partition): &Place) -> bool {
    let Some(replicas) = shard.replicas() else { return false };
    let cluster = replicas.cluster();
    let ids = cluster.topics.iter().filter(|(_, known)| known.name == *topic).map(|(id, _)| *id);
    let mut ids = ids.map(|topic| cluster_id(PartitionId { topic, partition: *partition as u32 }));
    ids.any(|id| cluster.partitions.contains_key(&id))
}

/// Lets the leader of a partition end a transaction there. `log` is the coordinator's log.
async fn end_in(
    shard: &Shard,
    core: u32,
    id: PartitionId,
    marker: Marker,
    log: PartitionId,
) -> Result<(), ErrorKind> {
    if let Some(replicas) = elsewhere(shard, id) {
        let request = TransactionRequest::End {
            partition: cluster_id(id),
            producer: marker.producer_id,
            epoch: marker.producer_epoch,
            coordinator: cluster_id(log),
            coordinator_epoch: marker.coordinator_epoch,
            is_commit: marker.is_commit,
        };
        return replicas.send_transaction_request(id, request).await.map_err(error_of);
    }
    let ended = shard.cores().call(core, move |groups| end_in_partition(groups, id, marker)).await;
    ended.unwrap_or(Err(ErrorKind::NotLeader))
}

/// A transaction with its outcome. `renews`: the producer has a new epoch from now on.
fn decided(transaction: Transaction, is_commit: bool, renews: bool) -> Transaction {
    let epoch = transaction.epoch + i16::from(renews);
    Transaction { phase: Phase::Ending(is_commit), epoch, changed_ms: wall_clock_ms(), ..transaction }
}

/// Ends a transaction in a partition of this core, if the marker goes into the journal, and no reader sees it
/// before it is durable.
fn end_in_journal(shard: &Shard, partition: PartitionId, marker: Marker) -> Option<StoredLater> {
    let partition = shard.store().partition(partition)?;
    if partition.is_written_directly() || partition.config().ack == TopicAck::Memory {
        return None;
    }
    let (sink, stored) = Acked::new();
    end_transaction(shard, &partition, marker, &sink, 0).ok()?;
    Some(stored)
}

/// The deadline of a transaction that began `age_ms` ago. Later changes of the wall clock do not count.
fn end_of(transaction: &Transaction, age_ms: i64) -> Instant {
    let longest = i64::from(transaction.timeout_ms);
    let passed = age_ms.clamp(0, longest);
    now() + Duration::from_millis((longest - passed) as u64)
}

fn next_producer((id, epoch): Producer) -> Producer {
    if epoch == last_epoch() { (random_producer_id(random_u64()), 0) } else { (id, epoch) }
}

/// The first epoch that no producer gets. A producer that would reach it gets a new id instead.
fn last_epoch() -> i16 {
    shortened(i16::MAX, 300)
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn a_transaction_takes_no_longer_because_the_clock_was_wrong() {
        Simulation::new(1).run(async {
            let open_for = |passed_ms| {
                let transaction = Transaction {
                    producer_id: 1,
                    epoch: 0,
                    timeout_ms: 5_000,
                    phase: Phase::Ongoing,
                    partitions: BTreeSet::new(),
                    changed_ms: 0,
                    began_ms: 0,
                };
                (end_of(&transaction, passed_ms) - now()).as_secs()
            };
            assert_eq!((open_for(2_000), open_for(3_600_000), open_for(-3_600_000)), (3, 0, 5));
        });
    }
}
