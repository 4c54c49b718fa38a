//! What the gateways of a core show in the console. The console knows neither the gateways nor their formats.

use std::cell::RefCell;

use crate::security::caller::Caller;

/// An exchange or a queue.
pub struct Declared {
    pub name: String,
    /// The type of an exchange, or the topic of a queue.
    pub kind: String,
    /// The options that differ from the defaults, as human-readable text.
    pub options: String,
}

pub struct Bound {
    pub exchange: String,
    pub key: String,
    /// The arguments of the binding, as human-readable text.
    pub arguments: String,
    pub destination: String,
    /// The topic of the destination, if that is a queue.
    pub topic: Option<String>,
}

/// A session of MQTT.
pub struct SessionLine {
    pub client: String,
    pub user: String,
    /// The node that has the session's connection, if there is one.
    pub node: Option<u32>,
    /// For how many more seconds the session stays without a connection.
    pub expiry_seconds: u64,
    pub filters: Vec<String>,
    pub has_will: bool,
}

/// What a user may see.
#[derive(Default)]
pub struct Listing {
    pub exchanges: Vec<Declared>,
    pub bindings: Vec<Bound>,
    pub queues: Vec<Declared>,
    pub sessions: Vec<SessionLine>,
}

/// Adds to a listing what a user may see.
type Source = Box<dyn Fn(&Caller, &mut Listing)>;

/// The sources of a listing. Each core has one such list among its services.
#[derive(Default)]
pub struct Listings(RefCell<Vec<Source>>);

impl Listings {
    pub fn add(&self, source: impl Fn(&Caller, &mut Listing) + 'static) {
        self.0.borrow_mut().push(Box::new(source));
    }

    /// Adds the part of this core.
    pub fn extend(&self, caller: &Caller, mut listing: Listing) -> Listing {
        self.0.borrow().iter().for_each(|source| source(caller, &mut listing));
        listing
    }
}
