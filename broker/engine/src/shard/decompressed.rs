//! How many bytes a shard has decompressed in its present turn.

use std::cell::Cell;

use ringlog_broker_base::limits::TURN_CHECK_BYTES;
use ringlog_reactor::{Instant, turn_began};

/// The last turn in which a shard has decompressed data, and the bytes decompressed in that turn.
#[derive(Default)]
pub struct Decompressed(Cell<Option<(Instant, usize)>>);

impl Decompressed {
    fn in_this_turn(&self) -> usize {
        self.0.get().filter(|(turn, _)| *turn == turn_began()).map_or(0, |(_, bytes)| bytes)
    }

    /// Whether one more batch may be decompressed.
    pub fn has_room(&self) -> bool {
        self.in_this_turn() < TURN_CHECK_BYTES
    }

    pub fn add(&self, bytes: usize) {
        self.0.set(Some((turn_began(), self.in_this_turn() + bytes)));
    }
}
