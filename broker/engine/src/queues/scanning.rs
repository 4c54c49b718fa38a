//! Feeds the records of the log to the queue's state machine: when a worker wants some, and after a start.

use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::select;
use ringlog_queue::Found;
use ringlog_reactor::yield_now;
use ringlog_storage::ReadError;

use super::live::LiveQueue;
use super::records::{Scanned, header_of};

/// Reads the records that have a stored state, without waiting for a worker. Only then are dead letters
/// stored, and delayed records counted.
pub(super) async fn catch_up(queue: Rc<LiveQueue>) {
    while queue.check_running().is_ok() && queue.machine().has_unread_states() {
        let changes = (queue.changed.notified(), queue.records.log().changed());
        match queue.unscanned() {
            // Ignores a read error: the workers get it when they read.
            Some(offsets) if queue.scan(offsets.clone()).await.is_err() => break,
            Some(_) => yield_now().await,
            None if queue.machine().has_unread_states() => _ = select(pin!(changes.0), pin!(changes.1)).await,
            None => {}
        }
    }
    queue.records.rest();
}

impl LiveQueue {
    /// The offsets that the state machine wants to scan next, if the log has some.
    pub fn unscanned(&self) -> Option<Range<i64>> {
        let from = self.change(|machine, _| machine.wanted())?;
        Some(from..self.records.end()).filter(|offsets| !offsets.is_empty())
    }

    /// Feeds the first batches with these offsets to the state machine.
    pub async fn scan(&self, offsets: Range<i64>) -> Result<(), ReadError> {
        let (records, mut from) = (&self.records, offsets.start);
        let (batches, aborted) = match records.batches_and_aborted(offsets.clone()).await {
            Err(_) if from < records.log().start_offset() => return Ok(()),
            read => read?,
        };
        for batch in batches {
            let header = header_of(&batch);
            let scanned = records.scan(&header, batch, &aborted).await?;
            // If the window became full within the previous batch, this batch would skip its rest.
            let wanted = self.change(|machine, _| machine.wanted());
            let Some(wanted) = wanted.filter(|wanted| *wanted >= from && from < offsets.end) else { break };
            let covered = from..header.next_offset();
            from = covered.end;
            self.change_and_wake(|machine, _| match &scanned {
                Scanned::Nothing => machine.scan(covered, []),
                Scanned::Full => {
                    let all = wanted.max(header.base_offset)..from;
                    machine.scan(covered, all.map(|offset| Found { offset, key: None }));
                }
                Scanned::Indexed(batch) => machine.scan(covered, records.found(batch, wanted)),
            });
        }
        Ok(())
    }
}
