//! SUBSCRIBE and UNSUBSCRIBE.
//!
//! Invariant: a subscription gets no message that was acknowledged before its SUBSCRIBE, and all that are
//! published after its SUBACK, on any node. Tested by `a_subscription_begins_exactly_with_its_suback`.

use std::rc::Rc;

use ringlog_broker_base::config::is_mqtt_filter;
use ringlog_broker_engine::ops::permissions::to;

use crate::mqtt::codec::{Fault, Kind, Packet, Reason};
use crate::mqtt::entry::{Positions, Subscription};
use crate::mqtt::limits::{MAX_FILTER_BYTES, MAX_FILTER_LEVELS, MAX_FILTERS, MAX_SHARES};
use crate::mqtt::retained::fixed_beginning;
use crate::mqtt::session::{Search, Session, Subscribed};
use crate::mqtt::{permissions, shares};
use crate::user::Rate;

/// The code of an UNSUBACK for a filter that the session does not have.
const NO_SUBSCRIPTION: u8 = 0x11;

/// Handles the packet, and sends its acknowledgement. A fault ends the connection.
pub async fn subscribe(
    session: &Session,
    (id, subscription_id): (u16, Option<u32>),
    filters: Vec<(String, u8)>,
) -> Result<(), Fault> {
    let Session { hub, inbox, .. } = session;
    // The subscription must begin after the messages that this client has already published.
    session.sending.drained().await;
    hub.catch_up().await;
    session.is_paused.set(true);
    let mut codes = Vec::new();
    let mut searches = Vec::new();
    let mut shared = Vec::new();
    for (filter, options) in filters {
        let mut subscription = Subscription { options, id: subscription_id, since: Positions::new() };
        if shares::parts_of(&filter).is_some() && subscription.is_no_local() {
            return Err(Reason::ProtocolError.because("a shared subscription cannot have No Local"));
        }
        if let Err(fault) = check(session, &filter) {
            codes.push(refuse(session, &fault));
            continue;
        }
        let earlier = session.subscriptions.borrow_mut().remove(&filter);
        match (&earlier, shares::parts_of(&filter)) {
            // A queue delivers at least once.
            (_, Some(_)) => subscription.options = options & !3 | subscription.qos().min(1),
            (Some(earlier), None) => subscription.since.clone_from(&earlier.subscription.since),
            (None, None) if !inbox.is_live() => subscription.since = hub.feed.positions(hub.feed.live()),
            (None, None) => {}
        }
        let subscription = Rc::new(subscription);
        if shares::parts_of(&filter).is_some() {
            shared.push((codes.len(), filter.clone(), Rc::clone(&subscription)));
        } else {
            hub.feed.subscribe(&filter, inbox, Rc::clone(&subscription));
            let search =
                Search { filter: filter.clone(), subscription: Rc::clone(&subscription), after: None };
            searches.extend(subscription.wants_retained(earlier.is_none()).then_some(search));
        }
        codes.push(subscription.qos());
        session.subscriptions.borrow_mut().insert(filter, Subscribed { subscription, workers: Vec::new() });
    }
    // The session is stored first, because the maintenance task deletes the queues that no stored session
    // has.
    session.store().await?;
    for (place, filter, subscription) in shared {
        session.wire.user.take(Rate::Mutations, 1).await;
        match shares::join(hub, (inbox, session.terms.most_open), &filter, &subscription).await {
            Ok(workers) => {
                drop(session.subscriptions.borrow_mut().insert(filter, Subscribed { subscription, workers }))
            }
            Err(fault) => {
                session.subscriptions.borrow_mut().remove(&filter);
                codes[place] = refuse(session, &fault);
                session.store().await?;
            }
        }
    }
    if !searches.is_empty() {
        // A retained message may have been stored, and published, since the first `catch_up`.
        hub.catch_up().await;
    }
    session.send(&Packet::Answers(Kind::SubAck, id, codes));
    add_searches(session, searches);
    session.is_paused.set(false);
    inbox.changed.notify_all();
    Ok(())
}

/// Each search replaces an earlier one for its filter.
fn add_searches(session: &Session, new: Vec<Search>) {
    let mut searches = session.searches.borrow_mut();
    for search in new {
        searches.retain(|earlier| earlier.filter != search.filter);
        searches.push(search);
    }
}

fn refuse(session: &Session, fault: &Fault) -> u8 {
    session.hub.gateway.shard.meters().failed(Kind::Subscribe, fault.reason);
    session.wire.note(&fault.message);
    fault.reason as u8
}

fn check(session: &Session, whole: &str) -> Result<(), Fault> {
    let (name, filter) = shares::parts_of(whole).unwrap_or(("-", whole));
    if name.is_empty() || name.contains(['+', '#']) || !is_mqtt_filter(filter) {
        return Err(
            Reason::TopicFilterInvalid.because("a filter is empty, or has `+` or `#` where they cannot be")
        );
    }
    if whole.len() > MAX_FILTER_BYTES || filter.split('/').count() > MAX_FILTER_LEVELS {
        return Err(Reason::TopicFilterInvalid.because(format!(
            "a filter has at most {MAX_FILTER_BYTES} bytes and {MAX_FILTER_LEVELS} levels"
        )));
    }
    permissions::check::<to::Consume>(&session.wire, fixed_beginning(filter))?;
    if whole != filter {
        session
            .wire
            .user
            .check::<to::UseGroup>(("", whole))
            .map_err(|refusal| Reason::NotAuthorized.because(refusal))?;
    }
    let all = session.subscriptions.borrow();
    let shared = || {
        all.range(shares::PREFIX.to_owned()..)
            .take_while(|(known, _)| shares::parts_of(known).is_some())
            .count()
    };
    let is_full = all.len() >= MAX_FILTERS
        || whole != filter && shared() >= MAX_SHARES
        || session.hub.sessions.is_full();
    if is_full && !all.contains_key(whole) {
        Err(Reason::QuotaExceeded.because(format!("a session has at most {MAX_FILTERS} filters and {MAX_SHARES} shared ones, if the cluster has room for them")))
    } else {
        Ok(())
    }
}

/// Handles the packet, and sends its acknowledgement. A fault ends the connection.
pub async fn unsubscribe(session: &Session, id: u16, filters: &[String]) -> Result<(), Fault> {
    let remove = |filter: &String| {
        session.hub.feed.unsubscribe(filter, &session.inbox);
        session.searches.borrow_mut().retain(|search| search.filter != *filter);
        session.subscriptions.borrow_mut().remove(filter).map_or(NO_SUBSCRIPTION, |_| 0)
    };
    let codes = Vec::from_iter(filters.iter().map(remove));
    if codes.contains(&0) {
        session.store().await?;
    }
    session.send(&Packet::Answers(Kind::UnsubAck, id, codes));
    Ok(())
}
