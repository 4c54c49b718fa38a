//! Transactions: producers with a transactional id, and readers of committed records.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_kafka::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ringlog_kafka::messages::metadata_response::MetadataResponsePartition;
use ringlog_kafka::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ringlog_kafka::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ringlog_protocol::batch::{RecordIter, records_section};
use ringlog_reactor_sim::DiskFaults;

use super::groups::offset_query;
use super::*;
use crate::slow_down;

/// Errors after which a client looks for the right broker, and asks again.
const RETRIABLE: [Code; 5] = [
    Code::ConcurrentTransactions,
    Code::NotCoordinator,
    Code::CoordinatorNotAvailable,
    Code::NotLeaderOrFollower,
    Code::RequestTimedOut,
];

/// The versions of the old protocol for transactions, and of the new one (KIP-890).
#[derive(Clone, Copy)]
pub(crate) struct Versions {
    produce: i16,
    end: i16,
    commit: i16,
}

pub(crate) const OLD: Versions = Versions { produce: 11, end: 4, commit: 3 };
pub(crate) const NEW: Versions = Versions { produce: 12, end: 5, commit: 5 };

/// What a client looks for.
enum Target {
    /// The coordinator of this kind (0: of a group, 1: of a transactional id) and name.
    Coordinator(i8, StrBytes),
    /// The leader of a partition.
    Leader(i32),
}

/// A connection to the coordinator or leader in `target`. It moves to another broker when that role moves.
struct Line {
    brokers: Vec<SocketAddr>,
    target: Target,
    client: Option<KafkaClient>,
}

impl Line {
    fn new(brokers: &[SocketAddr], target: Target) -> Line {
        Line { brokers: brokers.to_vec(), target, client: None }
    }

    /// The address of the right broker, as this one knows it.
    async fn find(&self, broker: SocketAddr) -> Option<SocketAddr> {
        let mut client = KafkaClient::connect_to(broker).await.ok()?;
        let (host, port) = match &self.target {
            Target::Coordinator(kind, name) => {
                let find = FindCoordinatorRequest::default().with_key_type(*kind);
                let found = client.try_ask(4, &find.with_coordinator_keys(vec![name.clone()])).await?;
                let found = found.coordinators.first().filter(|found| found.error_code == 0)?;
                (found.host.clone(), found.port)
            }
            Target::Leader(partition) => {
                let all = client.try_ask(9, &MetadataRequest::default().with_topics(None)).await?;
                let topic = all.topics.iter().find(|topic| topic.name == Some(name()))?;
                let of_partition = |known: &&MetadataResponsePartition| known.partition_index == *partition;
                let leader = topic.partitions.iter().find(of_partition)?.leader_id;
                let broker = all.brokers.iter().find(|broker| broker.node_id == leader)?;
                (broker.host.clone(), broker.port)
            }
        };
        format!("{}:{port}", &*host).parse().ok()
    }

    /// Asks until there is an answer without a retriable error.
    async fn ask<R: Request, T>(
        &mut self,
        version: i16,
        body: &R,
        read: impl Fn(R::Response) -> (i16, T),
    ) -> Result<T, Code> {
        for broker in self.brokers.clone().into_iter().cycle() {
            if self.client.is_none()
                && let Ok(Some(found)) = timeout(Duration::from_secs(1), self.find(broker)).await
            {
                self.client = KafkaClient::connect_to(found).await.ok();
            }
            if let Some(client) = &mut self.client
                && let Ok(Some(response)) =
                    timeout(Duration::from_secs(10), client.try_ask(version, body)).await
            {
                let (code, reply) = read(response);
                match Code::try_from_code(code) {
                    None => return Ok(reply),
                    Some(code) if !RETRIABLE.contains(&code) => return Err(code),
                    Some(_) => {}
                }
            }
            self.client = None;
            sleep(Duration::from_millis(20)).await;
        }
        unreachable!("the brokers are asked again and again")
    }
}

/// A producer with a transactional id.
pub(crate) struct Producer {
    brokers: Vec<SocketAddr>,
    coordinator: Line,
    versions: Versions,
    id: TransactionalId,
    producer: (ProducerId, i16),
    /// The leader and the next sequence number of each partition.
    partitions: BTreeMap<i32, (Line, i32)>,
}

impl Producer {
    async fn new(id: &str, versions: Versions, timeout_ms: i32) -> Result<Producer, Code> {
        Producer::at(&[ADDRESS], id, versions, timeout_ms).await
    }

    pub async fn at(
        brokers: &[SocketAddr],
        id: &str,
        versions: Versions,
        timeout_ms: i32,
    ) -> Result<Producer, Code> {
        let coordinator = Line::new(brokers, Target::Coordinator(1, text(id)));
        let (id, producer) = (TransactionalId(text(id)), (ProducerId(-1), -1));
        let (brokers, partitions) = (brokers.to_vec(), BTreeMap::new());
        let mut begun = Producer { brokers, coordinator, versions, id, producer, partitions };
        begun.begin(timeout_ms).await?;
        Ok(begun)
    }

    /// Takes the id over, or asks for a new epoch if it has the id.
    async fn begin(&mut self, timeout_ms: i32) -> Result<(), Code> {
        let begin = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.id.clone()))
            .with_transaction_timeout_ms(timeout_ms)
            .with_producer_id(self.producer.0)
            .with_producer_epoch(self.producer.1);
        let read =
            |begun: InitProducerIdResponse| (begun.error_code, (begun.producer_id, begun.producer_epoch));
        self.producer = self.coordinator.ask(4, &begin, read).await?;
        self.partitions.clear();
        Ok(())
    }

    async fn join(&mut self, partitions: &[i32]) -> Result<(), Code> {
        let topic = AddPartitionsToTxnTopic::default().with_name(name()).with_partitions(partitions.to_vec());
        let add = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(self.producer.0)
            .with_v3_and_below_producer_epoch(self.producer.1)
            .with_v3_and_below_topics(vec![topic]);
        let read = |added: AddPartitionsToTxnResponse| {
            (added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, ())
        };
        self.coordinator.ask(3, &add, read).await
    }

    /// Writes one record to each partition. The old protocol adds the partitions before that.
    pub async fn write(&mut self, partitions: &[i32], value: &str) -> Result<(), Code> {
        if self.versions.produce < NEW.produce {
            self.join(partitions).await?;
        }
        self.write_only(partitions, value).await
    }

    async fn write_only(&mut self, partitions: &[i32], value: &str) -> Result<(), Code> {
        for partition in partitions {
            let line = || (Line::new(&self.brokers, Target::Leader(*partition)), 0);
            let (leader, sequence) = self.partitions.entry(*partition).or_insert_with(line);
            let (ProducerId(id), epoch) = self.producer;
            let mut builder = BatchBuilder::new(1 << 20);
            builder.push(1, None, Some(value.as_bytes()), []).unwrap();
            builder.set_producer(Some(ProducerStamp { id, epoch, sequence: *sequence }));
            builder.set_transactional();
            let request = produce(-1, &[(*partition, builder.finish_plain())]);
            let request = request.with_transactional_id(Some(self.id.clone()));
            let read = |stored: ProduceResponse| (stored.responses[0].partition_responses[0].error_code, ());
            leader.ask(self.versions.produce, &request, read).await?;
            *sequence += 1;
        }
        Ok(())
    }

    /// Ends the transaction. Returns the id and the epoch that the producer has from now on.
    async fn ask_to_end(&mut self, is_commit: bool) -> Result<(ProducerId, i16), Code> {
        let end = EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.producer.0)
            .with_producer_epoch(self.producer.1)
            .with_committed(is_commit);
        let read = |ended: EndTxnResponse| (ended.error_code, (ended.producer_id, ended.producer_epoch));
        self.coordinator.ask(self.versions.end, &end, read).await
    }

    pub async fn end(&mut self, is_commit: bool) -> Result<(), Code> {
        let next = self.ask_to_end(is_commit).await?;
        if self.versions.end == NEW.end {
            assert_eq!(next, (self.producer.0, self.producer.1 + 1));
            self.producer = next;
            self.partitions.values_mut().for_each(|(_, sequence)| *sequence = 0);
        }
        Ok(())
    }

    /// Commits an offset of partition 0 as a part of the transaction.
    pub async fn commit_offset(&mut self, group: &str, offset: i64) -> Result<(), Code> {
        let mut group_coordinator = Line::new(&self.brokers, Target::Coordinator(0, text(group)));
        let group = GroupId(text(group));
        if self.versions.commit < NEW.commit {
            let add = AddOffsetsToTxnRequest::default()
                .with_transactional_id(self.id.clone())
                .with_producer_id(self.producer.0)
                .with_producer_epoch(self.producer.1)
                .with_group_id(group.clone());
            let read = |added: AddOffsetsToTxnResponse| (added.error_code, ());
            self.coordinator.ask(3, &add, read).await?;
        }
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(name()).with_partitions(vec![partition]);
        let commit = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id.clone())
            .with_group_id(group)
            .with_producer_id(self.producer.0)
            .with_producer_epoch(self.producer.1)
            .with_generation_id(-1)
            .with_topics(vec![topic]);
        let read = |committed: TxnOffsetCommitResponse| (committed.topics[0].partitions[0].error_code, ());
        group_coordinator.ask(self.versions.commit, &commit, read).await
    }
}

/// The committed records of a partition, as Kafka's clients find them, and the last stable offset.
pub(crate) async fn committed(brokers: &[SocketAddr], partition: i32) -> (Vec<String>, i64) {
    let mut leader = Line::new(brokers, Target::Leader(partition));
    let (mut records, mut next) = (Vec::new(), 0);
    loop {
        let mut request = fetch(0, &[next]).with_isolation_level(1);
        request.topics[0].partitions[0].partition = partition;
        let read = |mut found: FetchResponse| {
            let found = found.responses.remove(0).partitions.remove(0);
            (found.error_code, found)
        };
        let found = leader.ask(11, &request, read).await.unwrap();
        let mut aborted = found.aborted_transactions.unwrap_or_default();
        let mut skipped = BTreeSet::new();
        for batch in split_batches(&found.records.unwrap()) {
            let (header, batch) = batch.unwrap();
            assert!(header.next_offset() <= found.last_stable_offset);
            aborted.retain(|aborted| {
                let begins = aborted.first_offset <= header.last_offset();
                if begins {
                    skipped.insert(aborted.producer_id.0);
                }
                !begins
            });
            next = header.next_offset();
            if header.is_control() {
                skipped.remove(&header.producer_id);
            } else if !header.is_transactional() || !skipped.contains(&header.producer_id) {
                let all = RecordIter::new(&header, records_section(batch)).map(Result::unwrap);
                records.extend(all.map(|record| String::from_utf8(record.value.unwrap().to_vec()).unwrap()));
            }
        }
        if next >= found.last_stable_offset {
            return (records, found.last_stable_offset);
        }
    }
}

async fn committed_here(partition: i32) -> (Vec<String>, i64) {
    committed(&[ADDRESS], partition).await
}

const ALL: [i32; PARTITIONS as usize] = [0, 1, 2];

#[test]
fn the_records_of_a_transaction_become_visible_together_or_not_at_all() {
    for versions in [OLD, NEW] {
        run(6, async |node, _client| {
            let mut producer = Producer::new("a", versions, 60_000).await.unwrap();
            let mut other = Producer::new("b", versions, 60_000).await.unwrap();
            producer.write(&ALL, "committed").await.unwrap();
            other.write(&[1], "aborted").await.unwrap();
            assert_eq!(committed_here(0).await, (vec![], 0));
            producer.end(true).await.unwrap();
            assert_eq!(committed_here(0).await, (vec!["committed".to_owned()], 2));
            assert_eq!(committed_here(1).await, (vec!["committed".to_owned()], 1), "b is open");
            other.end(false).await.unwrap();
            producer.write(&[1], "more").await.unwrap();
            producer.end(true).await.unwrap();
            let expected = ["committed", "more"].map(str::to_owned).to_vec();
            assert_eq!(committed_here(1).await, (expected, 6));
            node.stop().await;
        });
    }
}

#[test]
fn a_producer_without_a_transaction_is_refused() {
    run(3, write_outside);
}

async fn write_outside(_node: SimNode, _client: KafkaClient) {
    let mut oldest = Producer::new("b", Versions { produce: 10, ..OLD }, 60_000).await.unwrap();
    assert_eq!(oldest.write_only(&[0], "not added").await, Err(Code::InvalidTxnState));
    let mut producer = Producer::new("a", OLD, 60_000).await.unwrap();
    assert_eq!(producer.write_only(&[0], "not added").await, Err(Code::TransactionAbortable));
    assert_eq!(producer.end(true).await, Err(Code::InvalidTxnState));
    producer.write(&[0], "added").await.unwrap();
    assert_eq!(producer.write_only(&[1], "not added").await, Err(Code::TransactionAbortable));
    producer.end(true).await.unwrap();
    assert_eq!(producer.end(true).await, Ok(()), "it may have lost the first reply");
    assert_eq!(producer.end(false).await, Err(Code::InvalidTxnState));
    assert_eq!(producer.write_only(&[0], "too late").await, Err(Code::TransactionAbortable));
    assert_eq!(Producer::new("", OLD, 60_000).await.err(), Some(Code::InvalidRequest), "it has no name");
    let too_long = Producer::new("a", OLD, 3_600_000).await.err();
    assert_eq!(too_long, Some(Code::InvalidTransactionTimeout));
}

#[test]
fn the_next_producer_with_an_id_aborts_the_transaction_of_the_earlier_one() {
    for versions in [OLD, NEW] {
        run(3, async |_node, _client| {
            let mut earlier = Producer::new("a", versions, 60_000).await.unwrap();
            earlier.write(&ALL, "earlier").await.unwrap();
            let mut next = Producer::new("a", versions, 60_000).await.unwrap();
            assert_eq!(earlier.write_only(&[0], "late").await, Err(Code::InvalidProducerEpoch));
            assert_eq!(earlier.end(true).await, Err(Code::ProducerFenced));
            next.write(&ALL, "next").await.unwrap();
            next.end(true).await.unwrap();
            for partition in ALL {
                assert_eq!(committed_here(partition).await.0, ["next"]);
            }
        });
    }
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    run(1, take_too_long);
}

async fn take_too_long(_node: SimNode, _client: KafkaClient) {
    let mut producer = Producer::new("a", OLD, 5_000).await.unwrap();
    producer.write(&ALL, "slow").await.unwrap();
    sleep(Duration::from_secs(4)).await;
    assert_eq!(committed_here(0).await, (vec![], 0));
    sleep(Duration::from_secs(2)).await;
    assert_eq!(committed_here(0).await, (vec![], 2));
    assert_eq!(producer.end(true).await, Err(Code::ProducerFenced));
}

#[test]
fn a_reader_of_committed_records_finds_no_time_in_an_open_transaction() {
    run(2, async |_node, mut client| {
        let mut producer = Producer::new("a", NEW, 60_000).await.unwrap();
        producer.write(&[0], "open").await.unwrap();
        let mut find = async |isolation| {
            let request = list_offsets(&[0]).with_isolation_level(isolation);
            client.ask(7, &request).await.topics[0].partitions[0].offset
        };
        assert_eq!((find(0).await, find(1).await), (0, -1));
        producer.end(true).await.unwrap();
        assert_eq!((find(0).await, find(1).await), (0, 0));
    });
}

/// The producer can abort the transaction and continue after this error, but not after others.
#[test]
fn a_late_producer_that_writes_to_another_partition_may_go_on() {
    run(1, async |_node, _client| {
        let mut producer = Producer::new("a", NEW, 5_000).await.unwrap();
        producer.write(&[0], "slow").await.unwrap();
        sleep(Duration::from_secs(7)).await;
        assert_eq!(producer.write(&[1], "late").await, Err(Code::InvalidProducerEpoch));
    });
}

#[test]
fn a_late_producer_keeps_its_id_if_no_other_one_wants_it() {
    run(1, async |_node, _client| {
        let mut producer = Producer::new("a", NEW, 5_000).await.unwrap();
        producer.write(&[0], "slow").await.unwrap();
        sleep(Duration::from_secs(7)).await;
        let (id, epoch) = producer.producer;
        producer.begin(5_000).await.unwrap();
        assert_eq!(producer.producer, (id, epoch + 1));
        producer.write(&[0], "again").await.unwrap();
        sleep(Duration::from_secs(7)).await;
        Producer::new("a", NEW, 5_000).await.unwrap();
        assert_eq!(producer.begin(5_000).await, Err(Code::ProducerFenced));
        assert_eq!(committed_here(0).await.0, Vec::<String>::new());
    });
}

/// A client that has lost the reply with its next id ends the transaction again.
#[test]
fn a_producer_whose_epochs_are_used_up_can_ask_twice_for_its_next_id() {
    run_with(&Simulation::shorten_limits, 1, async |_node, _client| {
        let mut producer = Producer::new("a", NEW, 60_000).await.unwrap();
        loop {
            producer.write(&[0], "record").await.unwrap();
            let next = producer.ask_to_end(true).await.unwrap();
            if next.0 != producer.producer.0 {
                assert_eq!(producer.ask_to_end(true).await, Ok(next));
                return;
            }
            (producer.producer, producer.partitions) = (next, BTreeMap::new());
        }
    });
}

/// What `kafka-transactions abort` does with a transaction that holds up the readers of a partition.
#[test]
fn a_hanging_transaction_is_found_and_aborted() {
    run(3, async |_node, mut client| {
        let mut producer = Producer::new("a", OLD, 900_000).await.unwrap();
        producer.write(&[0], "hangs").await.unwrap();
        client.produce_one(0, batch_of(&["waits"])).await;
        assert_eq!(committed_here(0).await, (vec![], 0));
        let topic = describe_producers_request::TopicRequest::default()
            .with_name(name())
            .with_partition_indexes(vec![0]);
        let found = client.ask(0, &DescribeProducersRequest::default().with_topics(vec![topic])).await;
        let open = &found.topics[0].partitions[0].active_producers[0];
        assert_eq!(open.current_txn_start_offset, 0);
        let topic = WritableTxnMarkerTopic::default().with_name(name()).with_partition_indexes(vec![0]);
        let abort = WritableTxnMarker::default()
            .with_producer_id(open.producer_id)
            .with_producer_epoch(open.producer_epoch as i16)
            .with_coordinator_epoch(open.coordinator_epoch)
            .with_transaction_result(false)
            .with_topics(vec![topic]);
        let aborted = client.ask(1, &WriteTxnMarkersRequest::default().with_markers(vec![abort])).await;
        assert_eq!(aborted.markers[0].topics[0].partitions[0].error_code, 0);
        assert_eq!(committed_here(0).await, (vec!["waits".to_owned()], 3));
    });
}

/// The outcome may not be in the journal then. A later request must not complete the transaction on the cores
/// whose journals are sound.
fn commit_into_a_failing_journal(prepare: Prepare<'_>) {
    for seed in ringlog_depth::sample(0..12) {
        let simulation = Simulation::new(seed);
        let disk = simulation.disk();
        prepare(&simulation);
        simulation.run(async {
            let (_node, _) = start(3).await;
            let mut producer = Producer::new(&format!("id {seed}"), OLD, 900_000).await.unwrap();
            producer.write(&ALL, "record").await.unwrap();
            disk.fail_next_write(5);
            for _ in 0..3 {
                let _ = timeout(Duration::from_secs(5), producer.end(true)).await;
            }
        });
        simulation.crash();
        let later = Simulation::with_disk(seed, disk);
        later.run(async {
            let _node = start_node(3).await;
            // A new producer with the same id ends the open transaction.
            Producer::new(&format!("id {seed}"), OLD, 900_000).await.unwrap();
            let mut seen = Vec::new();
            for partition in ALL {
                seen.push(committed_here(partition).await.0);
            }
            assert!(seen.iter().all(|one| *one == seen[0]), "the transaction is torn: {seen:?}");
        });
    }
}

#[test]
fn a_commit_into_a_failing_journal_is_whole_or_nothing() {
    commit_into_a_failing_journal(&|_| ());
}

#[cfg(feature = "mutants")]
#[test]
fn a_broker_that_checks_too_little_is_found() {
    assert_found("doubtful-outcome-marked", commit_into_a_failing_journal);
    assert_found("transaction-unasked", |plant| run_with(plant, 1, write_outside));
    assert_found("arriving-ignored", |plant| {
        let prepare = |simulation: &Simulation| {
            with_slow_disk(simulation);
            plant(simulation);
        };
        run_with(&prepare, 1, read_offset_during_commit);
    });
}

async fn offset_of(group: &str) -> (i16, i64) {
    let mut coordinator = Line::new(&[ADDRESS], Target::Coordinator(0, text(group)));
    let group = offset_query(GroupId(text(group)));
    let fetch = OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true);
    let read = |mut found: OffsetFetchResponse| {
        let mut group = found.groups.remove(0);
        (group.error_code, group.topics.remove(0).partitions.remove(0))
    };
    let found = coordinator.ask(8, &fetch, read).await.unwrap();
    (found.error_code, found.committed_offset)
}

#[test]
fn offsets_of_a_transaction_are_committed_with_its_records() {
    for versions in [OLD, NEW] {
        run(6, async |_node, mut client| {
            let mut producer = Producer::new("a", versions, 60_000).await.unwrap();
            for (offset, is_commit) in [(5, true), (9, false), (7, true)] {
                producer.write(&ALL, "record").await.unwrap();
                let before = offset_of("readers").await;
                producer.commit_offset("readers", offset).await.unwrap();
                let unstable = (Code::UnstableOffsetCommit.code(), -1);
                assert_eq!(offset_of("readers").await, unstable);
                // Without the error, a consumer takes -1 for "no offset", and begins at its default position.
                let topic = offset_fetch_request::OffsetFetchRequestTopic::default().with_name(name());
                let of_one_group = OffsetFetchRequest::default()
                    .with_group_id(GroupId(text("readers")))
                    .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]))
                    .with_require_stable(true);
                let found = client.ask(7, &of_one_group).await;
                assert_eq!(found.topics[0].partitions[0].error_code, unstable.0);
                producer.end(is_commit).await.unwrap();
                let expected = if is_commit { (0, offset) } else { before };
                assert_eq!(offset_of("readers").await, expected);
            }
        });
    }
}

/// Another member may get the partition while the offset is being stored.
async fn read_offset_during_commit(_node: SimNode, _client: KafkaClient) {
    let mut producer = Producer::new("a", NEW, 60_000).await.unwrap();
    producer.commit_offset("readers", 5).await.unwrap();
    producer.end(true).await.unwrap();
    let asking = spawn(async {
        sleep(Duration::from_millis(100)).await;
        offset_of("readers").await
    });
    producer.commit_offset("readers", 9).await.unwrap();
    assert_eq!(asking.await, (Code::UnstableOffsetCommit.code(), -1));
}

fn with_slow_disk(simulation: &Simulation) {
    slow_down(&simulation.disk(), Duration::from_millis(200));
}

#[test]
fn an_offset_is_unstable_before_it_is_stored() {
    run_with(&with_slow_disk, 3, read_offset_during_commit);
}

#[test]
fn the_first_group_can_commit_in_a_transaction() {
    run(6, async |_node, _client| {
        let mut producer = Producer::new("a", OLD, 60_000).await.unwrap();
        let commit = timeout(Duration::from_secs(10), producer.commit_offset("readers", 5));
        commit.await.expect("the group gets a coordinator").unwrap();
        producer.end(true).await.unwrap();
        assert_eq!(offset_of("readers").await, (0, 5));
    });
}

/// The outcomes of the transactions of a producer that is interrupted by crashes.
#[derive(Default)]
struct Outcomes {
    begun: usize,
    committed: BTreeSet<String>,
    aborted: BTreeSet<String>,
}

/// Commits and aborts transactions forever, after it has checked those of earlier lives.
async fn transact_for_ever(shards: usize, outcomes: Rc<RefCell<Outcomes>>) {
    let _node = start_node(shards).await;
    let mut client = KafkaClient::connect().await;
    if client.metadata().await.topics.iter().all(|topic| topic.name != Some(name())) {
        create(client).await;
    }
    let versions = if outcomes.borrow().begun.is_multiple_of(2) { OLD } else { NEW };
    let mut producer = Producer::new("a", versions, 60_000).await.unwrap();
    let (committed, aborted) = (outcomes.borrow().committed.clone(), outcomes.borrow().aborted.clone());
    check(&committed, &aborted).await;
    loop {
        let number = outcomes.borrow().begun;
        outcomes.borrow_mut().begun += 1;
        let value = number.to_string();
        producer.write(&ALL, &value).await.unwrap();
        producer.write(&[number as i32 % PARTITIONS], &value).await.unwrap();
        let is_commit = number % 3 != 2;
        producer.end(is_commit).await.unwrap();
        let mut outcomes = outcomes.borrow_mut();
        if is_commit { &mut outcomes.committed } else { &mut outcomes.aborted }.insert(value);
    }
}

/// All partitions have the same transactions, with all their records.
async fn check(committed_ones: &BTreeSet<String>, aborted: &BTreeSet<String>) {
    let mut seen = Vec::new();
    for partition in ALL {
        let (records, _) = committed_here(partition).await;
        for value in records.iter().collect::<BTreeSet<_>>() {
            let twice = value.parse::<i32>().unwrap() % PARTITIONS == partition;
            let count = records.iter().filter(|record| *record == value).count();
            assert_eq!(count, 1 + usize::from(twice), "{value} in partition {partition}");
        }
        seen.push(records.into_iter().collect::<BTreeSet<_>>());
    }
    assert!(seen.iter().all(|one| *one == seen[0]), "a transaction is torn: {seen:?}");
    assert!(committed_ones.is_subset(&seen[0]), "a committed transaction is lost");
    assert!(aborted.is_disjoint(&seen[0]), "an aborted transaction is visible");
}

/// Crashes three times with each seed, and returns the number of committed transactions.
fn crash_between_transactions(seeds: std::ops::Range<u64>) -> usize {
    let (mut committed, mut aborted, mut together) = (0, false, false);
    for seed in ringlog_depth::sample(seeds) {
        let outcomes = Rc::new(RefCell::new(Outcomes::default()));
        let mut disk = Simulation::new(seed).disk();
        for life in 0..4 {
            let simulation = Simulation::with_disk(seed * 4 + life, disk);
            // The journals of the cores become durable at different times.
            let stall_for = Duration::from_millis(2);
            simulation.disk().set_faults(DiskFaults { stall: 4, stall_for, ..DiskFaults::default() });
            let shards = 1 + (seed + life) as usize % 3;
            let polls = 2_500 + seed * 397;
            let ended = simulation.run_for(polls, transact_for_ever(shards, outcomes.clone()));
            assert!(ended.is_none());
            let reached = simulation.reached();
            aborted |= reached.contains_key("transaction aborted for the next producer");
            together |= reached.contains_key("marker in the commit of its outcome");
            simulation.crash();
            disk = simulation.disk();
        }
        committed += outcomes.borrow().committed.len();
    }
    if ringlog_depth::is_full() {
        assert!(aborted, "no producer has found an open transaction");
        assert!(together, "no marker was in the commit of its outcome");
    }
    committed
}

#[test]
fn a_crash_at_any_await_leaves_no_transaction_torn() {
    let committed = crash_between_transactions(0..20);
    assert!(
        committed > ringlog_depth::pick(10, 100),
        "only {committed} transactions were committed: the crashes come too early"
    );
}

/// Sends the requests about transactions.
pub(super) async fn ask_all_versions(client: &mut KafkaClient, kind: ApiKey, versions: (i16, i16)) {
    match kind {
        ApiKey::AddPartitionsToTxn => ask_empty::<AddPartitionsToTxnRequest>(client, versions).await,
        ApiKey::AddOffsetsToTxn => ask_empty::<AddOffsetsToTxnRequest>(client, versions).await,
        ApiKey::EndTxn => ask_empty::<EndTxnRequest>(client, versions).await,
        ApiKey::TxnOffsetCommit => ask_empty::<TxnOffsetCommitRequest>(client, versions).await,
        ApiKey::WriteTxnMarkers => ask_empty::<WriteTxnMarkersRequest>(client, versions).await,
        ApiKey::DescribeProducers => ask_empty::<DescribeProducersRequest>(client, versions).await,
        ApiKey::DescribeTransactions => {
            let ids = vec![TransactionalId(text("a"))];
            let describe = DescribeTransactionsRequest::default().with_transactional_ids(ids);
            ask(client, versions, describe).await;
        }
        ApiKey::ListTransactions => ask_empty::<ListTransactionsRequest>(client, versions).await,
        other => panic!("{other:?} is not tried"),
    }
}
