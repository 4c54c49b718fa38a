//! One request, parsed, on the shard that must handle it.

use std::rc::Rc;

use ringlog_protocol::{Body, ErrorCode, Frame, FrameHeader};
use ringlog_security::access::{Operation, Rate, Resource};
use ringlog_storage::Partition;

use crate::native::session::Session;
use crate::ops::access::{Denied, Rights, check};
use crate::ops::produce::Batch;
use crate::ops::record_checks::Verdict;
use crate::shard::state::Shard;

/// See the head of this file.
pub struct Request<'a> {
    /// The shard.
    pub shard: &'a Rc<Shard>,
    /// The client's session.
    pub session: &'a Rc<Session>,
    /// The frame's header.
    pub header: FrameHeader,
    body: &'a [u8],
    payload: Batch<'a>,
    verdict: &'a mut Option<Verdict>,
}

/// The result of a handler.
#[derive(Debug, PartialEq, Eq)]
pub enum Handled {
    /// The request is done, or a task will reply later.
    Done,
    /// Nothing was done. Call the handler again when the store has room.
    NoRoom,
    /// Nothing was done. Call the handler again when the client is within this quota.
    Throttled(Rate),
    /// Nothing was done. Check the records of the batch, and call the handler again with the verdict.
    Unchecked {
        /// The most bytes that the batch may have after decompression.
        limit: usize,
    },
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
    pub fn message<T: Body>(&self) -> Option<T> {
        match (Frame { header: self.header, body: self.body, payload: &[] }).message::<T>() {
            Ok(message) => Some(message),
            Err(error) => {
                self.session.close_with_error(error.code(), &error.to_string());
                None
            }
        }
    }

    /// Whether the client may do this. If not, replies with an error.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.passes(check(self.shard, self.session.caller(), operation, resource))
    }

    /// The same for another check.
    pub fn passes(&self, checked: Result<(), Denied>) -> bool {
        checked.inspect_err(|denied| self.session.refuse(self.number(), denied)).is_ok()
    }

    /// The partition of the request's handle, if the client may do this with it. If not, replies with an
    /// error.
    pub fn partition(&self, operation: Operation) -> Option<Rc<Partition>> {
        let handle = self.header.handle;
        let Some(open) = self.session.partition(handle) else {
            let message = format!("handle {handle:#x} is not open on this connection; open it again");
            self.session.reply_error(self.number(), ErrorCode::UnknownHandle, &message);
            return None;
        };
        let (partition, rights) = &*open;
        self.passes(rights.check(self.shard, self.session.caller(), operation)).then(|| Rc::clone(partition))
    }

    /// The rights for that partition, for a request that checks them again after it has waited.
    pub fn rights(&self) -> Rights {
        self.session.partition(self.header.handle).expect("the handle is open").1.clone()
    }

    /// The payload, and the place for its verdict.
    pub fn into_batch(self) -> (Batch<'a>, &'a mut Option<Verdict>) {
        (self.payload, self.verdict)
    }
}
