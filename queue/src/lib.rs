//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! A queue gives each record of a partition to one worker at a time, until a worker acknowledges it. This
//! crate decides which record goes to which worker, and what must be stored for the next leader.
//!
//! # Architecture invariant
//! This crate does no I/O, reads no clock, and never sees the bytes of a record: offsets, hashes of keys and
//! times are arguments. From the reactor crate it uses only the marks for tests. `scripts/tidy` checks that.
//!
//! # Map
//! - `queue/`: the state machine, with a file for each kind of event.
//! - `open`: the records that are not done, and their indexes.
//! - `stored`: the updates of the state log, and how a new leader reads them. `encoding`: their bytes.
//! - `schedule`: a second state machine, for the records that wait for their due time.
//! - `spans`: ranges of offsets.
//! - `settings`: the settings of a queue, and the clocks.
//!
//! A record: [`Queue::wanted`] → the partition's log → [`Queue::scan`] → [`Queue::take`] → a worker →
//! [`Queue::settle`] → [`Queue::update`] → the state log → [`Queue::committed`] → the reply to the worker.

#![forbid(unsafe_code)]

mod encoding;
mod open;
mod queue;
mod schedule;
mod settings;
mod spans;
mod stored;

pub use encoding::Unreadable;
pub use open::Worker;
pub use queue::{
    Counts, Found, Holdup, Letter, NotNow, Outcome, Piece, Queue, Refused, Settlement, Ticket, Totals,
};
pub use schedule::{Move, Progress, Schedule, Target, Waiting};
pub use settings::{Limits, MAX_LOCK_MS, Now, Order};
pub use stored::{Cause, Restored, Stored, Update};
