//! Receives the requests of a client.
//!
//! Invariant: memory for a large request comes from the shard's budget, in steps, as its bytes arrive.

use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ringlog_kafka::request::{LENGTH_BYTES, RequestError};
use ringlog_protocol::limits::MAX_FRAME_BYTES;
use ringlog_reactor::{Elapsed, Instant, now, timeout};

use crate::limits::{MAX_PRODUCE_BYTES, REASSEMBLY_FREE_BYTES, STALLED_AFTER};
use crate::net::holder::Holder;
use crate::net::reassembly_budget::{ReassemblyBudget, ReassemblyPermit};
use crate::net::stream::Stream;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub enum Ending {
    /// The client does not speak Kafka's protocol, or its request is too large.
    #[error(
        "a request cannot have {0} bytes; the most are {MAX_FRAME_BYTES}, and {MAX_PRODUCE_BYTES} to produce"
    )]
    Length(i32),
    /// A request is invalid.
    #[error("{0}")]
    Request(#[from] RequestError),
    /// The client has no valid login.
    #[error("{0}")]
    Login(&'static str),
    /// The socket failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// A request was not completed in time.
    #[error("no progress for {} s", STALLED_AFTER.as_secs())]
    Stalled,
}

impl From<Elapsed> for Ending {
    fn from(_: Elapsed) -> Self {
        Ending::Stalled
    }
}

/// What a client sends.
pub enum Next {
    /// A request without its length.
    Request(Received),
    /// The length of a request that is too large to be kept in memory. Its bytes follow.
    Long(usize),
}

/// A request, or a part of one.
pub struct Received {
    /// Its bytes.
    pub bytes: Bytes,
    /// Its part of the budget, if it is large. It must live as long as the bytes.
    pub memory: Option<ReassemblyPermit>,
}

/// See the head of this file.
pub struct Receiver<'a> {
    stream: &'a Stream,
    budget: &'a Rc<ReassemblyBudget>,
    /// The owner to disconnect if a large request arrives too slowly.
    holder: Weak<dyn Holder>,
    input: BytesMut,
    /// When the request in `input` began.
    began: Instant,
}

impl<'a> Receiver<'a> {
    /// The receive side of a new connection.
    pub fn new(
        stream: &'a Stream,
        budget: &'a Rc<ReassemblyBudget>,
        holder: Weak<dyn Holder>,
    ) -> Receiver<'a> {
        Receiver { stream, budget, holder, input: BytesMut::new(), began: now() }
    }

    /// The next request. `None` if the client has closed its side.
    ///
    /// # Errors
    /// If the client must be disconnected, or the socket fails.
    pub async fn next(&mut self) -> Result<Option<Next>, Ending> {
        while self.input.len() < LENGTH_BYTES {
            let received = match self.input.is_empty() {
                true => self.stream.recv().await?,
                false => timeout(self.time_left(), self.stream.recv()).await??,
            };
            let Some(buffer) = received else { return Ok(None) };
            if self.input.is_empty() {
                self.began = now();
            }
            self.input.extend_from_slice(&buffer);
        }
        let length = self.input.get_i32();
        match usize::try_from(length) {
            Ok(bytes) if bytes <= MAX_FRAME_BYTES => Ok(self.take(bytes).await?.map(Next::Request)),
            Ok(bytes) if bytes <= MAX_PRODUCE_BYTES => Ok(Some(Next::Long(bytes))),
            _ => Err(Ending::Length(length)),
        }
    }

    /// The next bytes of a request. `None` if the client has closed its side.
    ///
    /// # Errors
    /// As [`Receiver::next`].
    pub async fn take(&mut self, length: usize) -> Result<Option<Received>, Ending> {
        self.began = now();
        while self.input.len() < length {
            if length > REASSEMBLY_FREE_BYTES {
                return self.receive_large(length).await;
            }
            let received = timeout(self.time_left(), self.stream.recv()).await??;
            let Some(buffer) = received else { return Ok(None) };
            self.input.extend_from_slice(&buffer);
        }
        Ok(Some(Received { bytes: self.input.split_to(length).freeze(), memory: None }))
    }

    fn time_left(&self) -> Duration {
        self.began + STALLED_AFTER - now()
    }

    /// Receives the rest of a large part into memory of its own.
    async fn receive_large(&mut self, length: usize) -> Result<Option<Received>, Ending> {
        let mut bytes = self.input.split();
        let mut earlier = None;
        loop {
            let waited_from = now();
            let memory = self.budget.take_step(bytes.len(), length, &self.holder).await;
            self.began = self.began + (now() - waited_from);
            let more = memory.bytes().min(length) - bytes.len();
            bytes.reserve(more);
            bytes = timeout(self.time_left(), self.stream.recv_into(bytes, more)).await??;
            if bytes.len() == length {
                memory.mark_filled();
                return Ok(Some(Received { bytes: bytes.freeze(), memory: Some(memory) }));
            }
            if bytes.len() < memory.bytes().min(length) {
                return Ok(None);
            }
            // The bytes have this memory until the next step has more.
            drop(earlier.replace(memory));
        }
    }
}
