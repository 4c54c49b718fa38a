//! A connection, plain or with TLS. The rest of the broker uses no socket directly.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::boxed;
use ringlog_reactor::net::{RecvBuf, SocketParts, TcpStream};
use ringlog_security::tls::{Acceptor, Connector};

use super::tls::{Computed, Tls};
use crate::meters::Transferred;
use crate::security::addresses::Counted;

/// A connection with the methods of [`TcpStream`], and the same rules.
#[derive(Clone)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Rc<Tls>>,
    /// Counts this stream among the connections of its address.
    pub counted: Option<Counted>,
    /// The client that a proxy has named.
    proxied: Option<Arc<SocketAddr>>,
    /// The bytes that were transferred since the stream came to this core.
    transferred: Rc<Cell<Transferred>>,
}

/// A stream that moves to another core.
pub struct StreamParts(SocketParts, Option<Tls>, Option<Counted>, Option<Arc<SocketAddr>>);

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Stream {
        Stream { socket, tls: None, counted: None, proxied: None, transferred: Rc::default() }
    }
}

impl Stream {
    /// Connects to another node, with TLS if there is a connector.
    #[boxed]
    pub async fn connect(address: SocketAddr, tls: Option<Connector>) -> io::Result<Stream> {
        Stream::connect_to_host(address, address.ip().to_string(), tls).await
    }

    /// Connects to a host. With TLS, its certificate must have this name.
    #[boxed]
    pub async fn connect_to_host(
        address: SocketAddr,
        host: String,
        tls: Option<Connector>,
    ) -> io::Result<Stream> {
        let mut stream = Stream::from(TcpStream::connect(address).await?);
        if let Some(connector) = tls {
            let begin = move || connector.connect(&host);
            stream.tls = Some(Rc::new(Tls::handshake(&stream.socket, Computed::ForNodes, begin).await?));
        }
        Ok(stream)
    }

    /// Waits for the first bytes, and leaves them to be read.
    pub(super) async fn peek(&self, bytes: usize) -> io::Result<BytesMut> {
        self.read_exactly(bytes).await.inspect(|first| self.socket.unread(first))
    }

    /// Ends the header of a proxy, which may name a client. `rest` was received after it.
    pub(super) fn continue_as(&mut self, client: Option<SocketAddr>, rest: &[u8]) {
        self.socket.unread(rest);
        self.proxied = client.map(Arc::new);
    }

    /// Does the handshake as the side that accepts.
    pub(super) async fn accept_tls(&mut self, acceptor: Acceptor, computed: Computed<'_>) -> io::Result<()> {
        self.tls =
            Some(Rc::new(Tls::handshake(&self.socket, computed, move || Ok(acceptor.accept())).await?));
        Ok(())
    }

    /// The other side's verified certificate, in DER.
    pub fn certificate(&self) -> Option<Vec<u8>> {
        self.tls.as_ref()?.certificate()
    }

    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Reads exactly `bytes` bytes, so that the stream can still move to another core.
    #[boxed]
    pub async fn read_exactly(&self, bytes: usize) -> io::Result<BytesMut> {
        let mut received = BytesMut::with_capacity(bytes);
        while received.len() < bytes {
            let more = self.recv_once(bytes - received.len()).await?;
            if more.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            received.extend_from_slice(&more);
        }
        Ok(received)
    }

    /// The address of the other side, or of the client that it has named as a proxy.
    pub fn peer_addr(&self) -> SocketAddr {
        self.proxied.as_deref().copied().unwrap_or_else(|| self.socket.peer_addr())
    }

    /// The bytes that were transferred since the stream came to this core.
    pub fn transferred(&self) -> Transferred {
        self.transferred.get()
    }

    #[inline]
    fn count(&self, received: usize, sent: usize) {
        let mut all = self.transferred.get();
        all += Transferred { received: received as u64, sent: sent as u64 };
        self.transferred.set(all);
    }

    pub async fn recv(&self) -> io::Result<Option<RecvBuf>> {
        let received = match &self.tls {
            None => self.socket.recv().await?,
            Some(tls) => {
                let plain = tls.recv(&self.socket, usize::MAX, true).await?;
                (!plain.is_empty()).then(|| plain.into())
            }
        };
        Ok(received.inspect(|bytes| self.count(bytes.len(), 0)))
    }

    pub async fn recv_once(&self, most: usize) -> io::Result<Bytes> {
        let received = match &self.tls {
            None => self.socket.recv_once(most).await,
            Some(tls) => tls.recv(&self.socket, most, false).await,
        };
        received.inspect(|bytes| self.count(bytes.len(), 0))
    }

    pub async fn recv_into(&self, buffer: BytesMut, bytes: usize) -> io::Result<BytesMut> {
        let before = buffer.len();
        let received = match &self.tls {
            None => self.socket.recv_into(buffer, bytes).await,
            Some(tls) => tls.recv_into(&self.socket, buffer, bytes).await,
        };
        received.inspect(|buffer| self.count(buffer.len() - before, 0))
    }

    pub fn is_armed(&self) -> bool {
        self.socket.is_armed()
    }

    pub async fn send(&self, mut pieces: Vec<Bytes>) -> io::Result<()> {
        self.send_from(&mut pieces).await
    }

    pub async fn send_from(&self, pieces: &mut Vec<Bytes>) -> io::Result<()> {
        self.count(0, pieces.iter().map(Bytes::len).sum());
        match &self.tls {
            None => self.socket.send_from(pieces).await,
            Some(tls) => tls.send(&self.socket, pieces).await,
        }
    }

    pub fn has_peer_closed(&self) -> bool {
        self.socket.has_peer_closed()
    }

    pub fn shutdown(&self) {
        self.socket.shutdown();
    }

    pub fn into_parts(self) -> StreamParts {
        let tls = self.tls.map(|tls| Rc::into_inner(tls).expect("a stream that moves has no clones"));
        StreamParts(self.socket.into_parts(), tls, self.counted, self.proxied)
    }

    pub fn from_parts(StreamParts(socket, tls, counted, proxied): StreamParts) -> Stream {
        Stream {
            socket: TcpStream::from_parts(socket),
            tls: tls.map(Rc::new),
            counted,
            proxied,
            transferred: Rc::default(),
        }
    }
}
