//! Receives the requests of a client.
//!
//! Invariant: memory for a large request comes from the shard's budget, in steps, as its bytes arrive.

use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use ringlog_broker_base::limits::{MAX_PRODUCE_BYTES, REASSEMBLY_FREE_BYTES, STALLED_AFTER};
use ringlog_broker_base::net::holder::Holder;
use ringlog_broker_base::net::reassembly_budget::{ReassemblyBudget, ReassemblyPermit};
use ringlog_broker_base::net::stream::Stream;
use ringlog_kafka::request::{LENGTH_BYTES, RequestError};
use ringlog_protocol::limits::MAX_FRAME_BYTES;
use ringlog_reactor::net::RecvBuf;
use ringlog_reactor::{Elapsed, Instant, now, timeout, turn_began};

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
    /// The client is not authenticated, or its authentication has expired.
    #[error("{0}")]
    Login(&'static str),
    /// The authentication was refused. The reason is in the broker's log.
    #[error("its login was refused")]
    LoginRefused,
    /// The socket failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// A request was not completed in time.
    #[error("no progress for {} s", STALLED_AFTER.as_secs())]
    Stalled,
    /// The client has closed the connection while a request waited for its quota.
    #[error("the client has gone while it was over its quota")]
    Gone,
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
    pub bytes: Bytes,
    /// The request's part of the memory budget, if it is large. It must live as long as the bytes.
    pub memory: Option<ReassemblyPermit>,
}

/// The receive side of a connection with Kafka's protocol.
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

    /// The next request that `in_place` does not take. `in_place` gets each whole request once, without its
    /// length, and usually while it is still in the receive buffer. `None` if the client has closed its side.
    ///
    /// # Errors
    /// If the client must be disconnected, or the socket fails.
    pub async fn next(&mut self, mut in_place: impl FnMut(&[u8]) -> bool) -> Result<Option<Next>, Ending> {
        loop {
            while let Some(request) = whole(&self.input) {
                let (length, is_taken) = (request.len(), in_place(request));
                self.input.advance(LENGTH_BYTES);
                if !is_taken {
                    return Ok(self.take(length).await?.map(Next::Request));
                }
                self.input.advance(length);
                self.began = turn_began();
            }
            match length_in(&self.input).map(|length| (length, usize::try_from(length))) {
                None => {}
                Some((_, Ok(bytes @ ..=REASSEMBLY_FREE_BYTES))) => {
                    self.input.reserve(LENGTH_BYTES + bytes - self.input.len());
                }
                Some((_, Ok(bytes @ ..=MAX_FRAME_BYTES))) => {
                    self.input.advance(LENGTH_BYTES);
                    match self.take(bytes).await? {
                        Some(large) if in_place(&large.bytes) => continue,
                        large => return Ok(large.map(Next::Request)),
                    }
                }
                Some((_, Ok(bytes @ ..=MAX_PRODUCE_BYTES))) => {
                    self.input.advance(LENGTH_BYTES);
                    return Ok(Some(Next::Long(bytes)));
                }
                Some((length, _)) => return Err(Ending::Length(length)),
            }
            let Some(buffer) = self.receive().await? else { return Ok(None) };
            if let Some(bytes) = self.offer(&buffer, &mut in_place) {
                return Ok(Some(Next::Request(Received { bytes, memory: None })));
            }
        }
    }

    async fn receive(&mut self) -> Result<Option<RecvBuf>, Ending> {
        if !self.input.is_empty() {
            return Ok(timeout(self.time_left(), self.stream.recv()).await??);
        }
        // An idle connection keeps no memory for its input.
        self.input = BytesMut::new();
        let received = self.stream.recv().await?;
        self.began = turn_began();
        Ok(received)
    }

    /// Offers the whole requests in `bytes` to `in_place`, and keeps the rest. Returns the first one that it
    /// does not take. Only a request that has begun in earlier bytes is copied before that.
    fn offer(&mut self, mut bytes: &[u8], in_place: &mut impl FnMut(&[u8]) -> bool) -> Option<Bytes> {
        let mut declined = None;
        while !bytes.is_empty() && declined.is_none() {
            if !self.input.is_empty() {
                let length = length_in(&self.input).map_or(0, |length| length.cast_unsigned() as usize);
                let (more, rest) = bytes.split_at(bytes.len().min(LENGTH_BYTES + length - self.input.len()));
                self.input.extend_from_slice(more);
                bytes = rest;
                let Some(request) = whole(&self.input) else { continue };
                if !in_place(request) {
                    declined = Some(self.input.split().freeze().split_off(LENGTH_BYTES));
                }
                self.input.clear();
            } else if let Some(request) = whole(bytes) {
                declined = (!in_place(request)).then(|| Bytes::copy_from_slice(request));
                bytes = &bytes[LENGTH_BYTES + request.len()..];
            } else {
                break;
            }
            self.began = turn_began();
        }
        self.input.extend_from_slice(bytes);
        declined
    }

    /// The next bytes of a request. `None` if the client has closed its side.
    ///
    /// # Errors
    /// As [`Receiver::next`].
    pub async fn take(&mut self, length: usize) -> Result<Option<Received>, Ending> {
        self.began = now();
        while self.input.len() < length {
            if length > REASSEMBLY_FREE_BYTES {
                return Box::pin(self.receive_large(length)).await;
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
            assert!(bytes.len() <= memory.bytes(), "the budget has given the memory for these bytes");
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
            // The buffer keeps this permit until the next step has a larger one.
            drop(earlier.replace(memory));
        }
    }
}

/// The length of the request at the start of `bytes`, if the length field has arrived.
fn length_in(bytes: &[u8]) -> Option<i32> {
    bytes.first_chunk().map(|length| i32::from_be_bytes(*length))
}

/// The request at the start of `bytes` without its length, if all of it has arrived.
fn whole(bytes: &[u8]) -> Option<&[u8]> {
    let length = usize::try_from(length_in(bytes)?).ok()?;
    bytes[LENGTH_BYTES..].get(..length)
}
