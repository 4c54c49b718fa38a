//! Connections that the owner of a client makes for it. A broker reaches its own cluster so, without a port
//! for clients and without a login. This is not a stable API.

use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// One connection.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection that is being made.
pub type Dialing = BoxFuture<'static, io::Result<Box<dyn Duplex>>>;

/// Connects to the node with a number.
#[derive(Clone)]
pub struct Dialer(pub Arc<dyn Fn(u32) -> Dialing + Send + Sync>);

impl Dialer {
    /// What stands for the address of a node, also in errors.
    pub fn address_of(node: u32) -> String {
        format!("node-{node}")
    }

    pub(crate) fn dial(&self, address: &str) -> Dialing {
        let node = address.strip_prefix("node-").and_then(|number| number.parse().ok());
        (self.0)(node.expect("a client with a dialer knows only the addresses of `address_of`"))
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}
