//! The copy of one partition, for as long as this node leads it: what to fetch next, and what to do with it.
//!
//! Invariants:
//! - After each change of a leader, on either side, nothing is appended until the source has sent the last
//!   copied batch again, or has removed it.
//! - Offsets are only skipped if the source has them and has no records for them, or when the copy begins.
//!   A schedule log and a repartition topic also skip those that the source has removed.
//!
//! Tested by `a_mirror_stops_when_its_source_differs_and_deletes_nothing` and
//! `a_mirror_begins_where_its_source_does_and_skips_nothing_later`.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::limits::{
    MAX_FILLED_OFFSETS, MIRROR_FETCH_WAIT, MIRROR_RETRY_AFTER, SOURCE_QUIET_FOR, SOURCE_SHORT_FOR,
};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::MIRROR_NAME;
use ringlog_broker_cluster::replica::leading::NotAdmitted;
use ringlog_broker_engine::ops::import::{ImportError, Importer};
use ringlog_kafka::Uuid;
use ringlog_protocol::batch::{BatchError, BatchHeader, split_batches};
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, now, wall_clock_ms};

use super::beginnings::begun_ms;
use super::definition::Cut;
use super::progress::PartitionProgress;
use super::tail::Tail;
use super::tombstones::note_doubt;

/// What an operator can do about a copy that has stopped.
const ADVICE: &str = "its records may be the only ones: `ringlog mirror alter NAME --failback` moves those that the source lacks into a side file and copies again, and `ringlog mirror promote NAME --now` ends the mirror with them";

/// The leader of a partition at the source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SourceLeader {
    pub broker: i32,
    pub epoch: i32,
    pub topic: Uuid,
}

/// The result of a fetch for one partition.
pub struct Fetched {
    /// The offset that was asked for.
    pub from: i64,
    pub asked_at: Instant,
    pub batches: Bytes,
    /// The start and the high watermark of the source.
    pub range: (i64, i64),
}

/// The copy of one partition.
pub struct Copy {
    pub importer: Importer,
    pub topic: Arc<Topic>,
    /// What a failback has found.
    pub cut: Cell<Option<Cut>>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    leader: Option<SourceLeader>,
    /// The end of the log here. `None` until the log was read.
    tail: Option<Tail>,
    is_compared: bool,
    /// The offset of the first fetch that the source has answered.
    first_fetched: Option<i64>,
    /// The start and the high watermark of the source, when it last answered.
    source: Option<(i64, i64)>,
    /// When the copy last had all that the source had.
    complete_at: Option<Instant>,
    /// The records that the copy lacks were written after this time, in Unix milliseconds.
    lacks_since_ms: i64,
    /// The times of the first and the last fetch that returned nothing, because the copy is complete.
    quiet: Option<(Instant, Instant)>,
    short_since: Option<Instant>,
    /// The end of the log before the markers of a promotion.
    copied_end: Option<i64>,
    retry_at: Option<Instant>,
    error: String,
    is_stopped: bool,
}

impl Copy {
    pub fn new(importer: Importer, topic: Arc<Topic>) -> Copy {
        let state = RefCell::new(State { complete_at: Some(now()), ..State::default() });
        Copy { importer, topic, cut: Cell::new(None), state }
    }

    pub fn partition(&self) -> i32 {
        self.importer.log.id().partition as i32
    }

    pub fn leader(&self) -> Option<SourceLeader> {
        self.state.borrow().leader
    }

    /// Whether the copy needs the metadata of the source to continue.
    pub fn needs_leader(&self) -> bool {
        self.leader().is_none() && !self.state.borrow().is_stopped
    }

    pub fn set_leader(&self, leader: SourceLeader) {
        let mut state = self.state.borrow_mut();
        state.is_compared &= state.leader.replace(leader) == Some(leader);
    }

    /// Forgets the leader at the source, because it may have changed.
    pub fn lose_leader(&self, why: &str) {
        self.state.borrow_mut().leader = None;
        self.pause(why);
    }

    /// Pauses the fetches for a moment.
    pub fn pause(&self, why: &str) {
        let mut state = self.state.borrow_mut();
        if !state.is_stopped {
            (state.error, state.retry_at, state.quiet) =
                (why.to_owned(), Some(now() + MIRROR_FETCH_WAIT), None);
        }
    }

    /// Stops the copy until an operator acts.
    pub fn stop(&self, why: &str) {
        let mut state = self.state.borrow_mut();
        if !std::mem::replace(&mut state.is_stopped, true) {
            reached("copy of a partition stopped");
            tracing::error!(
                topic = self.topic.name,
                partition = self.partition(),
                "a mirror has stopped: {why}"
            );
            let advice =
                ADVICE.replace("NAME", self.topic.config.get(MIRROR_NAME).map_or("NAME", String::as_str));
            (state.error, state.leader, state.quiet) = (format!("{why}; {advice}"), None, None);
        }
    }

    /// Whether this is a repartition topic of Kafka Streams. It has no retention: its application deletes the
    /// records that it has processed.
    fn is_purged(&self) -> bool {
        let log = &self.importer.log;
        let config = log.config();
        let has_limit =
            config.compaction.is_some() || config.retention_ms.or(config.retention_bytes).is_some();
        !has_limit && log.id().is_records() && self.topic.name.ends_with("-repartition")
    }

    /// Whether the copy may go on at the start of the source, if that is after its own end.
    fn may_skip(&self, state: &State, tail: &Tail) -> bool {
        let id = self.importer.log.id();
        let has_begun = || {
            state.first_fetched.is_some()
                || begun_ms(&self.importer.shard, &self.topic, id.partition).is_some()
        };
        self.is_purged() || tail.is_blank() && !(id.is_records() && has_begun())
    }

    /// The offset of the next fetch. `None`: no fetch is due now.
    pub async fn wanted(&self) -> Option<i64> {
        if self.state.borrow().retry_at.is_some_and(|at| now() < at) {
            return None;
        }
        self.importer.admit().inspect_err(|error| self.pause(&error.to_string())).ok()?;
        // A full disk removes batches from the end again.
        let known = self.state.borrow().tail.filter(|tail| tail.end == self.importer.log.log_end());
        let tail = match known {
            Some(tail) => tail,
            None => Tail::read(&self.importer.log)
                .await
                .inspect_err(|error| self.pause(&error.to_string()))
                .ok()?,
        };
        let mut state = self.state.borrow_mut();
        state.tail = Some(tail);
        state.is_compared =
            state.is_compared && known.is_some() || tail.last.is_none() || mutant("mirror-skips-compare");
        Some(match tail.last {
            Some(last) if !state.is_compared => last.base_offset,
            _ if self.may_skip(&state, &tail) => tail.end.max(state.source.map_or(0, |(start, _)| start)),
            _ => tail.end,
        })
    }

    /// Handles the reply that the source lacks the offset `from`, and has this range.
    pub fn out_of_range(&self, from: i64, (start, end): (i64, i64)) {
        let Some(tail) = self.state.borrow().tail else { return };
        self.state.borrow_mut().source = Some((start, end));
        let may_skip = self.may_skip(&self.state.borrow(), &tail);
        match tail.end {
            _ if from > end => self.stop_because_short(tail.end, end),
            copied if copied < start && !may_skip => {
                self.stop(&format!(
                    "the source has removed the offsets {copied} to {} before they were copied",
                    start - 1
                ));
            }
            _ if from < start => self.state.borrow_mut().is_compared = true,
            _ => self.pause("the source has refused an offset that it has"),
        }
    }

    fn stop_because_short(&self, copied: i64, end: i64) {
        self.stop(&format!("the source ends at offset {end} and the copy at {copied}, so the source has lost records, as after an unclean election"));
    }

    /// Skips the offsets before `until`, which the source has removed. Only for a schedule log, whose records
    /// are removed when they are delivered.
    pub async fn skip_removed(&self, until: i64, is_wanted: &dyn Fn() -> bool) {
        let Some(mut tail) = self.state.borrow().tail.filter(|tail| tail.end <= until) else { return };
        let filled = self.fill(&mut tail, until, is_wanted).await;
        let mut state = self.state.borrow_mut();
        (state.tail, state.is_compared) = (filled.is_ok().then_some(tail), filled.is_ok());
    }

    /// Whether the records of the source before this offset are on the disks of all in-sync replicas.
    pub fn has_up_to(&self, end: i64) -> bool {
        let state = self.state.borrow();
        let Importer { shard, log, .. } = &self.importer;
        state.is_compared && !state.is_stopped && shard.committed(log).durable_end >= end
    }

    /// Appends the new batches of a fetch. `is_wanted` is called before each batch.
    pub async fn take(&self, fetched: Fetched, is_wanted: &dyn Fn() -> bool) {
        let Some(before) = self.state.borrow().tail else { return };
        let mut tail = before;
        let taken = self.append(&mut tail, &fetched, is_wanted).await;
        // After an error, some batches may be appended, so the tail is read from the log again.
        self.state.borrow_mut().tail = taken.is_ok().then_some(tail);
        self.state.borrow_mut().source = Some(fetched.range);
        match taken {
            Ok(()) => self.note_progress(tail.end, tail.end == before.end, &fetched),
            Err(ImportError::Invalid(why)) => self.stop(&why),
            Err(ImportError::NotNow(error)) => self.pause(&error.to_string()),
        }
    }

    async fn append(
        &self,
        tail: &mut Tail,
        fetched: &Fetched,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), ImportError> {
        let is_compacted = self.importer.log.config().compaction.is_some();
        let mut is_first = true;
        for batch in split_batches(&fetched.batches) {
            let (header, bytes) = match batch {
                // Kafka may truncate the last batch of a reply.
                Err(BatchError::Truncated { .. }) if !is_first => break,
                Err(error) => return Err(unreadable(tail.end.max(fetched.from), &error)),
                Ok(batch) => batch,
            };
            is_first = false;
            let is_new = header.base_offset >= tail.end;
            let is_same = match tail.last.filter(|_| !self.state.borrow().is_compared) {
                Some(last) => is_same(&last, &header, is_compacted),
                None => is_new || header.record_count == 0,
            };
            if !is_same {
                let why = format!(
                    "the source has other records at offset {} than the copy, as after an unclean election",
                    header.base_offset
                );
                return Err(ImportError::Invalid(why));
            }
            self.state.borrow_mut().is_compared = true;
            self.check_tombstones(tail, &header).await?;
            let until = if is_new { header.base_offset } else { header.next_offset() };
            self.abort_purged(tail, until.min(fetched.from), is_wanted)?;
            self.fill(tail, until, is_wanted).await?;
            if is_new {
                let appended =
                    self.importer.append(&header, &fetched.batches.slice_ref(bytes), is_wanted).await;
                appended.map_err(|error| {
                    if let ImportError::Invalid(why) = error { unreadable(tail.end, &why) } else { error }
                })?;
                // The source may begin inside of this batch.
                tail.lead_in = if tail.is_blank() { Some(tail.end.max(fetched.from)) } else { tail.lead_in };
                (tail.end, tail.last) =
                    (header.next_offset(), Some(header).filter(|last| last.record_count > 0));
            }
        }
        // A source without any record may still have used offsets, so the copy fills them.
        if is_first {
            self.abort_purged(tail, fetched.from, is_wanted)?;
            self.fill(tail, fetched.from, is_wanted).await?;
        }
        Ok(())
    }

    /// Notes it if compaction at the source may have removed a tombstone before or in the next batch. The
    /// note is stored before the batch, which would hide the cause.
    async fn check_tombstones(&self, tail: &Tail, next: &BatchHeader) -> Result<(), ImportError> {
        let Importer { shard, log, .. } = &self.importer;
        let Some(kept_ms) = log.config().compaction.as_ref().map(|rules| rules.keep_deletes_ms) else {
            return Ok(());
        };
        let since_ms = self.state.borrow().lacks_since_ms.max(tail.last.map_or(0, |last| last.max_timestamp));
        self.state.borrow_mut().lacks_since_ms = since_ms;
        let has_gap = next.base_offset > tail.end || next.record_count <= next.last_offset_delta;
        if !has_gap || next.next_offset() <= tail.end || tail.is_blank() {
            return Ok(());
        }
        // A tombstone from before the beginning of the copy has removed its key before that was copied.
        let begun_ms = begun_ms(shard, &self.topic, log.id().partition);
        let is_late = begun_ms.is_some_and(|begun_ms| wall_clock_ms() - since_ms.max(begun_ms) > kept_ms);
        if is_late && !note_doubt(shard, &self.topic).await {
            return Err(ImportError::NotNow(NotAdmitted::NoContact.into()));
        }
        Ok(())
    }

    /// Aborts the open transactions of a repartition topic that skips the offsets before `until`. Their
    /// markers may have been there, and their records are about to be deleted here too.
    fn abort_purged(
        &self,
        tail: &mut Tail,
        until: i64,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), ImportError> {
        let log = &self.importer.log;
        let has_room = || log.open_transactions().len() as i64 <= until - tail.end;
        if until > tail.end && self.is_purged() && has_room() && is_wanted() {
            self.importer.abort_open_transactions()?;
            tail.end = log.log_end();
        }
        Ok(())
    }

    async fn fill(
        &self,
        tail: &mut Tail,
        until: i64,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), ImportError> {
        if until - tail.end > MAX_FILLED_OFFSETS {
            return Err(ImportError::Invalid(format!(
                "the source has no records from offset {} to {until}, which is too far",
                tail.end
            )));
        }
        if until > tail.end {
            reached("offsets without records filled");
            self.importer.fill(tail.end, until, is_wanted).await?;
            *tail = Tail {
                end: until,
                last: None,
                lead_in: if tail.is_blank() { Some(until) } else { tail.lead_in },
                ..*tail
            };
        }
        Ok(())
    }

    fn note_progress(
        &self,
        copied: i64,
        is_unchanged: bool,
        &Fetched { from, asked_at, range: (_, end), .. }: &Fetched,
    ) {
        let mut state = self.state.borrow_mut();
        if state.is_stopped {
            return;
        }
        let is_complete = state.is_compared && copied == end;
        state.error.clear();
        state.first_fetched.get_or_insert(from);
        if is_complete {
            state.complete_at = Some(now());
            state.lacks_since_ms = wall_clock_ms();
        }
        state.quiet =
            (is_complete && is_unchanged).then(|| (state.quiet.map_or(now(), |(first, _)| first), asked_at));
        state.short_since = (end < copied).then(|| state.short_since.unwrap_or_else(now));
        if state.short_since.is_some_and(|since| now() - since > SOURCE_SHORT_FOR) {
            drop(state);
            self.stop_because_short(copied, end);
        }
    }

    /// Ends the copy for a promotion: notes its end, and aborts its open transactions.
    pub fn end(&self) {
        if !self.importer.log.open_transactions().is_empty() {
            self.state.borrow_mut().copied_end.get_or_insert(self.importer.log.log_end());
        }
        self.pause(
            &self.importer.abort_open_transactions().err().map(|error| error.to_string()).unwrap_or_default(),
        );
    }

    /// The start offset of the source, if the start of this log must still move there.
    pub fn due_start(&self) -> Option<i64> {
        let state = self.state.borrow();
        let log = &self.importer.log;
        let Tail { lead_in, first_end, .. } = state.tail?;
        let (source, _) = state.source?;
        if self.is_purged() {
            return Some(source.min(log.high_watermark())).filter(|start| *start > log.start_offset());
        }
        let start = if source < first_end { source } else { lead_in?.min(source) };
        // The start of a schedule log moves with the progress of its schedule.
        let may_move = log.start_offset() == 0 && log.id().is_records();
        (may_move && (1..=log.high_watermark()).contains(&start)).then_some(start)
    }

    /// Notes that the start has moved, so from now on no offset is skipped.
    pub fn note_start(&self) {
        self.state.borrow_mut().tail.iter_mut().for_each(|tail| tail.lead_in = None);
    }

    pub fn progress(&self) -> PartitionProgress {
        let state = self.state.borrow();
        let log = &self.importer.log;
        let lag = state.complete_at.map_or(Duration::ZERO, |at| now() - at);
        let is_quiet =
            state.quiet.is_some_and(|(first, last)| last.saturating_since(first) >= SOURCE_QUIET_FOR);
        PartitionProgress {
            topic: log.id().topic,
            partition: log.id().partition,
            end: log.high_watermark(),
            copied_end: state.copied_end,
            cut: self.cut.get().filter(|cut| cut.end == log.log_end()),
            source_end: state.source.map(|(_, end)| end),
            // A short lag is only the wait of a fetch for new records, so it is reported as 0.
            lag_ms: if lag < MIRROR_RETRY_AFTER { 0 } else { lag.as_millis() as u64 },
            is_stopped: state.is_stopped,
            error: state.error.clone(),
            is_quiet: is_quiet && lag < 2 * MIRROR_RETRY_AFTER && self.due_start().is_none(),
            is_committed: self.importer.is_committed(),
            has_begun: state.first_fetched.is_some_and(|first| log.high_watermark() >= first),
            has_open_transaction: !log.open_transactions().is_empty(),
            lacks_scheduled: false,
        }
    }
}

fn unreadable(offset: i64, why: &dyn std::fmt::Display) -> ImportError {
    ImportError::Invalid(format!("the batch at offset {offset} of the source cannot be copied: {why}"))
}

/// Whether `theirs`, the first batch that the source sends for the offset of the last copied batch, is that
/// batch (`ours`). Compaction removes batches and records on both sides, but keeps the offsets and the
/// producer of a batch that stays.
fn is_same(ours: &BatchHeader, theirs: &BatchHeader, is_compacted: bool) -> bool {
    let frame =
        |one: &BatchHeader| (one.base_offset, one.last_offset_delta, one.producer_id, one.base_sequence);
    let is_whole = |one: &BatchHeader| one.record_count > one.last_offset_delta && !one.has_delete_horizon();
    let is_gone = theirs.record_count == 0 || theirs.base_offset >= ours.next_offset();
    let may_differ =
        is_compacted && !(is_whole(ours) && is_whole(theirs) && ours.attributes == theirs.attributes);
    is_compacted && is_gone || frame(ours) == frame(theirs) && (ours.crc == theirs.crc || may_differ)
}
