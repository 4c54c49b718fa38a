//! One end of a simulated connection.
//!
//! Invariant: data, the end of the stream, and a reset arrive in the order in which they were sent.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::os::fd::RawFd;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::simulated::KEEPALIVE;

use crate::disk::Errno;
use crate::host::ProcessId;

/// How long TCP retransmits unacknowledged data: 15 times, the default of Linux's `tcp_retries2`.
const RETRANSMIT_NANOS: u64 = 924_600_000_000;
/// Keep-alive: the silence before the first probe, the time between two probes, and the silence after which
/// the connection ends.
const PROBE_IDLE_NANOS: u64 = seconds(KEEPALIVE.idle_s);
const PROBE_INTERVAL_NANOS: u64 = seconds(KEEPALIVE.interval_s);
const SILENCE_NANOS: u64 = seconds(KEEPALIVE.idle_s + KEEPALIVE.interval_s * KEEPALIVE.probes);

const fn seconds(seconds: i32) -> u64 {
    seconds as u64 * 1_000_000_000
}

/// The data of one packet of Ethernet, in bytes.
const SEGMENT_BYTES: usize = 1448;

/// The arrival time of data that is held back until a cut or a bottleneck is undone.
pub(super) const HELD: u64 = u64::MAX;

pub(super) struct Stream {
    pub(super) owner: ProcessId,
    /// The host at the other end.
    pub(super) far: u32,
    pub(super) peer: SocketAddr,
    pub(super) other: RawFd,
    /// Packets on their way to this end. They arrive in this order.
    transit: VecDeque<Packet>,
    inbox: Inbox,
    /// Bytes in `transit` and `inbox`.
    unread: usize,
    /// No more data will arrive.
    pub(super) ended: bool,
    /// No more data may be sent.
    pub(super) closed: bool,
    /// The connection is lost. Operations get this error after all received data was read.
    pub(super) failed: Option<Errno>,
    /// Bytes that were sent to an end that does not exist any more.
    pub(super) wasted: usize,
    /// The host of the other end has lost its power.
    pub(super) is_forgotten: bool,
    /// A packet to this end is too large for the link, so nothing after it arrives.
    pub(super) is_stalled: bool,
    /// When this end last received something from the other end, or an acknowledgement, in nanoseconds.
    heard: u64,
    /// Since when the two ends cannot reach each other.
    silent_since: Option<u64>,
    /// When the first data was sent during the silence.
    pub(super) unacknowledged_since: Option<u64>,
}

/// A packet in transit, and its arrival time in nanoseconds.
struct Packet {
    arrival: u64,
    load: Load,
}

pub(super) enum Load {
    Bytes(Bytes),
    End,
    Reset,
}

impl Load {
    fn len(&self) -> usize {
        match self {
            Load::Bytes(bytes) => bytes.len(),
            Load::End | Load::Reset => 0,
        }
    }
}

/// The result of a receive.
pub(super) enum Received {
    /// An empty value is the end of the stream.
    Bytes(Bytes),
    /// Data arrives at this time.
    NotBefore(u64),
    Nothing,
    Failed(Errno),
}

impl Stream {
    pub(super) fn new(owner: ProcessId, far: u32, peer: SocketAddr, other: RawFd, now: u64) -> Stream {
        Stream {
            owner,
            far,
            peer,
            other,
            transit: VecDeque::new(),
            inbox: Inbox::default(),
            unread: 0,
            ended: false,
            closed: false,
            failed: None,
            wasted: 0,
            is_forgotten: false,
            is_stalled: false,
            heard: now,
            silent_since: None,
            unacknowledged_since: None,
        }
    }

    /// Bytes that were sent to this end and not read yet.
    pub(super) fn unread(&self) -> usize {
        self.unread
    }

    /// Queues a packet for this end, after all packets that are already in transit.
    pub(super) fn post(&mut self, load: Load, arrival: u64, now: u64) {
        self.unread += load.len();
        let arrival = if self.is_stalled { HELD } else { arrival };
        let arrival = self.transit.back().map_or(arrival, |last| last.arrival.max(arrival));
        if arrival <= now {
            // Earlier packets may have arrived and still be in `transit`.
            self.arrive(now);
            assert!(self.transit.is_empty(), "no packet overtakes an earlier one");
            self.heard = now;
            self.take_in(load);
        } else {
            self.transit.push_back(Packet { arrival, load });
        }
    }

    /// Adds data in packets that arrive one after the other, with `rate` bytes a second.
    pub(super) fn post_at_rate(&mut self, mut bytes: Bytes, rate: NonZeroU64, earliest: u64, now: u64) {
        while !bytes.is_empty() {
            let packet = bytes.split_to(bytes.len().min(SEGMENT_BYTES));
            let free_at = self.transit.back().map_or(earliest, |last| last.arrival.max(earliest));
            let arrival = free_at.saturating_add(packet.len() as u64 * seconds(1) / rate);
            self.post(Load::Bytes(packet), arrival, now);
        }
    }

    /// Removes the bottleneck of the link to this end. Data that has waited arrives at `arrival`, unless the
    /// link is cut.
    pub(super) fn leave_bottleneck(&mut self, arrival: u64, is_cut: bool) {
        self.is_stalled = false;
        for packet in self.transit.iter_mut().filter(|packet| packet.arrival != HELD || !is_cut) {
            packet.arrival = packet.arrival.min(arrival);
        }
    }

    /// Takes all packets that have arrived by now.
    pub(super) fn arrive(&mut self, now: u64) {
        while self.transit.front().is_some_and(|packet| packet.arrival <= now) {
            let Some(packet) = self.transit.pop_front() else { return };
            self.heard = self.heard.max(packet.arrival);
            self.take_in(packet.load);
        }
    }

    fn take_in(&mut self, load: Load) {
        match load {
            Load::Bytes(bytes) => self.inbox.put(bytes),
            // The other end does not exist any more, so it answers data with a reset.
            Load::End if self.wasted > 0 => self.fail(libc::ECONNRESET),
            Load::End => self.ended = true,
            Load::Reset => self.fail(libc::ECONNRESET),
        }
    }

    /// Records that data was sent to the other end.
    pub(super) fn sent(&mut self, now: u64) {
        if self.silent_since.is_none() {
            self.heard = now;
        } else {
            self.unacknowledged_since.get_or_insert(now);
        }
    }

    pub(super) fn is_from(&self, from: u32, to: u32) -> bool {
        self.owner.host == from && self.far == to
    }

    pub(super) fn is_between(&self, one: u32, other: u32) -> bool {
        self.is_from(one, other) || self.is_from(other, one)
    }

    /// Whether the link between the two ends is cut, while the other host still knows the connection.
    pub(super) fn is_cut_off(&self) -> bool {
        self.silent_since.is_some() && !self.is_forgotten
    }

    pub(super) fn begin_silence(&mut self, now: u64) {
        self.arrive(now);
        self.silent_since.get_or_insert(now);
    }

    /// The two ends can reach each other again. Data that was held back arrives at `arrival`.
    pub(super) fn end_silence(&mut self, now: u64, arrival: u64) {
        self.heard = now;
        self.silent_since = None;
        self.unacknowledged_since = None;
        self.send_held(arrival);
    }

    /// Data that was held back on its way to this end arrives at `arrival`.
    pub(super) fn send_held(&mut self, arrival: u64) {
        if self.is_stalled {
            return;
        }
        let mut before = 0;
        for packet in &mut self.transit {
            if packet.arrival == HELD {
                // Data of an earlier cut may still be on its way, and must arrive first.
                packet.arrival = arrival.max(before);
            }
            before = packet.arrival;
        }
    }

    /// Data that was held back is lost.
    pub(super) fn drop_held(&mut self) {
        let held = |packet: &Packet| if packet.arrival == HELD { packet.load.len() } else { 0 };
        self.unread -= self.transit.iter().map(held).sum::<usize>();
        self.transit.retain(|packet| packet.arrival != HELD);
    }

    /// When the other end last answered before the silence, including answers to keep-alive probes.
    fn last_answer(&self, silent_since: u64) -> u64 {
        self.heard + silent_since.saturating_sub(self.heard) / PROBE_IDLE_NANOS * PROBE_IDLE_NANOS
    }

    /// When the connection ends, if the silence continues.
    pub(super) fn given_up_at(&self) -> Option<u64> {
        let since = self.silent_since.filter(|_| self.failed.is_none())?;
        Some(match self.unacknowledged_since {
            Some(sent) => sent + RETRANSMIT_NANOS,
            None => self.last_answer(since) + SILENCE_NANOS,
        })
    }

    /// When keep-alive sends its next probe.
    pub(super) fn next_probe(&self, now: u64) -> u64 {
        let mut probe = self.last_answer(self.silent_since.unwrap_or(now)) + PROBE_IDLE_NANOS;
        while probe < now {
            probe += PROBE_INTERVAL_NANOS;
        }
        probe
    }

    /// Marks the connection as lost. Data that has arrived can still be read.
    pub(super) fn fail(&mut self, errno: Errno) {
        self.failed.get_or_insert(errno);
        self.transit.clear();
        self.unread = self.inbox.len;
    }

    /// Takes some of the received bytes. `size` gets the number of bytes and returns how many to take.
    pub(super) fn receive(&mut self, now: u64, size: impl FnOnce(usize) -> usize) -> Received {
        self.arrive(now);
        if self.inbox.len > 0 {
            let bytes = self.inbox.take(size(self.inbox.len));
            self.unread -= bytes.len();
            return Received::Bytes(bytes);
        }
        if let Some(errno) = self.failed {
            return Received::Failed(errno);
        }
        if self.ended {
            return Received::Bytes(Bytes::new());
        }
        match self.transit.front() {
            Some(packet) if packet.arrival != HELD => Received::NotBefore(packet.arrival),
            _ => Received::Nothing,
        }
    }
}

/// Bytes that have arrived and were not read yet.
#[derive(Default)]
struct Inbox {
    pieces: VecDeque<Bytes>,
    len: usize,
}

impl Inbox {
    fn put(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.len += piece.len();
            self.pieces.push_back(piece);
        }
    }

    /// Takes the first `len` bytes. The inbox must have at least that many.
    fn take(&mut self, len: usize) -> Bytes {
        let mut taken = BytesMut::with_capacity(len);
        while taken.len() < len {
            let piece = self.pieces.front_mut().expect("that many bytes are there");
            let step = piece.len().min(len - taken.len());
            taken.extend_from_slice(&piece.split_to(step));
            if piece.is_empty() {
                self.pieces.pop_front();
            }
        }
        self.len -= len;
        taken.freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_of_a_second_cut_arrives_after_data_of_the_first() {
        let owner = ProcessId { host: 1, life: 1 };
        let mut stream = Stream::new(owner, 2, "10.0.0.2:1".parse().unwrap(), 7, 0);
        stream.begin_silence(0);
        stream.post(Load::Bytes(Bytes::from_static(b"first ")), HELD, 1);
        stream.end_silence(2, 90);
        stream.begin_silence(3);
        stream.post(Load::Bytes(Bytes::from_static(b"second ")), HELD, 4);
        stream.end_silence(5, 10);
        stream.post(Load::Bytes(Bytes::from_static(b"third")), 20, 20);
        assert!(matches!(stream.receive(50, |len| len), Received::NotBefore(90)));
        let Received::Bytes(bytes) = stream.receive(90, |len| len) else { panic!("all are there") };
        assert_eq!(bytes, "first second third");
    }

    #[test]
    fn new_data_arrives_after_earlier_data_in_transit() {
        let owner = ProcessId { host: 1, life: 1 };
        let mut stream = Stream::new(owner, 2, "10.0.0.2:1".parse().unwrap(), 7, 0);
        stream.post(Load::Bytes(Bytes::from_static(b"first ")), 5, 1);
        stream.post(Load::Bytes(Bytes::from_static(b"second")), 6, 6);
        let Received::Bytes(bytes) = stream.receive(6, |len| len) else { panic!("both are there") };
        assert_eq!(bytes, "first second");
    }
}
