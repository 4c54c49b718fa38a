//! What the clients of all protocols have in common.

use std::any::Any;
use std::rc::Rc;
use std::sync::Arc;

use super::outbox::Outbox;
use super::stream::Stream;
use crate::meters::Listener;
use crate::security::caller::Caller;

/// A client whose socket is on this core.
pub trait Client: Any {
    /// Where the client has connected.
    fn listener(&self) -> Listener;
    /// Who the client is.
    fn caller(&self) -> Arc<Caller>;
    /// The client's connection.
    fn stream(&self) -> &Stream;
    /// The queue of the client's replies.
    fn outbox(&self) -> &Rc<Outbox>;
    /// Shuts the client's socket down. The task that serves the client then ends.
    fn close(&self);
    /// Asks the client to disconnect cleanly, if that needs the running node. Returns whether the client was
    /// asked.
    fn send_away(&self) -> bool {
        false
    }
}
