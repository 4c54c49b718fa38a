//! Subscriptions: the broker pushes records as soon as they may be read, up to the client's credit.

use std::rc::Rc;

use ringlog_broker_base::limits::{DELIVERY_BYTES, MAX_SUBSCRIPTIONS};
use ringlog_broker_engine::ops::offsets::Resolved;
use ringlog_broker_engine::ops::read::ReadFailure;
use ringlog_broker_engine::ops::subscribe::Cursor;
use ringlog_protocol::frame::COMMITTED;
use ringlog_protocol::messages::{Credit, Delivery, Subscribe, Subscribed, Unsubscribe};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::spawn;
use ringlog_security::access::Rate;

use crate::request::{Handled, Outcome, Refused, Request};
use crate::session::{self, Session};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Begins a subscription. Its id is the request number.
pub fn handle(request: Request<'_>) -> Outcome {
    let subscribe: Subscribe = request.message()?;
    let reader = request.reader()?;
    let (session, id) = (request.session, request.number());
    check_room(&request)?;
    let credit = Rc::new(session::Credit::default());
    credit.grant(subscribe.credit_bytes);
    let (shard, pushed, granted) = (request.shard.clone(), session.clone(), credit.clone());
    let is_committed = request.header.flags & COMMITTED != 0;

    let task = spawn(async move {
        let cursor = Cursor::open(&shard, reader, subscribe.from, is_committed).await;

        if let Err(error) = deliver(&pushed, id, cursor, &granted).await {
            pushed.refuse(id, &error);
        }
        pushed.subscription_ended(id);
    });
    session.subscribe(id, session::Subscription { flow: session::Flow::Bytes(credit), task });
    Ok(Handled::Done)
}

/// Refuses a subscription if its id is in use, or if the session has too many subscriptions.
pub fn check_room(request: &Request<'_>) -> Result<(), Refused> {
    let (session, id) = (request.session, request.number());
    let message = match session.credit(id).is_some() || session.working(id).is_some() {
        _ if session.can_subscribe(id) => return Ok(()),
        true => format!("subscription {id} exists already"),
        false => format!("a connection may have {MAX_SUBSCRIPTIONS} subscriptions; make another connection"),
    };
    Err(request.refuse_with(ErrorCode::TooManySubscriptions, &message))
}

/// Adds credit to a subscription. If the subscription has just ended, the credit is ignored: the client did
/// not know that yet.
pub fn handle_credit(request: Request<'_>) -> Outcome {
    let more: Credit = request.message()?;
    if let Some(credit) = request.session.credit(request.number()) {
        credit.grant(more.bytes);
    }
    Ok(Handled::Done)
}

/// Ends a subscription.
pub fn handle_unsubscribe(request: Request<'_>) -> Outcome {
    let Unsubscribe { subscription } = request.message()?;
    if !request.session.unsubscribe(subscription) {
        let message = format!("there is no subscription {subscription} on this connection");
        return Err(request.refuse_with(ErrorCode::UnknownSubscription, &message));
    }
    request.session.reply(Kind::UnsubscribeReply, request.number(), 0, &());
    Ok(Handled::Done)
}

/// Pushes batches until there is an error. When the client unsubscribes or disconnects, the task is dropped.
async fn deliver(
    session: &Session,
    id: u32,
    cursor: Result<(Cursor, Resolved), ReadFailure>,
    credit: &session::Credit,
) -> Result<(), ReadFailure> {
    let (mut cursor, at) = cursor?;
    let Resolved { offset: next_offset, start_offset, high_watermark, .. } = at;
    session.reply(Kind::Subscribed, id, 0, &Subscribed { next_offset, start_offset, high_watermark });
    loop {
        let most = credit.available().await.min(DELIVERY_BYTES);
        session.throttle.take(Rate::Consume, 0).await;
        session.outbox().wait_for_room().await;
        let Some(next) = cursor.next(most, session.outbox()).await? else { continue };

        credit.spend(next.bytes);
        let body = Delivery { high_watermark: next.high_watermark };
        session.reply_with_batches(Kind::Delivery, id, &body, next.batches);
    }
}
