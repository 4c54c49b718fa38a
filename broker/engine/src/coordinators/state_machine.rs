//! What the registry needs of a coordinator. This module is private, so that handlers cannot call these
//! methods.

use std::rc::Rc;

use ringlog_protocol::batch::Record;

use crate::ops::error::ErrorKind;
use crate::ops::state_log::{StateLog, StateRecord};

/// The state of a log.
pub trait Coordinator: 'static {
    /// The topic of the logs.
    const TOPIC: &'static str;
    /// The error for a request without a valid name.
    const UNNAMED: ErrorKind;

    /// Creates a coordinator that has read no record yet.
    fn new(log: StateLog) -> Self;
    fn log(&self) -> &StateLog;
    /// Reads the next record of the log. Returns false if it does not know this kind of record.
    fn restore(&self, record: &Record<'_>) -> bool;
    /// The whole state, as records for a snapshot.
    fn state(&self) -> Vec<StateRecord>;
    /// Runs the periodic work that is due.
    fn tick(self: &Rc<Self>) -> impl Future<Output = ()>;
    /// Ends the coordinator, because another node leads the log now. Waiting clients must get an error.
    fn end(&self);
}
