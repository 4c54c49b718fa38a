//! The programs of the live demo's shop: a producer, consumer groups, and the workers of a queue.
//!
//! Each program is a thread that runs until the process ends. It continues after errors, because the user may
//! kill a broker on purpose.

use std::error::Error;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ringlog_broker_base::metadata::group_config::DEAD_LETTER_TOPIC;
use ringlog_client::{
    AdminError, Client, ErrorCode, GroupConsumer, MultiProducer, OffsetReset, Position, Queue, block_on,
};
use ringlog_reactor::{Random, threads, wall_clock_ms};

use super::shop::{CLICKS, MAILS, ORDERS, PAYMENTS, STREAMS, Stream};

/// The settings of all topics, which bound the use of the disk.
const SETTINGS: [(&str, &str); 3] =
    [("retention.ms", "21600000"), ("retention.bytes", "4194304"), ("segment.bytes", "1048576")];
const QUEUE: &str = "mailer";
const DEAD_LETTERS: &str = "mails.dead";
const WORKERS: u32 = 3;
const SENT_EVERY: Duration = Duration::from_millis(200);
const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// How long each step of the set-up is repeated, and the pause between its tries.
const STEP_WITHIN: Duration = Duration::from_secs(120);
const STEP_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Name, topic, members, and the share of the topic's records that the group manages if it is too slow.
/// A slow member stays with one partition for a long time, so the slow group has a member for each.
const GROUPS: [(&str, Stream, u32, Option<f64>); 4] = [
    ("billing", ORDERS, ORDERS.partitions, Some(0.5)),
    ("shipping", ORDERS, 2, None),
    ("fraud-check", PAYMENTS, 1, None),
    ("analytics", CLICKS, 3, None),
];

/// Creates the topics with their past records, and starts the threads.
pub async fn start(addresses: &[String]) -> Result<(), Box<dyn Error>> {
    let connect = |name: &str| {
        Client::builder().client_id(name).wait_for_broker(STEP_WITHIN).connect(addresses.to_vec())
    };
    let client = connect("shop").await?;
    let admin = client.admin();
    let topics = STREAMS.iter().map(|stream| (stream.topic, stream.partitions, stream.settings));
    for (topic, partitions, own) in topics.chain([(DEAD_LETTERS, 1, &[][..])]) {
        let usual = SETTINGS.iter().filter(|(key, _)| own.iter().all(|(other, _)| other != key));
        let request = admin.create_topic(topic).partitions(partitions);
        let request = usual.chain(own).fold(request, |request, (key, value)| request.config(*key, *value));
        match patiently(|| request.clone().send()).await {
            // An earlier try has created the topic.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::TopicExists => {}
            created => drop(created?),
        }
    }
    let mut shop =
        Shop { producer: client.multi_producer().build()?, random: Random::from_entropy(), sent: [0; _] };
    shop.send_past().await?;
    spawn("shop", move || shop.send_live())?;

    for (group, stream, members, share) in GROUPS {
        let pause = share.map(|share| Duration::from_secs_f64(f64::from(members) / stream.rate / share));
        let client = connect(group).await?;
        for _ in 0..members {
            let member = client.consumer_group(group).topics([stream.topic]).from(Position::Begin);
            let member = member.offset_reset(OffsetReset::Earliest).commit_interval(AGAIN_AFTER);
            let member = member.prefetch_bytes(1 << 20);
            let mut member = patiently(|| member.clone().build()).await?;
            spawn(group, move || consume(&mut member, pause))?;
        }
    }

    let settings = [(DEAD_LETTER_TOPIC.to_owned(), Some(DEAD_LETTERS.to_owned()))];
    patiently(|| admin.alter_queue(QUEUE, settings.clone())).await?;
    let client = connect(QUEUE).await?;
    for _ in 0..WORKERS {
        let worker = client.queue(MAILS.topic, QUEUE).from(Position::Begin).prefetch(2);
        let mut queue = patiently(|| worker.clone().build()).await?;
        let random = Random::from_entropy();
        spawn(QUEUE, move || work(&mut queue, &random))?;
    }
    Ok(())
}

/// Repeats a step of the set-up while its error is temporary. On a slow machine, three new brokers may need
/// longer to settle than the library waits for a leader.
async fn patiently<T, F: Future<Output = Result<T, AdminError>>>(
    step: impl Fn() -> F,
) -> Result<T, AdminError> {
    let begin = Instant::now();
    loop {
        match step().await {
            // This thread has no other work, and sees a signal during the next try.
            Err(error) if is_temporary(&error) && begin.elapsed() < STEP_WITHIN => sleep(STEP_AGAIN_AFTER),
            result => return result,
        }
    }
}

/// Each step of the set-up may run twice, so an unknown outcome counts too.
fn is_temporary(error: &AdminError) -> bool {
    match error {
        AdminError::OutcomeUnknown => true,
        AdminError::Refused(refusal)
            if matches!(refusal.code, ErrorCode::Undecided | ErrorCode::LeadershipLost) =>
        {
            true
        }
        _ => error.is_retryable(),
    }
}

/// Starts a thread that repeats `step`.
fn spawn(name: &str, mut step: impl FnMut() + Send + 'static) -> std::io::Result<()> {
    let repeat = move || {
        loop {
            step();
        }
    };
    threads::start(name, repeat)
}

struct Shop {
    producer: MultiProducer,
    random: Random,
    /// The number of records of each stream so far.
    sent: [u64; STREAMS.len()],
}

impl Shop {
    async fn send_past(&mut self) -> Result<(), Box<dyn Error>> {
        let now_ms = wall_clock_ms();
        for (index, stream) in STREAMS.iter().enumerate() {
            for ago_s in (1..=stream.past_s).rev() {
                self.send(index, now_ms - ago_s * 1000, Duration::from_secs(1)).await?;
            }
        }
        Ok(self.producer.flush_checked().await?)
    }

    fn send_live(&mut self) {
        sleep(SENT_EVERY);
        for index in 0..STREAMS.len() {
            // Records that the cluster does not take are left out.
            let _ = block_on(self.send(index, wall_clock_ms() - SENT_EVERY.as_millis() as i64, SENT_EVERY));
        }
    }

    /// Sends the records that a stream has in `span` from `time_ms` on.
    async fn send(&mut self, index: usize, time_ms: i64, span: Duration) -> Result<(), Box<dyn Error>> {
        let stream = &STREAMS[index];
        let count = stream.count(&self.random, time_ms, span.as_secs_f64());
        for number in 1..=count {
            self.sent[index] += 1;
            let record = (stream.record)(&self.random, self.sent[index]);
            let time_ms = time_ms + (span.as_millis() as u64 * number / count) as i64;
            self.producer.send(stream.topic, record.timestamp_ms(time_ms)).await?;
        }
        Ok(())
    }
}

fn consume(member: &mut GroupConsumer, pause: Option<Duration>) {
    sleep(block_on(member.next()).map_or(AGAIN_AFTER, |_| pause.unwrap_or_default()));
}

/// Works on one job. Most succeed, some come again later, and a few become dead letters.
fn work(queue: &mut Queue, random: &Random) {
    let Ok(job) = block_on(queue.next()) else { return sleep(AGAIN_AFTER) };
    sleep(Duration::from_millis(150 + random.below(600)));
    // A job that is not settled is delivered again.
    let _ = match random.below(100) {
        0..3 => block_on(job.reject("550 the mailbox does not exist")),
        3 => block_on(job.reject("the template has no text in the customer's language")),
        4..16 => block_on(job.retry_after(Duration::from_secs(10 + random.below(50)))),
        _ => block_on(job.ack()),
    };
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use ringlog_client::Refusal;

    use super::*;

    fn refused(code: ErrorCode) -> AdminError {
        Refusal { code, retryable: code.is_retryable(), message: "refused".into() }.into()
    }

    /// The result of a step that first fails with each of these errors.
    fn after(errors: Vec<AdminError>) -> Result<(), AdminError> {
        let errors = RefCell::new(errors.into_iter());
        block_on(patiently(|| ready(errors.borrow_mut().next().map_or(Ok(()), Err))))
    }

    #[test]
    fn the_set_up_outlasts_a_cluster_that_settles() {
        let errors =
            vec![refused(ErrorCode::NotLeader), refused(ErrorCode::Undecided), AdminError::OutcomeUnknown];
        assert_eq!(after(errors), Ok(()));
    }

    #[test]
    fn the_set_up_ends_at_a_lasting_error() {
        assert_eq!(after(vec![refused(ErrorCode::InvalidConfig)]), Err(refused(ErrorCode::InvalidConfig)));
    }
}
