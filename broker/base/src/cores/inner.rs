//! Where the connections of inner clients arrive. An inner client is the client library inside a broker,
//! which acts for a user that this node or another one has authenticated.

use crate::net::stream::Stream;
use crate::security::caller::Caller;

/// Serves a connection that begins with the `Hello` of Ringlog's protocol. Each core has this service.
pub struct InnerPort(pub Box<dyn Fn(Stream, Caller)>);
