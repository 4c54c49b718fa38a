//! Producers of tasks, some for a later time, and workers of a queue that come and go.
//!
//! These clients have their own topics, which acknowledge on disk, have no retention, and are never deleted.

use std::error::Error;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use ringlog_client::{
    AdminError, Client, ConsumedRecord, ErrorCode, Job, Position, Queue, Record, UpgradeAction,
};
use ringlog_protocol::headers::{DEAD_OFFSET, DEAD_PARTITION, DELIVER_AT};

use ringlog_reactor::{now, sleep, spawn, timeout, wall_clock_ms};

use super::kafka::share_member::ShareMember;
use crate::context::Context;
use crate::history::{Event, Fate, Stored, Task};
use crate::random::Rng;

/// The topic of the tasks, and the topic of their dead letters.
pub const TOPICS: [&str; 2] = ["tasks", "tasks.dead"];
const TASKS: &str = TOPICS[0];
const GROUP: &str = "crew";
const PARTITIONS: u32 = 2;

/// After this time, all futures of a round of work are dropped.
const ROUND: Duration = Duration::from_secs(20);
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// The longest delay of a task.
const LATEST_MS: u64 = 3_000;

/// The producers and workers of one machine.
#[derive(Clone)]
pub struct Crew {
    /// The shared state of the run, with the history.
    pub context: Rc<Context>,
    /// The client that the producers and workers share.
    pub client: Client,
    /// The number of the machine.
    pub machine: usize,
    /// Whether the queue has `order=key`.
    pub has_order: bool,
}

fn number_in<T: std::str::FromStr>(text: Option<&bytes::Bytes>) -> Option<T> {
    str::from_utf8(text?).ok()?.parse().ok()
}

impl Crew {
    /// Works in every life, until all workloads must end.
    pub async fn run(self, mut rng: Rng) {
        let round = async |_| {
            let all = async {
                self.set_up().await;
                let workers = [1, 2].map(|salt| spawn(self.clone().come_and_go(rng.split(salt))));
                self.produce(&mut rng).await;
                for worker in workers {
                    worker.await;
                }
            };
            let _ = timeout(ROUND, all).await;
        };
        self.context.in_every_life(round).await;
    }

    fn saw(&self, task: Task) {
        self.context.saw(Event::Task(task));
    }

    async fn set_up(&self) {
        let admin = self.client.admin();
        let settings = [
            ("order", if self.has_order { "key" } else { "none" }),
            ("share.record.lock.duration.ms", "2s"),
            ("share.partition.max.record.locks", "12"),
            ("errors.deadletterqueue.topic.name", TOPICS[1]),
        ];
        let all = async || {
            // If nodes restarted before the feature level was raised, the cluster would wait an hour.
            let _ = admin.upgrade(UpgradeAction::Now).await;
            for topic in TOPICS {
                match admin.create_topic(topic).partitions(PARTITIONS).send().await {
                    Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::TopicExists => {}
                    created => drop(created?),
                }
            }
            admin
                .alter_queue(GROUP, settings.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))))
                .await?;
            admin.create_queue(GROUP, TASKS, Position::Begin).await
        };
        while !admin.queue(GROUP).await.is_ok_and(|known| !known.is_empty())
            && let Err(error) = all().await
        {
            tracing::debug!(target: "history", %error, "the queue cannot be created");
            sleep(RETRY_AFTER).await;
        }
    }

    async fn produce(&self, rng: &mut Rng) -> Option<()> {
        let builder = self.client.producer(TASKS).delivery_timeout(Duration::from_secs(5));
        let (producer, scheduler) =
            (builder.clone().build().await.ok()?, builder.build_scheduler().await.ok()?);
        for _ in 0..rng.within(3..20) {
            let mut sent = Vec::new();
            for _ in 0..rng.within(1..5) {
                let number = self.context.next_producer(self.machine);
                let record = Record::new(number.to_string()).key(rng.within(0..6).to_string());
                let due_ms = wall_clock_ms() as u64 + rng.any_magnitude(1..LATEST_MS);
                let delivery = match rng.once_in(3) {
                    true => scheduler.send_at(record, UNIX_EPOCH + Duration::from_millis(due_ms)).await,
                    false => producer.send(record).await,
                };
                sent.push((number, delivery.ok()?));
            }
            for (number, delivery) in sent {
                delivery.await.inspect(|_| self.saw(Task::Acked(number))).ok();
            }
            sleep(Duration::from_micros(rng.any_magnitude(10..500_000))).await;
        }
        Some(())
    }

    /// Runs a few workers of both protocols, one after the other. Each is dropped at whichever await it has
    /// reached.
    async fn come_and_go(self, mut rng: Rng) {
        for _ in 0..rng.within(1..4) {
            let life = Duration::from_millis(rng.any_magnitude(50..5_000));
            let work = async {
                if rng.once_in(3) {
                    let place = (TASKS, rng.within(0..PARTITIONS.into()) as u32);
                    let _ = ShareMember::work(&self.context, GROUP, place, &mut rng).await;
                }
                let mut worker = self.worker(rng.any_magnitude(1..8) as usize).await;
                loop {
                    self.work(&mut worker, &mut rng).await;
                }
            };
            let _ = timeout(life, work).await;
        }
    }

    async fn worker(&self, prefetch: usize) -> Queue {
        loop {
            match self.client.queue(TASKS, GROUP).prefetch(prefetch).build().await {
                Ok(worker) => return worker,
                Err(_) => sleep(RETRY_AFTER).await,
            }
        }
    }

    async fn work(&self, worker: &mut Queue, rng: &mut Rng) {
        let Ok(job) = worker.next().await else { return sleep(RETRY_AFTER).await };
        let (record, deliveries) = ((job.partition, job.offset), job.deliveries());
        let early_ms = number_in(job.header(DELIVER_AT)).map_or(0, |due_ms: i64| due_ms - wall_clock_ms());
        self.saw(Task::Delivered { record, early_ms });
        sleep(Duration::from_micros(rng.any_magnitude(1..50_000))).await;
        let fate = Fate::any(rng);
        self.saw(Task::Settling { record, fate });
        if settle(job, fate, rng).await {
            self.saw(Task::Settled { record, fate, deliveries });
        }
    }

    /// Does all tasks that are left, and reads both topics. Call it only after the faults have ended.
    pub async fn finish(&self, mut rng: Rng) -> Result<(), String> {
        let rest = async {
            self.set_up().await;
            let (mut worker, all_due) = (self.worker(4).await, now() + Duration::from_millis(3 * LATEST_MS));
            let ends = loop {
                while timeout(Duration::from_secs(1), self.work(&mut worker, &mut rng)).await.is_ok() {}
                let known = self.client.admin().queue(GROUP).await.unwrap_or_default();
                tracing::debug!(target: "history", ?known, "the queue has no task ready");
                if now() > all_due
                    && !known.is_empty()
                    && known.iter().all(|one| one.lag == 0 && one.start >= 0)
                {
                    break known;
                }
            };
            let (mut records, mut letters) = (Vec::new(), Vec::new());
            for one in ends {
                records.extend(self.read(TASKS, one.partition, one.start).await?.iter().filter_map(stored));
                let end = self.client.admin().offsets(TOPICS[1], one.partition, Position::End).await?.offset;
                let origin = |letter: &ConsumedRecord| {
                    number_in(letter.header(DEAD_PARTITION)).zip(number_in(letter.header(DEAD_OFFSET)))
                };
                letters.extend(self.read(TOPICS[1], one.partition, end).await?.iter().filter_map(origin));
            }
            self.saw(Task::NoneLeft { records, has_order: self.has_order, letters });
            Ok::<_, Box<dyn Error>>(())
        };
        self.context
            .in_time("doing the last tasks", rest)
            .await
            .unwrap_or(Ok(()))
            .map_err(|error| error.to_string())
    }

    async fn read(
        &self,
        topic: &str,
        partition: u32,
        end: i64,
    ) -> Result<Vec<ConsumedRecord>, Box<dyn Error>> {
        let mut consumer =
            self.client.consumer(topic).partitions([partition]).from(Position::Begin).build().await?;
        let mut records = Vec::new();
        while (records.len() as i64) < end {
            records.push(consumer.next().await.ok_or("the consumer has ended")??);
        }
        Ok(records)
    }
}

async fn settle(job: Job, fate: Fate, rng: &mut Rng) -> bool {
    match fate {
        Fate::Acknowledged => job.ack().await,
        Fate::Retried => job.retry_after(Duration::from_millis(rng.any_magnitude(1..LATEST_MS))).await,
        Fate::Rejected => job.reject("it has failed").await,
    }
    .is_ok()
}

fn stored(found: &ConsumedRecord) -> Option<Stored> {
    let is_dated = number_in(found.header(DELIVER_AT)).is_none_or(|due_ms: i64| found.timestamp_ms >= due_ms);
    let (number, key) = (number_in(found.value.as_ref())?, number_in(found.key.as_ref())?);
    Some(Stored { record: (found.partition, found.offset), number, key, is_dated })
}
