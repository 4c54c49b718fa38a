//! The simulated network: TCP between the processes of one world.
//!
//! Invariants: the bytes of one direction arrive once and in order. A direction holds at most [`WINDOW`]
//! unread bytes; after that, its sender waits. A close with unread bytes resets the connection, as on Linux.
//! Tested by `a_delay_counts_for_every_packet_between_hosts_and_keeps_their_order` and `a_reset_is_an_error`.

mod faults;
mod links;
mod stream;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::RawFd;

use bytes::Bytes;
use ringlog_reactor::Random;

pub use self::faults::SimNet;
pub use self::links::Bottleneck;
use self::links::Links;
use self::stream::{Load, Received, Stream};
use super::disk::Errno;
use super::host::ProcessId;
use super::world::{Event, OpRef};

/// The least time a packet takes, in nanoseconds.
pub(super) const PACKET_NANOS: u64 = 5_000;
/// The most unread bytes of a direction.
const WINDOW: usize = 256 << 10;
/// The most bytes of one receive: the size of a real core's receive buffer.
const MAX_RECEIVE: usize = 16 << 10;
/// The most connections that wait to be accepted.
const BACKLOG: usize = 1024;

enum Socket {
    Listener(Listener),
    Stream(Stream),
}

struct Listener {
    owner: ProcessId,
    address: SocketAddr,
    waiting: VecDeque<RawFd>,
}

impl Listener {
    fn hears(&self, host: u32, to: SocketAddr) -> bool {
        let address = self.address;
        self.owner.host == host
            && address.port() == to.port()
            && (address.ip() == to.ip() || address.ip().is_unspecified())
    }
}

/// The result of trying an operation on a socket.
pub(super) enum Progress<T> {
    Done(T),
    /// The operation waits for an event of its socket.
    Blocked,
    /// The operation can be tried again at this time.
    NotBefore(u64),
    Failed(Errno),
}

pub(super) struct Net {
    /// The virtual time, in nanoseconds.
    now: u64,
    sockets: BTreeMap<RawFd, Socket>,
    /// The sockets that are listeners.
    listeners: BTreeSet<RawFd>,
    /// The operations that wait on each socket.
    blocked: BTreeMap<RawFd, Vec<OpRef>>,
    /// Operations whose socket had an event.
    woken: Vec<OpRef>,
    /// Events for the world, and their times in nanoseconds.
    timed: Vec<(u64, Event)>,
    links: Links,
    /// The number of sends on all sockets so far.
    sends: u64,
    /// The addresses of host names.
    pub(super) names: BTreeMap<String, IpAddr>,
}

impl Net {
    pub(super) fn new(seed: u64) -> Net {
        Net {
            now: 0,
            sockets: BTreeMap::new(),
            listeners: BTreeSet::new(),
            blocked: BTreeMap::new(),
            woken: Vec::new(),
            timed: Vec::new(),
            links: Links::new(seed),
            sends: 0,
            names: BTreeMap::new(),
        }
    }

    fn stream(&mut self, fd: RawFd) -> Option<&mut Stream> {
        match self.sockets.get_mut(&fd) {
            Some(Socket::Stream(stream)) => Some(stream),
            _ => None,
        }
    }

    pub(super) fn set_time(&mut self, now: u64) {
        self.now = now;
    }

    /// Takes the operations that must be tried again.
    pub(super) fn take_woken(&mut self) -> std::vec::Drain<'_, OpRef> {
        self.woken.drain(..)
    }

    /// Takes the events and their times.
    pub(super) fn take_timed(&mut self) -> std::vec::Drain<'_, (u64, Event)> {
        self.timed.drain(..)
    }

    fn wake(&mut self, fd: RawFd) {
        if let Some(mut ops) = self.blocked.remove(&fd) {
            self.woken.append(&mut ops);
        }
    }

    pub(super) fn block(&mut self, fd: RawFd, op: OpRef) {
        self.blocked.entry(fd).or_default().push(op);
    }

    /// Removes `op` from the operations that wait for `fd`. Returns false if it does not wait.
    pub(super) fn unblock(&mut self, fd: RawFd, op: OpRef) -> bool {
        let Some(ops) = self.blocked.get_mut(&fd) else { return false };
        let before = ops.len();
        ops.retain(|other| *other != op);
        ops.len() < before
    }

    pub(super) fn listen(&mut self, fd: RawFd, owner: ProcessId, address: SocketAddr) -> Result<(), Errno> {
        if self.listener(owner.host, address).is_some() {
            return Err(libc::EADDRINUSE);
        }
        self.sockets.insert(fd, Socket::Listener(Listener { owner, address, waiting: VecDeque::new() }));
        self.listeners.insert(fd);
        Ok(())
    }

    fn listener(&self, host: u32, to: SocketAddr) -> Option<RawFd> {
        let hears = |fd: &RawFd| match self.sockets.get(fd) {
            Some(Socket::Listener(listener)) => listener.hears(host, to),
            _ => false,
        };
        self.listeners.iter().copied().find(hears)
    }

    /// The extra round-trip delay between two hosts, in addition to the usual time of a packet.
    pub(super) fn round_trip(&self, here: u32, there: u32) -> u64 {
        self.links.delay(here, there) + self.links.delay(there, here)
    }

    /// Connects `fd` of `owner`. `accepted` becomes the other end, on the host `there`. The result is
    /// `Blocked` if there is no answer.
    pub(super) fn connect(
        &mut self,
        (fd, accepted): (RawFd, RawFd),
        owner: ProcessId,
        from: SocketAddr,
        there: u32,
        to: SocketAddr,
    ) -> Progress<()> {
        if !self.links.are_whole(owner.host, there) {
            return Progress::Blocked;
        }
        let Some(listening) = self.listener(there, to) else { return Progress::Failed(libc::ECONNREFUSED) };
        let acceptor = match self.sockets.get_mut(&listening) {
            Some(Socket::Listener(listener)) if listener.waiting.len() < BACKLOG => {
                listener.waiting.push_back(accepted);
                listener.owner
            }
            // The listener's queue is full, so it drops the packet.
            _ => return Progress::Blocked,
        };
        let now = self.now;
        self.sockets.insert(fd, Socket::Stream(Stream::new(owner, there, to, accepted, now)));
        self.sockets.insert(accepted, Socket::Stream(Stream::new(acceptor, owner.host, from, fd, now)));
        self.wake(listening);
        Progress::Done(())
    }

    /// Connects two sockets of one process. Both have `peer` as the address of the other side.
    pub(super) fn pair(&mut self, [one, other]: [RawFd; 2], owner: ProcessId, peer: SocketAddr) {
        for (fd, far) in [(one, other), (other, one)] {
            self.sockets.insert(fd, Socket::Stream(Stream::new(owner, owner.host, peer, far, self.now)));
        }
    }

    pub(super) fn accept(&mut self, fd: RawFd) -> Progress<RawFd> {
        match self.sockets.get_mut(&fd) {
            Some(Socket::Listener(listener)) => {
                listener.waiting.pop_front().map_or(Progress::Blocked, Progress::Done)
            }
            _ => Progress::Failed(libc::EINVAL),
        }
    }

    pub(super) fn peer_addr(&self, fd: RawFd) -> Result<SocketAddr, Errno> {
        match self.sockets.get(&fd) {
            Some(Socket::Stream(stream)) => Ok(stream.peer),
            _ => Err(libc::ENOTCONN),
        }
    }

    /// Takes some of the received bytes, at most `max`. An empty result is the end of the stream.
    pub(super) fn receive(&mut self, fd: RawFd, max: usize, random: &Random) -> Progress<Bytes> {
        let now = self.now;
        let Some(stream) = self.stream(fd) else { return Progress::Failed(libc::ENOTCONN) };
        let received = stream.receive(now, |there| {
            let most = there.min(max).min(MAX_RECEIVE);
            // Packets do not end where messages end, so a receive may return any part.
            if random.below(4) == 0 { 1 + random.below(most as u64) as usize } else { most }
        });
        let other = stream.other;
        match received {
            Received::Bytes(bytes) => {
                // A waiting sender has space again.
                self.wake(other);
                Progress::Done(bytes)
            }
            Received::NotBefore(arrival) => Progress::NotBefore(arrival),
            Received::Nothing => Progress::Blocked,
            Received::Failed(errno) => Progress::Failed(errno),
        }
    }

    /// Sends some of `data` to the other end, and returns how many bytes.
    pub(super) fn send(&mut self, fd: RawFd, data: &[Bytes]) -> Progress<usize> {
        self.sends += 1;
        let now = self.now;
        let Some(stream) = self.stream(fd) else { return Progress::Failed(libc::ENOTCONN) };
        stream.arrive(now);
        if let Some(errno) = stream.failed {
            return Progress::Failed(errno);
        }
        let (here, far, other) = (stream.owner.host, stream.far, stream.other);
        let (closed, ended, wasted) = (stream.closed, stream.ended, stream.wasted);
        let unread = self.stream(other).map(|peer| peer.unread());
        if closed || (ended && unread.is_none()) {
            return Progress::Failed(libc::EPIPE);
        }
        let used = unread.unwrap_or(wasted);
        assert!(used <= WINDOW, "a direction holds at most one window");
        let room = WINDOW - used;
        if room == 0 {
            return Progress::Blocked;
        }
        let wanted = data.iter().map(Bytes::len).sum::<usize>().min(room);
        let lost = self.links.loses(here, far, wanted);
        if matches!(self.links.bottleneck(here, far), Some(Bottleneck::LargestPacket(most)) if wanted > most)
            && let Some(peer) = self.stream(other)
        {
            peer.is_stalled = true;
        }
        let sent = self.put(other, data, lost.unwrap_or(wanted));
        if lost.is_some() {
            self.sever(fd);
            return Progress::Failed(libc::ECONNRESET);
        }
        self.sent(fd, if unread.is_none() { sent } else { 0 });
        Progress::Done(sent)
    }

    /// Sends at most `most` bytes to `fd`, if that socket exists, and returns how many.
    fn put(&mut self, fd: RawFd, data: &[Bytes], most: usize) -> usize {
        let mut sent = 0;
        for slice in data {
            let len = slice.len().min(most - sent);
            if len > 0 {
                self.post(fd, Load::Bytes(slice.slice(..len)));
            }
            sent += len;
        }
        sent
    }

    /// Records that data was sent on `fd`. `wasted` bytes of it go to an end that does not exist any more;
    /// the sender does not know this yet.
    fn sent(&mut self, fd: RawFd, wasted: usize) {
        let now = self.now;
        let Some(stream) = self.stream(fd) else { return };
        stream.sent(now);
        stream.wasted += wasted;
        let (here, far, forgotten) = (stream.owner.host, stream.far, stream.is_forgotten);
        if forgotten && self.links.are_whole(here, far) {
            let answer = now + PACKET_NANOS + self.round_trip(here, far);
            self.timed.push((answer, Event::Refuse(fd)));
        }
    }

    /// Sends data, the end of the stream or a reset to `fd`.
    fn post(&mut self, fd: RawFd, load: Load) {
        let now = self.now;
        let Some(stream) = self.stream(fd) else { return };
        let (here, far) = (stream.owner.host, stream.far);
        let arrival = self.links.arrival(far, here, now);
        let bottleneck = self.links.bottleneck(far, here);
        let Some(stream) = self.stream(fd) else { return };
        match (bottleneck, load) {
            (Some(Bottleneck::BytesPerSecond(rate)), Load::Bytes(bytes)) => {
                stream.post_at_rate(bytes, rate, arrival, now);
            }
            (_, load) => stream.post(load, arrival, now),
        }
        self.wake(fd);
    }

    /// Whether the stream has ended, or the connection has failed or does not exist.
    pub(super) fn has_peer_closed(&mut self, fd: RawFd) -> bool {
        let now = self.now;
        self.stream(fd).is_none_or(|stream| {
            stream.arrive(now);
            stream.ended || stream.failed.is_some()
        })
    }

    /// Ends both directions, and wakes all operations that wait on either end.
    pub(super) fn shutdown(&mut self, fd: RawFd) {
        let Some(stream) = self.stream(fd) else { return };
        stream.ended = true;
        stream.closed = true;
        let other = stream.other;
        self.wake(fd);
        self.post(other, Load::End);
    }

    pub(super) fn close(&mut self, fd: RawFd) {
        match self.sockets.remove(&fd) {
            None => {}
            // These connections cannot be accepted any more, so their peers get a reset.
            Some(Socket::Listener(listener)) => {
                self.listeners.remove(&fd);
                for accepted in listener.waiting {
                    if let Some(Socket::Stream(stream)) = self.sockets.remove(&accepted) {
                        self.post(stream.other, Load::Reset);
                    }
                }
            }
            // The connection was reset, and the other end knows it.
            Some(Socket::Stream(stream)) if stream.failed.is_some() => {}
            Some(Socket::Stream(stream)) => {
                let load = if stream.unread() > 0 { Load::Reset } else { Load::End };
                self.post(stream.other, load);
                self.wake(stream.other);
            }
        }
    }

    fn sockets_of(&self, process: ProcessId) -> Vec<RawFd> {
        let is_its = |socket: &Socket| match socket {
            Socket::Listener(listener) => listener.owner == process,
            Socket::Stream(stream) => stream.owner == process,
        };
        self.sockets.iter().filter(|(_, socket)| is_its(socket)).map(|(fd, _)| *fd).collect()
    }

    /// Closes the sockets of a process.
    pub(super) fn process_ends(&mut self, process: ProcessId) {
        for fd in self.sockets_of(process) {
            self.close(fd);
            self.blocked.remove(&fd);
        }
    }
}
