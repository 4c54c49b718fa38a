//! Waits until partitions have more records, and reads nothing meanwhile.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};

use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::reached;
use ringlog_storage::PartitionId;

use super::owners::readable;
use super::partitions::readable_end;
use crate::shard::state::Shard;

/// What a fetch waits for on one core.
#[derive(Debug)]
pub struct Watch {
    /// Partitions, each with the offset up to which its bytes are counted.
    pub ends: Vec<(PartitionId, i64)>,
    /// The bytes that these partitions must still get in total.
    pub missing: usize,
    /// Only committed records count.
    pub is_committed: bool,
    /// The client names its rack, so it may read at a follower.
    pub has_rack: bool,
}

impl Watch {
    /// Waits until enough bytes have arrived, or a partition cannot be read here any more.
    pub async fn wait(mut self, shard: &Shard) {
        let (had_contact, mut notified) = (shard.has_contact(), Vec::with_capacity(self.ends.len()));
        while shard.has_contact() == had_contact && self.count(shard).is_some() {
            // When the partitions have enough bytes in total, at least one of them has its equal share.
            let share = self.missing.div_ceil(self.ends.len().max(1));
            let grown =
                |(id, end): &(PartitionId, i64)| Some(shard.store().partition(*id)?.grown(*end, share));
            notified.extend(self.ends.iter().filter_map(grown));
            let mut is_ready =
                |cx: &mut Context<'_>| notified.iter_mut().any(|one| pin!(one).poll(cx).is_ready());
            poll_fn(|cx| if is_ready(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
            reached("waiting fetch woken");
            notified.clear();
        }
    }

    /// Counts the new bytes. `None`: the fetch must read again.
    fn count(&mut self, shard: &Shard) -> Option<()> {
        for (id, counted) in &mut self.ends {
            let followed = self.has_rack.then(|| shard.replicas()?.followed(*id)).flatten();
            let partition = followed.map(|(log, _)| log).or_else(|| readable(shard, *id, || true).ok())?;
            let end = Some(readable_end(&partition, self.is_committed)).filter(|end| end >= counted)?;
            let new = partition.bytes_in_memory(std::mem::replace(counted, end), end, self.missing)?;
            self.missing = self.missing.checked_sub(new).filter(|missing| *missing > 0)?;
        }
        Some(())
    }
}
