//! Compares this node's metadata log with its leader's by content, once after the start.
//!
//! Logs are otherwise compared by epochs. But a majority that was started with snapshots of its disks has
//! forgotten elections, and gives the same epochs again: those of the quorum, and through its entries those
//! of the partitions. A node that remembers the first ones would take different records for equal.
//!
//! Invariant: a node appends nothing to its metadata log before this check. Otherwise its next start would
//! compare the new entries. Tested by `a_node_does_not_join_a_majority_that_has_given_its_epochs_again`.

use std::rc::Rc;

use ringlog_broker_base::limits::{CHECKSUM_WITHIN, DISK_RETRY_AFTER};
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{now, spawn};
use ringlog_replication::notice::Notice;
use ringlog_replication::quorum::voter::Offset;
use ringlog_storage::Partition;

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::role::Replica;
use super::session::Session;

impl Replicas {
    /// Asks the leader for the checksum of the last entry that is committed here, and attaches if it is equal
    /// or unknown.
    pub(super) fn check_history(self: &Rc<Self>, replica: &Rc<Replica>, session: &Rc<Session>) {
        replica.is_shortening.set(true);
        let this = Rc::clone(self);
        let replica = Rc::clone(replica);
        let session = Rc::clone(session);
        spawn(async move {
            let last = replica.partition.high_watermark() - 1;
            let is_same = match checksum(&replica.partition, last).await {
                None => Some(true),
                Some(own) => {
                    this.ask_checksum(&session, last).await.map(|theirs| theirs.is_none_or(|crc| crc == own))
                }
            };
            replica.is_shortening.set(false);
            this.watchlist.watch(&replica);
            if is_same == Some(false) && !mutant("history-not-compared") {
                replica.detach(now() + DISK_RETRY_AFTER);
                return this.diverge(&replica, last);
            }
            this.has_checked_history.set(is_same.is_some());
            this.attach(&replica);
        })
        .detach();
    }

    /// Asks the leader for a checksum. `None`: the session is lost. `Some(None)`: the leader has removed the
    /// entry, or is of an earlier release.
    async fn ask_checksum(&self, session: &Rc<Session>, offset: Offset) -> Option<Option<u32>> {
        let deadline = now() + CHECKSUM_WITHIN;
        match self.requests.ask(session, Request::Checksum(offset), deadline, &|| false).await {
            Some(Response::Checksum(crc)) => Some(crc),
            _ => session.is_alive().then_some(None),
        }
    }

    /// Sends the checksum of the batch with an entry of the metadata log.
    pub(super) fn send_checksum(&self, session: &Rc<Session>, number: u64, offset: Offset) {
        let Some(log) = self.store.partition(METADATA_PARTITION) else { return };
        let session = Rc::clone(session);
        spawn(async move { session.notify(&Notice::Checksum { number, crc: checksum(&log, offset).await }) })
            .detach();
    }
}

/// The CRC of the batch with this offset. The CRC covers the timestamps too.
async fn checksum(log: &Partition, offset: Offset) -> Option<u32> {
    if !(log.start_offset()..log.log_end()).contains(&offset) {
        return None;
    }
    let read = log.read_for_replica(offset, 1).await.ok()?;
    Some(BatchHeader::parse(read.batches.first()?).ok()?.crc)
}
