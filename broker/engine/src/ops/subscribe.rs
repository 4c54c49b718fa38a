//! The position of a subscription, which follows the log.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::{FOLLOWER_CHECKED_EVERY, READ_HERE_FOR};
use ringlog_broker_base::net::outbox::{Outbox, Reservation};
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::messages::Position;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Notified, boxed, timeout};
use ringlog_storage::{Partition, ReadBatches, ReadError, Role};

use super::offsets::{Resolved, resolve_here};
use super::partitions::Reader;
use super::read::{ReadFailure, read_for};
use crate::shard::state::Shard;

/// The position of a reader.
pub struct Cursor {
    shard: Rc<Shard>,
    reader: Reader,
    /// The partition of the reader.
    partition: Rc<Partition>,
    /// The role of this node when the reader began.
    role: Role,
    next: i64,
    /// Records of aborted transactions are left out, and the reader waits for open transactions to end.
    is_committed: bool,
}

/// The next batches for a reader.
pub struct Delivery {
    pub batches: Vec<Bytes>,
    /// The size of all batches.
    pub bytes: usize,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// Reserved room in the outbox, until the batches are added.
    _room: Option<Reservation>,
}

impl Cursor {
    /// Starts at a position, and returns the offset it means.
    #[boxed]
    pub async fn open(
        shard: &Rc<Shard>,
        reader: Reader,
        from: Position,
        is_committed: bool,
    ) -> Result<(Cursor, Resolved), ReadFailure> {
        let partition = Rc::clone(reader.partition.log());
        shard.end_known(&partition).await;
        let role = partition.role();
        if role == Role::Follows && !reader.is_near() || reader.must_leave(shard) {
            return Err(ReadFailure::NotLeader);
        }
        // From a later offset, the reader would get only a part of a transaction that is open now.
        let is_stable_end = is_committed && from == Position::End;
        let from = if is_stable_end {
            Position::Offset(partition.last_stable_offset().max(partition.start_offset()))
        } else {
            from
        };
        let resolved = resolve_here(shard, &partition, from).await?;
        let Resolved { offset, start_offset, .. } = resolved;
        // A reader that starts between the high watermark and the log end waits for those records.
        let log_end = partition.log_end();
        if offset < start_offset || offset > log_end {
            return Err(ReadFailure::of(
                shard,
                &partition,
                ReadError::OutOfRange { start: start_offset, end: log_end },
            ));
        }
        let shard = Rc::clone(shard);
        Ok((Cursor { shard, reader, partition, role, next: offset, is_committed }, resolved))
    }

    /// Reads the next batches, about `most` bytes. If there are none, waits for a change and returns `None`;
    /// the caller then checks again how much it may send.
    pub async fn next(&mut self, most: usize, outbox: &Rc<Outbox>) -> Result<Option<Delivery>, ReadFailure> {
        if self.reader.must_leave(&self.shard) {
            return Err(ReadFailure::NotLeader);
        }
        // Created before the read, so that a commit after the read is not missed.
        let changed = self.partition.changed();
        let in_memory = match self.is_committed {
            true => self.partition.try_read_committed_tail(self.next, most),
            false => self.partition.try_read_tail(self.next, most),
        };
        let (mut found, room) = match in_memory {
            Some(read) => (read, None),
            None => {
                reached("subscriber reads from the disk");
                let (partition, wanted) = (&self.reader.partition, (self.next, most));
                let (found, room) =
                    read_for(outbox, &self.shard, partition, wanted, self.is_committed).await?;
                (found, Some(room))
            }
        };
        if found.batches.is_empty() {
            drop(room);
            return self.wait(changed).await.map(|()| None);
        }
        let high_watermark = self.partition.high_watermark();
        self.next = found.next_offset;
        if self.is_committed {
            leave_out_aborted(&self.partition, &mut found);
            if found.batches.is_empty() {
                return Ok(None);
            }
        }
        self.shard.meters().read(self.partition.id().topic, found.bytes);
        if !mutant("subscription-keeps-rights") {
            self.reader.check_again(&self.shard)?;
        }
        Ok(Some(Delivery { batches: found.batches, bytes: found.bytes, high_watermark, _room: room }))
    }

    /// Waits for a change. The reader of a leader that may have been replaced must not wait for long.
    async fn wait(&self, changed: Notified) -> Result<(), ReadFailure> {
        if self.reader.is_near() {
            let _changed_or_elapsed = timeout(FOLLOWER_CHECKED_EVERY, changed).await;
            return Ok(());
        }
        let replicas = self.shard.replicas();
        let may_be_replaced = || replicas.is_some_and(|replicas| replicas.may_be_replaced(&self.partition));
        let is_over = match may_be_replaced() {
            true => timeout(READ_HERE_FOR, changed).await.is_err(),
            false => {
                changed.await;
                true
            }
        };
        if self.partition.role() != self.role || is_over && may_be_replaced() {
            reached("subscription ended with the leadership");
            return Err(ReadFailure::NotLeader);
        }
        Ok(())
    }
}

/// Removes the records of aborted transactions. Markers stay, so that the reader learns how far it has read.
fn leave_out_aborted(partition: &Partition, read: &mut ReadBatches) {
    let Some(Ok(first)) = read.batches.first().map(|batch| BatchHeader::parse(batch)) else { return };
    let aborted = partition.aborted_in(first.base_offset, read);
    if aborted.is_empty() {
        return;
    }
    let is_aborted = |header: BatchHeader| aborted.iter().any(|one| one.has(&header));
    read.batches.retain(|batch| !BatchHeader::parse(batch).is_ok_and(is_aborted));
    read.bytes = read.batches.iter().map(Bytes::len).sum();
}
