//! Clients that write records to several partitions in transactions, clients that copy these records together
//! with the offsets of their consumer group, and readers of committed records.
//!
//! They have topics of their own, because markers take offsets that other readers would miss.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{
    AdminError, Client, ConsumedRecord, Delivery, GroupConsumer, Position, Record, Transaction,
    TransactionError,
};
use ringlog_reactor::{marks, timeout};

use crate::context::Context;
use crate::history::{Event, Spot, Transacted, TransactionRecord};
use crate::random::Rng;

/// The topic of the first writers.
pub const TRANSFERS: &str = "transfers";
/// The topic with the copies.
pub const COPIES: &str = "copies";
/// The topic with the copies of clients that speak Kafka's protocol.
pub const KAFKA_COPIES: &str = "kafka-copies";
/// All topics with transactions.
pub const TOPICS: [&str; 3] = [TRANSFERS, COPIES, KAFKA_COPIES];
/// The group of the copiers that use the client library.
pub const COPIERS: &str = "copiers";
/// The number of partitions of each topic.
pub const PARTITIONS: u32 = 3;
/// After this time without a record, a reader begins again.
const PATIENCE: Duration = Duration::from_secs(5);

/// Writes in every life, until all workloads must end. `machine` is the number of its machine.
pub async fn write(context: Rc<Context>, mut rng: Rng, machine: usize, client: Client) {
    let work = async |_| {
        let _ = write_some(&context, &mut rng, machine, &client).await;
    };
    context.in_every_life(work).await;
}

/// Copies in every life, until all workloads must end.
pub async fn copy(context: Rc<Context>, mut rng: Rng, machine: usize, client: Client) {
    let work = async |_| {
        let _ = copy_some(&context, &mut rng, machine, &client).await;
    };
    context.in_every_life(work).await;
}

/// Reads committed records of a topic, from the first on, until all workloads must end.
pub async fn read(context: Rc<Context>, client: Client, topic: &'static str) {
    let work = async |life| {
        while context.goes_on(life) {
            let consumer = client.consumer(topic).from(Position::Begin).read_committed();
            if let Some(Ok(mut consumer)) = context.in_time("building a reader", consumer.build()).await {
                let reader = context.next_reader();
                while let Ok(Some(Ok(record))) = timeout(PATIENCE, consumer.next()).await {
                    note_read(&context, reader, topic, &record);
                    if context.is_finishing() {
                        return;
                    }
                }
            }
            context.pause(Duration::from_millis(500)).await;
        }
    };
    context.in_every_life(work).await;
}

/// Writes to every partition, and reads everything up to there. Call it only after the faults have ended.
pub async fn read_all(context: &Context, client: &Client) -> Result<(), String> {
    for topic in TOPICS {
        create(context, client, topic).await;
        let last = async {
            let transaction = client.transaction("last").build().await?;
            let mut open = Open::new(context, usize::MAX, transaction);
            for partition in 0..PARTITIONS {
                open.send(topic, partition, None).await?;
            }
            open.end(true).await.ok_or(TransactionError::Admin(AdminError::OutcomeUnknown))?;
            let consumer = client.consumer(topic).from(Position::Begin).read_committed();
            Ok::<_, TransactionError>((open.spots, consumer.build().await?))
        };
        let Some(begun) = context.in_time("the last transaction", last).await else { return Ok(()) };
        let (mut missing, mut consumer) = begun.map_err(|error| error.to_string())?;
        let reader = context.next_reader();
        while !missing.is_empty() {
            match context.in_time("reading all committed records", consumer.next()).await {
                Some(Some(Ok(record))) => {
                    let spot = note_read(context, reader, topic, &record);
                    missing.retain(|last| *last != spot);
                }
                Some(Some(Err(error))) => return Err(error.to_string()),
                Some(None) | None => return Ok(()),
            }
        }
    }
    Ok(())
}

fn note_read(context: &Context, reader: u32, topic: &'static str, record: &ConsumedRecord) -> Spot {
    let spot = Spot { topic, partition: record.partition, offset: record.offset };
    note(context, reader, spot, record.value.as_deref());
    spot
}

/// Notes that a reader of committed records received a record with this value.
pub fn note(context: &Context, reader: u32, spot: Spot, value: Option<&[u8]>) {
    context.saw(Event::ReadCommitted { reader, spot, record: value.and_then(decode) });
}

/// The value of a record.
pub fn encode(TransactionRecord { number, copy_of }: TransactionRecord) -> Vec<u8> {
    [&number.to_le_bytes()[..], &copy_of.map_or(Vec::new(), |offset| offset.to_le_bytes().to_vec())].concat()
}

fn decode(value: &[u8]) -> Option<TransactionRecord> {
    let (number, copy_of) = value.split_first_chunk()?;
    let copy_of = if copy_of.is_empty() { None } else { Some(i64::from_le_bytes(copy_of.try_into().ok()?)) };
    Some(TransactionRecord { number: u32::from_le_bytes(*number), copy_of })
}

/// Creates one of the topics, if it does not exist.
pub async fn create(context: &Context, client: &Client, topic: &str) {
    // Another client may have created it.
    let create = client.admin().create_topic(topic).partitions(PARTITIONS);
    let _ = context.in_time("creating a topic for transactions", create.send()).await;
}

async fn take_over(context: &Context, client: &Client, id: &str) -> Option<Transaction> {
    let build = client.transaction(id).build();
    context.in_time("taking a transactional id over", build).await?.ok()
}

async fn write_some(context: &Context, rng: &mut Rng, machine: usize, client: &Client) -> Option<()> {
    create(context, client, TRANSFERS).await;
    let id = format!("writer-{machine}");
    let mut transaction = take_over(context, client, &id).await?;
    for _ in 0..rng.any_magnitude(2..60) {
        if context.is_finishing() {
            break;
        }
        let mut open = Open::new(context, machine, transaction);
        for _ in 0..rng.within(1..5) {
            let partition = rng.within(0..PARTITIONS.into()) as u32;
            let sending = open.send(TRANSFERS, partition, None);
            context.in_time("sending in a transaction", sending).await?.ok()?;
        }
        let rival = if rng.once_in(10) { take_over(context, client, &id).await } else { None };
        open.is_fenced = rival.is_some();
        let ended = open.end(!rng.once_in(4)).await;
        transaction = match rival {
            Some(rival) => rival,
            None => ended.map(|_| open.transaction)?,
        };
        context.pause(Duration::from_micros(rng.any_magnitude(100..200_000))).await;
    }
    Some(())
}

async fn copy_some(context: &Context, rng: &mut Rng, machine: usize, client: &Client) -> Option<()> {
    create(context, client, TRANSFERS).await;
    create(context, client, COPIES).await;
    let group = client.consumer_group(COPIERS).topics([TRANSFERS]).read_committed().manual_commits();
    let mut consumer = context.in_time("joining a group", group.build()).await?.ok()?;
    for _ in 0..rng.within(1..4) {
        copy_with(context, rng, machine, client, &mut consumer).await;
        // After a failure, the consumer does not know the group's committed offsets.
        consumer.rewind();
    }
    context.in_time("leaving a group", consumer.close()).await?.ok()
}

async fn copy_with(
    context: &Context,
    rng: &mut Rng,
    machine: usize,
    client: &Client,
    consumer: &mut GroupConsumer,
) -> Option<()> {
    let mut transaction = take_over(context, client, &format!("copier-{machine}")).await?;
    for _ in 0..rng.any_magnitude(2..30) {
        if context.is_finishing() {
            break;
        }
        let mut open = Open::new(context, machine, transaction);
        for _ in 0..rng.within(1..10) {
            let Ok(next) = timeout(Duration::from_millis(300), consumer.next()).await else { break };
            let next = next.ok()?;
            let sending = open.send(COPIES, next.partition, Some(next.offset));
            context.in_time("sending a copy", sending).await?.ok()?;
        }
        let committing = open.transaction.commit_offsets(consumer);
        context.in_time("adding offsets to a transaction", committing).await?.ok()?;
        let is_committed = open.end(!rng.once_in(6)).await?;
        transaction = open.transaction;
        if !is_committed {
            consumer.rewind();
        }
        marks::reached("offsets committed in a transaction");
    }
    Some(())
}

/// Ends a transaction. Returns whether it is committed.
pub async fn end(
    context: &Context,
    transaction: &mut Transaction,
    wants_commit: bool,
) -> Option<Result<bool, TransactionError>> {
    let end = async {
        match wants_commit {
            true => transaction.commit().await,
            false => transaction.abort().await.map_err(TransactionError::from),
        }
    };
    match context.after_delivery("the end of a transaction", end).await? {
        Ok(()) => Some(Ok(wants_commit)),
        Err(TransactionError::Aborted { .. }) => Some(Ok(false)),
        Err(error) => Some(Err(error)),
    }
}

/// A transaction with records.
struct Open<'a> {
    context: &'a Context,
    number: u32,
    transaction: Transaction,
    deliveries: Vec<(&'static str, Delivery)>,
    spots: Vec<Spot>,
    is_fenced: bool,
}

impl Open<'_> {
    fn new(context: &Context, machine: usize, transaction: Transaction) -> Open<'_> {
        let number = context.next_producer(machine);
        Open { context, number, transaction, deliveries: Vec::new(), spots: Vec::new(), is_fenced: false }
    }

    async fn send(
        &mut self,
        topic: &'static str,
        partition: u32,
        copy_of: Option<i64>,
    ) -> Result<(), TransactionError> {
        let value = encode(TransactionRecord { number: self.number, copy_of });
        let record = Record::new(value).partition(partition);
        self.deliveries.push((topic, self.transaction.send(topic, record).await?));
        Ok(())
    }

    /// Waits for the outcomes of all records.
    async fn settle(&mut self) {
        for (topic, delivery) in self.deliveries.drain(..) {
            // If a record has failed, then so has the commit.
            if let Some(Ok(acked)) = self.context.after_delivery("a record of a transaction", delivery).await
            {
                self.spots.push(Spot { topic, partition: acked.partition, offset: acked.offset });
            }
        }
    }

    /// Returns whether the transaction is committed; `None` if the id must be taken over again.
    async fn end(&mut self, wants_commit: bool) -> Option<bool> {
        if !wants_commit {
            // Otherwise, the client would abort the transaction before it has sent the records.
            self.settle().await;
        }
        let ended = end(self.context, &mut self.transaction, wants_commit).await?;
        // If this producer is fenced, the producer that took over the id has aborted the transaction.
        let is_commit = ended.ok().or(self.is_fenced.then_some(false));
        self.settle().await;
        marks::reached(if is_commit == Some(true) {
            "transaction committed"
        } else {
            "transaction not committed"
        });
        let (number, spots, is_fenced) = (self.number, self.spots.clone(), self.is_fenced);
        self.context.saw(Event::Transacted(Transacted { number, spots, is_commit, is_fenced }));
        is_commit
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::now;
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::broker::Started;
    use crate::context::{ANSWERED_WITHIN, SharedHistory};
    use crate::history::Trust;
    use crate::machines::Scenario;
    use crate::plans::draw::draw;
    use crate::workloads::connect;

    #[test]
    fn a_commit_is_not_late_while_its_record_may_still_be_delivered() {
        let world = Rc::new(Simulation::new(1));
        let mut plan = draw(1);
        plan.nodes.truncate(1);
        let node = Scenario::all(&world, SharedHistory::new(Trust::Sound, false), &Rc::new(plan)).remove(0);
        let context = &node.context;
        world.run(async {
            assert_eq!(node.broker.start(1).await, Started::Up);
            let client = connect(&context.addresses()).await;
            create(context, &client, TRANSFERS).await;
            let mut open = Open::new(context, 0, take_over(context, &client, "id").await.expect("an id"));
            open.send(TRANSFERS, 0, None).await.expect("the first record builds the producer");
            node.broker.host().pause(Duration::from_secs(150));
            open.send(TRANSFERS, 1, None).await.expect("the buffer has room");
            let begun = now();
            assert_ne!(open.end(true).await, Some(true));
            assert!(now() - begun > ANSWERED_WITHIN);
        });
        let history = context.history().borrow();
        let late: Vec<_> =
            history.events().iter().filter(|(_, event)| matches!(event, Event::Late(_))).collect();
        assert!(late.is_empty(), "{late:?}");
    }
}
