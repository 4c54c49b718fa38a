//! Asks one broker of the source for the scheduled records of its partitions. That happens between the
//! fetches on their connection, so two tasks never write to one log.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;

use ringlog_broker_base::limits::{MIRROR_FETCH_WAIT, MIRROR_RETRY_AFTER};
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::queues::administration::add_schedule_logs;
use ringlog_kafka::messages::DescribeProducersRequest;
use ringlog_kafka::schedules::{Answer, MAX_REQUESTS, ScheduleRequest, TAG, decode_answers, encode_requests};
use ringlog_reactor::{Instant, now};

use super::copy::{Copy, SourceLeader};
use super::link::{Link, check};
use super::queues::has_queues;
use super::registry::Run;
use super::schedule::{ScheduleCopy, WITHOUT_LOG};

/// What is known about the schedules of one broker, for as long as the connection to it lasts.
#[derive(Default)]
pub struct ScheduleFetcher {
    next_at: Option<Instant>,
    /// The broker serves no schedules: it is Kafka, or an earlier release of Ringlog.
    has_none: bool,
}

/// A partition in a request.
struct Asked<'a> {
    records: &'a Copy,
    schedule: Rc<ScheduleCopy>,
    leader: SourceLeader,
    from: i64,
}

impl ScheduleFetcher {
    /// Copies the schedules of these partitions, if that is due.
    pub async fn fetch(
        &mut self,
        run: &Run,
        link: &mut Link,
        partitions: impl Iterator<Item = (&Copy, SourceLeader)>,
    ) -> Result<(), String> {
        if self.next_at.is_some_and(|at| now() < at) {
            return Ok(());
        }
        self.has_none |= !has_queues(link) || link.version::<DescribeProducersRequest>(0..=0).is_err();
        let mut asked = Vec::new();
        for (records, leader) in partitions {
            let Some(schedule) = run.partitions.borrow().get(&records.importer.log.id()).cloned() else {
                continue;
            };
            if self.has_none {
                schedule.note_none();
            } else if let Some(from) = schedule.wanted(leader).await {
                asked.push(Asked { records, schedule, leader, from });
            }
        }
        // Each request delays the next fetch, so a source without scheduled records is asked less often.
        let has_any = asked.iter().any(|one| one.from != WITHOUT_LOG);
        self.next_at = Some(now() + if has_any { MIRROR_FETCH_WAIT / 2 } else { MIRROR_RETRY_AFTER });
        let mut added = BTreeMap::new();
        for some in asked.chunks(MAX_REQUESTS) {
            let asked_at = now();
            let Some(answers) = ask(link, some).await? else {
                self.has_none = true;
                break;
            };
            for (one, answer) in some.iter().zip(answers) {
                take(run, one, (answer, asked_at), &mut added).await;
            }
        }
        Ok(())
    }
}

/// Requests the schedules. `None`: the broker does not know this request.
async fn ask(link: &mut Link, asked: &[Asked<'_>]) -> Result<Option<Vec<Answer>>, String> {
    let question = |one: &Asked<'_>| ScheduleRequest {
        partition: (one.leader.topic, one.records.partition()),
        leader_epoch: one.leader.epoch,
        from: one.from,
    };
    let field = encode_requests(asked.iter().map(question));
    let mut reply =
        link.ask(0..=0, DescribeProducersRequest::default().with_unknown_tagged_field(TAG, field)).await?;
    let Some(field) = reply.unknown_tagged_fields.remove(&TAG) else { return Ok(None) };
    let answers = decode_answers(field).filter(|answers| answers.len() == asked.len());
    answers.map(Some).ok_or_else(|| "its reply about scheduled records is invalid".to_owned())
}

/// Applies the reply for one partition. `added` has the topics that were given schedule logs in this round,
/// and why that has failed.
async fn take(
    run: &Run,
    Asked { records, schedule, leader, from }: &Asked<'_>,
    (answer, asked_at): (Answer, Instant),
    added: &mut BTreeMap<u64, String>,
) {
    let is_wanted = || run.is_current() && records.leader() == Some(*leader);
    match (answer, schedule.log().filter(|_| *from != WITHOUT_LOG)) {
        _ if !is_wanted() => {}
        (Err(error), _) => schedule.note_error(&check(error).err().unwrap_or_default()),
        (Ok(None), _) => schedule.note_none(),
        (Ok(Some(found)), Some(log)) => {
            schedule.take(&log, asked_at, found, &is_wanted).await;
            if !log.importer.is_committed() {
                run.shard.store().request_commit();
            }
        }
        (Ok(Some(_)), None) => {
            let topic = records.topic.id;
            if let Entry::Vacant(entry) = added.entry(topic) {
                let failed = add_schedule_logs(ByBroker, &run.shard, topic).await.err();
                entry.insert(failed.map(|error| error.to_string()).unwrap_or_default());
            }
            schedule.note_error(&added[&topic]);
        }
    }
}
