//! The receive side of a connection. It receives bytes, splits them into frames, and executes one frame after
//! the other.
//!
//! It is a state machine with one loop. [`Receiver::step`] never waits: it executes frames until it needs
//! more bytes, or until the next frame has to wait for something. The loop waits for that and then makes the
//! next step. Each frame is parsed once: a frame that waits keeps its header.
//!
//! Invariants:
//! - Requests are executed in the order in which they were received. A request that has to wait stops the
//!   reading of this socket only.
//! - While a connection waits, it holds no receive buffer of the core. The remaining bytes are copied first.
//! - A request that waits for a quota is dropped if its client has gone, unless it wants no reply.
//! - The time limit for a frame is extended by the time that the connection waited for the broker.

use std::ops::ControlFlow::{self, Break, Continue};
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::{Buf, Bytes};
use ringlog_broker_base::limits::{PEEK_BYTES, QUOTA_WINDOW, REASSEMBLY_FREE_BYTES, STALLED_AFTER};
use ringlog_broker_base::net::holder::Holder;
use ringlog_broker_base::net::reassembly::{Fill, PartialFrame};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_engine::ops::produce::Batch;
use ringlog_broker_engine::ops::record_checks::{Check, Verdict, check_on_worker};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::frame::AT_BASE_OFFSET;
use ringlog_protocol::{Ack, ErrorCode, FrameError, FrameHeader, Kind, split_frame};
use ringlog_reactor::marks::reached;
use ringlog_reactor::net::RecvBuf;
use ringlog_reactor::{Elapsed, Instant, now, timeout};
use ringlog_security::access::Rate;

use crate::dispatch::{Table, handle, route};
use crate::forwarding::Forwarding;
use crate::request::{Handled, Request};
use crate::session::Session;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub enum Ending {
    /// The received bytes are not a valid frame.
    #[error("{0}")]
    Frame(#[from] FrameError),
    /// The socket failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The session has ended with an error.
    #[error("the client broke the protocol")]
    Broken,
    /// A frame was not completed in time.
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

/// The parts of a connection that its receive side uses.
pub struct Parts<'a> {
    /// The shard of the core that has the socket.
    pub shard: &'a Rc<Shard>,
    pub table: &'a Table,
    pub stream: &'a Stream,
    /// The client's session on this core.
    pub session: &'a Rc<Session>,
    /// The client's requests for other cores.
    pub forwarding: &'a Forwarding,
    /// The owner to disconnect if a large frame arrives too slowly.
    pub holder: Weak<dyn Holder>,
}

/// The receive side of a connection.
pub struct Receiver<'a> {
    parts: Parts<'a>,
    input: ReceivedBytes,
    partial: PartialFrame,
    /// A frame that waits.
    front: Option<Front>,
    /// The result of the record check for the waiting frame.
    verdict: Option<Verdict>,
    /// When the frame in `partial` began, plus the time that it waited for the broker.
    frame_began: Instant,
    /// The last received bytes belonged to a large frame.
    after_large: bool,
}

/// Received bytes that belong to no frame yet.
enum ReceivedBytes {
    /// The bytes are in a receive buffer of the core, starting at this index.
    Received(RecvBuf, usize),
    /// The bytes have their own memory.
    Kept(Bytes),
}

/// A complete frame, either reassembled or at the start of the received bytes.
#[derive(Clone, Copy)]
struct Front {
    header: FrameHeader,
    is_reassembled: bool,
}

/// Why [`Receiver::step`] returned.
enum Step {
    NeedsBytes,
    MustWait(WaitReason),
}

/// What a frame waits for.
enum WaitReason {
    /// The client has reached a limit of its session.
    Busy,
    /// The log memory or the journal is full.
    NoRoom,
    /// The client has used up a quota.
    Quota(Rate),
    /// Memory to reassemble a large frame with `whole` bytes, of which `have` are received.
    Memory { have: usize, whole: usize },
    /// A worker thread must check the records of the batch.
    Check(Check),
    /// Another core must handle the frame.
    Elsewhere { shard: u32 },
}

impl ReceivedBytes {
    fn bytes(&self) -> &[u8] {
        match self {
            ReceivedBytes::Received(buffer, from) => &buffer[*from..],
            ReceivedBytes::Kept(bytes) => bytes,
        }
    }

    fn advance(&mut self, bytes: usize) {
        match self {
            // The buffer is free, so it returns to the core at once.
            ReceivedBytes::Received(buffer, from) if *from + bytes == buffer.len() => {
                *self = ReceivedBytes::Kept(Bytes::new());
            }
            ReceivedBytes::Received(_, from) => *from += bytes,
            ReceivedBytes::Kept(kept) => kept.advance(bytes),
        }
    }

    /// Copies the remaining bytes, and releases the receive buffer.
    fn release_buffer(&mut self) -> &mut Bytes {
        if let ReceivedBytes::Received(..) = self {
            *self = ReceivedBytes::Kept(Bytes::copy_from_slice(self.bytes()));
        }
        match self {
            ReceivedBytes::Kept(bytes) => bytes,
            ReceivedBytes::Received(..) => unreachable!("it was let go"),
        }
    }
}

impl<'a> Receiver<'a> {
    /// The receive side of a new connection.
    pub fn new(parts: Parts<'a>) -> Receiver<'a> {
        Receiver {
            parts,
            input: ReceivedBytes::Kept(Bytes::new()),
            partial: PartialFrame::default(),
            front: None,
            verdict: None,
            frame_began: now(),
            after_large: false,
        }
    }

    /// Receives and executes requests until the client disconnects or the connection is closed.
    ///
    /// # Errors
    /// If the client must be disconnected, or the socket fails.
    pub async fn run(mut self) -> Result<(), Ending> {
        loop {
            match self.step()? {
                Step::NeedsBytes => {
                    if !self.receive().await? {
                        return Ok(());
                    }
                }
                Step::MustWait(reason) => {
                    self.wait_for(reason).await?;
                    if self.parts.session.outbox().is_closed() {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Executes frames until it has to wait.
    fn step(&mut self) -> Result<Step, Ending> {
        loop {
            let front = match self.front.take() {
                Some(front) => front,
                None => match self.next_frame()? {
                    Continue(front) => front,
                    Break(step) => return Ok(step),
                },
            };
            match self.serve(front)? {
                None => self.advance(front),
                Some(reason) => {
                    self.front = Some(front);
                    return Ok(Step::MustWait(reason));
                }
            }
        }
    }

    /// Finds the next complete frame. An incomplete frame moves into `partial`.
    fn next_frame(&mut self) -> Result<ControlFlow<Step, Front>, Ending> {
        if self.partial.is_empty() {
            if let Some((frame, _)) = split_frame(self.input.bytes())? {
                return Ok(Continue(Front { header: frame.header, is_reassembled: false }));
            }
            if self.input.bytes().is_empty() {
                return Ok(Break(Step::NeedsBytes));
            }
            self.frame_began = now();
        }
        loop {
            match self.partial.fill(self.input.bytes())? {
                Fill::NeedsMemory { have, whole } => {
                    return Ok(Break(Step::MustWait(WaitReason::Memory { have, whole })));
                }
                Fill::Taken(taken) => self.input.advance(taken),
            }
            if let Some((frame, _)) = split_frame(self.partial.bytes())? {
                return Ok(Continue(Front { header: frame.header, is_reassembled: true }));
            }
            if self.input.bytes().is_empty() {
                return Ok(Break(Step::NeedsBytes));
            }
        }
    }

    /// Executes a frame, or returns what it has to wait for. The log may keep the memory of a large batch.
    fn serve(&mut self, front: Front) -> Result<Option<WaitReason>, Ending> {
        let Parts { shard, table, session, .. } = self.parts;
        if session.is_busy() {
            return Ok(Some(WaitReason::Busy));
        }
        let bytes = if front.is_reassembled { self.partial.bytes() } else { self.input.bytes() };
        let frame = front.header.frame(bytes);
        let to = route(table, shard, &frame);
        if to != shard.index() && to < shard.cores().count() {
            return Ok(Some(WaitReason::Elsewhere { shard: to }));
        }
        let handled = if front.is_reassembled && front.header.kind == Kind::Produce && self.partial.is_large()
        {
            let memory = Batch::Owned(self.partial.memory());
            handle(table, Request::with_memory(shard, session, front.header, memory, &mut self.verdict))
        } else {
            handle(table, Request::new(shard, session, &frame, &mut self.verdict))
        };
        if session.is_broken() {
            return Err(Ending::Broken);
        }
        Ok(match handled {
            Handled::Done => None,
            Handled::Throttled(rate) => Some(WaitReason::Quota(rate)),
            Handled::NoRoom => Some(WaitReason::NoRoom),
            Handled::Unchecked(check) => Some(WaitReason::Check(check)),
        })
    }

    /// Moves past a frame that was executed.
    fn advance(&mut self, front: Front) {
        self.verdict = None;
        match front.is_reassembled {
            true => self.partial.clear(),
            false => self.input.advance(front.header.frame_len()),
        }
    }

    /// Receives more bytes. False if the client has closed its side.
    async fn receive(&mut self) -> Result<bool, Ending> {
        let is_executed = self.front.is_none() && self.input.bytes().is_empty();
        assert!(is_executed, "earlier requests are executed before more bytes are received");
        let missing = self.partial.missing();
        if missing > 0 {
            return self.receive_rest(missing).await;
        }
        let received = match self.partial.is_empty() {
            true => self.receive_some().await?,
            false => timeout(self.time_left(), self.receive_some()).await??,
        };
        let Some(buffer) = received else { return Ok(false) };
        self.input = ReceivedBytes::Received(buffer, 0);
        Ok(true)
    }

    /// How much time the client has left to complete its frame.
    fn time_left(&self) -> Duration {
        self.frame_began + STALLED_AFTER - now()
    }

    async fn receive_some(&mut self) -> std::io::Result<Option<RecvBuf>> {
        if std::mem::take(&mut self.after_large) && !self.parts.stream.is_armed() {
            let bytes = self.parts.stream.recv_once(PEEK_BYTES).await?;
            return Ok((!bytes.is_empty()).then(|| bytes.into()));
        }
        self.parts.stream.recv().await
    }

    /// Receives the missing bytes of a large frame directly into the frame's memory.
    async fn receive_rest(&mut self, missing: usize) -> Result<bool, Ending> {
        let memory = std::mem::take(self.partial.memory());
        let memory = timeout(self.time_left(), self.parts.stream.recv_into(memory, missing)).await??;
        self.after_large = true;
        *self.partial.memory() = memory;
        let is_filled = self.partial.missing() == 0;
        if is_filled {
            self.partial.mark_filled();
        }
        Ok(is_filled)
    }

    async fn wait_for(&mut self, reason: WaitReason) -> Result<(), Ending> {
        let paused = now();
        self.input.release_buffer();
        match reason {
            WaitReason::Busy => self.parts.session.wait_until_free().await,
            WaitReason::Quota(rate) => {
                self.parts.session.wait_for_quota(rate).await;
                self.check_client_is_there()?;
            }
            WaitReason::NoRoom => self.parts.shard.room().await,
            WaitReason::Memory { have, whole } => self.wait_for_memory(have, whole).await,
            WaitReason::Check(check) => self.check(check).await?,
            WaitReason::Elsewhere { shard } => self.forward(shard).await?,
        }
        self.frame_began = self.frame_began + (now() - paused);
        Ok(())
    }

    /// Fails if the client has gone, and the waiting frame wants a reply. The socket is not read meanwhile.
    fn check_client_is_there(&self) -> Result<(), Ending> {
        let FrameHeader { kind, flags, .. } = self.front.expect("its frame waits").header;
        let wants_reply = kind != Kind::Produce || flags & !AT_BASE_OFFSET != Ack::None.flags();
        if wants_reply && self.parts.stream.has_peer_closed() { Err(Ending::Gone) } else { Ok(()) }
    }

    async fn wait_for_memory(&mut self, have: usize, whole: usize) {
        reached("large frame reassembled");
        let budget = self.parts.shard.reassembly_budget();
        if have < REASSEMBLY_FREE_BYTES {
            match budget.try_take_whole(whole, &self.parts.holder) {
                Some(permit) => self.partial.set_permit(permit),
                None => self.partial.reassemble_in_steps(),
            }
            return;
        }
        let permit = budget.take_step(have, whole, &self.parts.holder).await;
        self.partial.set_permit(permit);
    }

    /// Checks the records of the waiting batch on a worker thread.
    async fn check(&mut self, check: Check) -> Result<(), Ending> {
        let front = self.front.expect("its frame waits");
        let verdict = if front.is_reassembled {
            let (lent, verdict) = check_on_worker(self.parts.shard, self.partial.lend(), check).await;
            let Some(lent) = lent else {
                // If the check fails, the frame is lost with it.
                self.parts.session.close_with_error(ErrorCode::Internal, "a batch could not be checked");
                return Err(Ending::Broken);
            };
            self.partial.put_back(lent);
            verdict
        } else {
            let input = self.input.release_buffer();
            let batch = input.slice_ref(front.header.frame(input).payload);
            check_on_worker(self.parts.shard, batch, check).await.1
        };
        self.verdict = Some(verdict);
        Ok(())
    }

    /// Sends the waiting frame to the core that must handle it.
    async fn forward(&mut self, to: u32) -> Result<(), Ending> {
        if self.parts.shard.security().has_quotas() {
            // The other core may delay earlier requests, and cannot see that the client has gone.
            let bytes = self.front.expect("its frame waits").header.frame_len();
            while timeout(QUOTA_WINDOW / 10, self.parts.forwarding.wait_for_room(bytes)).await.is_err() {
                self.check_client_is_there()?;
            }
        }
        let front = self.front.take().expect("its frame waits");
        let (frame, permit) = match front.is_reassembled {
            true => self.partial.take(),
            false => (self.input.release_buffer().split_to(front.header.frame_len()), None),
        };
        let Parts { shard, forwarding, .. } = &self.parts;
        forwarding.forward(shard.cores(), to, frame, permit).await;
        Ok(())
    }
}
