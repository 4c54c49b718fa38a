//! Moves bytes between a socket and the state of TLS.
//!
//! A handshake computes on worker threads: a signature takes longer than a durable produce. Either side may
//! close the socket without `close_notify`, because frames have lengths and cannot be cut unnoticed.

use std::cell::RefCell;
use std::io;
use std::net::IpAddr;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::net::{RecvBuf, TcpStream};
use ringlog_reactor::{Instant, now, timeout};
use ringlog_security::tls::{Session, TlsError};

use crate::limits::{ENCRYPTED_BYTES, STALLED_AFTER};
use crate::security::secrets::{NODE_WORKERS, WORKERS};
use crate::security::turns::Turns;

/// The most bytes of a single receive.
const RECEIVE_BYTES: usize = 4 << 10;

/// Separates a server's answers by length: a request for another key share (HelloRetryRequest) is shorter
/// than this, and an answer with a certificate is longer.
const RETRY_BYTES: usize = 200;

/// The state of an encrypted connection.
pub struct Tls {
    session: RefCell<Session>,
    /// Decrypted bytes that were not read yet.
    plain: RefCell<BytesMut>,
}

/// The error of TLS in an `io::Error`.
#[derive(Debug, thiserror::Error)]
#[error("TLS: {0}")]
pub struct Failed(pub TlsError);

fn failed(error: TlsError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, Failed(error))
}

/// Where the steps of a handshake are computed.
#[derive(Clone, Copy)]
pub enum Computed<'a> {
    /// On the threads for nodes.
    ForNodes,
    /// On the threads for clients, when it is the turn of this address.
    InTurn(&'a Turns, IpAddr),
}

impl Computed<'_> {
    /// Runs a handshake step. Steps after the signature wait for no turn, so that it is not wasted.
    async fn run<T: Send + 'static>(
        self,
        has_signed: bool,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Computed::ForNodes => NODE_WORKERS.run(step).await,
            Computed::InTurn(..) if has_signed => WORKERS.run(step).await,
            Computed::InTurn(turns, address) => turns.run(address, step).await,
        }
    }
}

impl Tls {
    /// Does the handshake of either side. The caller sets the time limit.
    pub async fn handshake(
        socket: &TcpStream,
        computed: Computed<'_>,
        begin: impl FnOnce() -> Result<Session, TlsError> + Send + 'static,
    ) -> io::Result<Tls> {
        let (mut plain, mut outcome, mut has_signed) = (BytesMut::new(), Ok(()), false);
        let mut session = match computed {
            Computed::ForNodes => NODE_WORKERS.run(begin).await?,
            // The side that accepts computes nothing before the first bytes.
            Computed::InTurn(..) => begin(),
        }
        .map_err(failed)?;
        loop {
            // After an error, the output is the alert that reports it to the other side.
            let output = session.take_output();
            has_signed |= output.len() > RETRY_BYTES;
            let sent = socket.send(vec![output]).await;
            outcome.map_err(failed).and(sent)?;
            if !session.is_handshaking() {
                return Ok(Tls { session: session.into(), plain: plain.into() });
            }
            let received = socket.recv_once(RECEIVE_BYTES).await?;
            if received.is_empty() {
                let words = "it has closed the connection in the handshake of TLS";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, words));
            }
            let step =
                move || (session.decrypt(&received, |text| plain.extend_from_slice(text)), session, plain);
            (outcome, session, plain) = computed.run(has_signed, step).await?;
        }
    }

    /// The other side's verified certificate, in DER.
    pub fn certificate(&self) -> Option<Vec<u8>> {
        self.session.borrow().peer_certificate().map(<[u8]>::to_vec)
    }

    /// The next bytes; empty at the end of the stream. A receive may stay running only if `may_arm` is set.
    pub async fn recv(&self, socket: &TcpStream, most: usize, may_arm: bool) -> io::Result<Bytes> {
        let mut until = None;
        while self.plain.borrow().is_empty() {
            let Some(received) = self.receive(socket, may_arm, &mut until).await? else { break };
            let mut plain = self.plain.borrow_mut();
            self.session
                .borrow_mut()
                .decrypt(&received, |text| plain.extend_from_slice(text))
                .map_err(failed)?;
        }
        Ok(self.take(most).freeze())
    }

    /// Decrypts `bytes` bytes into `buffer`; fewer if the other side sends no more.
    pub async fn recv_into(
        &self,
        socket: &TcpStream,
        mut buffer: BytesMut,
        bytes: usize,
    ) -> io::Result<BytesMut> {
        let whole = buffer.len() + bytes;
        buffer.extend_from_slice(&self.take(bytes));
        while buffer.len() < whole {
            let Some(received) = self.receive(socket, true, &mut None).await? else { break };
            let keep = |text: &[u8]| {
                let (wanted, rest) = text.split_at(text.len().min(whole - buffer.len()));
                buffer.extend_from_slice(wanted);
                self.plain.borrow_mut().extend_from_slice(rest);
            };
            self.session.borrow_mut().decrypt(&received, keep).map_err(failed)?;
        }
        Ok(buffer)
    }

    /// Takes up to `most` decrypted bytes. Once all are taken, the connection keeps no buffer.
    fn take(&self, most: usize) -> BytesMut {
        if most < self.plain.borrow().len() {
            self.plain.borrow_mut().split_to(most)
        } else {
            self.plain.take()
        }
    }

    /// Receives encrypted bytes. A partial TLS record has its own time limit: the protocols do not see it.
    async fn receive(
        &self,
        socket: &TcpStream,
        may_arm: bool,
        until: &mut Option<Instant>,
    ) -> io::Result<Option<RecvBuf>> {
        if self.session.borrow().is_closed() {
            return Ok(None);
        }
        let receiving = async {
            if may_arm {
                return socket.recv().await;
            }
            let bytes = socket.recv_once(RECEIVE_BYTES).await?;
            Ok((!bytes.is_empty()).then(|| bytes.into()))
        };
        if !self.session.borrow().is_within_record() {
            *until = None;
            return receiving.await;
        }
        let left = *until.get_or_insert_with(|| now() + STALLED_AFTER) - now();
        timeout(left, receiving).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Sends all pieces, and leaves the list empty.
    pub async fn send(&self, socket: &TcpStream, pieces: &mut Vec<Bytes>) -> io::Result<()> {
        while !pieces.is_empty() {
            let encrypted = self.session.borrow_mut().encrypt(pieces, ENCRYPTED_BYTES);
            socket.send(vec![encrypted]).await?;
        }
        Ok(())
    }
}
