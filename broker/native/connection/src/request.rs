//! One request, parsed, on the shard that must handle it.

use std::cell::Ref;
use std::rc::Rc;

use ringlog_broker_engine::ops::access::{Allowed, Subject, check};
use ringlog_broker_engine::ops::error::HasKind;
use ringlog_broker_engine::ops::partitions::{AllowedPartition, OpenPartition, Reader};
use ringlog_broker_engine::ops::permissions::Action;
use ringlog_broker_engine::ops::produce::Batch;
use ringlog_broker_engine::ops::record_checks::{Check, Verdict};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::{Body, ErrorCode, Frame, FrameHeader};
use ringlog_reactor::spawn;
use ringlog_security::access::Rate;

use crate::session::Session;

/// One request, parsed, on the shard that must handle it.
pub struct Request<'a> {
    pub shard: &'a Rc<Shard>,
    pub session: &'a Rc<Session>,
    pub header: FrameHeader,
    body: &'a [u8],
    payload: Batch<'a>,
    verdict: &'a mut Option<Verdict>,
}

/// The result of a handler.
pub type Outcome = Result<Handled, Refused>;

/// The request has ended with an error, which is already in the client's outbox.
pub struct Refused;

/// The progress of a handler with a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Handled {
    /// The request is done, or a task will reply later.
    Done,
    /// Nothing was done. Call the handler again when the store has room.
    NoRoom,
    /// Nothing was done. Call the handler again when the client is within this quota.
    Throttled(Rate),
    /// Nothing was done. Check the records of the batch, and call the handler again with the verdict.
    Unchecked(Check),
}

impl<'a> Request<'a> {
    /// A request in a receive buffer. `verdict` is the result of the record check, if there was one. A
    /// handler that could not finish may store a verdict there.
    pub fn new(
        shard: &'a Rc<Shard>,
        session: &'a Rc<Session>,
        frame: &Frame<'a>,
        verdict: &'a mut Option<Verdict>,
    ) -> Request<'a> {
        let Frame { header, body, payload } = *frame;
        Request { shard, session, header, body, payload: Batch::Received(payload), verdict }
    }

    /// A request without a body, whose payload has memory of its own.
    pub fn with_memory(
        shard: &'a Rc<Shard>,
        session: &'a Rc<Session>,
        header: FrameHeader,
        payload: Batch<'a>,
        verdict: &'a mut Option<Verdict>,
    ) -> Request<'a> {
        Request { shard, session, header, body: &[], payload, verdict }
    }

    /// The request number, which the reply repeats.
    pub fn number(&self) -> u32 {
        self.header.request
    }

    /// Decodes the body. If that fails, the connection is closed with an error.
    pub fn message<T: Body>(&self) -> Result<T, Refused> {
        let frame = Frame { header: self.header, body: self.body, payload: &[] };
        frame.message().map_err(|error| self.close(error.code(), &error.to_string()))
    }

    /// Closes the connection with an error.
    pub fn close(&self, code: ErrorCode, message: &str) -> Refused {
        self.session.close_with_error(code, message);
        Refused
    }

    /// Replies with an error.
    pub fn refuse(&self, error: impl HasKind) -> Refused {
        self.session.refuse(self.number(), &error);
        Refused
    }

    /// Replies with an error code and a message.
    pub fn refuse_with(&self, code: ErrorCode, message: &str) -> Refused {
        self.session.reply_error(self.number(), code, message);
        Refused
    }

    /// Refuses the request unless the client may do the action `A` with this subject.
    pub fn require<A: Action, T: Subject>(&self, subject: T) -> Result<Allowed<A, T>, Refused> {
        check(self.shard, self.session.caller(), subject).map_err(|denied| self.refuse(denied))
    }

    /// The partition of the request's handle. Refuses the request unless the client may do `A` with it.
    pub fn partition<A: Action>(&self) -> Result<AllowedPartition<A>, Refused> {
        self.open()?.check(self.shard, self.session.caller()).map_err(|denied| self.refuse(denied))
    }

    /// As [`Request::partition`], for a request that waits for records.
    pub fn reader(&self) -> Result<Reader, Refused> {
        self.open()?.reader(self.shard, self.session.caller()).map_err(|denied| self.refuse(denied))
    }

    fn open(&self) -> Result<Ref<'_, OpenPartition>, Refused> {
        let handle = self.header.handle;
        self.session.partition(handle).ok_or_else(|| {
            let message = format!("handle {handle:#x} is not open on this connection; open it again");
            self.refuse_with(ErrorCode::UnknownHandle, &message)
        })
    }

    /// Runs the rest of the request in the background, until it ends or the client disconnects. `rest` gets
    /// the number of the request.
    pub fn park<F: Future<Output = ()> + 'static>(
        &self,
        rest: impl FnOnce(Rc<Shard>, Rc<Session>, u32) -> F,
    ) -> Outcome {
        self.session.park(rest(self.shard.clone(), self.session.clone(), self.number()));
        Ok(Handled::Done)
    }

    /// As [`Request::park`], but the rest runs to its end even if the client disconnects.
    pub fn detach<F: Future<Output = ()> + 'static>(
        &self,
        rest: impl FnOnce(Rc<Shard>, Rc<Session>, u32) -> F,
    ) -> Outcome {
        spawn(rest(self.shard.clone(), self.session.clone(), self.number())).detach();
        Ok(Handled::Done)
    }

    /// The payload, and the place for its verdict.
    pub fn into_batch(self) -> (Batch<'a>, &'a mut Option<Verdict>) {
        (self.payload, self.verdict)
    }
}
