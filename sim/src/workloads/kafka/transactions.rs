//! A client that writes and copies in transactions with Kafka's protocol. Sometimes it adds each partition to
//! its transaction, and sometimes the partitions' leaders do that (KIP-890). After a failure, it sends the
//! same request again, as Kafka's producers do.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::Client;
use ringlog_kafka::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ringlog_kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, InitProducerIdRequest,
    ProducerId, TopicName, TransactionalId, TxnOffsetCommitRequest,
    add_partitions_to_txn_request::AddPartitionsToTxnTopic,
};
use ringlog_kafka::protocol::Request;
use ringlog_kafka::{Code, StrBytes, reply};
use ringlog_protocol::batch::{BatchBuilder, ProducerStamp};
use ringlog_reactor::{marks, now, sleep, timeout, wall_clock_ms};

use super::client::{CoordinatorOf, Ended, KafkaConnection, produce_request};
use super::group::{self, offset_in, offset_request};
use crate::context::Context;
use crate::history::{Event, Spot, Transacted, TransactionRecord};
use crate::random::Rng;
use crate::workloads::transactions::{COPIERS, KAFKA_COPIES, PARTITIONS, TRANSFERS, create, encode};

/// The group of the copiers. It has no members: the client that has the transactional id of a partition
/// copies that partition.
const GROUP: &str = "kafka-copiers";
/// How long a request is retried after failures.
const PATIENCE: Duration = Duration::from_secs(20);

/// Waits until no open transaction has pending offsets of a group. Call it only after the faults have ended.
pub async fn wait_for_offsets(context: &Context) {
    for group in [GROUP, COPIERS] {
        for partition in 0..PARTITIONS {
            let waiting = async {
                while is_undecided(context, group, partition).await.unwrap_or(true) {
                    sleep(Duration::from_millis(100)).await;
                }
            };
            context.in_time("looking up an offset that a transaction may have changed", waiting).await;
        }
    }
}

async fn is_undecided(context: &Context, group: &str, partition: u32) -> Result<bool, Ended> {
    let mut coordinator = KafkaConnection::to_coordinator(context, CoordinatorOf::Group(group)).await?;
    let found = coordinator.ask(group::VERSION, &offset_request(group, TRANSFERS, partition)).await?;
    Ok(offset_in(&found).ok_or(Ended)?.0 != 0)
}

/// Works in every life, until all workloads must end. `machine` is the number of its machine.
pub async fn run(context: Rc<Context>, mut rng: Rng, machine: usize, client: Client) {
    let work = async |_| {
        create(&context, &client, TRANSFERS).await;
        create(&context, &client, KAFKA_COPIES).await;
        for _ in 0..rng.within(1..5) {
            let _ = write(&context, &mut rng, machine).await;
            if context.is_finishing() {
                return;
            }
            let _ = copy(&context, &mut rng, machine, &client).await;
        }
    };
    context.in_every_life(work).await;
}

async fn write(context: &Context, rng: &mut Rng, machine: usize) -> Result<(), Ended> {
    let id = format!("kafka-writer-{machine}");
    let mut producer = Producer::begin(context, &id, rng.once_in(2)).await?;
    for _ in 0..rng.any_magnitude(2..30) {
        if context.is_finishing() {
            break;
        }
        let number = context.next_producer(machine);
        for _ in 0..rng.within(1..5) {
            let partition = rng.within(0..PARTITIONS.into()) as u32;
            producer.send(TRANSFERS, partition, TransactionRecord { number, copy_of: None }).await?;
        }
        let rival = match rng.once_in(10) {
            true => Some(Producer::begin(context, &id, rng.once_in(2)).await?),
            false => None,
        };
        let ended = producer.end(number, !rng.once_in(4), rival.is_some()).await;
        match rival {
            Some(rival) => producer = rival,
            None => ended?,
        }
        context.pause(Duration::from_micros(rng.any_magnitude(100..200_000))).await;
    }
    Ok(())
}

/// Copies committed records of a partition, and commits the offset after them in the same transaction.
async fn copy(context: &Context, rng: &mut Rng, machine: usize, client: &Client) -> Result<(), Ended> {
    let partition = rng.within(0..PARTITIONS.into()) as u32;
    let id = format!("kafka-copier-{partition}");
    // Once the producer has the id, every earlier transaction of this id has ended.
    let mut producer = Producer::begin(context, &id, rng.once_in(2)).await?;
    let from = producer.committed(partition).await?;
    let consumer = client.consumer(TRANSFERS).partitions([partition]).from_offsets([(partition, from)]);
    let building = context.in_time("building a reader", consumer.read_committed().build());
    let mut consumer = building.await.and_then(Result::ok).ok_or(Ended)?;
    for _ in 0..rng.any_magnitude(2..20) {
        let (number, mut end) = (context.next_producer(machine), None);
        for _ in 0..rng.within(1..10) {
            let Ok(next) = timeout(Duration::from_millis(300), consumer.next()).await else { break };
            let offset = next.and_then(Result::ok).ok_or(Ended)?.offset;
            producer
                .send(KAFKA_COPIES, partition, TransactionRecord { number, copy_of: Some(offset) })
                .await?;
            end = Some(offset + 1);
        }
        let Some(end) = end else { continue };
        if rng.once_in(3) {
            producer.abort_while_committing((partition, end), number, rng).await?;
            // The next transaction commits, and must not include the offset of the aborted one.
            let number = context.next_producer(machine);
            producer.send(KAFKA_COPIES, partition, TransactionRecord { number, copy_of: None }).await?;
            return producer.end(number, true, false).await;
        }
        producer.commit(partition, end).await?;
        let wants_commit = !rng.once_in(6);
        producer.end(number, wants_commit, false).await?;
        if !wants_commit || context.is_finishing() {
            break;
        }
        marks::reached("offsets committed in a transaction of a Kafka client");
    }
    Ok(())
}

type Place = (&'static str, u32);

/// A producer that has a transactional id.
struct Producer<'a> {
    context: &'a Context,
    id: &'a str,
    /// The leaders of partitions add them to the transaction (KIP-890).
    is_newer: bool,
    stamp: ProducerStamp,
    sequences: BTreeMap<Place, i32>,
    /// The partitions of the open transaction.
    added: BTreeSet<Place>,
    spots: Vec<Spot>,
    coordinator: Option<KafkaConnection<'a>>,
    group: Option<KafkaConnection<'a>>,
    leaders: BTreeMap<Place, Option<KafkaConnection<'a>>>,
}

/// Sends a request until there is an answer that another try would not change.
async fn persist<'a, R: Request>(
    connection: &mut Option<KafkaConnection<'a>>,
    connect: impl AsyncFn() -> Result<KafkaConnection<'a>, Ended>,
    (version, body): (i16, &R),
    error_in: impl Fn(&R::Response) -> Option<i16>,
) -> Result<R::Response, Ended> {
    let until = now() + PATIENCE;
    while now() < until {
        if connection.is_none() {
            *connection = connect().await.ok();
        }
        if let Some(connected) = connection
            && let Ok(answer) = connected.ask(version, body).await
        {
            match Code::try_from_code(error_in(&answer).ok_or(Ended)?) {
                None => return Ok(answer),
                Some(code) if code.is_retriable() => {}
                Some(_) => return Err(Ended),
            }
        }
        *connection = None;
        marks::reached("request of a Kafka transaction sent again");
        sleep(Duration::from_millis(50)).await;
    }
    Err(Ended)
}

impl<'a> Producer<'a> {
    /// Takes over the transactional id, which fences its earlier producer.
    async fn begin(context: &'a Context, id: &'a str, is_newer: bool) -> Result<Producer<'a>, Ended> {
        let mut producer = Producer {
            context,
            id,
            is_newer,
            stamp: ProducerStamp { id: -1, epoch: -1, sequence: 0 },
            sequences: BTreeMap::new(),
            added: BTreeSet::new(),
            spots: Vec::new(),
            coordinator: None,
            group: None,
            leaders: BTreeMap::new(),
        };
        let ask = InitProducerIdRequest::default()
            .with_transactional_id(Some(producer.id()))
            .with_transaction_timeout_ms(60_000);
        let given = producer.ask((4, &ask), |answer| answer.error_code).await?;
        (producer.stamp.id, producer.stamp.epoch) = (given.producer_id.0, given.producer_epoch);
        Ok(producer)
    }

    fn id(&self) -> TransactionalId {
        TransactionalId(reply::text(self.id))
    }

    /// Sends a request to the coordinator of the transactional id.
    async fn ask<R: Request>(
        &mut self,
        request: (i16, &R),
        error_in: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Ended> {
        let of = CoordinatorOf::Transactions(self.id);
        let connect = async || KafkaConnection::to_coordinator(self.context, of).await;
        persist(&mut self.coordinator, connect, request, |answer| Some(error_in(answer))).await
    }

    async fn ask_group<R: Request>(
        &mut self,
        request: (i16, &R),
        error_in: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<R::Response, Ended> {
        let connect =
            async || KafkaConnection::to_coordinator(self.context, CoordinatorOf::Group(GROUP)).await;
        persist(&mut self.group, connect, request, error_in).await
    }

    async fn send(
        &mut self,
        topic: &'static str,
        partition: u32,
        record: TransactionRecord,
    ) -> Result<(), Ended> {
        let place = (topic, partition);
        if self.added.insert(place) && !self.is_newer {
            let topic = AddPartitionsToTxnTopic::default()
                .with_name(TopicName(reply::text(topic)))
                .with_partitions(vec![partition as i32]);
            let add = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(self.id())
                .with_v3_and_below_producer_id(ProducerId(self.stamp.id))
                .with_v3_and_below_producer_epoch(self.stamp.epoch)
                .with_v3_and_below_topics(vec![topic]);
            let error_in = |answer: &<AddPartitionsToTxnRequest as Request>::Response| {
                answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            };
            self.ask((3, &add), error_in).await?;
        }
        let sequence = self.sequences.entry(place).or_default();
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(wall_clock_ms(), None, Some(&encode(record)), []).expect("it fits");
        builder.set_producer(Some(ProducerStamp { sequence: *sequence, ..self.stamp }));
        builder.set_transactional();
        *sequence += 1;
        let request =
            produce_request(topic, partition, &builder.finish_plain()).with_transactional_id(Some(self.id()));
        let connect = async || KafkaConnection::to_leader(self.context, topic, partition).await;
        let version = if self.is_newer { 12 } else { 11 };
        let leader = self.leaders.entry(place).or_default();
        let answer = persist(leader, connect, (version, &request), |answer| {
            Some(answer.responses.first()?.partition_responses.first()?.error_code)
        });
        let offset = answer.await?.responses[0].partition_responses[0].base_offset;
        self.spots.push(Spot { topic, partition, offset });
        Ok(())
    }

    /// The committed offset of the group in a partition.
    async fn committed(&mut self, partition: u32) -> Result<i64, Ended> {
        let ask = offset_request(GROUP, TRANSFERS, partition);
        let found = self.ask_group((group::VERSION, &ask), |found| Some(offset_in(found)?.0)).await?;
        Ok(offset_in(&found).ok_or(Ended)?.1)
    }

    /// Adds an offset of the group to the transaction.
    async fn commit(&mut self, partition: u32, offset: i64) -> Result<(), Ended> {
        self.add_offsets().await?;
        let (version, commit) = self.offset_commit(partition, offset);
        let error_in = |answer: &<TxnOffsetCommitRequest as Request>::Response| {
            Some(answer.topics.first()?.partitions.first()?.error_code)
        };
        self.ask_group((version, &commit), error_in).await.map(drop)
    }

    /// Aborts the transaction while an offset commit is in flight. The offset must not count, whichever
    /// request arrives first.
    async fn abort_while_committing(
        &mut self,
        (partition, offset): (u32, i64),
        number: u32,
        rng: &mut Rng,
    ) -> Result<(), Ended> {
        self.add_offsets().await?;
        let (version, commit) = self.offset_commit(partition, offset);
        let mut group = KafkaConnection::to_coordinator(self.context, CoordinatorOf::Group(GROUP)).await?;
        group.send(version, &commit).await?;
        self.context.pause(Duration::from_micros(rng.any_magnitude(1..2_000))).await;
        self.end(number, false, false).await?;
        marks::reached("transaction aborted with an offset on its way");
        group.next::<TxnOffsetCommitRequest>(version).await.map(drop)
    }

    /// Adds the group to the transaction, if its coordinator does not do that.
    async fn add_offsets(&mut self) -> Result<(), Ended> {
        if self.is_newer {
            return Ok(());
        }
        let add = AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(ProducerId(self.stamp.id))
            .with_producer_epoch(self.stamp.epoch)
            .with_group_id(GroupId(reply::text(GROUP)));
        self.ask((3, &add), |answer| answer.error_code).await.map(drop)
    }

    fn offset_commit(&self, partition: u32, offset: i64) -> (i16, TxnOffsetCommitRequest) {
        let partition = TxnOffsetCommitRequestPartition::default()
            .with_partition_index(partition as i32)
            .with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(TopicName(reply::text(TRANSFERS)))
            .with_partitions(vec![partition]);
        let commit = TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id())
            .with_group_id(GroupId(reply::text(GROUP)))
            .with_producer_id(ProducerId(self.stamp.id))
            .with_producer_epoch(self.stamp.epoch)
            .with_member_id(StrBytes::new())
            .with_topics(vec![topic]);
        (if self.is_newer { 5 } else { 3 }, commit)
    }

    /// Ends the open transaction. With `is_fenced`, another producer has the id, so the transaction cannot be
    /// committed.
    async fn end(&mut self, number: u32, wants_commit: bool, is_fenced: bool) -> Result<(), Ended> {
        let end = EndTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(ProducerId(self.stamp.id))
            .with_producer_epoch(self.stamp.epoch)
            .with_committed(wants_commit);
        let version = if self.is_newer { 5 } else { 3 };
        let ended = self.ask((version, &end), |answer| answer.error_code).await;
        let is_commit = match ended {
            Ok(_) => Some(wants_commit),
            Err(Ended) => is_fenced.then_some(false),
        };
        let spots = std::mem::take(&mut self.spots);
        self.context.saw(Event::Transacted(Transacted { number, spots, is_commit, is_fenced }));
        let ended = ended?;
        marks::reached("transaction of a Kafka client ended");
        self.added.clear();
        if self.is_newer {
            (self.stamp.id, self.stamp.epoch) = (ended.producer_id.0, ended.producer_epoch);
            self.sequences.clear();
        }
        Ok(())
    }
}
