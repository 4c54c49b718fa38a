//! The current state of the network between hosts: delays, cuts, bottlenecks, resets and power.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use ringlog_reactor::Random;

use super::stream::HELD;

pub(super) struct Links {
    random: Random,
    delay: Delay,
    /// Directions (from, to) with a delay of their own.
    delays: BTreeMap<(u32, u32), Delay>,
    /// Directions (from, to) that are cut, and how many cuts must be undone.
    cuts: BTreeMap<(u32, u32), u32>,
    /// Hosts without power.
    dark: BTreeSet<u32>,
    reset_one_in: u64,
    /// Directions (from, to) with a `reset_one_in` of their own.
    resets: BTreeMap<(u32, u32), u64>,
    /// Directions (from, to) that let only some data through.
    bottlenecks: BTreeMap<(u32, u32), Bottleneck>,
}

/// The delay of packets between hosts, in nanoseconds, in addition to their time within a host.
#[derive(Clone, Copy, Default)]
pub(super) struct Delay {
    pub(super) least: u64,
    /// The largest random addition to `least`.
    pub(super) spread: u64,
}

/// What limits one direction between two hosts ([`SimNet::set_bottleneck`](super::SimNet::set_bottleneck)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bottleneck {
    /// Packets with more than this many bytes are lost, as with a wrong MTU. A connection stalls at its first
    /// larger send. Smaller sends before it arrive, and so do those of other connections.
    LargestPacket(usize),
    /// Each connection carries at most this many bytes a second.
    BytesPerSecond(NonZeroU64),
}

impl Links {
    pub(super) fn new(seed: u64) -> Links {
        Links {
            random: Random::new(seed ^ 0x4E37),
            delay: Delay::default(),
            delays: BTreeMap::new(),
            cuts: BTreeMap::new(),
            dark: BTreeSet::new(),
            reset_one_in: 0,
            resets: BTreeMap::new(),
            bottlenecks: BTreeMap::new(),
        }
    }

    pub(super) fn set_delay(&mut self, delay: Delay) {
        self.delay = delay;
        self.delays.clear();
    }

    pub(super) fn set_delay_between(&mut self, from: u32, to: u32, delay: Delay) {
        self.delays.insert((from, to), delay);
    }

    pub(super) fn set_reset_one_in(&mut self, packets: u64) {
        self.reset_one_in = packets;
        self.resets.clear();
    }

    pub(super) fn set_reset_one_in_between(&mut self, from: u32, to: u32, packets: u64) {
        self.resets.insert((from, to), packets);
    }

    pub(super) fn set_bottleneck(&mut self, from: u32, to: u32, bottleneck: Option<Bottleneck>) {
        match bottleneck {
            Some(bottleneck) => self.bottlenecks.insert((from, to), bottleneck),
            None => self.bottlenecks.remove(&(from, to)),
        };
    }

    pub(super) fn bottleneck(&self, from: u32, to: u32) -> Option<Bottleneck> {
        self.bottlenecks.get(&(from, to)).copied()
    }

    pub(super) fn cut(&mut self, from: u32, to: u32) {
        *self.cuts.entry((from, to)).or_default() += 1;
    }

    /// Undoes one cut of a direction. Returns whether it was the last one.
    pub(super) fn heal_between(&mut self, from: u32, to: u32) -> bool {
        let Some(cuts) = self.cuts.get_mut(&(from, to)) else { return false };
        *cuts -= 1;
        let is_last = *cuts == 0;
        if is_last {
            self.cuts.remove(&(from, to));
        }
        is_last
    }

    pub(super) fn is_cut(&self, from: u32, to: u32) -> bool {
        self.cuts.contains_key(&(from, to))
    }

    pub(super) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(super) fn set_power(&mut self, host: u32, on: bool) {
        if on {
            self.dark.remove(&host)
        } else {
            self.dark.insert(host)
        };
    }

    /// The delay of a packet, in addition to its time within a host.
    pub(super) fn delay(&self, from: u32, to: u32) -> u64 {
        let Delay { least, spread } = *self.delays.get(&(from, to)).unwrap_or(&self.delay);
        if from == to || least + spread == 0 {
            return 0;
        }
        least + self.random.below(spread + 1)
    }

    /// When a packet that is sent now arrives.
    pub(super) fn arrival(&self, from: u32, to: u32, now: u64) -> u64 {
        if self.is_cut(from, to) { HELD } else { now + self.delay(from, to) }
    }

    /// Whether packets can get through in both directions.
    pub(super) fn are_whole(&self, one: u32, other: u32) -> bool {
        let cut = self.is_cut(one, other) || self.is_cut(other, one);
        !cut && !self.dark.contains(&one) && !self.dark.contains(&other)
    }

    pub(super) fn has_power(&self, host: u32) -> bool {
        !self.dark.contains(&host)
    }

    /// Decides whether this send loses the connection. If so, returns how many of `bytes` still arrive.
    pub(super) fn loses(&self, from: u32, to: u32, bytes: usize) -> Option<usize> {
        let one_in = *self.resets.get(&(from, to)).unwrap_or(&self.reset_one_in);
        if from == to || one_in == 0 || self.random.below(one_in) != 0 {
            return None;
        }
        Some(self.random.below(bytes as u64 + 1) as usize)
    }

    /// The time until TCP retransmits data that was held back. Its intervals grow.
    pub(super) fn until_sent_again(&self) -> u64 {
        const MOST_NANOS: u64 = 200_000_000;
        self.random.below(MOST_NANOS)
    }

    /// The time until a sender retransmits to a host that had no power, after it has tried for `outage`.
    pub(super) fn until_tried_again(&self, outage: u64) -> u64 {
        const MOST_NANOS: u64 = 120_000_000_000;
        1 + self.random.below(outage.clamp(1, MOST_NANOS))
    }
}
