//! Writes the share of a shard for a restore point: its journals, and then its rows.
//!
//! Invariant: a row names only offsets that the store has confirmed. Tested by
//! `each_exact_point_restores_whole_transactions_and_the_offsets_of_their_groups`.

use std::ops::Range;
use std::rc::Rc;

use ringlog_broker_base::limits::MAX_JOURNALED_BYTES;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::producer_ids::is_named;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::random_u64;
use ringlog_remote::bucket::Error;
use ringlog_remote::journals::JournalWriter;
use ringlog_remote::names;
use ringlog_remote::point::{Blob, LogRow, Row, Share};
use ringlog_storage::Partition;

use super::registry::{Leadership, Link, durable_end};
use super::uploads::read_block;

/// A log at the moment of a point.
pub struct NotedLog {
    leadership: Rc<Leadership>,
    /// The offsets in the journals of earlier points.
    journaled: Range<i64>,
}

/// A partition at the moment of a point: its row, and the logs in it.
pub type Noted = (Row, Vec<NotedLog>);

/// Notes the end of a log that is prepared. The returned flag is false if the row cannot reach that end.
pub fn note(link: &Link, log: &Rc<Partition>, number: u64) -> (LogRow, NotedLog, bool) {
    let leadership = link.leadership(log);
    let part = log.remote_part().expect("it is prepared").clone();
    // The segments may end before the journals begin: a copy that was switched off and on has none.
    let known = leadership.journaled.borrow().clone().filter(|(_, offsets)| {
        offsets.contains(&part.end) || mutant("gap-before-journals") && offsets.end > part.end
    });
    let (first_point, journaled) = known.unwrap_or((number, part.end..part.end));
    let journaled_end = journaled.end;
    let is_paused = log.config().is_copy_paused;
    // A large backlog is left out of the journal, or it would be uploaded twice.
    let is_backlog = log.bytes_from(journaled_end).0 > MAX_JOURNALED_BYTES;
    let end = if is_paused || is_backlog {
        journaled_end
    } else {
        durable_end(&link.shard, log).max(journaled_end)
    };
    let is_known =
        link.shard.replicas().is_none_or(|all| all.knows_the_end(log) && all.has_compared_logs(log));
    let producers = Blob(log.encode_producers(part.end, is_named));
    let row = LogRow { part, end, first_point, writer: leadership.writer, producers };
    (
        row,
        NotedLog { leadership, journaled },
        is_paused || is_known && !is_backlog && log.copyable_end().is_none(),
    )
}

/// While it exists, this value counts in [`Link::journals_in_progress`].
pub struct InProgress(Rc<Link>);

impl InProgress {
    pub fn new(link: &Rc<Link>) -> InProgress {
        link.journals_in_progress.update(|count| count + 1);
        InProgress(Rc::clone(link))
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.0.journals_in_progress.update(|count| count - 1);
        self.0.journal_written.notify_all();
    }
}

/// Writes the journals, and then the share with the rows of these partitions. Returns its name.
pub async fn write(
    reading: InProgress,
    number: u64,
    noted: Vec<Noted>,
    mut share: Share,
) -> Result<String, Error> {
    let link = Rc::clone(&reading.0);
    let shard = random_u64();
    link.check_lately().await?;
    let mut journal = JournalWriter::new(&link.objects, link.home(), number, shard);
    let mut turn = Turn::default();
    let mut journaled = Vec::new();
    for (row, logs) in noted {
        if add(&link, &mut journal, &row, &logs).await? {
            for (log, (_, of_row)) in logs.into_iter().zip(row.logs()) {
                journaled.push((log.leadership, (of_row.first_point, log.journaled.start..of_row.end)));
            }
            share.rows.push(row);
        }
        turn.step().await;
    }
    drop(reading);
    let flushed = journal.flush().await;
    if !mutant("point-before-journal") {
        flushed?;
    }
    for (leadership, offsets) in journaled {
        leadership.journaled.replace(Some(offsets));
    }
    // After a crash, no replica must go back to a start or a branch that the collector has given up.
    link.shard.store().store_remote_parts().await.map_err(|error| Error::Unavailable(error.to_string()))?;
    let name = names::share(link.home(), number, shard);
    share.write(&link.objects, name.clone()).await.map(|()| name)
}

/// Adds the new records of a partition. Returns false if this node cannot read them any more.
async fn add(link: &Link, journal: &mut JournalWriter, row: &Row, logs: &[NotedLog]) -> Result<bool, Error> {
    for ((id, of_row), NotedLog { leadership, journaled }) in row.logs().zip(logs) {
        let mut next = journaled.end;
        while next < of_row.end {
            let read = read_block(link, &leadership.log, next..of_row.end).await;
            let Some((batches, end)) = read.ok().filter(|_| leadership.is_current(&link.shard)) else {
                return Ok(false);
            };
            journal.add(id, leadership.writer, batches).await?;
            next = end;
        }
    }
    Ok(true)
}
