//! A client sends a record to every partition again and again, and reads it. So the history shows how long
//! clients wait while one broker fails.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Ack, Client, Consumer, Position, Producer, Record};
use ringlog_reactor::{Notify, Task, now, sleep, spawn, timeout, wall_clock_ms};

use super::consumer;
use crate::context::{Context, LiveTopic};
use crate::history::{Event, Outcome, Place};
use crate::record::{self, RecordId, Stamp};

/// The pause between two records of a partition.
const SENT_EVERY: Duration = Duration::from_millis(400);
/// How often the cluster is asked whether all brokers run. The interval is short, because a fenced broker
/// returns soon.
const ASKED_EVERY: Duration = Duration::from_millis(50);
/// At the beginning, a record is sent again if it was not read after this time.
const READ_WITHIN: Duration = Duration::from_millis(100);

/// What a pulse sends, and how long it may wait.
#[derive(Clone, Copy)]
pub struct Demand {
    /// Each record is acknowledged and read within this time.
    pub within: Duration,
    /// The least size of a value.
    pub value_bytes: usize,
}

/// The demand while a broker is silent. Most clients reach the new leader within 2.5 s. If that broker also
/// leads the metadata quorum, and the first election fails, it takes longer: 3.6 s were seen.
const SILENT: Demand = Demand { within: Duration::from_millis(4_500), value_bytes: 0 };

/// A client that sends a record to every partition again and again, and reads it.
pub struct Pulse {
    client: Client,
    context: Rc<Context>,
    is_ending: Rc<Cell<bool>>,
    /// How many records are sent, and not read yet.
    on_their_way: Rc<Cell<usize>>,
    writing: Vec<Task<()>>,
    reading: Vec<Task<()>>,
    watching: RefCell<Option<Task<()>>>,
}

impl Pulse {
    /// Begins to send, and returns when every partition answers.
    ///
    /// # Errors
    /// If a partition does not answer.
    pub async fn begin(context: &Rc<Context>) -> Result<Pulse, String> {
        Pulse::demanding(context, SILENT).await
    }

    /// Begins a pulse with other records, or another time limit.
    ///
    /// # Errors
    /// If a partition does not answer.
    pub async fn demanding(context: &Rc<Context>, demand: Demand) -> Result<Pulse, String> {
        let addresses: Vec<String> = context.addresses().iter().map(ToString::to_string).collect();
        let client = Client::builder().connect(&addresses).await.map_err(|error| error.to_string())?;
        let (is_ending, on_their_way) = (Rc::new(Cell::new(false)), Rc::default());
        let (mut writing, mut reading) = (Vec::new(), Vec::new());
        for topic in context.topics() {
            let name = &topic.made.name;
            let producer =
                client.producer(name).ack(Ack::Disk).build().await.map_err(|error| error.to_string())?;
            let reader = context.next_reader();
            context.saw(Event::Beginning { reader, from: Position::End });
            let consumer = client.consumer(name).from(Position::End).build().await;
            let consumer = consumer.map_err(|error| error.to_string())?;
            let line = Rc::new(Line {
                context: Rc::clone(context),
                topic: Rc::clone(&topic),
                producer,
                demand,
                id: context.next_producer(usize::MAX),
                sent: Cell::new(0),
                read: RefCell::default(),
                has_read: Notify::new(),
                is_ending: Rc::clone(&is_ending),
                on_their_way: Rc::clone(&on_their_way),
            });
            reading.push(spawn(Rc::clone(&line).read(consumer, reader)));
            for partition in 0..topic.partitions {
                line.find(partition).await?;
                writing.push(spawn(Rc::clone(&line).write(partition)));
            }
        }
        let context = Rc::clone(context);
        Ok(Pulse { client, context, is_ending, on_their_way, writing, reading, watching: RefCell::default() })
    }

    /// Waits until no record is in flight. Otherwise a record could wait for two brokers that fail one after
    /// the other, but the time limit is for one failure.
    pub async fn settle(&self) {
        let settled = async {
            while self.on_their_way.get() > 0 {
                sleep(ASKED_EVERY).await;
            }
        };
        // A record that takes longer breaks its limit anyway.
        let _ = timeout(SILENT.within, settled).await;
    }

    /// From now on, the cluster must report every broker as running.
    pub fn expect_all_to_run(&self) {
        let (context, admin) = (Rc::clone(&self.context), self.client.admin());
        let watching = spawn(async move {
            loop {
                let cluster = admin.cluster(None).await;
                let away = cluster.iter().flat_map(|known| &known.nodes).find(|node| !node.is_running);
                if let Some(node) = away {
                    let seen = format!("node {} runs, and the cluster says that it does not", node.node);
                    return context.saw(Event::Refused(seen));
                }
                sleep(ASKED_EVERY).await;
            }
        });
        self.watching.replace(Some(watching));
    }

    /// Ends when all records have been acknowledged and read.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn end(self) -> Result<(), String> {
        self.is_ending.set(true);
        for writing in self.writing {
            let ended = self.context.in_time("a record while one broker failed", writing).await;
            ended.ok_or("clients wait too long")?;
        }
        drop(self.reading);
        Ok(())
    }
}

/// The state of a pulse for one topic.
struct Line {
    context: Rc<Context>,
    topic: Rc<LiveTopic>,
    producer: Producer,
    demand: Demand,
    /// The producer's number.
    id: u32,
    sent: Cell<u32>,
    /// The last offset that was read from each partition.
    read: RefCell<BTreeMap<u32, i64>>,
    has_read: Notify,
    is_ending: Rc<Cell<bool>>,
    on_their_way: Rc<Cell<usize>>,
}

impl Line {
    /// Sends records until one is read. The subscription may have begun after the first one.
    async fn find(&self, partition: u32) -> Result<(), String> {
        loop {
            let offset = self.send(partition).await?;
            if timeout(READ_WITHIN, self.is_read(partition, offset)).await.is_ok() {
                return Ok(());
            }
        }
    }

    async fn write(self: Rc<Self>, partition: u32) {
        while !self.is_ending.get() {
            let begun = now();
            self.on_their_way.update(|count| count + 1);
            match self.send(partition).await {
                Ok(offset) => self.is_read(partition, offset).await,
                Err(why) => return self.context.saw(Event::Refused(format!("a record failed: {why}"))),
            }
            self.on_their_way.update(|count| count - 1);
            let (place, took) = (self.place(partition), (now() - begun).as_nanos() as u64);
            self.context.saw(Event::Exchanged { place, took, limit: self.demand.within.as_nanos() as u64 });
            sleep(SENT_EVERY).await;
        }
    }

    /// Returns the offset of the record when it is acknowledged.
    async fn send(&self, partition: u32) -> Result<i64, String> {
        let record = RecordId { producer: self.id, sequence: self.sent.replace(self.sent.get() + 1) };
        let stamp = Stamp { topic: self.topic.made.id, record };
        let time_ms = wall_clock_ms();
        self.context.saw(Event::Sent { stamp, ack: Ack::Disk, time_ms });
        let next = Record::new(record::encode(stamp, self.demand.value_bytes))
            .partition(partition)
            .timestamp_ms(time_ms);
        let delivery = self.producer.send(next).await.map_err(|error| error.to_string())?;
        match delivery.await {
            Ok(acked) => {
                let outcome = Outcome::Acked(self.place(partition), Some(acked.offset));
                self.context.saw(Event::Resolved(record, outcome));
                Ok(acked.offset)
            }
            Err(error) => {
                self.context.saw(Event::Resolved(record, Outcome::Unknown(error.to_string())));
                Err(error.to_string())
            }
        }
    }

    fn place(&self, partition: u32) -> Place {
        Place { topic: self.topic.made.id, partition }
    }

    async fn is_read(&self, partition: u32, offset: i64) {
        loop {
            let has_read = self.has_read.notified();
            if self.read.borrow().get(&partition) >= Some(&offset) {
                return;
            }
            has_read.await;
        }
    }

    async fn read(self: Rc<Self>, mut consumer: Consumer, reader: u32) {
        while let Some(next) = consumer.next().await {
            match next {
                Ok(record) => {
                    consumer::saw(&self.context, &self.topic, reader, &record);
                    self.read.borrow_mut().insert(record.partition, record.offset);
                    self.has_read.notify_all();
                }
                Err(error) => consumer::failed(&self.context, self.topic.made.id, &error),
            }
        }
    }
}
