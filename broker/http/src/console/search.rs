//! Finds the next records of a topic in the order of their times, towards the past or the present.
//!
//! Each round reads a window at the near end of each partition. A record is taken only when no unread one can
//! be nearer.
//!
//! Invariant: the offsets that are left have exactly the records that were neither returned nor filtered out.
//! Tested by `pages_of_records_have_each_record_once`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use axum::http::StatusCode;
use futures_util::{StreamExt, stream};
use ringlog_broker_base::limits::{CONSOLE_ANSWER_WITHIN, CONSOLE_SEARCH_STEP};
use ringlog_client::{Client, ConsumeError, ConsumerEvent, ErrorCode, OffsetReset};
use tokio::time::{Instant, timeout};

use super::pace::Pace;
use super::value::preview;
use crate::call::Call;
use crate::describe::problem::Problem;
use crate::filter::Filter;
use crate::reading::{bytes_of, decode};

/// The number of records on a page.
pub const PAGE: usize = 50;
/// The first round reads about this many records.
const FIRST_RECORDS: usize = 2_000;
/// Later rounds read about this many bytes.
const ROUND_BYTES: usize = 16 << 20;
/// After this many corrupt offsets, the rest of a window is skipped.
const MOST_CORRUPT: usize = 200;
const READ_AT_ONCE: usize = 16;
const PREFETCH_BYTES: usize = 128 << 10;

/// A record in a table. It does not keep its batch in memory.
pub struct Row {
    pub partition: u32,
    pub offset: i64,
    pub time_ms: i64,
    pub key: (String, bool),
    pub value: (String, bool),
}

pub struct Search<'a> {
    pub call: &'a Call,
    pub client: &'a Client,
    /// The rate limit of the search. `None`: there are no producers that it could delay.
    pub pace: Option<&'a Pace>,
    /// The topic's name and id.
    pub topic: (&'a str, u64),
    pub filter: Option<Filter>,
    pub is_backward: bool,
    /// The offsets that are left, by partition.
    pub left: BTreeMap<u32, Range<i64>>,
}

#[derive(Default)]
pub struct Found {
    pub rows: Vec<Row>,
    /// How many offsets were searched.
    pub seen: i64,
    pub errors: Vec<String>,
}

/// The records that a round has read from one partition.
#[derive(Default)]
struct Window {
    partition: u32,
    offsets: Range<i64>,
    /// The nearest row is first. There is one row more than a page can take, so that the last one gives the
    /// offset at which to continue.
    rows: VecDeque<Row>,
    /// The largest distance of any record.
    reach: Option<i64>,
    bytes: usize,
    errors: Vec<String>,
    has_failed: bool,
}

impl Search<'_> {
    /// Searches until a page is full, no offsets are left, or the time for one step is over.
    pub async fn run(&mut self) -> Result<Found, Problem> {
        let (began, mut found) = (Instant::now(), Found::default());
        self.left.retain(|_, offsets| !offsets.is_empty());
        let mut width = (FIRST_RECORDS / self.left.len().max(1)).clamp(2, PAGE);
        let mut at_once = READ_AT_ONCE;
        while found.rows.len() < PAGE && !self.left.is_empty() && began.elapsed() < CONSOLE_SEARCH_STEP {
            let reads = Vec::from_iter(
                self.left.iter().map(|(partition, left)| self.read(*partition, left, width as i64)),
            );
            let windows: Vec<_> = stream::iter(reads).buffer_unordered(at_once).collect().await;
            let mut windows = windows.into_iter().collect::<Result<Vec<_>, _>>()?;
            let bytes = windows.iter().map(|window| window.bytes).sum::<usize>();
            width = width.saturating_mul((ROUND_BYTES / bytes.max(1)).clamp(1, 8)).min(1 << 24);
            // A core answers reads that arrive together in one turn, and its producers wait for all.
            if self.pace.is_some() && bytes > PREFETCH_BYTES * windows.len() / 8 {
                at_once = 1;
            }
            self.take(&mut windows, &mut found.rows);
            windows.into_iter().for_each(|window| self.pass(window, &mut found));
        }
        Ok(found)
    }

    /// A number that grows with a record's distance from the start of the search.
    fn distance(&self, time_ms: i64) -> i64 {
        if self.is_backward { time_ms.saturating_neg() } else { time_ms }
    }

    fn take(&self, windows: &mut [Window], rows: &mut Vec<Row>) {
        let has_more =
            |window: &&Window| !window.has_failed && window.offsets != self.left[&window.partition];
        let reach =
            windows.iter().filter(has_more).filter_map(|window| window.reach).min().unwrap_or(i64::MAX);
        while rows.len() < PAGE {
            let fronts =
                windows.iter_mut().filter_map(|one| Some((self.distance(one.rows.front()?.time_ms), one)));
            let nearest =
                fronts.filter(|(distance, _)| *distance <= reach).min_by_key(|(distance, _)| *distance);
            let Some(row) = nearest.and_then(|(_, window)| window.rows.pop_front()) else { return };
            rows.push(row);
        }
    }

    /// Advances the search over a window, up to its first row that was not taken.
    fn pass(&mut self, window: Window, found: &mut Found) {
        let mut left = self.left.remove(&window.partition).expect("it was read");
        let (before, next) = (left.end - left.start, window.rows.front().map(|row| row.offset));
        match self.is_backward {
            true => left.end = next.map_or(window.offsets.start, |offset| offset + 1),
            false => left.start = next.unwrap_or(window.offsets.end),
        }
        found
            .errors
            .extend(window.errors.into_iter().filter(|new| !found.errors.contains(new)).collect::<Vec<_>>());
        if !window.has_failed {
            found.seen += before - (left.end - left.start);
            self.left.extend((!left.is_empty()).then_some((window.partition, left)));
        }
    }

    async fn read(&self, partition: u32, left: &Range<i64>, width: i64) -> Result<Window, Problem> {
        let offsets = match self.is_backward {
            true => left.start.max(left.end - width)..left.end,
            false => left.start..left.end.min(left.start.saturating_add(width)),
        };
        let mut window = Window { partition, offsets, ..Window::default() };
        match self.fill(&mut window).await {
            Err(problem) if [StatusCode::FORBIDDEN, StatusCode::GONE].contains(&problem.status) => {
                return Err(problem);
            }
            Err(problem) => {
                window.errors.push(format!("Partition {partition} is left out: {}", problem.reason));
                (window.has_failed, window.rows) = (true, VecDeque::new());
            }
            Ok(()) => {}
        }
        Ok(window)
    }

    /// Reads a window. A broker does not report where a corrupt batch ends, so the next offsets are tried.
    async fn fill(&self, window: &mut Window) -> Result<(), Problem> {
        let (mut from, mut corrupt) = (window.offsets.start, Vec::new());
        while from < window.offsets.end
            && let Some(offset) = self.fill_from(window, from).await?
        {
            corrupt.push(offset);
            from = if corrupt.len() < MOST_CORRUPT { offset + 1 } else { window.offsets.end };
            corrupt.extend((from > offset + 1).then_some(from - 1));
        }
        if let Some((first, last)) = corrupt.first().zip(corrupt.last()) {
            let offsets =
                if first == last { format!("offset {first}") } else { format!("offsets {first} to {last}") };
            window.errors.push(format!("Partition {} is corrupt at {offsets}", window.partition));
        }
        Ok(())
    }

    /// Reads until the end of the window, or else returns the first offset that is corrupt.
    async fn fill_from(&self, window: &mut Window, from: i64) -> Result<Option<i64>, Problem> {
        let silent = |_| Problem::unavailable("its leader does not answer");
        let consumer =
            self.client.consumer(self.topic.0).topic_id(self.topic.1).partitions([window.partition]);
        let consumer = consumer.from_offsets([(window.partition, from)]).end_events();
        let consumer =
            consumer.offset_reset(OffsetReset::Earliest).skip_unreadable(true).prefetch_bytes(PREFETCH_BYTES);
        let mut consumer = timeout(CONSOLE_ANSWER_WITHIN, consumer.build()).await.map_err(silent)??;
        let (mut next, mut counted) = (from, window.bytes);
        while next < window.offsets.end {
            let event = timeout(2 * CONSOLE_ANSWER_WITHIN, consumer.next_event()).await.ok().flatten();
            let late = || Problem::unavailable("its leader or the object store does not send the records");
            let mut record = match event.ok_or_else(late)? {
                Ok(ConsumerEvent::Record(record)) if record.offset < window.offsets.end => record,
                Ok(_) => break,
                Err(error @ ConsumeError::BadBatch { .. }) if error.next_offset().is_some() => {
                    window.errors.push(error.to_string());
                    next = error.next_offset().unwrap_or(next);
                    continue;
                }
                Err(ConsumeError::Refused { refusal, .. }) if refusal.code == ErrorCode::Quarantined => {
                    return Ok(Some(next));
                }
                Err(error) => return Err(error.into()),
            };
            next = record.offset + 1;
            window.bytes += bytes_of(&record);
            if let Some(pace) = self.pace.filter(|_| window.bytes - counted >= PREFETCH_BYTES) {
                pace.count(window.bytes - std::mem::replace(&mut counted, window.bytes)).await;
            }
            window.reach = window.reach.max(Some(self.distance(record.timestamp_ms)));
            decode(&self.call.registry, &self.call.user, &mut record).await;
            if self.filter.as_ref().is_none_or(|filter| filter.matches(&record)) {
                let (key, value) = (preview(record.key.as_deref()), preview(record.value.as_deref()));
                let row = Row {
                    partition: window.partition,
                    offset: record.offset,
                    time_ms: record.timestamp_ms,
                    key,
                    value,
                };
                if self.is_backward {
                    window.rows.push_front(row)
                } else {
                    window.rows.push_back(row)
                }
                window.rows.truncate(PAGE + 1);
            }
        }
        Ok(None)
    }
}
