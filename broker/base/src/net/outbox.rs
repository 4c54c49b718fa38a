//! The frames that wait to be sent to one client, in order. One task takes them out.
//!
//! Invariants:
//! - Frames are sent in the order in which they were added.
//! - The size is bounded. Before a reply is made, [`Outbox::is_full`] is checked; if it is true,
//!   [`Outbox::wait_for_room`] waits. Only one reply may exceed the limit.
//! - Small frames share one buffer, so that many replies cost one allocation and one slice.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::mem;
use std::ops::RangeInclusive;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::Notify;

use crate::limits::{MAX_SEND_SLICES, OUTBOX_BYTES, SEND_BYTES};
use crate::net::holder::Holder;
use crate::net::reply_budget::ReplyPermit;

/// The first buffer for small frames is short, because most connections are idle.
const SMALL_BUFFER_BYTES: RangeInclusive<usize> = 256..=4096;
/// A slice of log memory keeps its whole chunk in memory. So smaller slices are copied if they have to wait.
/// A slow reader then costs only its own bytes, and a fast reader costs no copy.
const COPIED_BYTES: usize = 16 << 10;
/// The size of a buffer for copied slices. It is larger if more bytes wait.
const COPY_BUFFER_BYTES: RangeInclusive<usize> = COPIED_BYTES..=64 << 10;

/// The frames that wait to be sent to one client, in order.
#[derive(Default)]
pub struct Outbox {
    pieces: RefCell<VecDeque<Bytes>>,
    small: RefCell<BytesMut>,
    /// Bytes that were added or reserved, and are not sent.
    bytes: Cell<usize>,
    /// Bytes that were taken out and are not sent.
    in_flight: Cell<usize>,
    /// All bytes ever added, and all bytes ever sent.
    total_queued: Cell<u64>,
    total_sent: Cell<u64>,
    /// Memory permits of long replies. Each is freed when `total_sent` reaches its number.
    long: RefCell<VecDeque<(u64, ReplyPermit)>>,
    /// The most bytes of one send, if that is not [`SEND_BYTES`].
    send_bytes: Cell<Option<usize>>,
    closed: Cell<bool>,
    arrived: Notify,
    /// Notified when bytes were sent or the outbox was closed.
    room: Notify,
}

impl Holder for Outbox {
    fn disconnect(&self) {
        if !self.is_closed() {
            tracing::warn!(
                "a client was disconnected: it did not read its replies while others waited for memory"
            );
            self.close();
        }
    }
}

impl Outbox {
    /// Adds a small frame, which `encode` writes.
    #[inline]
    pub fn push_small(&self, encode: impl FnOnce(&mut BytesMut)) {
        if self.closed.get() {
            return;
        }
        let mut small = self.small.borrow_mut();
        if small.capacity() == small.len() {
            small.reserve(
                (2 * self.bytes.get()).clamp(*SMALL_BUFFER_BYTES.start(), *SMALL_BUFFER_BYTES.end()),
            );
        }
        let before = small.len();
        encode(&mut small);
        self.count_in(small.len() - before);
        drop(small);
        self.arrived.notify_all();
    }

    /// Adds slices of a frame, or whole frames. The header of a frame is added before its slices.
    #[inline]
    pub fn push_pieces(&self, pieces: impl IntoIterator<Item = Bytes>) {
        if self.closed.get() {
            return;
        }
        let waits = self.in_flight.get() > 0;
        for piece in pieces {
            self.count_in(piece.len());
            if waits && piece.len() < COPIED_BYTES {
                self.push_copy(&piece);
                continue;
            }
            self.seal_small();
            self.pieces.borrow_mut().push_back(piece);
        }
        self.arrived.notify_all();
    }

    /// Copies bytes into the buffer of small frames. A full buffer is replaced, since growing would copy.
    fn push_copy(&self, bytes: &[u8]) {
        let mut small = self.small.borrow_mut();
        let (fitting, rest) = bytes.split_at(bytes.len().min(small.capacity() - small.len()));
        small.extend_from_slice(fitting);
        if rest.is_empty() {
            return;
        }
        let size = self.bytes.get().clamp(*COPY_BUFFER_BYTES.start(), *COPY_BUFFER_BYTES.end());
        let full = mem::replace(&mut *small, BytesMut::with_capacity(size));
        if !full.is_empty() {
            self.pieces.borrow_mut().push_back(full.freeze());
        }
        small.extend_from_slice(rest);
    }

    #[inline]
    fn count_in(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
        self.total_queued.set(self.total_queued.get() + bytes as u64);
    }

    /// Adds a long reply. Its permit is freed when the reply is sent.
    pub fn push_long(&self, frame: Bytes, mut permit: ReplyPermit) {
        permit.shrink(frame.len());
        self.push_pieces([frame]);
        self.check();
        if !self.closed.get() {
            self.long.borrow_mut().push_back((self.total_queued.get(), permit));
        }
    }

    /// Waits for room and reserves it for data that is still to be read. Without this, several reads from
    /// disk could fill the same room.
    pub async fn reserve(self: &Rc<Self>, bytes: usize) -> Reservation {
        self.wait_for_room().await;
        self.check();
        self.bytes.set(self.bytes.get() + bytes);
        Reservation { outbox: self.clone(), bytes }
    }

    /// Limits the bytes of each send from now on. Other clients of the core are served between two sends.
    pub fn set_send_bytes(&self, most: usize) {
        assert!((1..=SEND_BYTES).contains(&most), "a send makes progress, within the time for it");
        self.send_bytes.set(Some(most));
    }

    /// Checks the counters. It is not called for each reply.
    fn check(&self) {
        assert!(self.in_flight.get() <= self.bytes.get(), "bytes in flight are a part of the counted ones");
        assert!(self.total_sent.get() <= self.total_queued.get(), "only queued bytes are sent");
    }

    /// Whether the limit is reached.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.bytes.get() >= OUTBOX_BYTES
    }

    /// Waits until the limit is no longer reached.
    pub async fn wait_for_room(&self) {
        while self.is_full() && !self.closed.get() {
            self.room.notified().await;
        }
    }

    /// Waits for output, and moves at most one gather send of it into `taken`, which is empty. False if the
    /// outbox is closed.
    pub fn take(&self, taken: &mut Vec<Bytes>) -> impl Future<Output = bool> {
        self.take_with(Outbox::take_now, taken)
    }

    /// Waits for output, and moves all of it into `taken`, which is empty. False if the outbox is closed.
    /// These are always complete frames, because no task waits while it adds a frame. So frames of other
    /// cores can follow them.
    pub fn take_frames(&self, taken: &mut Vec<Bytes>) -> impl Future<Output = bool> {
        self.take_with(Outbox::take_frames_now, taken)
    }

    async fn take_with(&self, take: impl Fn(&Outbox, &mut Vec<Bytes>), taken: &mut Vec<Bytes>) -> bool {
        while !self.closed.get() {
            let arrived = self.arrived.notified();
            take(self, taken);
            if !taken.is_empty() {
                return true;
            }
            arrived.await;
        }
        false
    }

    fn take_frames_now(&self, taken: &mut Vec<Bytes>) {
        self.seal_small();
        taken.extend(self.pieces.borrow_mut().drain(..));
        let bytes: usize = taken.iter().map(Bytes::len).sum();
        self.in_flight.set(self.in_flight.get() + bytes);
    }

    /// Moves at most one gather send of output into `taken`, which is empty.
    #[inline]
    fn take_now(&self, taken: &mut Vec<Bytes>) {
        debug_assert!(taken.is_empty(), "what was taken before was sent");
        self.seal_small();
        let mut queue = self.pieces.borrow_mut();
        let (mut bytes, most) = (0, self.send_bytes.get().unwrap_or(SEND_BYTES));
        while taken.len() < MAX_SEND_SLICES && bytes < most {
            let Some(mut piece) = queue.pop_front() else { break };
            if bytes + piece.len() > most {
                queue.push_front(piece.split_off(most - bytes));
            }
            bytes += piece.len();
            taken.push(piece);
        }
        self.in_flight.set(self.in_flight.get() + bytes);
    }

    /// Records that these bytes were sent, which frees their room.
    #[inline]
    pub fn sent(&self, bytes: usize) {
        debug_assert!(bytes <= self.in_flight.get(), "only bytes that were taken out can be sent");
        self.in_flight.set(self.in_flight.get() - bytes);
        self.total_sent.set(self.total_sent.get() + bytes as u64);
        while self.long.borrow_mut().pop_front_if(|(end, _)| *end <= self.total_sent.get()).is_some() {}
        self.release(bytes);
    }

    #[inline]
    fn release(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes);
        self.room.notify_all();
    }

    /// Waits until all output is sent, or the outbox is closed.
    pub async fn drained(&self) {
        while self.bytes.get() > 0 && !self.closed.get() {
            self.room.notified().await;
        }
    }

    /// Drops the output, and ignores later frames.
    pub fn close(&self) {
        self.closed.set(true);
        self.pieces.borrow_mut().clear();
        self.small.borrow_mut().clear();
        self.long.borrow_mut().clear();
        self.arrived.notify_all();
        self.room.notify_all();
    }

    /// Whether [`Outbox::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.closed.get()
    }

    #[inline]
    fn seal_small(&self) {
        let mut small = self.small.borrow_mut();
        if !small.is_empty() {
            let frames = small.split().freeze();
            self.pieces.borrow_mut().push_back(frames);
        }
    }
}

/// Reserved room in an outbox; dropping it frees the room.
pub struct Reservation {
    outbox: Rc<Outbox>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.outbox.release(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(outbox: &Outbox) -> Vec<Bytes> {
        let mut taken = Vec::new();
        outbox.take_now(&mut taken);
        taken
    }

    #[test]
    fn pieces_leave_in_the_order_they_came() {
        let outbox = Outbox::default();
        outbox.push_small(|to| to.extend_from_slice(b"ab"));
        outbox.push_small(|to| to.extend_from_slice(b"c"));
        outbox.push_pieces([Bytes::from_static(b"de"), Bytes::from_static(b"f")]);
        outbox.push_small(|to| to.extend_from_slice(b"g"));
        assert_eq!(take(&outbox).concat(), b"abcdefg");
        outbox.sent(7);
        assert_eq!(outbox.bytes.get(), 0);
    }

    #[test]
    fn it_is_full_until_bytes_have_left() {
        let outbox = Outbox::default();
        outbox.push_pieces([Bytes::from(vec![0; OUTBOX_BYTES])]);
        assert!(outbox.is_full());
        let taken: usize = take(&outbox).iter().map(Bytes::len).sum();
        assert_eq!(taken, SEND_BYTES);
        assert!(outbox.is_full(), "taken is not sent");
        outbox.sent(taken);
        assert!(!outbox.is_full());
    }

    #[test]
    fn frames_for_another_core_are_taken_whole() {
        let outbox = Outbox::default();
        outbox.push_small(|to| to.extend_from_slice(b"head"));
        outbox.push_pieces([Bytes::from(vec![0; SEND_BYTES]), Bytes::from(vec![1; SEND_BYTES])]);
        let mut taken = Vec::new();
        outbox.take_frames_now(&mut taken);
        let bytes: usize = taken.iter().map(Bytes::len).sum();
        assert_eq!(bytes, 4 + 2 * SEND_BYTES, "else frames of others get into the middle of this one");
        outbox.sent(bytes);
        assert_eq!(outbox.bytes.get(), 0);
    }

    #[test]
    fn what_has_to_wait_does_not_keep_its_chunk_alive() {
        let chunk = Bytes::from(vec![7; 1 << 20]);
        let outbox = Outbox::default();
        outbox.push_pieces([chunk.slice(..100)]);
        let first = take(&outbox);
        assert_eq!(first[0].as_ptr(), chunk.as_ptr(), "a reader that keeps up costs no copy");
        outbox.push_pieces([chunk.slice(100..200), chunk.slice(200..300)]);
        drop(first);
        assert!(chunk.is_unique(), "what waits behind it is a copy");
        outbox.sent(100);
        assert_eq!(take(&outbox).concat(), vec![7; 200]);
    }

    #[test]
    fn a_copy_that_waits_is_not_moved_by_later_ones() {
        let outbox = Outbox::default();
        outbox.push_small(|to| to.extend_from_slice(b"in flight"));
        take(&outbox);
        let slices: Vec<_> = (0..50).map(|byte| Bytes::from(vec![byte; 11_000])).collect();
        outbox.push_pieces(slices.clone());
        let mut taken = Vec::new();
        outbox.take_frames_now(&mut taken);
        assert_eq!(taken.concat(), slices.concat());
        assert!(taken.iter().all(|buffer| buffer.len() <= *COPY_BUFFER_BYTES.end()), "no buffer has grown");
    }

    #[test]
    fn reserved_room_is_not_given_twice() {
        let outbox = Rc::new(Outbox::default());
        ringlog_reactor_sim::Simulation::new(1).run(async {
            let first = outbox.reserve(OUTBOX_BYTES).await;
            assert!(outbox.is_full());
            let waiting = outbox.clone();
            let second = ringlog_reactor::spawn(async move { waiting.reserve(1).await });
            ringlog_reactor::yield_now().await;
            assert!(!second.is_finished());
            drop(first);
            drop(second.await);
            assert!(!outbox.is_full());
        });
    }
}
