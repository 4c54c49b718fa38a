//! Services that use the client library as programs do: a producer that drops its deliveries, and a consumer
//! group whose members come and go. Each record is a *job* with a number.
//!
//! The services have their own topic. It acknowledges on disk, has no retention, and is never deleted,
//! because a group cannot process a record that the log has lost.

mod acls;
mod member;
mod shared;

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use ringlog_client::{GroupConsumer, Record};
use ringlog_reactor::{marks, sleep, spawn, timeout};
use shared::{PARTITIONS, RETRY_AFTER, ROUND, any_time};

use crate::history::{Event, Job};
use crate::random::Rng;
use crate::secured;
use crate::workloads::connect_as;

pub use shared::{JOBS, Services};

impl Services {
    /// Works in every life, until all workloads must end. With `logs_in`, the services get a client of their
    /// own.
    pub async fn run(mut self, logs_in: bool, mut rng: Rng) {
        if logs_in {
            self.client = connect_as(secured::service(), &self.context.addresses()).await;
            marks::reached("service connected with a certificate");
        }
        self.context.in_every_life(async |_| self.round(&mut rng).await).await;
    }

    /// Processes all jobs that are left. Most lives are shorter than a rebalance, so one more round follows.
    /// Call it only after the faults have ended.
    pub async fn process_all(&self, mut rng: Rng) -> Result<(), String> {
        self.process_rest().await?;
        self.round(&mut rng).await;
        self.process_rest().await
    }

    async fn round(&self, rng: &mut Rng) {
        let all = async {
            let _operator = self.has_acls.then(|| spawn(acls::come_and_go(self.clone(), rng.split(3))));
            self.create().await;
            let members = [1, 2].map(|salt| spawn(member::come_and_go(self.clone(), rng.split(salt))));
            self.produce(rng).await;
            for member in members {
                member.await;
            }
        };
        let _ = timeout(ROUND, all).await;
    }

    /// Creates the topic, and returns when it exists. A group can start at the end only of an existing topic.
    async fn create(&self) {
        let admin = self.client.admin();
        while admin.topic(JOBS).await.is_err()
            && admin.create_topic(JOBS).partitions(PARTITIONS).send().await.is_err()
        {
            sleep(RETRY_AFTER).await;
        }
    }

    /// Sends jobs and ignores their deliveries. Only a checked flush or the close confirms them.
    async fn produce(&self, rng: &mut Rng) -> Option<()> {
        let limit = Duration::from_millis(*rng.pick(&[100, 1_000, 10_000]));
        let producer = self.client.producer(JOBS).delivery_timeout(limit).build().await.ok()?;
        let mut unconfirmed = Vec::new();
        for _ in 0..rng.within(5..40) {
            let partition = rng.within(0..PARTITIONS.into()) as u32;
            for _ in 0..rng.within(1..4) {
                let (job, record) = self.next_job(partition);
                drop(producer.send(record).await.ok()?);
                unconfirmed.push(job);
            }
            if rng.once_in(8)
                && let Ok(flushed) = timeout(any_time(rng, 5_000), producer.flush_checked()).await
            {
                self.confirm(std::mem::take(&mut unconfirmed), flushed.is_ok());
            }
            sleep(any_time(rng, 2_000)).await;
        }
        self.confirm(unconfirmed, producer.close(any_time(rng, 5_000)).await.is_ok());
        Some(())
    }

    fn next_job(&self, partition: u32) -> (u32, Record) {
        let job = self.context.next_producer(self.machine);
        self.context.saw(Event::Job(Job::Sent(job)));
        (job, Record::new(job.to_le_bytes().to_vec()).partition(partition))
    }

    fn confirm(&self, jobs: Vec<u32>, is_acknowledged: bool) {
        match is_acknowledged {
            true => self.context.saw(Event::Job(Job::Acked(jobs))),
            false => marks::reached("service got an error for dropped deliveries"),
        }
    }

    /// One member reads all jobs. It may have to wait for the sessions of other members to expire.
    async fn process_rest(&self) -> Result<(), String> {
        let rest = async {
            if self.has_acls {
                acls::allow_all(self.clone()).await;
            }
            self.create().await;
            let mut member = loop {
                match member::join(self, |settings| settings).await {
                    Some(member) => break member,
                    None => sleep(RETRY_AFTER).await,
                }
            };
            self.read_to_end(&mut member).await?;
            if self.has_acls {
                // This member continues, because a new one would hide a partition that it stopped reading.
                acls::deny_reading(self).await;
                let allowing = spawn(acls::allow_all(self.clone()));
                self.read_to_end(&mut member).await?;
                allowing.await;
            }
            let _ = member.close().await;
            Ok(())
        };
        self.context.in_time("processing the last jobs", rest).await.unwrap_or(Ok(()))
    }

    /// Sends a new job to each partition, and reads up to these jobs.
    async fn read_to_end(&self, member: &mut GroupConsumer) -> Result<(), String> {
        let (jobs, records): (Vec<u32>, _) =
            (0..PARTITIONS).map(|partition| self.next_job(partition)).unzip();
        let mut missing = BTreeSet::from_iter(jobs.iter().copied());
        let sending = spawn(self.clone().send_all(records));
        while !missing.is_empty() {
            // After an error the member tries again, and the time limit shows if that fails forever.
            missing.remove(&member::process(self, &member::next_when_busy(member).await?));
        }
        sending.await.map_err(|error| error.to_string())?;
        self.confirm(jobs, true);
        self.context.saw(Event::Job(Job::NoneLeft));
        Ok(())
    }

    async fn send_all(self, records: Vec<Record>) -> Result<(), Box<dyn Error>> {
        let producer = self.client.producer(JOBS).build().await?;
        for record in records {
            drop(producer.send(record).await?);
        }
        Ok(producer.flush_checked().await?)
    }
}
