//! The background task of a node: it stores the offsets of its clients, and ends the sessions that no client
//! ends.
//!
//! Idle sessions are not stored again and again. The node stores one *mark* for all of them.
//!
//! Invariant: the mark passes a record only after each session that still needs it is stored as not idle.
//! Tested by `a_session_goes_on_after_a_crash_with_what_it_has_not_acknowledged`.

use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::future::{join, join_all, select};
use ringlog_broker_base::config::MQTT;
use ringlog_broker_base::limits::SENT_AWAY_WITHIN;
use ringlog_broker_base::net::client::Client;
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::gateways::{self, Run};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{sleep, timeout, wall_clock_ms};

use crate::limits::{MAINTENANCE_EVERY, RETRY_AFTER};
use crate::mqtt::entry::{Entry, Positions};
use crate::mqtt::hub::Hub;
use crate::mqtt::limits::SESSIONS_AT_ONCE;
use crate::mqtt::session::{Server, Session};
use crate::mqtt::sessions::Known;
use crate::mqtt::shares;
use crate::refusal::Refusal;

/// Runs for as long as the node.
pub async fn run(server: Rc<Server>) {
    loop {
        let hub = start(&server).await;
        server.hub.replace(Some(Rc::clone(&hub)));
        server.has_hub.notify_all();
        let maintenance = async {
            loop {
                sleep(MAINTENANCE_EVERY).await;
                hub.retained.make_room();
                join(store_progress(&server, &hub), end_sessions(&hub)).await;
            }
        };
        let outdated = async {
            while !hub.is_outdated() {
                sleep(MAINTENANCE_EVERY).await;
            }
        };
        select(Box::pin(maintenance), Box::pin(outdated)).await;
        server.hub.take();
        server.connected.borrow().values().for_each(|session| _ = session.wire.send_away());
        let _ = timeout(SENT_AWAY_WITHIN, hub.sessions.all_released()).await;
        hub.stop();
    }
}

async fn start(server: &Server) -> Rc<Hub> {
    for attempt in 1_u64.. {
        if gateways::are_possible(&server.gateway.shard) {
            match Hub::start(&server.gateway).await {
                Ok(hub) => return hub,
                // The first attempts are not logged, because they normally fail in a new cluster.
                Err(refusal) if attempt % 200 == 20 => {
                    tracing::warn!(%refusal, "the topics of MQTT are not ready; the broker tries again")
                }
                Err(_) => {}
            }
        }
        sleep(RETRY_AFTER).await;
    }
    unreachable!("no node runs so long")
}

async fn store_progress(server: &Server, hub: &Hub) {
    let run = Run::own(&hub.gateway.shard);
    let mark = hub.feed.positions(hub.feed.live());
    let is_due = |one: &&Rc<Session>| {
        one.is_persistent() && one.entry.borrow().state.is_some() && (one.has_moved.get() || !one.is_idle())
    };
    let due = Vec::from_iter(server.connected.borrow().values().filter(is_due).cloned());
    let is_idle_now =
        |known: &Known| server.connected.borrow().get(&known.connection).is_some_and(|one| one.is_idle());
    // The stored idle entries of this node, whose offsets the new mark would advance.
    let moved = || {
        let mut all = Vec::new();
        let follows = |known: &&Known| {
            known.entry.run == run && known.entry.state.as_ref().is_some_and(|state| state.is_idle)
        };
        hub.sessions.visit(|_, of_client| all.extend(of_client.iter().filter(follows).cloned()));
        all
    };
    let idle: BTreeSet<_> =
        moved().into_iter().filter(is_idle_now).map(|known| known.connection).collect_cold();
    let is_needed = |one: &&Rc<Session>| {
        let is_stored_as_idle = hub
            .sessions
            .own(&one.hold)
            .is_some_and(|own| own.entry.state.as_ref().is_some_and(|state| state.is_idle));
        !one.is_idle() || !is_stored_as_idle
    };
    join_all(due.iter().filter(is_needed).map(|one| one.store())).await;
    let is_past = |next: &Positions| {
        hub.feed
            .lanes
            .iter()
            .all(|lane| lane.offset_in(next).is_none_or(|own| Some(own) >= lane.offset_in(&mark)))
    };
    // An entry that was stored as idle since then has offsets after the mark.
    let is_right = |known: &Known| {
        idle.contains(&known.connection)
            || hub.sessions.state_of(&known.entry).is_some_and(|state| is_past(&state.next))
    };
    let all = moved();
    if !all.is_empty() && hub.sessions.mark(run).as_ref() != Some(&mark) && all.iter().all(is_right) {
        let _ = hub.sessions.write_mark(&hub.gateway, run, Some(&mark)).await;
    }
}

/// Ends sessions. Each node ends the entries that its own closed connections have left. One node ends all
/// others.
async fn end_sessions(hub: &Hub) {
    let shard = &hub.gateway.shard;
    let sessions = &hub.sessions;
    let own = Run::own(shard);
    let does_maintenance = gateways::does_maintenance(shard, &[MQTT.name]);
    let is_orphan = |known: &Known| match known.entry.run == own {
        _ if known.entry.left_ms.is_some() => false,
        true => !sessions.is_held(known.connection),
        false => does_maintenance && known.entry.run.has_ended(shard),
    };
    let is_due = |all: &[Known], at: usize| {
        let entry = &all[at].entry;
        let has_due_will = entry.will.as_ref().is_some_and(|will| entry.has_left_for(will.delay_seconds));
        match all[at + 1..].iter().find(|later| later.entry.state.is_some()).or(all.get(at + 1)) {
            Some(later) => later.entry.state.is_some() && does_maintenance,
            None => is_orphan(&all[at]) || does_maintenance && (entry.has_expired() || has_due_will),
        }
    };
    let mut due = Vec::new();
    let mut runs = BTreeSet::new();
    let mut shared = BTreeSet::new();
    sessions.visit(|client, all| {
        due.extend((0..all.len()).any(|at| is_due(all, at)).then(|| Rc::clone(client)));
        runs.extend(all.iter().filter(|known| known.entry.left_ms.is_none()).map(|known| known.entry.run));
        let filters =
            all.iter().flat_map(|known| &known.entry.state).flat_map(|state| state.subscriptions.keys());
        shared.extend(filters.filter(|filter| shares::parts_of(filter).is_some()).cloned());
    });
    if !due.is_empty() {
        catch_up(shard).await;
    }
    let end_due = async |client: &Rc<str>| {
        // The oldest first: without the newest one, an earlier entry would count again.
        while let all = sessions.of(client)
            && let Some(at) = (0..all.len()).find(|at| is_due(&all, *at))
        {
            end(hub, client, &all[at], at + 1 < all.len()).await?;
        }
        Ok::<_, Refusal>(())
    };
    for some in due.chunks(SESSIONS_AT_ONCE) {
        join_all(some.iter().map(end_due)).await;
    }
    if does_maintenance && due.is_empty() {
        remove_unused(hub, &runs, &shared).await;
    }
}

/// Marks an entry as disconnected, or publishes its will if that is due, or removes the entry.
async fn end(hub: &Hub, client: &str, known: &Known, is_replaced: bool) -> Result<(), Refusal> {
    let left_ms = known.entry.left_ms.or(Some(wall_clock_ms()));
    let state = hub.sessions.state_of(&known.entry);
    let mut entry = Entry { left_ms, state, ..Entry::clone(&known.entry) };
    // The write that marks the entry as disconnected shows whether a later connection has come. That
    // connection publishes the will.
    if known.entry.left_ms.is_some()
        && let Some(will) = entry.take_due_will().filter(|_| !is_replaced)
    {
        hub.publish_will(&will, client).await?;
    }
    let stays = !is_replaced && entry.state.is_some() && (!entry.has_expired() || entry.will.is_some());
    hub.sessions.write(&hub.gateway, (client, known.connection), stays.then_some(&entry)).await
}

/// Removes the marks of nodes that have no clients any more, and the queues that no session shares.
async fn remove_unused(hub: &Hub, runs: &BTreeSet<Run>, shared: &BTreeSet<String>) {
    let gateway = &hub.gateway;
    let is_unused = |group: &&str| shares::parts_of(group).is_some() && !shared.contains(*group);
    let groups = Vec::from_iter(
        gateway.shard.groups().borrow().iter().map(|(name, _)| &**name).filter(is_unused).map(str::to_owned),
    );
    if !groups.is_empty()
        && hub.sessions.log.catch_up(gateway).await.is_ok()
        && let Ok(client) = gateway.client().await
    {
        for group in groups {
            // Catching up may have brought a session that uses the group.
            let mut is_used = false;
            hub.sessions.visit(|_, all| {
                is_used |= all
                    .iter()
                    .flat_map(|known| &known.entry.state)
                    .any(|state| state.subscriptions.contains_key(&group))
            });
            if !is_used {
                let _ = client.admin().delete_queue(&group).await;
            }
        }
    }
    for run in hub
        .sessions
        .runs_with_marks()
        .into_iter()
        .filter(|run| !runs.contains(run) && run.has_ended(&gateway.shard))
    {
        let _ = hub.sessions.write_mark(gateway, run, None).await;
    }
}
