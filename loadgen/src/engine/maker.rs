//! Makes the records of one producer. Many records share one allocation.

use std::io::Write;

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_reactor::Random;

use super::plan::Plan;
use crate::stamp::{STAMP_BYTES, Stamp};
use crate::workload::{KeySource, PayloadSource, Sizes};

const ARENA_BYTES: usize = 256 << 10;
/// The random streams of one seed: schedules use even numbers, records odd ones.
const RECORD_STREAM: u64 = 1;

/// The source of the records of one producer.
pub struct Maker {
    sizes: Sizes,
    payload: PayloadSource,
    keys: KeySource,
    random: Random,
    arena: BytesMut,
    made: u64,
}

impl Maker {
    /// Creates the source of the records of producer `index`.
    pub fn new(plan: &Plan, index: u32) -> Maker {
        Maker {
            sizes: plan.sizes.clone(),
            payload: plan.payload.clone(),
            keys: plan.keys.clone(),
            random: Random::new(plan.seed).split(2 * u64::from(index) + RECORD_STREAM),
            arena: BytesMut::new(),
            made: 0,
        }
    }

    /// The next record's key, if records have keys.
    pub fn key(&mut self) -> Option<Bytes> {
        let key = self.keys.next(&self.random)?;
        self.make_room(24);
        // A write to memory cannot fail.
        let _ = write!((&mut self.arena).writer(), "key-{key:012}");
        Some(self.arena.split().freeze())
    }

    /// The next record's value, with this stamp.
    pub fn value(&mut self, stamp: &Stamp) -> Bytes {
        let length = match self.payload.length(self.made) {
            Some(length) => STAMP_BYTES + length,
            None => self.sizes.next(&self.random),
        };
        self.make_room(length);
        self.arena.resize(length, 0);
        self.payload.fill(self.made, &self.random, &mut self.arena[STAMP_BYTES..]);
        stamp.write(&mut self.arena);
        self.made += 1;
        self.arena.split().freeze()
    }

    fn make_room(&mut self, length: usize) {
        if self.arena.capacity() < length {
            self.arena = BytesMut::with_capacity(ARENA_BYTES.max(length));
        }
    }
}
