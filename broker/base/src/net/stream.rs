//! A connection, plain or with TLS. The rest of the broker uses no socket directly.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::Workers;
use ringlog_reactor::net::{RecvBuf, SocketParts, TcpStream};
use ringlog_security::tls::{Acceptor, Connector, begins_with_tls};

use super::tls::Tls;
use crate::meters::Transferred;
use crate::security::addresses::Counted;
use crate::security::secrets::NODE_WORKERS;

/// Its methods are those of [`TcpStream`], with the same rules.
#[derive(Clone)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Rc<Tls>>,
    /// Its part of the connections that its address may have.
    pub counted: Option<Counted>,
    /// On this core.
    transferred: Rc<Cell<Transferred>>,
}

/// A stream that moves to another core.
pub struct StreamParts(SocketParts, Option<Tls>, Option<Counted>);

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Stream {
        Stream { socket, tls: None, counted: None, transferred: Rc::default() }
    }
}

impl Stream {
    /// Connects to another node, with TLS if there is a connector.
    pub async fn connect(address: SocketAddr, tls: Option<Connector>) -> io::Result<Stream> {
        let mut stream = Stream::from(TcpStream::connect(address).await?);
        if let Some(connector) = tls {
            let begin = move || connector.connect(&address.ip().to_string());
            stream.tls = Some(Rc::new(Tls::handshake(&stream.socket, &NODE_WORKERS, begin).await?));
        }
        Ok(stream)
    }

    /// Waits for the first bytes, and does the handshake if they are those of TLS. `InvalidData`: it has
    /// failed.
    pub async fn detect_tls(&mut self, acceptor: Acceptor, workers: &Workers) -> io::Result<()> {
        let first = self.read_exactly(3).await?;
        self.socket.unread(&first);
        if begins_with_tls(&first) {
            self.tls =
                Some(Rc::new(Tls::handshake(&self.socket, workers, move || Ok(acceptor.accept())).await?));
        }
        Ok(())
    }

    /// The subject of the other side's verified certificate.
    pub fn subject(&self) -> Option<String> {
        self.tls.as_ref()?.subject()
    }

    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Reads so many bytes and no more, so that the stream can still move to another core.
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

    pub fn peer_addr(&self) -> SocketAddr {
        self.socket.peer_addr()
    }

    /// The bytes since the stream came to this core.
    pub fn transferred(&self) -> Transferred {
        self.transferred.get()
    }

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
        StreamParts(self.socket.into_parts(), tls, self.counted)
    }

    pub fn from_parts(StreamParts(socket, tls, counted): StreamParts) -> Stream {
        Stream {
            socket: TcpStream::from_parts(socket),
            tls: tls.map(Rc::new),
            counted,
            transferred: Rc::default(),
        }
    }
}
