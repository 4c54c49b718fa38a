//! Takes the session for a new connection, and leaves it again.
//!
//! A connection claims the session, waits until the connection before has stored it, stores it under its own
//! key, and only then removes the earlier entries. So a crash at any step leaves an entry with the state.
//!
//! Invariant: a session belongs to its first user. Tested by `a_session_belongs_to_its_first_user`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::try_join_all;
use ringlog_broker_engine::ops::gateways::Run;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{timeout, wall_clock_ms};

use crate::mqtt::codec::{Fault, Reason};
use crate::mqtt::entry::{Entry, Source, State, Will};
use crate::mqtt::hub::Hub;
use crate::mqtt::inbox::{Inbox, Pending, Resumed};
use crate::mqtt::limits::HANDED_OVER_WITHIN;
use crate::mqtt::session::{Open, Search, Session, Subscribed, Terms};
use crate::mqtt::sessions::{Known, unavailable};
use crate::mqtt::shares;
use crate::sending::Sending;
use crate::wire::Wire;

/// A session without a claim and without a state. [`leave`] must end it.
pub fn prepare(
    hub: Rc<Hub>,
    wire: Rc<Wire>,
    (client, terms): (&str, Terms),
    expiry_seconds: u32,
) -> Rc<Session> {
    let hold = hub.sessions.hold(client, wire.user.connection);
    let user = wire.user.caller().principal.user.clone();
    let run = Run::own(&hub.gateway.shard);
    let entry = RefCell::new(Entry {
        epoch: None,
        user,
        run,
        left_ms: None,
        expiry_seconds,
        will: None,
        state: None,
    });
    let inbox = Inbox::new(hold.connection, Rc::clone(&hold.client), hub.feed.lanes.len());
    let sending = Sending::new(&hub.gateway);
    Rc::new(Session {
        hub,
        wire,
        terms,
        hold,
        inbox,
        entry,
        subscriptions: Default::default(),
        searches: Default::default(),
        open: Default::default(),
        in_flight: Default::default(),
        received: Default::default(),
        sending,
        is_paused: Default::default(),
        has_moved: Default::default(),
    })
}

/// The entries of earlier connections, the oldest first.
fn earlier(session: &Session) -> Result<Vec<Known>, Fault> {
    let Session { hub, hold, entry, .. } = session;
    let mut all = hub.sessions.of(&hold.client);
    all.retain(|known| hold.epoch.get().is_none_or(|own| known.entry.epoch < Some(own)));
    let is_foreign = |known: &Known| known.entry.user != entry.borrow().user && !known.entry.has_expired();
    // The newest entry with a state names the owner. A later claim of another user is about to be withdrawn.
    if all.iter().rfind(|known| known.entry.state.is_some()).or(all.first()).is_some_and(is_foreign)
        && !mutant("session-of-other-user")
    {
        let message = "the session with this client id belongs to another user";
        hub.gateway.shard.security().audit.tried(
            &session.wire.user.caller(),
            "connect",
            format_args!("session {}", hold.client),
            Some(message),
        );
        return Err(Reason::NotAuthorized.because(message));
    }
    Ok(all)
}

/// Takes over the session. Returns whether an earlier session is resumed.
pub async fn take(session: &Rc<Session>, is_clean: bool, will: Option<Will>) -> Result<bool, Fault> {
    let Session { hub, hold, .. } = &**session;
    let gateway = &hub.gateway;
    let sessions = &hub.sessions;
    if earlier(session)?.is_empty() && sessions.is_full() {
        return Err(Reason::QuotaExceeded.because("the cluster has no room for another session"));
    }
    let claim = session.entry.borrow().clone();
    sessions.store(gateway, hold, &claim).await?;
    let is_connected =
        |known: &Known| known.entry.left_ms.is_none() && !known.entry.run.has_ended(&gateway.shard);
    let handed_over = async {
        while earlier(session).is_ok_and(|all| all.iter().any(is_connected)) {
            sessions.log.advanced().await;
        }
    };
    let _ = timeout(HANDED_OVER_WITHIN, handed_over).await;
    let all = earlier(session)?;
    let last = all.iter().rfind(|known| known.entry.state.is_some()).map(|known| &*known.entry);
    let state = last
        .filter(|last| !is_clean && last.expiry_seconds > 0 && !last.has_expired())
        .and_then(|last| sessions.state_of(last));
    let is_present = state.is_some();
    if let Some(last) = last
        && let Some(will) = last
            .will
            .as_ref()
            .filter(|will| !is_present || will.delay_seconds == 0 || last.has_left_for(will.delay_seconds))
    {
        hub.publish_will(will, &hold.client).await.map_err(unavailable)?;
    }
    if let Some(state) = state {
        resume(session, state).await?;
    }
    hold.check()?;
    session.entry.replace_with(|entry| Entry { will, state: Some(State::default()), ..entry.clone() });
    session.store().await?;
    try_join_all(all.iter().map(|known| sessions.write(gateway, (&hold.client, known.connection), None)))
        .await
        .map_err(unavailable)?;
    Ok(is_present)
}

/// Resumes the session from a stored state.
async fn resume(
    session: &Session,
    State { subscriptions, searches, next, open, received, .. }: State,
) -> Result<(), Fault> {
    let Session { hub, inbox, .. } = session;
    let mut all = BTreeMap::new();
    for (filter, subscription) in subscriptions {
        let subscription = Rc::new(subscription);
        let workers = match shares::parts_of(&filter) {
            Some(_) => shares::join(hub, (inbox, session.terms.most_open), &filter, &subscription).await?,
            None => Vec::new(),
        };
        all.insert(filter, Subscribed { subscription, workers });
    }
    // The earlier node may have read further than this one.
    hub.catch_up().await;
    let feed = &hub.feed;
    let returned_at = Vec::from_iter(feed.live());
    let next = Vec::from_iter(
        feed.lanes
            .iter()
            .zip(&returned_at)
            .map(|(lane, live)| lane.offset_in(&next).map_or(*live, |own| own.min(*live))),
    );
    let by_source: BTreeMap<_, _> = open.iter().map(|(id, source)| (source.clone(), *id)).collect_cold();
    let mut has_filters = false;
    for (filter, one) in all.iter().filter(|(filter, _)| shares::parts_of(filter).is_none()) {
        feed.subscribe(filter, inbox, Rc::clone(&one.subscription));
        has_filters = true;
    }
    for (number, lane) in feed.lanes.iter().enumerate().filter(|_| has_filters) {
        let source = |offset| Source::Log(lane.log.topic_id, lane.log.partition, offset);
        let first_open = by_source.range(source(0)..source(next[number])).next();
        feed.place(
            number,
            inbox,
            if let Some((Source::Log(.., offset), _)) = first_open { *offset } else { next[number] },
        );
    }
    for (id, source) in &open {
        if let Source::Retained(topic, qos) = source
            && let Some(message) = hub.retained.get(topic)
        {
            inbox.push(Pending {
                message,
                source: source.clone(),
                qos: *qos,
                retain: true,
                subscription_ids: Vec::new(),
                sent_as: Some(*id),
                job: None,
            });
        }
    }
    inbox.resumed.replace(Some(Box::new(Resumed { next, returned_at, open: by_source })));
    let search = |(filter, after): (String, _)| {
        Some(Search { subscription: Rc::clone(&all.get(&filter)?.subscription), filter, after })
    };
    session.searches.replace(searches.into_iter().filter_map(search).collect());
    session.subscriptions.replace(all);
    session.open.replace(
        open.into_iter().map(|(id, source)| (id, Open { source, qos: 0, job: None })).collect_cold(),
    );
    session.received.replace(received.into_iter().map(|id| (id, true)).collect_cold());
    Ok(())
}

/// Stores or removes the session of a connection that has ended, and publishes its will if that is due.
pub async fn leave(session: &Session) {
    let Session { hub, hold, inbox, .. } = session;
    let mut entry = Entry { left_ms: Some(wall_clock_ms()), ..session.snapshot() };
    // The mark of this node keeps advancing after the disconnect, so it must not apply to this entry.
    entry.state.iter_mut().for_each(|state| state.is_idle = false);
    // Until the connection has a state, the session still belongs to an earlier entry.
    let has_taken_over = session.entry.borrow().state.is_some();
    session.subscriptions.take().keys().for_each(|filter| hub.feed.unsubscribe(filter, inbox));
    hub.feed.forget(inbox);
    inbox.clear();
    session.open.take();
    // After a pause of this node, the client may have reconnected to another node. That later connection then
    // publishes the will.
    let has_will = entry.will.is_some() && hub.sessions.confirm(&hub.gateway, hold).await;
    // Another node has ended the session, or a later connection has not waited.
    let is_ended =
        hold.epoch.get().is_some() && hub.sessions.own(hold).is_none_or(|own| own.entry.left_ms.is_some());
    if has_will
        && let Some(will) = entry.take_due_will()
        && hub.publish_will(&will, &hold.client).await.is_err()
    {
        entry.will = Some(will);
    }
    let stays = has_taken_over && (entry.expiry_seconds > 0 || entry.will.is_some());
    if !is_ended && hold.has_written.get() {
        // After a failure, the maintenance task finds an entry without a connection.
        let _ =
            hub.sessions.write(&hub.gateway, (&hold.client, hold.connection), stays.then_some(&entry)).await;
    }
    hub.sessions.release(hold);
}
