//! Fetches that wait until their partitions have more records.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use ringlog_reactor::{Notified, Task, mailbox, spawn, timeout};
use ringlog_storage::PartitionId;

use crate::ops::owners::readable;
use crate::peers::ConnectionId;
use crate::shard::state::Shard;

/// The fetches on this core whose client has its socket on another one. A client has at most one of them, so
/// earlier ones do not pile up while the records come from other cores.
#[derive(Default)]
pub struct FetchWaits {
    by_client: RefCell<BTreeMap<ConnectionId, Task<()>>>,
}

impl FetchWaits {
    /// Answers when one of these partitions has another high watermark than the known one. `within` says how
    /// long to watch. This replaces the earlier watch of the client.
    pub fn watch(
        &self,
        shard: Rc<Shard>,
        client: ConnectionId,
        known: Vec<(PartitionId, i64)>,
        (within, done): (Duration, mailbox::Sender<()>),
    ) {
        let watch = spawn(async move {
            if timeout(within, changed(&shard, &known)).await.is_ok() {
                let _ = done.try_send(());
            }
        });
        let mut all = self.by_client.borrow_mut();
        all.retain(|_, watch| !watch.is_finished());
        all.insert(client, watch);
    }
}

/// Waits until one of these partitions has another high watermark than the known one, or cannot be read here
/// any more.
pub async fn changed(shard: &Shard, known: &[(PartitionId, i64)]) {
    let has_contact = || shard.replicas().is_none_or(|replicas| replicas.has_contact());
    let had_contact = has_contact();
    while has_contact() == had_contact {
        let mut notified = Vec::with_capacity(known.len());
        for (id, high_watermark) in known {
            match readable(shard, *id, || true) {
                Ok(partition) if partition.high_watermark() == *high_watermark => {
                    notified.push(partition.changed());
                }
                _ => return,
            }
        }
        any(notified).await;
    }
}

async fn any(mut notified: Vec<Notified>) {
    poll_fn(|cx| match notified.iter_mut().any(|one| pin!(one).poll(cx).is_ready()) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
    .await;
}
