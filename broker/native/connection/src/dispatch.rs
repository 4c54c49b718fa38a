//! Finds the core and the handler of a request in the table, and calls the handler within the quotas.

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::{ErrorCode, Frame, Kind};
use ringlog_security::access::Rate;

use crate::request::{Handled, Outcome, Request};
use crate::session::shard_of;

/// The core that must handle a request.
#[derive(Clone, Copy)]
pub enum Scope {
    /// The core that has the client's socket.
    Any,
    /// The controller's core.
    Controller,
    /// The owner of the partition in the body, if this function finds one.
    Named(fn(&Shard, &Frame<'_>) -> Option<u32>),
    /// The owner of the partition that the handle stands for.
    Handle,
}

/// Decodes a request, calls one operation, and encodes the result.
pub type Handler = fn(Request<'_>) -> Outcome;

/// One kind of request.
#[derive(Clone, Copy)]
pub struct Row {
    /// The core that must handle the request.
    pub scope: Scope,
    /// The source file of the request's handler. A test compares it with `docs/wire.md`.
    pub file: &'static str,
    pub handle: Handler,
}

/// The rows by the number of their kind. `None`: no client may send that kind.
pub type Table = [Option<Row>; 256];

/// The shard that must handle a request.
pub(crate) fn route(table: &Table, shard: &Shard, frame: &Frame<'_>) -> u32 {
    match table[frame.header.kind as usize].map(|row| row.scope) {
        Some(Scope::Handle) => shard_of(frame.header.handle),
        Some(Scope::Controller) => HOME_SHARD,
        Some(Scope::Named(owner)) => owner(shard, frame).unwrap_or(shard.index()),
        Some(Scope::Any) | None => shard.index(),
    }
}

/// Calls the handler of a request, on the shard that must handle it.
pub fn handle(table: &Table, request: Request<'_>) -> Handled {
    // An error with number 0 is about the whole connection, so no request may use it.
    if request.number() == 0 {
        let message = "request number 0 is reserved for the connection; start at 1";
        request.session.close_with_error(ErrorCode::MalformedFrame, message);
        return Handled::Done;
    }
    let kind = request.header.kind;
    let Some(Row { handle, .. }) = table[kind as usize] else {
        request.session.close_with_error(ErrorCode::UnknownKind, &format!("only a broker may send {kind:?}"));
        return Handled::Done;
    };
    let (timing, has_quotas) = (&request.session.timing, request.shard.security().has_quotas());
    timing.begin(request.number(), kind);
    let outcome = if has_quotas { handle_within_quota(request, handle) } else { handle(request) };
    let handled = outcome.unwrap_or(Handled::Done);
    if handled == Handled::Done {
        timing.end();
    }
    handled
}

fn handle_within_quota(request: Request<'_>, handle: Handler) -> Outcome {
    let (throttle, bytes) = (&request.session.throttle, request.header.payload_len());
    let rate = match request.header.kind {
        Kind::Ping | Kind::Credit | Kind::Want | Kind::Settle | Kind::Authenticate => return handle(request),
        Kind::Produce => Rate::Produce,
        Kind::Fetch => Rate::Consume,
        _ => Rate::Requests,
    };
    if let Some(rate) = [rate, Rate::Requests].into_iter().find(|rate| !throttle.pause(*rate).is_zero()) {
        return Ok(Handled::Throttled(rate));
    }
    // A refused request counts too.
    let handled = handle(request).unwrap_or(Handled::Done);
    if handled == Handled::Done {
        throttle.charge(Rate::Requests, 1);
        throttle.charge(Rate::Produce, bytes);
    }
    Ok(handled)
}
