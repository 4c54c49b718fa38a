//! Fetches that wait until their partitions have more records. They read nothing meanwhile.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use ringlog_broker_base::peers::ConnectionId;
use ringlog_broker_engine::ops::owners::readable;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Task, mailbox, spawn, timeout};
use ringlog_storage::{Partition, PartitionId};

/// What a fetch waits for on one core.
#[derive(Debug)]
pub struct Watch {
    /// Partitions, each with the offset up to which its bytes are counted.
    pub ends: Vec<(PartitionId, i64)>,
    /// The bytes that they must get together.
    pub missing: usize,
    /// Only committed records count.
    pub is_committed: bool,
}

/// The offset after the last record that a client may read.
pub fn readable_end(partition: &Partition, is_committed: bool) -> i64 {
    if is_committed { partition.last_stable_offset() } else { partition.high_watermark() }
}

impl Watch {
    /// Waits until the bytes are there, or a partition cannot be read here any more.
    pub async fn wait(mut self, shard: &Shard) {
        let has_contact = || shard.replicas().is_none_or(|replicas| replicas.has_contact());
        let (had_contact, mut notified) = (has_contact(), Vec::with_capacity(self.ends.len()));
        while has_contact() == had_contact && self.count(shard).is_some() {
            // When all together have the bytes, one of them has its share.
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
            let partition = readable(shard, *id, || true).ok()?;
            let end = Some(readable_end(&partition, self.is_committed)).filter(|end| end >= counted)?;
            let new = partition.bytes_in_memory(std::mem::replace(counted, end), end, self.missing)?;
            self.missing = self.missing.checked_sub(new).filter(|missing| *missing > 0)?;
        }
        Some(())
    }
}

/// The fetches on this core whose client has its socket on another one. A client has at most one of them, so
/// earlier ones do not pile up while the records come from other cores.
#[derive(Default)]
pub struct FetchWaits {
    by_client: RefCell<BTreeMap<ConnectionId, Task<()>>>,
}

impl FetchWaits {
    /// Answers when the watch has ended, if that happens `within` this time. This replaces the earlier watch
    /// of the client.
    pub fn watch(
        &self,
        shard: Rc<Shard>,
        client: ConnectionId,
        watch: Watch,
        (within, done): (Duration, mailbox::Sender<()>),
    ) {
        let watch = spawn(async move {
            if timeout(within, watch.wait(&shard)).await.is_ok() {
                let _ = done.try_send(());
            }
        });
        let mut all = self.by_client.borrow_mut();
        all.retain(|_, watch| !watch.is_finished());
        all.insert(client, watch);
    }
}
