//! A member of the services' group. It follows the documentation, and uses all that this allows: it drops
//! futures, fails at a job, pauses and splits partitions, and ends in each possible way.

use std::time::Duration;

use ringlog_client::{
    Committer, ConsumedRecord, ConsumerEvent, GroupBuilder, GroupConsumer, PartitionStream, Position,
    TopicPartition,
};
use ringlog_reactor::{Task, marks, now, sleep, spawn, timeout};

use super::shared::{GROUP, JOBS, PARTITIONS, RETRY_AFTER, ROUND, Services, any_time};
use crate::history::{Event, Job};
use crate::random::Rng;

/// A handler fails at one in this many jobs.
const FAILS_ONCE_IN: u64 = 30;
/// The time between two requests to a busy service: less than a round trip of the simulated network.
const BUSY_EVERY: Duration = Duration::from_micros(8);
/// Without faults, a member knows where its partitions begin after this time.
const OFFSETS_KNOWN_WITHIN: Duration = Duration::from_secs(4);

/// Runs a few members, one after the other. Some are dropped at whichever await they have reached.
pub async fn come_and_go(services: Services, mut rng: Rng) {
    for _ in 0..rng.within(1..4) {
        sleep(any_time(&mut rng, 2_000)).await;
        let limit = if rng.once_in(4) { any_time(&mut rng, 5_000) } else { ROUND };
        let _ = timeout(limit, serve(&services, rng.split(1))).await;
    }
}

/// Joins the group, which starts at the end of the topic.
pub async fn join(
    services: &Services,
    set: impl FnOnce(GroupBuilder) -> GroupBuilder,
) -> Option<GroupConsumer> {
    let settings = services.client.consumer_group(GROUP).topics([JOBS]).from(Position::End);
    let member = set(settings).build().await.ok()?;
    // A broker that is cut off may not know the topic yet, or an ACL may deny the commit. Then a later member
    // fixes the start.
    let has_offsets = async || {
        services.client.admin().group(GROUP).await.is_ok_and(|group| group.offsets.len() as u32 == PARTITIONS)
    };
    if !services.context.is_cluster() && !services.has_acls || has_offsets().await {
        services.context.saw(Event::Job(Job::GroupBuilt));
    }
    Some(member)
}

/// The next record, after any errors. While a partition waits for its offset, `next` is dropped as often as
/// in the `select!` of a busy service.
pub async fn next_when_busy(member: &mut GroupConsumer) -> Result<ConsumedRecord, String> {
    let mut waited = Duration::ZERO;
    while waited < OFFSETS_KNOWN_WITHIN {
        let is_waiting = |name: &TopicPartition| member.position(&name.topic, name.partition).is_none();
        if !member.assignment().iter().any(is_waiting) {
            if let Ok(ConsumerEvent::Record(record)) = member.next_event().await {
                return Ok(record);
            }
        } else if let Ok(Ok(record)) = timeout(BUSY_EVERY, member.next()).await {
            return Ok(record);
        } else {
            waited += BUSY_EVERY;
        }
    }
    Err(format!("a busy member has not found its offsets within {OFFSETS_KNOWN_WITHIN:?}"))
}

/// Does the job of a record, and returns its number.
pub fn process(services: &Services, record: &ConsumedRecord) -> u32 {
    let value = record.value.as_deref().and_then(|value| value.try_into().ok());
    let job = u32::from_le_bytes(value.expect("the value of a job is its number"));
    services.context.saw(Event::Job(Job::Processed(job)));
    job
}

async fn serve(services: &Services, mut rng: Rng) -> Option<()> {
    let (has_workers, commits_itself) = (rng.once_in(2), rng.once_in(4));
    let interval = Duration::from_millis(*rng.pick(&[30, 300, 5_000]));
    let prefetch_bytes = *rng.pick(&[1, 1 << 20]);
    let set = |settings: GroupBuilder| {
        let settings = settings.commit_interval(interval).prefetch_bytes(prefetch_bytes);
        let settings = if has_workers { settings.manual_marks() } else { settings };
        if commits_itself { settings.manual_commits() } else { settings }
    };
    let consumer = join(services, set).await?;
    let mut member = Member { services: services.clone(), consumer, has_workers, tasks: Vec::new(), rng };
    let until = now() + Duration::from_millis(member.rng.any_magnitude(200..12_000));
    let mut has_failed = false;
    while now() < until && !has_failed {
        has_failed = member.take_next().await.is_none();
        if !has_failed {
            member.interfere().await;
        }
    }
    let Member { consumer, mut rng, tasks: _running, .. } = member;
    match rng.within(0..4) {
        0 => drop(consumer),
        // After a failed job, `close` would commit the failed record.
        1 if !has_failed => drop(consumer.close().await),
        _ => drop(consumer.shutdown(any_time(&mut rng, 5_000)).await),
    }
    Some(())
}

struct Member {
    services: Services,
    consumer: GroupConsumer,
    /// Whether each record gets its own task, which marks it as processed.
    has_workers: bool,
    /// The tasks end with the member, as in a process that ends.
    tasks: Vec<Task<()>>,
    rng: Rng,
}

impl Member {
    /// Waits a while for an event, and handles it. `None`: a job has failed, and the member must end.
    async fn take_next(&mut self) -> Option<()> {
        let (patience, consumer) = (any_time(&mut self.rng, 3_000), &mut self.consumer);
        let next = match self.rng.within(0..4) {
            0 => timeout(patience, async { consumer.next().await.map(ConsumerEvent::Record) }).await,
            1 => timeout(patience, consumer.batches().next_event()).await,
            _ => timeout(patience, consumer.next_event()).await,
        };
        match next {
            Ok(Ok(ConsumerEvent::Record(record))) => self.handle(record).await?,
            Ok(Ok(ConsumerEvent::Batch(batch))) => {
                for record in batch.records {
                    self.handle(record).await?;
                }
            }
            Ok(Ok(ConsumerEvent::Assigned(partitions))) if self.rng.once_in(3) => {
                partitions.iter().for_each(|TopicPartition { partition, .. }| self.split(*partition));
            }
            Ok(Ok(ConsumerEvent::Revoked(_))) => {
                marks::reached("partition revoked from a service");
                let _ = timeout(any_time(&mut self.rng, 3_000), self.consumer.commit()).await;
            }
            Ok(Err(_)) => sleep(RETRY_AFTER).await,
            Ok(Ok(_)) | Err(_) => {}
        }
        Some(())
    }

    async fn handle(&mut self, record: ConsumedRecord) -> Option<()> {
        if !self.has_workers {
            return work(&self.services, &record, &mut self.rng, 100).await;
        }
        let (services, committer) = (self.services.clone(), self.consumer.committer());
        let mut rng = self.rng.split(1);
        self.tasks.push(spawn(async move {
            if work(&services, &record, &mut rng, 5_000).await.is_some() {
                committer.mark(&record);
            }
            if rng.once_in(10) {
                let _ = timeout(any_time(&mut rng, 1_000), committer.commit()).await;
            }
        }));
        Some(())
    }

    /// Sometimes does something else between two records. The member may not have the partition.
    async fn interfere(&mut self) {
        let partition = self.rng.within(0..PARTITIONS.into()) as u32;
        match self.rng.within(0..24) {
            0 => drop(self.consumer.pause(JOBS, partition)),
            1..5 => drop(self.consumer.resume(JOBS, partition)),
            5 | 6 => drop(timeout(any_time(&mut self.rng, 1_000), self.consumer.commit()).await),
            7 => self.split(partition),
            8 if self.rng.once_in(4) => self.consumer.rewind(),
            _ => {}
        }
    }

    fn split(&mut self, partition: u32) {
        if let Ok(stream) = self.consumer.partition_stream(JOBS, partition) {
            let committer = self.has_workers.then(|| self.consumer.committer());
            self.tasks.push(spawn(read_stream(self.services.clone(), stream, committer, self.rng.split(2))));
        }
    }
}

/// Reads one partition. If a job fails, the stream is dropped while that record is unprocessed.
async fn read_stream(
    services: Services,
    mut stream: PartitionStream,
    committer: Option<Committer>,
    mut rng: Rng,
) {
    loop {
        match timeout(any_time(&mut rng, 10_000), stream.next()).await {
            Ok(Some(Ok(record))) => {
                let Some(()) = work(&services, &record, &mut rng, 500).await else { return };
                committer.iter().for_each(|committer| committer.mark(&record));
            }
            Ok(None) => return,
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

/// Handles a record, which takes up to `most_ms`. Returns `None` if the job fails.
async fn work(services: &Services, record: &ConsumedRecord, rng: &mut Rng, most_ms: u64) -> Option<()> {
    sleep(any_time(rng, most_ms)).await;
    (!rng.once_in(FAILS_ONCE_IN)).then(|| process(services, record)).map(drop)
}
