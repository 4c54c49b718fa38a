//! Makes waiting records dead if they have expired, or if the queue is too long. As in RabbitMQ, only the
//! oldest record is checked, so a record with a short time to live can wait for an earlier one.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;
use ringlog_broker_base::limits::{DISK_RETRY_AFTER, MIRROR_RETRY_AFTER, QUEUE_TICK_WITHIN_MS, SHED_EVERY};
use ringlog_protocol::headers::{EXPIRED, TOO_MANY};
use ringlog_reactor::{boxed, sleep, spawn, timeout, wall_clock_ms, yield_now};
use ringlog_storage::ReadError;

use super::live::LiveQueue;
use super::records::header_of;

/// This many records are checked before other tasks of the core get their turn.
const RECORDS_IN_ONE_TURN: u32 = 256;

/// Starts the task of a queue, if its settings need one and it has none.
pub(super) fn start(queue: &Rc<LiveQueue>) {
    if queue.config().sheds() && !queue.is_shedding.replace(true) {
        spawn(run(Rc::clone(queue))).detach();
    }
}

async fn run(queue: Rc<LiveQueue>) {
    while queue.check_running().is_ok() && queue.config().sheds() {
        let changed = pin!(queue.changed.notified());
        let appended = pin!(queue.records.log().changed());
        // A worker that waits takes the next record, whatever its time to live is.
        let next = if queue.line.is_empty() { queue.shed().await } else { Ok(None) };
        if queue.workers.get() == 0 {
            queue.records.rest();
        }
        match next {
            Ok(None) => _ = select(changed, appended).await,
            Ok(Some(after)) => _ = timeout(after, select(changed, appended)).await,
            Err(_) => sleep(DISK_RETRY_AFTER).await,
        }
        sleep(SHED_EVERY).await;
    }
    queue.is_shedding.set(false);
}

impl LiveQueue {
    /// Sheds the records that are due. Returns when to check again, if the next record can expire.
    #[boxed]
    pub async fn shed(&self) -> Result<Option<Duration>, ReadError> {
        for step in (1..=RECORDS_IN_ONE_TURN).cycle() {
            if step == RECORDS_IN_ONE_TURN {
                yield_now().await;
            }
            if !self.config().sheds() || self.check_running().is_err() {
                break;
            }
            // The source of the mirror decides which records are dead. The records that its workers hold
            // count as waiting here.
            if self.records.log().config().is_imported {
                return Ok(Some(MIRROR_RETRY_AFTER));
            }
            let (head, waiting) =
                self.change(|machine, _| (machine.head(), machine.waiting(self.records.end())));
            let Some(head) = head else {
                let Some(offsets) = self.unscanned() else { break };
                self.scan(offsets.start..offsets.start + 1).await?;
                continue;
            };
            let is_too_long = self.config().most_waiting.is_some_and(|most| waiting > most);
            let reason = match if is_too_long { None } else { self.expiry_ms(head).await? } {
                None if is_too_long => TOO_MANY,
                None => break,
                Some(at) if at <= wall_clock_ms() => EXPIRED,
                Some(at) => {
                    return Ok(Some(Duration::from_millis(
                        at.abs_diff(wall_clock_ms()).min(QUEUE_TICK_WITHIN_MS),
                    )));
                }
            };
            let gets_letter = self.config().dead_letter_topic.is_some();
            if self.change(|machine, _| machine.shed(head, gets_letter)) && gets_letter {
                self.reasons.borrow_mut().insert(head, reason.to_owned());
            }
        }
        Ok(None)
    }

    /// When a record expires, in Unix milliseconds.
    async fn expiry_ms(&self, offset: i64) -> Result<Option<i64>, ReadError> {
        if let Some((_, at)) = self.last_expiry.get().filter(|(known, _)| *known == offset) {
            return Ok(at);
        }
        let Some(batch) = self.records.batches(offset..offset + 1).await?.into_iter().next() else {
            return Ok(None);
        };
        let batch = self.records.indexed(&header_of(&batch), batch).await?;
        let config = self.config();
        let at = batch.records_from(offset).next().and_then(|record| {
            let name = config.ttl_header.as_ref().map(String::as_bytes);
            let own = record.headers.into_iter().filter(|header| Some(header.key) == name).last();
            let own = own.and_then(|header| str::from_utf8(header.value?).ok()?.parse().ok());
            let ttl_ms = own.into_iter().chain(config.ttl_ms).min()?;
            Some(record.timestamp_ms(batch.header()).saturating_add_unsigned(ttl_ms))
        });
        self.last_expiry.set(Some((offset, at)));
        Ok(at)
    }
}
