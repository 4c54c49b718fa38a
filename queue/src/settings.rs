//! The settings of a queue, and the two clocks that it needs.

/// The longest time for which a worker can keep a record by extending its lock, in milliseconds. A record
/// that is never settled keeps all later segments on the disk.
pub const MAX_LOCK_MS: u64 = 12 * 60 * 60 * 1_000;

/// Whether records wait for each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Any record may be delivered.
    #[default]
    None,
    /// A record is delivered when all earlier ones of its key are durably done.
    Key,
    /// Like `Key`, but a dead record is parked: its key waits until an operator redrives or discards it.
    KeyStrict,
}

/// The limits of a queue in one partition. They may change at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// No new record is read while this many are open, without the delayed ones. At most this many are out at
    /// a time.
    pub window: usize,
    /// The most records that are delayed.
    pub delayed: usize,
    /// A record that returns after this many deliveries is dead.
    pub deliveries: Option<u32>,
}

impl Default for Limits {
    /// The default window and limit of deliveries are the same as in Kafka's share groups.
    fn default() -> Limits {
        Limits { window: 2_000, delayed: 100_000, deliveries: Some(5) }
    }
}

/// The present time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// The monotonic clock, for locks: a jump of the wall clock must not end them.
    pub monotonic_ms: u64,
    /// The wall clock, for delays, because the next leader takes them over.
    pub unix_ms: i64,
}
