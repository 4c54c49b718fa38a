//! Encrypts a connection. It stands between the connection and its I/O task, so it works on all runtimes.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_security::tls::Session;

use super::transport::{Ended, Transport, while_alive};
use crate::driver::lock::Lock;
use crate::driver::notify::Notify;

/// This many bytes are encrypted at a time, so that they are still in the CPU's cache when they are sent.
const ENCRYPTED_BYTES: usize = 128 << 10;

/// An encrypted connection.
pub(crate) struct TlsTransport<T> {
    inner: Arc<T>,
    session: Lock<Session>,
    /// The rest of the connection's output. `None`: the socket has taken all of it.
    unsent: Lock<Option<Vec<Bytes>>>,
    /// Why the handshake has failed. The connection ends only after the TLS alert is sent, so that the broker
    /// can log the reason.
    failure: Lock<Option<io::Error>>,
    received: Notify,
}

impl<T> TlsTransport<T> {
    pub fn new(inner: Arc<T>, session: Session) -> Arc<Self> {
        let (unsent, failure, received) = (Lock::default(), Lock::default(), Notify::new());
        Arc::new(TlsTransport { inner, session: Lock::new(session), unsent, failure, received })
    }
}

impl<T: Transport> Transport for TlsTransport<T> {
    fn has_ended(&self) -> bool {
        self.inner.has_ended()
    }

    fn ended(&self) -> impl Future<Output = ()> + Send {
        self.inner.ended()
    }

    fn receive(&self, bytes: &[u8]) {
        let mut session = self.session.lock();
        let was_handshaking = session.is_handshaking();
        let outcome = session.decrypt(bytes, |plain| self.inner.receive(plain));
        match outcome.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error)) {
            Err(error) if session.is_handshaking() => drop(self.failure.lock().get_or_insert(error)),
            Err(error) => self.end(Ended::Io(error)),
            Ok(()) if session.is_closed() => self.end(Ended::Closed),
            Ok(()) => {}
        }
        drop(session);
        if was_handshaking {
            self.received.notify_all();
        }
    }

    async fn take_output(&self, output: &mut Vec<Bytes>) -> bool {
        while self.session.lock().is_handshaking() {
            let received = self.received.notified();
            output.extend(Some(self.session.lock().take_output()).filter(|bytes| !bytes.is_empty()));
            if !output.is_empty() {
                return true;
            }
            if self.failure.lock().is_some() || while_alive(self, received).await.is_none() {
                self.end(Ended::Closed);
                return false;
            }
        }
        let mut unsent = self.unsent.lock().take().unwrap_or_default();
        if unsent.is_empty() && !self.inner.take_output(&mut unsent).await {
            return false;
        }
        output.push(self.session.lock().encrypt(&mut unsent, ENCRYPTED_BYTES));
        *self.unsent.lock() = Some(unsent);
        true
    }

    fn sent(&self, result: io::Result<()>) {
        let is_complete = self.unsent.lock().take_if(|unsent| unsent.is_empty()).is_some();
        match result {
            Err(error) => self.end(Ended::Io(error)),
            Ok(()) if is_complete => self.inner.sent(Ok(())),
            Ok(()) => {}
        }
    }

    fn end(&self, why: Ended) {
        let failure = self.failure.lock().take();
        self.inner.end(failure.map_or(why, Ended::Io));
    }
}
