//! Connections that the owner of a client makes for it. A broker uses them to reach its own cluster, without
//! a port for clients and without authentication. This is not a stable API.

use std::fmt;
#[cfg(any(feature = "tokio", all(target_os = "linux", not(ringlog_portable))))]
use std::sync::Arc;

/// Connects to the node with a number.
#[derive(Clone)]
pub enum Dialer {
    /// The driver is a task of the current tokio runtime.
    #[cfg(feature = "tokio")]
    Tokio(Arc<dyn Fn(u32) -> on_tokio::Dialing + Send + Sync>),
    /// The driver is a task of the current core of a broker.
    #[cfg(all(target_os = "linux", not(ringlog_portable)))]
    Core(Arc<dyn Fn(u32) -> on_core::Dialing + Send + Sync>),
}

// A builder may cross `catch_unwind`, and those of applications have no dialer.
impl std::panic::UnwindSafe for Dialer {}
impl std::panic::RefUnwindSafe for Dialer {}

impl Dialer {
    /// The text that replaces the address of a node, also in errors.
    pub fn address_of(node: u32) -> String {
        format!("node-{node}")
    }

    pub(crate) fn node_of(address: &str) -> u32 {
        let node = address.strip_prefix("node-").and_then(|number| number.parse().ok());
        node.expect("a client with a dialer knows only the addresses of `address_of`")
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

/// The connections of [`Dialer::Tokio`].
#[cfg(feature = "tokio")]
pub mod on_tokio {
    use tokio::io::{AsyncRead, AsyncWrite};

    /// One connection.
    pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

    impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

    /// A connection that is being made.
    pub type Dialing = futures_util::future::BoxFuture<'static, std::io::Result<Box<dyn Duplex>>>;
}

/// The connections of [`Dialer::Core`].
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub mod on_core {
    use std::io;
    use std::rc::Rc;

    use bytes::Bytes;
    use futures_util::future::LocalBoxFuture;
    use ringlog_reactor::net::{RecvBuf, TcpStream};

    /// One connection. Its methods are those of [`TcpStream`].
    pub trait Duplex {
        /// The next bytes. `None`: the other side has closed.
        fn recv(&self) -> LocalBoxFuture<'_, io::Result<Option<RecvBuf>>>;
        /// Sends all pieces, and leaves the list empty.
        fn send_from<'a>(&'a self, pieces: &'a mut Vec<Bytes>) -> LocalBoxFuture<'a, io::Result<()>>;
        /// Closes both directions.
        fn shutdown(&self);
    }

    impl Duplex for TcpStream {
        fn recv(&self) -> LocalBoxFuture<'_, io::Result<Option<RecvBuf>>> {
            Box::pin(TcpStream::recv(self))
        }

        fn send_from<'a>(&'a self, pieces: &'a mut Vec<Bytes>) -> LocalBoxFuture<'a, io::Result<()>> {
            Box::pin(TcpStream::send_from(self, pieces))
        }

        fn shutdown(&self) {
            TcpStream::shutdown(self);
        }
    }

    /// A connection that is being made.
    pub type Dialing = LocalBoxFuture<'static, io::Result<Rc<dyn Duplex>>>;
}
