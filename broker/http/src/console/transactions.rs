//! Finds out which of the shown records a reader of committed records does not get.
//!
//! A record does not name its transaction, so its offset is read once more, as such a reader. That is done
//! only for the records of a page, and costs a search nothing for the records that it passes. Tested by
//! `records_of_aborted_and_open_transactions_are_marked`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use ringlog_broker_base::limits::CONSOLE_ANSWER_WITHIN;
use ringlog_client::{Client, Position};
use ringlog_reactor::cold::ColdCollect;
use tokio::time::{Instant, timeout_at};

const READ_AT_ONCE: usize = 16;
/// The prefetch is small, because often only one batch is needed.
const PREFETCH_BYTES: usize = 16 << 10;

/// Why a record is not known as committed.
#[derive(Clone, Copy)]
pub enum Mark {
    Aborted,
    /// The record is at or after the first record of a transaction that is open.
    Pending,
    /// The leader has not answered in time. It also sends nothing if only aborted records are left before an
    /// open transaction.
    Unchecked,
}

impl Mark {
    /// The mark's label, and its explanation.
    pub fn label(self) -> (&'static str, &'static str) {
        match self {
            Mark::Aborted => ("aborted", "Its transaction was aborted. Readers of committed records skip it"),
            Mark::Pending => {
                ("pending", "Its transaction or an earlier one is open. Readers of committed records wait")
            }
            Mark::Unchecked => ("unchecked", "It is not known now whether it is of an aborted transaction"),
        }
    }
}

/// The marks of those records that have one, by partition and offset.
pub async fn marks(client: &Client, topic: &str, records: Vec<(u32, i64)>) -> BTreeMap<(u32, i64), Mark> {
    let deadline = Instant::now() + CONSOLE_ANSWER_WITHIN;
    let mut by_partition = BTreeMap::<_, BTreeSet<_>>::new();
    for (partition, offset) in records {
        by_partition.entry(partition).or_default().insert(offset);
    }
    let of_partition = |(partition, offsets): (u32, BTreeSet<i64>)| async move {
        let mut marks: BTreeMap<_, _> =
            offsets.into_iter().map(|offset| (offset, Mark::Unchecked)).collect_cold();
        let _is_complete = timeout_at(deadline, check(client, topic, partition, &mut marks)).await;
        Vec::from_iter(marks.into_iter().map(|(offset, mark)| ((partition, offset), mark)))
    };
    let checks = Vec::from_iter(by_partition.into_iter().map(of_partition));
    stream::iter(checks).buffer_unordered(READ_AT_ONCE).concat().await.into_iter().collect_cold()
}

/// Gives the offsets their marks, and removes those of committed records. `None`: not all are checked.
async fn check(client: &Client, topic: &str, partition: u32, marks: &mut BTreeMap<i64, Mark>) -> Option<()> {
    let consumer = client.consumer(topic).partitions([partition]).read_committed().from(Position::End);
    let mut consumer = consumer.prefetch_bytes(PREFETCH_BYTES).build().await.ok()?;
    let stable_end = consumer.position(partition)?;
    marks.range_mut(stable_end..).for_each(|(_, mark)| *mark = Mark::Pending);
    let mut batch = -1..-1;
    for offset in Vec::from_iter(marks.range(..stable_end).map(|(offset, _)| *offset)) {
        if offset > batch.end {
            consumer.seek(partition, Position::Offset(offset)).await.ok()?;
        }
        while offset >= batch.end {
            let next = consumer.batches().next().await?.ok()?;
            batch = next.base_offset..next.next_offset;
        }
        match batch.contains(&offset) {
            true => marks.remove(&offset),
            false => marks.insert(offset, Mark::Aborted),
        };
    }
    Some(())
}
