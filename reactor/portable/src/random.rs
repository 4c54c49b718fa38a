//! A generator of random numbers.

use std::cell::Cell;
use std::hash::{BuildHasher, Hasher, RandomState};

/// SplitMix64 (Steele, Lea, Flood 2014): tiny, fast, and full-period from any seed. Code that must be
/// reproducible uses its own generator instead of `random_u64`.
#[derive(Clone, Debug)]
pub struct Random(Cell<u64>);

impl Random {
    /// Creates a generator. The same seed gives the same numbers.
    pub fn new(seed: u64) -> Random {
        Random(Cell::new(seed))
    }

    /// A separate generator for one part of the work. How many numbers that part takes does not change the
    /// numbers of the other parts.
    pub fn split(&self, part: u64) -> Random {
        Random::new(self.next() ^ part.wrapping_mul(0xD6E8_FEB8_6659_FD93))
    }

    /// A generator with a seed from the operating system.
    pub fn from_entropy() -> Random {
        // The standard library seeds its hash maps from the kernel, and an empty hash returns a number from
        // that seed.
        Random::new(RandomState::new().build_hasher().finish())
    }

    /// The next random number, from the whole range of `u64`.
    pub fn next(&self) -> u64 {
        let state = self.0.get().wrapping_add(0x9E37_79B9_7F4A_7C15);
        self.0.set(state);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A random number from 0 to `bound - 1`. The distribution is uniform enough for a simulation.
    pub fn below(&self, bound: u64) -> u64 {
        assert!(bound > 0, "there is no number below zero");
        self.next() % bound
    }

    /// A uniform random number in `[0, 1)`.
    pub fn unit(&self) -> f64 {
        (self.next() >> 11) as f64 / (1_u64 << 53) as f64
    }
}
