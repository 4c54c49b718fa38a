//! Faults of the network between hosts.
//!
//! If the two ends of a connection cannot reach each other, the connection ends as on Linux. Keep-alive ends
//! it after 90 seconds of silence. If it has unacknowledged data, it ends when TCP stops retransmitting. Or
//! the other host starts again and answers with a reset, because it does not know the connection.

use std::fmt;
use std::net::IpAddr;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::Duration;

use super::links::{Bottleneck, Delay};
use super::stream::{Load, Stream};
use super::{Net, Socket};
use crate::host::ProcessId;
use crate::world::{Event, World, nanos};

/// The network between the hosts of a simulation
/// ([`Simulation::network`](crate::Simulation::network)). It has no faults and no delays until a test
/// asks for them. Connections within one host are never affected. Clones are handles to the same network.
#[derive(Clone)]
pub struct SimNet {
    pub(crate) world: Rc<World>,
}

impl SimNet {
    /// The number of sends on all sockets so far.
    pub fn sends(&self) -> u64 {
        self.world.net(|net| net.sends)
    }
    /// Delays every packet between two hosts by `least` and up to `spread` more. This replaces all earlier
    /// calls of [`set_delay_between`](SimNet::set_delay_between). Packets of one direction of a connection
    /// stay in order.
    pub fn set_delay(&self, least: Duration, spread: Duration) {
        let delay = Delay { least: nanos(least), spread: nanos(spread) };
        self.world.net(|net| net.links.set_delay(delay));
        self.world.log("network", || format!("delays packets for {least:?} and up to {spread:?}"));
    }

    /// Delays only packets from the host at `from` to the host at `to`, until the next
    /// [`set_delay`](SimNet::set_delay).
    pub fn set_delay_between(&self, from: IpAddr, to: IpAddr, least: Duration, spread: Duration) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        let delay = Delay { least: nanos(least), spread: nanos(spread) };
        self.world.net(|net| net.links.set_delay_between(from_host, to_host, delay));
        let words = || format!("delays packets from {from} to {to} for {least:?} and up to {spread:?}");
        self.world.log("network", words);
    }

    /// Makes a host name resolve to `address` on all machines. `None` removes the name.
    pub fn set_name(&self, name: &str, address: Option<IpAddr>) {
        self.world.net(|net| match address {
            Some(address) => drop(net.names.insert(name.to_owned(), address)),
            None => drop(net.names.remove(name)),
        });
        self.world.log("network", || format!("the name {name} has the address {address:?}"));
    }

    /// From now on, no packet gets from the host at `from` to the host at `to`. Sent data is held back until
    /// the cut is undone. New connections between the two time out. If a direction is cut twice, both cuts
    /// must be undone.
    pub fn cut(&self, from: IpAddr, to: IpAddr) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        self.world.net(|net| net.cut(from_host, to_host));
        self.world.log("network", || format!("is cut from {from} to {to}"));
    }

    /// Undoes every cut.
    pub fn heal(&self) {
        self.world.net(Net::heal);
        self.world.log("network", || "has no cuts any more".to_owned());
    }

    /// Undoes one cut from the host at `from` to the host at `to`, if there is one. Other cuts stay.
    pub fn heal_between(&self, from: IpAddr, to: IpAddr) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        if self.world.net(|net| net.heal_between(from_host, to_host)) {
            self.world.log("network", || format!("is not cut any more from {from} to {to}"));
        }
    }

    /// From now on, limits the traffic from the host at `from` to the host at `to`. `None` removes the limit,
    /// and the data that has waited is delivered.
    pub fn set_bottleneck(&self, from: IpAddr, to: IpAddr, bottleneck: Option<Bottleneck>) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        self.world.net(|net| net.set_bottleneck(from_host, to_host, bottleneck));
        self.world.log("network", || format!("has the bottleneck {bottleneck:?} from {from} to {to}"));
    }

    /// Resets every connection between two hosts.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        let (one_host, other_host) = (self.world.host_at(one), self.world.host_at(other));
        self.world.net(|net| net.reset(one_host, other_host));
        self.world.log("network", || format!("resets the connections between {one} and {other}"));
    }

    /// From now on, about one in this many packets ends its connection: a part of the packet arrives, then
    /// both ends see a reset. 0 means never. This is for all hosts, and replaces all earlier calls of
    /// [`reset_one_in_between`](SimNet::reset_one_in_between).
    pub fn reset_one_in(&self, packets: u64) {
        self.world.net(|net| net.links.set_reset_one_in(packets));
        self.world.log("network", || format!("loses a connection once in {packets} packets"));
    }

    /// Resets connections at random, only for packets from the host at `from` to the host at `to`, until the
    /// next [`reset_one_in`](SimNet::reset_one_in).
    pub fn reset_one_in_between(&self, from: IpAddr, to: IpAddr, packets: u64) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        self.world.net(|net| net.links.set_reset_one_in_between(from_host, to_host, packets));
        let words = || format!("loses a connection once in {packets} packets from {from} to {to}");
        self.world.log("network", words);
    }

    /// Ends one direction of every connection between two hosts. The host at `to` sees the end of the stream.
    /// The host at `from` cannot send any more, but can still receive.
    pub fn half_close(&self, from: IpAddr, to: IpAddr) {
        let (from_host, to_host) = (self.world.host_at(from), self.world.host_at(to));
        self.world.net(|net| net.half_close(from_host, to_host));
        self.world.log("network", || format!("half-closes the connections from {from} to {to}"));
    }
}

impl fmt::Debug for SimNet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimNet").finish_non_exhaustive()
    }
}

impl Net {
    fn streams(&self, which: impl Fn(&Stream) -> bool) -> Vec<RawFd> {
        let is_one = |socket: &Socket| matches!(socket, Socket::Stream(stream) if which(stream));
        self.sockets.iter().filter(|(_, socket)| is_one(socket)).map(|(fd, _)| *fd).collect()
    }

    fn fail(&mut self, fd: RawFd, errno: i32) {
        if let Some(stream) = self.stream(fd) {
            stream.fail(errno);
            self.wake(fd);
        }
    }

    /// Resets both ends of a connection.
    pub(super) fn sever(&mut self, fd: RawFd) {
        let other = self.stream(fd).map(|stream| stream.other);
        self.fail(fd, libc::ECONNRESET);
        other.into_iter().for_each(|other| self.fail(other, libc::ECONNRESET));
    }

    pub(crate) fn reset_all(&mut self) {
        for fd in self.streams(|_| true) {
            self.fail(fd, libc::ECONNRESET);
        }
    }

    fn reset(&mut self, one: u32, other: u32) {
        for fd in self.streams(|stream| stream.is_between(one, other)) {
            self.fail(fd, libc::ECONNRESET);
        }
    }

    fn half_close(&mut self, from: u32, to: u32) {
        for fd in self.streams(|stream| stream.is_from(from, to)) {
            let Some(stream) = self.stream(fd) else { continue };
            stream.closed = true;
            let other = stream.other;
            self.wake(fd);
            self.post(other, Load::End);
        }
    }

    fn set_bottleneck(&mut self, from: u32, to: u32, bottleneck: Option<Bottleneck>) {
        let had_one = self.links.bottleneck(from, to).is_some();
        self.links.set_bottleneck(from, to, bottleneck);
        let is_cut = self.links.is_cut(from, to);
        for fd in self.streams(|stream| had_one && stream.is_from(to, from)) {
            let again = self.now + self.links.until_sent_again();
            let Some(stream) = self.stream(fd) else { continue };
            stream.leave_bottleneck(again, is_cut);
            self.wake(fd);
        }
    }

    fn cut(&mut self, from: u32, to: u32) {
        self.links.cut(from, to);
        for fd in self.streams(|stream| stream.is_between(from, to)) {
            self.begin_silence(fd);
        }
    }

    fn heal(&mut self) {
        self.links.heal();
        for fd in self.streams(Stream::is_cut_off) {
            let again = self.now + self.links.until_sent_again();
            let now = self.now;
            let Some(stream) = self.stream(fd) else { continue };
            stream.end_silence(now, again);
            self.wake(fd);
        }
    }

    /// Undoes one cut of a direction. Returns whether this was the last one.
    fn heal_between(&mut self, from: u32, to: u32) -> bool {
        if !self.links.heal_between(from, to) {
            return false;
        }
        let is_whole = !self.links.is_cut(to, from);
        for fd in self.streams(|stream| stream.is_between(from, to) && stream.is_cut_off()) {
            let (now, again) = (self.now, self.now + self.links.until_sent_again());
            let Some(stream) = self.stream(fd) else { continue };
            if is_whole {
                stream.end_silence(now, again);
            } else if stream.is_from(to, from) {
                // The data that was sent to this end arrives. The other end still gets no answer.
                stream.send_held(again);
            }
            self.wake(fd);
        }
        true
    }

    /// The two ends of the connection of `fd` cannot reach each other any more.
    fn begin_silence(&mut self, fd: RawFd) {
        let now = self.now;
        if let Some(stream) = self.stream(fd) {
            stream.begin_silence(now);
            self.watch(fd);
        }
    }

    /// Ends the connection if it has been silent for too long. Otherwise checks it again later.
    pub(crate) fn watch(&mut self, fd: RawFd) {
        let now = self.now;
        let Some(stream) = self.stream(fd) else { return };
        let Some(end) = stream.given_up_at() else { return };
        if end > now {
            self.timed.push((end, Event::Watch(fd)));
            return;
        }
        let other = stream.other;
        self.fail(fd, libc::ETIMEDOUT);
        if let Some(stream) = self.stream(other) {
            stream.drop_held();
        }
        // If this direction is cut, the other end gets the reset when the cut is undone.
        self.post(other, Load::Reset);
    }

    /// The host of a process has lost its power. Its sockets disappear, and their peers are not notified.
    pub(crate) fn vanish(&mut self, process: ProcessId) {
        for fd in self.sockets_of(process) {
            self.blocked.remove(&fd);
            let Some(Socket::Stream(stream)) = self.sockets.remove(&fd) else { continue };
            if let Some(peer) = self.stream(stream.other) {
                peer.is_forgotten = true;
                peer.drop_held();
                self.begin_silence(stream.other);
            }
        }
    }

    pub(crate) fn power_fails(&mut self, host: u32) {
        self.links.set_power(host, false);
    }

    /// A host has power again. It does not know its old connections, and answers the next packet of each with
    /// a reset.
    pub(crate) fn power_returns(&mut self, host: u32) {
        if self.links.has_power(host) {
            return;
        }
        self.links.set_power(host, true);
        for fd in self.streams(|stream| stream.is_forgotten && stream.far == host) {
            let now = self.now;
            let Some(stream) = self.stream(fd) else { continue };
            let at = match stream.unacknowledged_since {
                Some(since) => now + self.links.until_tried_again(now - since),
                None => stream.next_probe(now),
            };
            self.timed.push((at, Event::Refuse(fd)));
        }
    }

    /// Handles a packet that reaches a host that does not know the connection.
    pub(crate) fn refuse(&mut self, fd: RawFd) {
        const TRY_AGAIN_NANOS: u64 = 1_000_000_000;
        let Some(stream) = self.stream(fd) else { return };
        let (owner, far, forgotten) = (stream.owner.host, stream.far, stream.is_forgotten);
        if !forgotten || stream.failed.is_some() {
            return;
        }
        if self.links.are_whole(owner, far) {
            self.fail(fd, libc::ECONNRESET);
        } else {
            self.timed.push((self.now + TRY_AGAIN_NANOS, Event::Refuse(fd)));
        }
    }
}
