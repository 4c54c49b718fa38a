//! The newest offset of each key, in bounded memory.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

/// The most keys of one pass. With their offsets, they take about 40 MB.
const MOST_KEYS: usize = 1 << 20;

/// The newest offset of each key, in bounded memory. A key is stored as a 128-bit hash with random seeds, so
/// that collisions are very unlikely.
#[derive(Default)]
pub(super) struct Newest {
    offsets: HashMap<u128, i64>,
    hashers: (RandomState, RandomState),
}

impl Newest {
    fn id(&self, key: &[u8]) -> u128 {
        let (high, low) = (self.hashers.0.hash_one(key), self.hashers.1.hash_one(key));
        u128::from(high) << 64 | u128::from(low)
    }

    /// Stores the newest offset of a key. Returns false if the table has no room for the key.
    pub(super) fn note(&mut self, key: &[u8], offset: i64) -> bool {
        let id = self.id(key);
        if self.offsets.len() >= MOST_KEYS && !self.offsets.contains_key(&id) {
            return false;
        }
        self.offsets.insert(id, offset);
        true
    }

    /// Whether a key has a newer record than the one at this offset.
    pub(super) fn is_replaced(&self, key: &[u8], offset: i64) -> bool {
        self.offsets.get(&self.id(key)).is_some_and(|newest| *newest > offset)
    }
}
