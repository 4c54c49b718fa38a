//! Reads the dead letters of a queue that are neither redriven nor discarded yet, and redrives or discards
//! them.
//!
//! The progress in each partition is stored as the start of a second queue, `NAME.redrive`, on the topic of
//! the dead letters. Unlike the offsets of a consumer group, it does not expire.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::{BoxFuture, Either, select};
use ringlog_broker_base::limits::MAX_REDRIVE_COPIES;
use ringlog_broker_base::metadata::group_config::DEAD_LETTER_TOPIC;
use ringlog_broker_base::metadata::remote_config::{EARLIER_IDS, earlier_ids};
use ringlog_client::{
    AdminError, Client, ConsumedRecord, Consumer, ErrorCode, MultiSendError, OffsetReset, Position, Record,
    TopicInfo,
};
use ringlog_protocol::headers::{
    DEAD_DELIVERIES, DEAD_GROUP, DEAD_MESSAGE, DEAD_OFFSET, DEAD_PARTITION, DEAD_TOPIC, DEAD_TOPIC_ID,
};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{now, wall_clock_ms};
use serde::Serialize;

use super::problem::Problem;
use super::{has_code, lacks_topic};

/// The code of the problem that a queue has no topic for dead letters.
pub const NO_TOPIC: &str = "no_dead_letter_topic";

/// The header that counts how often a record was copied back.
const COPIES: &str = "__dlq.redrives";

/// How often the progress is stored. After an interruption, the dead letters since then are decided again.
pub const STORED_EVERY: Duration = Duration::from_millis(200);

/// How long to wait for the next dead letter.
const READ_WITHIN: Duration = Duration::from_secs(30);

/// Makes a future that is ready after this time. The command line has no runtime with timers.
pub type Timer = fn(Duration) -> BoxFuture<'static, ()>;

/// The timer for handlers.
pub const TOKIO_TIMER: Timer = |time| Box::pin(tokio::time::sleep(time));

/// The user's decision about a dead record.
#[derive(Clone, Copy)]
pub enum Decision {
    /// The record becomes ready again.
    Redrive(Gone),
    /// The record is given up.
    Discard,
}

/// What a redrive does with a record that its topic does not have any more.
#[derive(Clone, Copy)]
pub enum Gone {
    /// The redrive fails.
    Stop,
    /// The redrive appends the dead letter to the topic.
    Copy,
    /// The redrive gives the record up.
    Skip,
}

/// What a decision has done to one record.
#[derive(PartialEq, Eq)]
pub enum Outcome {
    /// The record is redriven or discarded.
    Done,
    /// The record was not dead any more.
    Unchanged,
    /// The record was given up, because its topic does not have it any more. The text is the reason.
    Skipped(String),
}

/// What a dead letter says about its record.
#[derive(Serialize)]
pub struct DeadLetter {
    /// The topic of the record.
    pub topic: String,
    /// The record's partition.
    pub partition: u32,
    /// The record's offset.
    pub offset: i64,
    /// How often workers have got the record.
    pub deliveries: u32,
    /// Why the record is dead.
    pub reason: String,
    /// When the dead letter was stored, in Unix milliseconds.
    pub died_ms: i64,
    /// The record's topic was deleted, so its offset may be that of another record now.
    #[serde(skip)]
    pub is_orphan: bool,
    /// The dead letter itself.
    #[serde(skip)]
    pub copy: ConsumedRecord,
}

impl DeadLetter {
    /// `None` if the record is no dead letter of this group.
    fn of(copy: ConsumedRecord, group: &str) -> Option<DeadLetter> {
        let text = |name| Some(String::from_utf8_lossy(copy.header(name)?).into_owned());
        text(DEAD_GROUP).filter(|own| own == group)?;
        Some(DeadLetter {
            topic: text(DEAD_TOPIC)?,
            partition: text(DEAD_PARTITION)?.parse().ok()?,
            offset: text(DEAD_OFFSET)?.parse().ok()?,
            deliveries: text(DEAD_DELIVERIES)?.parse().ok()?,
            reason: text(DEAD_MESSAGE).unwrap_or_default(),
            died_ms: copy.timestamp_ms,
            is_orphan: false,
            copy,
        })
    }
}

/// The dead letters that existed when this reader was opened, one partition after the other.
pub struct DeadLetters<'a> {
    client: &'a Client,
    group: &'a str,
    timer: Timer,
    /// The topic of the dead letters.
    topic: String,
    /// The first and the end offset of the partitions that are not read yet.
    left: BTreeMap<u32, (i64, i64)>,
    reading: Option<(Consumer, i64)>,
    read: std::vec::IntoIter<ConsumedRecord>,
    /// By partition: the offset after the last dead letter that is decided, if that is not stored yet.
    decided: BTreeMap<u32, i64>,
    /// The ids of the present topics that dead letters have named, also those from before a restore.
    topic_ids: BTreeMap<String, Vec<String>>,
}

impl<'a> DeadLetters<'a> {
    /// Opens a reader of the undecided dead letters. With `all`, it also reads the decided ones.
    pub async fn open(
        client: &'a Client,
        group: &'a str,
        all: bool,
        timer: Timer,
    ) -> Result<DeadLetters<'a>, Problem> {
        let admin = client.admin();
        let topic = admin
            .queue_settings(group)
            .await
            .map_err(with_full_message)?
            .into_iter()
            .find(|(key, _)| key == DEAD_LETTER_TOPIC);
        let Some((_, topic)) = topic.filter(|(_, topic)| !topic.is_empty()) else {
            let why = format!("`{}` has no topic for dead letters", one_line(group));
            return Err(Problem::new(StatusCode::NOT_FOUND, NO_TOPIC, why));
        };
        let decided = match admin.queue(&marker_of(group)).await {
            Err(error) if has_code(&error, ErrorCode::UnknownGroup) => Vec::new(),
            found => found.map_err(with_full_message)?,
        };
        let mut left = BTreeMap::new();
        for partition in 0..admin.topic(&topic).await.map_err(with_full_message)?.partitions.len() as u32 {
            let ends = admin.offsets(&topic, partition, Position::Begin).await.map_err(with_full_message)?;
            let first =
                match decided.iter().find(|one| !all && one.topic == topic && one.partition == partition) {
                    Some(one) if one.start < 0 => {
                        return Err(Problem::unavailable(one.trouble.as_deref().unwrap_or_default()));
                    }
                    found => found.map_or(0, |one| one.start).max(ends.start_offset),
                };
            left.extend((first < ends.high_watermark).then_some((partition, (first, ends.high_watermark))));
        }
        Ok(DeadLetters {
            client,
            group,
            timer,
            topic,
            left,
            reading: None,
            read: Default::default(),
            decided: Default::default(),
            topic_ids: Default::default(),
        })
    }

    /// The next dead letter. Its copy keeps a whole batch in memory.
    pub async fn next(&mut self) -> Result<Option<DeadLetter>, Problem> {
        loop {
            if let Some(dead_letter) = self.read.find_map(|record| DeadLetter::of(record, self.group)) {
                return Ok(Some(DeadLetter {
                    is_orphan: self.is_orphan(&dead_letter).await.map_err(with_full_message)?,
                    ..dead_letter
                }));
            }
            let (mut consumer, end) = match self.reading.take() {
                Some(reading) => reading,
                None => {
                    let Some((partition, (first, end))) = self.left.pop_first() else { return Ok(None) };
                    let builder = self
                        .client
                        .consumer(&self.topic)
                        .partitions([partition])
                        .from(Position::Offset(first));
                    (
                        builder
                            .offset_reset(OffsetReset::Earliest)
                            .build()
                            .await
                            .map_err(with_full_message)?,
                        end,
                    )
                }
            };
            let mut batch = match select(pin!(consumer.batches().next()), (self.timer)(READ_WITHIN)).await {
                Either::Left((Some(batch), _)) => batch.map_err(with_full_message)?,
                _ => {
                    return Err(Problem::unavailable(format!(
                        "no dead letter arrived from `{}` in time",
                        self.topic
                    )));
                }
            };
            batch.records.retain(|record| record.offset < end);
            self.read = batch.records.into_iter();
            self.reading = (batch.next_offset < end).then_some((consumer, end));
        }
    }

    async fn is_orphan(&mut self, dead_letter: &DeadLetter) -> Result<bool, AdminError> {
        if !self.topic_ids.contains_key(&dead_letter.topic) {
            let mut ids = Vec::new();
            match self.client.admin().topic(&dead_letter.topic).await {
                Err(error) if lacks_topic(&error) => {}
                found => {
                    let TopicInfo { id, config, .. } = found?;
                    let earlier = config
                        .iter()
                        .filter(|(key, _)| key == EARLIER_IDS)
                        .flat_map(|(_, value)| earlier_ids(value));
                    ids.extend([id].into_iter().chain(earlier).map(|id| id.to_string()));
                }
            }
            self.topic_ids.insert(dead_letter.topic.clone(), ids);
        }
        let is_other =
            |id: &String| dead_letter.copy.header(DEAD_TOPIC_ID).is_some_and(|own| own != id.as_bytes());
        Ok(self.topic_ids[&dead_letter.topic].iter().all(is_other))
    }

    /// Checks that decisions can be stored. Call it before [`DeadLetters::decide`].
    pub async fn prepare(&mut self) -> Result<(), Problem> {
        self.client
            .admin()
            .create_queue(&marker_of(self.group), &self.topic, Position::Begin)
            .await
            .map_err(with_full_message)
    }

    /// Decides about the next `count` dead letters, and stores that, also after an error. For each record it
    /// calls `before`, which may end the work, and `after`.
    pub async fn decide<E: From<Problem>>(
        &mut self,
        count: usize,
        decision: Decision,
        mut before: impl FnMut() -> Result<(), E>,
        mut after: impl FnMut(Outcome),
    ) -> Result<(), E> {
        let all = async {
            let (mut seen, mut stored_at) = (BTreeSet::new(), now());
            for _ in 0..count {
                let Some(dead_letter) = self.next().await? else { break };
                // A record can have several dead letters, and a worker may be done with it before the next
                // one.
                if seen.insert((
                    dead_letter.topic.clone(),
                    dead_letter.is_orphan,
                    dead_letter.partition,
                    dead_letter.offset,
                )) {
                    before()?;
                    let record = (dead_letter.topic.as_str(), dead_letter.partition, dead_letter.offset);
                    after(decision.apply(self.client, self.group, record, Some(&dead_letter)).await?);
                }
                self.decided.insert(dead_letter.copy.partition, dead_letter.copy.offset + 1);
                if now() - stored_at > STORED_EVERY {
                    self.store_decisions().await?;
                    stored_at = now();
                }
            }
            Ok::<_, E>(())
        };
        all.await.and(self.store_decisions().await.map_err(E::from))
    }

    async fn store_decisions(&mut self) -> Result<(), Problem> {
        let starts = std::mem::take(&mut self.decided);
        self.client
            .admin()
            .reset_queue(&marker_of(self.group), &self.topic, starts)
            .await
            .map_err(with_full_message)
    }
}

/// For handlers: decides about the first `count` undecided dead letters. Returns how many records were
/// changed.
pub async fn decide_first(
    client: &Client,
    group: &str,
    count: usize,
    decision: Decision,
) -> Result<usize, Problem> {
    let mut reader = DeadLetters::open(client, group, false, TOKIO_TIMER).await?;
    let mut done = 0;
    reader.prepare().await?;
    let after = |outcome| done += usize::from(outcome == Outcome::Done);
    reader.decide(count, decision, || Ok::<_, Problem>(()), after).await?;
    Ok(done)
}

impl Decision {
    /// Applies the decision to one record: its topic, partition and offset. Its dead letter, if it has one,
    /// stays undecided.
    pub async fn apply(
        self,
        client: &Client,
        group: &str,
        record: (&str, u32, i64),
        dead_letter: Option<&DeadLetter>,
    ) -> Result<Outcome, Problem> {
        match self {
            Decision::Redrive(gone) => redrive(client, group, record, dead_letter, gone).await,
            Decision::Discard => discard(client, group, record, dead_letter).await,
        }
    }
}

async fn discard(
    client: &Client,
    group: &str,
    (topic, partition, offset): (&str, u32, i64),
    dead_letter: Option<&DeadLetter>,
) -> Result<Outcome, Problem> {
    let is_done = dead_letter.is_some_and(|dead_letter| dead_letter.is_orphan)
        || client
            .admin()
            .discard(group, topic, &[(partition, offset)])
            .await
            .map_err(with_full_message)?
            .is_empty();
    // A record with a dead letter may have been redriven since.
    match dead_letter {
        _ if is_done => Ok(Outcome::Done),
        Some(_) => Ok(Outcome::Unchanged),
        None => Err(conflict(format!(
            "the record at offset {offset} of partition {partition} of `{}` is not dead",
            one_line(topic)
        ))),
    }
}

async fn redrive(
    client: &Client,
    group: &str,
    (topic, partition, offset): (&str, u32, i64),
    dead_letter: Option<&DeadLetter>,
    gone: Gone,
) -> Result<Outcome, Problem> {
    let is_orphan = dead_letter.is_some_and(|dead_letter| dead_letter.is_orphan);
    if !is_orphan
        && client
            .admin()
            .redrive(group, topic, &[(partition, offset)])
            .await
            .map_err(with_full_message)?
            .is_empty()
    {
        return Ok(Outcome::Done);
    }
    let missing = match is_orphan {
        true => {
            format!("the topic `{}` with the record at {partition}:{offset} was deleted", one_line(topic))
        }
        false => format!("partition {partition} of `{}` has no record at offset {offset}", one_line(topic)),
    };
    let cannot_copy = |why: &str| {
        conflict(format!(
            "{missing}, and {why}; `ringlog queue discard {} --count 1` gives it up",
            one_line(group)
        ))
    };
    let Some(dead_letter) = dead_letter else { return Err(conflict(missing)) };
    let copies =
        dead_letter.copy.header(COPIES).and_then(|text| str::from_utf8(text).ok()?.parse().ok()).unwrap_or(0);
    match gone {
        Gone::Stop => Err(conflict(format!(
            "{missing}; `--gone copy` appends its dead letter to the topic, where other readers get it too, and `--gone skip` gives it up"
        ))),
        Gone::Skip => Ok(Outcome::Skipped(missing)),
        Gone::Copy if dead_letter.copy.value.is_none() => Err(cannot_copy("its dead letter has no value")),
        Gone::Copy if copies >= MAX_REDRIVE_COPIES => {
            Err(cannot_copy(&format!("it was copied {MAX_REDRIVE_COPIES} times")))
        }
        Gone::Copy => {
            let mut copy = dead_letter.copy.clone();
            copy.headers.retain(|header| !header.name.starts_with("__dlq."));
            let copy = Record::from(copy)
                .header(COPIES, (copies + 1).to_string())
                .partition(partition)
                .timestamp_ms(wall_clock_ms());
            let producer = client.producer(topic).build().await.map_err(with_full_message)?;
            let sent = producer.send(copy).await.map_err(|error| Problem {
                reason: error.to_string(),
                ..MultiSendError::Send(error).into()
            })?;
            sent.await.map_err(with_full_message)?;
            Ok(Outcome::Done)
        }
    }
}

/// Converts an error and keeps its whole message, because the command line prints that.
fn with_full_message(error: impl Display + Into<Problem>) -> Problem {
    Problem { reason: error.to_string(), ..error.into() }
}

fn conflict(reason: String) -> Problem {
    Problem::new(StatusCode::CONFLICT, "not_dead", reason)
}

fn marker_of(group: &str) -> String {
    format!("{group}.redrive")
}

/// Handlers need futures that may move between threads.
const _: fn(&'static Client) -> BoxFuture<'static, Result<usize, Problem>> =
    |client| Box::pin(decide_first(client, "", 0, Decision::Discard));
