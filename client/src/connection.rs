//! Events about a client's connections, for the application.
//!
//! Invariant: an outage is reported once, and so is its end, however often the client tries to connect in
//! between. One more `Lost` comes if a login or a certificate is refused meanwhile. Tested by
//! `an_outage_and_its_end_are_reported_once`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A connection was lost or restored; see
/// [`ClientBuilder::on_connection_event`](crate::ClientBuilder::on_connection_event).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConnectionEvent {
    /// A connection that the client needs has ended. The client tries to connect until it is restored.
    /// If credentials or a certificate are refused meanwhile, this event comes once more, with that reason.
    Lost {
        /// The broker's address, as it was given.
        address: Arc<str>,
        /// Why the connection ended.
        reason: Arc<str>,
    },
    /// The client is connected again.
    Restored {
        /// The broker's address, as it was given.
        address: Arc<str>,
    },
}

impl fmt::Display for ConnectionEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost { address, reason } => {
                write!(f, "connection to {address} lost ({reason}); trying again")
            }
            Self::Restored { address } => write!(f, "connection to {address} restored"),
        }
    }
}

/// Called on the driver's thread.
pub(crate) type Listener =
    Arc<dyn Fn(&ConnectionEvent) + Send + Sync + std::panic::UnwindSafe + std::panic::RefUnwindSafe>;

/// The application's callback, and the last reported event.
#[derive(Clone, Default)]
pub(crate) struct Connections {
    listener: Option<Listener>,
    lost: Arc<AtomicBool>,
    /// A connection was made, and no refusal was reported since. Before the first connection, `connect`
    /// returns the refusal.
    was_accepted: Arc<AtomicBool>,
}

impl Connections {
    pub fn new(listener: Option<Listener>) -> Self {
        Self { listener, ..Self::default() }
    }

    /// A connection ended.
    pub fn lost(&self, address: &Arc<str>, reason: &dyn fmt::Display) {
        if !self.lost.swap(true, Ordering::Relaxed) {
            let reason = reason.to_string().into();
            self.report(&ConnectionEvent::Lost { address: Arc::clone(address), reason });
        }
    }

    /// Reports that authentication or a certificate was refused. Only a change of settings ends such an
    /// outage.
    pub fn refused(&self, address: &Arc<str>, reason: &dyn fmt::Display) {
        if self.was_accepted.swap(false, Ordering::Relaxed) {
            tracing::warn!(broker = %address, %reason, "the login or a certificate was refused; trying again");
            self.lost.store(false, Ordering::Relaxed);
            self.lost(address, reason);
        }
    }

    /// A connection was made.
    pub fn made(&self, address: &Arc<str>) {
        self.was_accepted.store(true, Ordering::Relaxed);
        if self.lost.swap(false, Ordering::Relaxed) {
            self.report(&ConnectionEvent::Restored { address: Arc::clone(address) });
        }
    }

    fn report(&self, event: &ConnectionEvent) {
        self.listener.iter().for_each(|listener| listener(event));
    }
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connections").field("lost", &self.lost).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn an_outage_and_its_end_are_reported_once() {
        let events = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&events);
        let listener = move |event: &ConnectionEvent| noted.lock().unwrap().push(event.clone());
        let connections = Connections::new(Some(Arc::new(listener)));
        let address = Arc::from("broker");
        connections.made(&address);
        connections.lost(&address, &"first");
        connections.lost(&address, &"second");
        connections.made(&address);
        connections.made(&address);
        let lost = ConnectionEvent::Lost { address: Arc::clone(&address), reason: "first".into() };
        assert_eq!(*events.lock().unwrap(), [lost, ConnectionEvent::Restored { address }]);
    }
}
