//! The protocol of one connection, without I/O and without a clock. Received bytes become events; requests
//! become bytes to send. The caller passes the time in.
//!
//! Invariants:
//! - Every request with a token ends in exactly one event, or `end` returns it and says whether it may have
//!   been sent.
//! - A request counts as sent as soon as `take_output` has returned its bytes.
//! - The broker may push to a subscription only while its credit is above zero; one push may make it
//!   negative. Anything else ends the session. So a broker cannot make the client buffer more than the credit
//!   and one frame.
//! - Before `Welcome` the session accepts only `Welcome` or an error. The caller makes no request until then.
//!
//! Tested by `hostile_bytes_never_panic_and_every_token_comes_back_once`,
//! `a_push_without_credit_ends_the_session` and `nothing_but_welcome_is_taken_before_it`.
//!
//! After an error only `end` may be called, because the start of the next frame is not known.

mod event;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use litemap::LiteMap;
use ringlog_protocol::frame::{AT_BASE_OFFSET, COMMITTED};
use ringlog_protocol::messages::{
    Credit, Delivery, ErrorReply, Hello, Jobs, Position, Subscribe, Unsubscribe, Want, Welcome, Work,
};
use ringlog_protocol::{
    Ack, Body, EncodeError, FixedBody, Frame, Kind, encode_into, frame_len, split_frame, try_encode,
};

pub(crate) use event::{Event, Lost, Reply, SessionError};

use crate::error::Refusal;
use crate::platform::Instant;
use crate::platform::cold::ColdSort;

/// While a request waits for a quota, the broker repeats its pause notice at least this often.
const PAUSE_REPEATED_EVERY: Duration = Duration::from_secs(1);

/// The size of the input buffer: enough for one typical receive.
const INPUT_BYTES: usize = 64 << 10;

/// The size of the buffer for encoding: enough for many small frames. The memory is used again after they are
/// sent.
const SCRATCH_BYTES: usize = 4 << 10;

/// The state of one connection. `T` is what the owner of a request gets back with the reply.
#[derive(Debug)]
pub(crate) struct Session<T> {
    welcomed: bool,
    input: BytesMut,
    output: Vec<Bytes>,
    /// Frames are encoded here, and then split off.
    scratch: BytesMut,
    events: VecDeque<Event<T>>,
    pending: BTreeMap<u32, Pending<T>>,
    subscriptions: LiteMap<u32, Flow>,
    last_request: u32,
    /// The request numbers have wrapped around, so the next one may be in use.
    has_wrapped: bool,
    /// Number of requests made, and how many of them `take_output` has returned.
    made: u64,
    handed_out: u64,
    request_timeout: Duration,
    last_received: Instant,
    /// The end of the last pause that the broker has stated. The time-outs of requests begin there.
    paused_until: Instant,
    pinging: bool,
}

#[derive(Debug)]
struct Pending<T> {
    token: Option<T>,
    expects: Kind,
    order: u64,
    sent_at: Instant,
    /// The subscription that this request ends.
    ends: Option<u32>,
}

#[derive(Debug)]
struct Flow {
    /// The handle of its partition: it routes frames about the subscription to the right core.
    handle: u32,
    /// In bytes. For a worker of a queue, the records of its request that has no answer yet.
    credit: i64,
    is_worker: bool,
    /// The client has unsubscribed, and the broker has not confirmed it. Later pushes are dropped.
    ending: bool,
}

impl<T> Session<T> {
    /// Creates a session, whose first output is `Hello`.
    pub fn new(hello: &Hello, request_timeout: Duration, now: Instant) -> Result<Self, EncodeError> {
        let hello = try_encode(Kind::Hello, 0, 0, 0, hello)?.freeze();
        Ok(Self {
            welcomed: false,
            input: BytesMut::with_capacity(INPUT_BYTES),
            output: vec![hello],
            scratch: BytesMut::with_capacity(SCRATCH_BYTES),
            events: VecDeque::new(),
            pending: BTreeMap::new(),
            subscriptions: LiteMap::new(),
            last_request: 0,
            has_wrapped: false,
            made: 0,
            handed_out: 0,
            request_timeout,
            last_received: now,
            paused_until: now,
            pinging: false,
        })
    }

    /// Makes a request without a payload.
    pub fn request<B: Body>(
        &mut self,
        now: Instant,
        kind: Kind,
        handle: u32,
        body: &B,
        token: Option<T>,
    ) -> Result<(), EncodeError> {
        self.flagged_request(now, (kind, 0), handle, body, token)
    }

    /// Sends a request whose header has flags.
    pub fn flagged_request<B: Body>(
        &mut self,
        now: Instant,
        (kind, flags): (Kind, u8),
        handle: u32,
        body: &B,
        token: Option<T>,
    ) -> Result<(), EncodeError> {
        let request = self.free_number();
        let frame = try_encode(kind, request, handle, flags, body)?.freeze();
        self.queue(frame);
        self.expect(request, reply_to(kind), now, token, None);
        Ok(())
    }

    /// Sends one record batch. Without an ack there is no reply, and the token is returned at once.
    /// With `at_offset`, the batch is appended only at its base offset.
    pub fn produce(
        &mut self,
        now: Instant,
        handle: u32,
        ack: Ack,
        at_offset: bool,
        batch: Bytes,
        token: T,
    ) -> Option<T> {
        let request = self.free_number();
        let flags = ack.flags() | if at_offset { AT_BASE_OFFSET } else { 0 };
        let head = self.encode(Kind::Produce, request, handle, flags, &(), batch.len());
        self.queue(head);
        self.queue(batch);
        if ack == Ack::None {
            return Some(token);
        }
        self.expect(request, Kind::Produced, now, Some(token), None);
        None
    }

    /// Begins a subscription and returns its id. With `committed`, it has only records of committed
    /// transactions.
    pub fn subscribe(
        &mut self,
        now: Instant,
        handle: u32,
        from: Position,
        committed: bool,
        credit_bytes: u32,
        token: T,
    ) -> u32 {
        let request = self.free_number();
        let flags = if committed { COMMITTED } else { 0 };
        let frame =
            self.encode(Kind::Subscribe, request, handle, flags, &Subscribe { from, credit_bytes }, 0);
        self.queue(frame);
        self.subscriptions.insert(
            request,
            Flow { handle, credit: i64::from(credit_bytes), is_worker: false, ending: false },
        );
        self.expect(request, Kind::Subscribed, now, Some(token), None);
        request
    }

    /// Begins a worker of a queue, and returns its id. It is a subscription that asks for each push.
    pub fn work(
        &mut self,
        now: Instant,
        handle: u32,
        (work, flags): (&Work, u8),
        token: T,
    ) -> Result<u32, EncodeError> {
        self.flagged_request(now, (Kind::Work, flags), handle, work, Some(token))?;
        self.subscriptions
            .insert(self.last_request, Flow { handle, credit: 0, is_worker: true, ending: false });
        Ok(self.last_request)
    }

    /// Asks for one push to a worker.
    pub fn want(&mut self, worker: u32, want: Want) {
        let Some(flow) = self.subscriptions.get_mut(&worker).filter(|flow| !flow.ending) else { return };
        flow.credit = want.records.into();
        let handle = flow.handle;
        let frame = self.encode(Kind::Want, worker, handle, 0, &want, 0);
        self.queue(frame);
    }

    /// Bytes that the broker may still push. `None` if the subscription has ended.
    pub fn credit_left(&self, subscription: u32) -> Option<i64> {
        self.subscriptions.get(&subscription).filter(|flow| !flow.ending).map(|flow| flow.credit)
    }

    /// Gives a subscription more credit.
    pub fn grant(&mut self, subscription: u32, bytes: u32) {
        let Some(flow) = self.subscriptions.get_mut(&subscription).filter(|flow| !flow.ending) else {
            return;
        };
        flow.credit += i64::from(bytes);
        let handle = flow.handle;
        let frame = self.encode(Kind::Credit, subscription, handle, 0, &Credit { bytes }, 0);
        self.queue(frame);
    }

    /// Ends a subscription. Batches that are still on their way are dropped.
    pub fn unsubscribe(&mut self, now: Instant, subscription: u32) {
        let Some(flow) = self.subscriptions.get_mut(&subscription).filter(|flow| !flow.ending) else {
            return;
        };
        flow.ending = true;
        let handle = flow.handle;
        let request = self.free_number();
        let frame = self.encode(Kind::Unsubscribe, request, handle, 0, &Unsubscribe { subscription }, 0);
        self.queue(frame);
        self.expect(request, Kind::UnsubscribeReply, now, None, Some(subscription));
    }

    /// Moves the output, in order, into `output`, which is empty. Its requests count as sent from now on.
    pub fn take_output(&mut self, output: &mut Vec<Bytes>) {
        self.handed_out = self.made;
        std::mem::swap(&mut self.output, output);
    }

    /// Handles bytes from the broker, in pieces of any size.
    pub fn receive(&mut self, now: Instant, bytes: &[u8]) -> Result<(), SessionError> {
        self.last_received = now;
        self.input.extend_from_slice(bytes);
        while let Some(length) = frame_len(&self.input)? {
            if self.input.len() < length {
                self.input.reserve(length - self.input.len());
                break;
            }
            let frame = self.input.split_to(length).freeze();
            self.take_frame(&frame)?;
        }
        Ok(())
    }

    /// Takes the next event.
    pub fn next_event(&mut self) -> Option<Event<T>> {
        self.events.pop_front()
    }

    /// Fails if a request has waited too long for its reply. Sends a ping if there is a subscription and
    /// nothing was received for `keepalive`.
    pub fn tick(&mut self, now: Instant, keepalive: Duration) -> Result<(), SessionError> {
        let is_late = |pending: &&Pending<T>| {
            now.saturating_since(pending.sent_at.max(self.paused_until)) >= self.request_timeout
        };
        if let Some(late) = self.pending.values().find(is_late) {
            return Err(SessionError::TimedOut { expected: late.expects });
        }
        if !self.subscriptions.is_empty() {
            self.ping_if_quiet(now, keepalive, true);
        }
        Ok(())
    }

    /// Sends a ping if nothing was received for this time, and the session is in use: it has subscriptions or
    /// requests, or `is_used`. Returns whether it did.
    pub fn ping_if_quiet(&mut self, now: Instant, quiet: Duration, is_used: bool) -> bool {
        let is_used = is_used || !self.subscriptions.is_empty() || !self.pending.is_empty();
        if !is_used || self.pinging || now - self.last_received < quiet {
            return false;
        }
        self.pinging = true;
        let request = self.free_number();
        let frame = self.encode(Kind::Ping, request, 0, 0, &(), 0);
        self.queue(frame);
        self.expect(request, Kind::PingReply, now, None, None);
        true
    }

    /// Whether nothing was received for this time, and a ping has no answer yet after a part of it.
    pub fn is_silent(&self, now: Instant, silent: Duration) -> bool {
        let is_owed = |pending: &Pending<T>| now - pending.sent_at >= silent / 4;
        self.pinging && now - self.last_received >= silent && self.pending.values().any(is_owed)
    }

    /// The connection has ended: returns the requests without a reply, in the order in which they were made.
    pub fn end(&mut self) -> Vec<Lost<T>> {
        let mut left: Vec<_> = std::mem::take(&mut self.pending).into_values().collect();
        left.sort_cold_by_key(|pending| pending.order);
        let handed_out = self.handed_out;
        self.subscriptions.clear();
        self.output.clear();
        left.into_iter()
            .filter_map(|pending| pending.token.map(|token| Lost { token, sent: pending.order < handed_out }))
            .collect()
    }

    fn take_frame(&mut self, bytes: &Bytes) -> Result<(), SessionError> {
        let Some((frame, _)) = split_frame(bytes)? else {
            return Err(SessionError::Unexpected { what: "a frame shorter than its length".into() });
        };
        match frame.header.kind {
            Kind::Error => self.take_error(&frame),
            Kind::Welcome if !self.welcomed => {
                self.welcomed = true;
                self.events.push_back(Event::Welcome(frame.message::<Welcome>()?));
                Ok(())
            }
            kind if !self.welcomed => Err(unexpected(kind, "before Welcome")),
            Kind::Delivery => self.take_delivery(&frame, bytes),
            Kind::Jobs => self.take_jobs(&frame, bytes),
            Kind::PingReply if frame.header.request == 0 => {
                self.take_pause(Duration::from_millis(frame.header.handle.into()));
                Ok(())
            }
            _ => self.take_reply(&frame),
        }
    }

    /// Accepts a pause only until the broker must repeat it: the broker may end meanwhile, or the quota may
    /// change.
    fn take_pause(&mut self, left: Duration) {
        let now = self.last_received;
        self.paused_until = now + left.min(PAUSE_REPEATED_EVERY);
        self.events.push_back(Event::Paused(self.paused_until - now));
    }

    fn take_delivery(&mut self, frame: &Frame<'_>, bytes: &Bytes) -> Result<(), SessionError> {
        let subscription = frame.header.request;
        let Some(flow) = self.subscriptions.get_mut(&subscription).filter(|flow| !flow.is_worker) else {
            return Err(unexpected(Kind::Delivery, "for no subscription"));
        };
        if flow.credit <= 0 {
            return Err(SessionError::CreditExceeded { subscription });
        }
        flow.credit -= frame.payload.len() as i64;
        let high_watermark = frame.access::<Delivery>()?.high_watermark.to_native();
        if !flow.ending {
            let payload = bytes.slice_ref(frame.payload);
            self.events.push_back(Event::Delivery { subscription, high_watermark, payload });
        }
        Ok(())
    }

    #[inline(never)]
    fn take_jobs(&mut self, frame: &Frame<'_>, bytes: &Bytes) -> Result<(), SessionError> {
        let (worker, jobs) = (frame.header.request, frame.message::<Jobs>()?);
        let Some(flow) = self.subscriptions.get_mut(&worker).filter(|flow| flow.is_worker) else {
            return Err(unexpected(Kind::Jobs, "for no worker"));
        };
        let records: i64 = jobs.ranges.iter().map(|range| i64::from(range.count)).sum();
        if records.max(1) > std::mem::take(&mut flow.credit) {
            return Err(SessionError::CreditExceeded { subscription: worker });
        }
        if jobs.ranges.iter().any(|range| range.first.checked_add(range.count.into()).is_none()) {
            return Err(unexpected(Kind::Jobs, "with an offset that no log has"));
        }
        if !flow.ending {
            self.events.push_back(Event::Jobs { worker, jobs, payload: bytes.slice_ref(frame.payload) });
        }
        Ok(())
    }

    fn take_error(&mut self, frame: &Frame<'_>) -> Result<(), SessionError> {
        let reply = frame.message::<ErrorReply>()?;
        let refusal = Refusal {
            code: reply.error_code().into(),
            retryable: reply.retryable,
            message: Arc::from(reply.message),
        };
        let request = frame.header.request;
        if request == 0 {
            return Err(SessionError::Refused(refusal));
        }
        if let Some(pending) = self.pending.remove(&request) {
            self.pinging &= pending.expects != Kind::PingReply;
            // A refused Unsubscribe means that the subscription had already ended.
            self.subscriptions.remove(&pending.ends.unwrap_or(request));
            if let Some(token) = pending.token {
                self.events.push_back(Event::Refused { token, refusal });
            }
        } else if let Some(flow) = self.subscriptions.remove(&request) {
            if !flow.ending {
                self.events.push_back(Event::SubscriptionEnded { subscription: request, refusal });
            }
        } else {
            self.events.push_back(Event::Complaint(refusal));
        }
        Ok(())
    }

    fn take_reply(&mut self, frame: &Frame<'_>) -> Result<(), SessionError> {
        let kind = frame.header.kind;
        let Some(pending) = self.pending.remove(&frame.header.request) else {
            return Err(unexpected(kind, "to no request"));
        };
        if pending.expects != kind {
            let what = format!("{kind:?} instead of {:?}", pending.expects).into();
            // `end` returns the token of this request.
            self.pending.insert(frame.header.request, pending);
            return Err(SessionError::Unexpected { what });
        }
        self.pinging &= kind != Kind::PingReply;
        if let Some(subscription) = pending.ends {
            self.subscriptions.remove(&subscription);
        }
        let reply = match Reply::read(frame) {
            Ok(reply) => reply,
            Err(error) => {
                self.pending.insert(frame.header.request, pending);
                return Err(error);
            }
        };
        if let Some(token) = pending.token {
            self.events.push_back(Event::Reply { token, reply });
        }
        Ok(())
    }

    #[inline]
    fn expect(&mut self, request: u32, expects: Kind, now: Instant, token: Option<T>, ends: Option<u32>) {
        self.pending.insert(request, Pending { token, expects, order: self.made, sent_at: now, ends });
        self.made += 1;
    }

    fn encode<B: FixedBody>(
        &mut self,
        kind: Kind,
        request: u32,
        handle: u32,
        flags: u8,
        body: &B,
        payload: usize,
    ) -> Bytes {
        encode_into(&mut self.scratch, kind, request, handle, flags, body, payload);
        self.scratch.split().freeze()
    }

    fn queue(&mut self, bytes: Bytes) {
        self.output.push(bytes);
    }

    /// A request number that is not in use. 0 stands for the connection itself.
    #[inline]
    fn free_number(&mut self) -> u32 {
        self.has_wrapped |= self.last_request == u32::MAX;
        if !self.has_wrapped {
            self.last_request += 1;
            return self.last_request;
        }
        loop {
            self.last_request = self.last_request.wrapping_add(1);
            let number = self.last_request;
            if number != 0 && !self.pending.contains_key(&number) && !self.subscriptions.contains_key(&number)
            {
                return number;
            }
        }
    }
}

fn reply_to(kind: Kind) -> Kind {
    Kind::from_u8(kind as u8 | 0x80).expect("every request has a reply kind")
}

fn unexpected(kind: Kind, when: &str) -> SessionError {
    SessionError::Unexpected { what: format!("{kind:?} {when}").into() }
}
