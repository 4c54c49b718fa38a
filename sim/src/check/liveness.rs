//! Invariant 7: without faults, every request gets a reply in limited time.

use std::collections::{BTreeMap, BTreeSet};

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Nanos, Node, Outcome};
use crate::invariant::{Invariant, Violation};
use crate::record::RecordId;

pub fn check(history: &History, facts: &Facts<'_>) -> Result<(), Violation> {
    for (at, event) in history.events() {
        if let Event::Late(what) | Event::Refused(what) = event {
            return Err(Violation::new(Invariant::Liveness, format!("at {}: {what}", seconds(*at))));
        }
    }
    followed_in_time(history)?;
    if history.events().iter().any(|(_, event)| matches!(event, Event::Named(_))) {
        return Ok(());
    }
    for send in facts.sends.values() {
        let record = send.stamp.record;
        if send.outcome.is_none() && !facts.lost_producers.contains(&record.producer) {
            let seen = format!("{record}, sent at {}, has no outcome", seconds(send.at));
            return Err(Violation::new(Invariant::Liveness, seen));
        }
    }
    let nodes: BTreeSet<Node> = facts.topics.values().map(|life| life.made.node).collect();
    for node in nodes {
        if history.is_to_heal() {
            healed_in_time(history, facts, node)?;
        }
        if history.is_calm() {
            answered_in_time(history, facts, node)?;
        }
    }
    Ok(())
}

/// Checks that clients soon continue with the other brokers if one broker of a cluster fails.
fn followed_in_time(history: &History) -> Result<(), Violation> {
    for (at, event) in history.events() {
        if let Event::Exchanged { place, took, limit } = event
            && took > limit
        {
            let (at, took) = (seconds(*at), seconds(*took));
            let seen = format!(
                "at {at} a record to {place} was acknowledged and read after {took}, although at most one broker failed"
            );
            return Err(Violation::new(Invariant::Liveness, seen));
        }
    }
    Ok(())
}

/// Whether the record was sent to this broker.
fn is_for(facts: &Facts<'_>, record: RecordId, node: Node) -> bool {
    facts.sends.get(&record).is_some_and(|send| facts.node_of(send.stamp.topic) == Some(node))
}

/// A client waits some seconds for a reply, and then gives up. Without faults this must not happen, except if
/// the broker has ended since the request, or had just been started. After a power failure, a connection
/// notices the loss only when it is used.
fn answered_in_time(history: &History, facts: &Facts<'_>, node: Node) -> Result<(), Violation> {
    const LONG: Nanos = 4_000_000_000;
    let mut up_since = Nanos::MAX;
    for (at, event) in history.events() {
        match event {
            Event::Up { node: up, .. } if *up == node => up_since = *at,
            Event::Down { node: down, .. } if *down == node => up_since = Nanos::MAX,
            Event::Resolved(record, Outcome::Unknown(why)) if is_for(facts, *record, node) => {
                let sent = facts.sends.get(record).map_or(0, |send| send.at);
                if sent > up_since && *at > sent + LONG {
                    let seen = format!(
                        "at {} {record} was given up although there were no faults: {why}",
                        seconds(*at)
                    );
                    return Err(Violation::new(Invariant::Liveness, seen));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// If retention can free space on a full disk, it does so within a few rounds. So while records wait, one is
/// accepted from time to time. A single record may wait longer than that, until its partition gets space in
/// the journal.
fn healed_in_time(history: &History, facts: &Facts<'_>, node: Node) -> Result<(), Violation> {
    let mut moved = Nanos::MAX;
    let mut waiting: BTreeMap<RecordId, Nanos> = BTreeMap::new();
    for (at, event) in history.events() {
        match event {
            Event::Up { node: up, .. } if *up == node => moved = *at,
            Event::Down { node: down, .. } if *down == node => {
                waiting.iter().try_for_each(|(record, sent)| in_time(*record, *sent, moved, *at))?;
                moved = Nanos::MAX;
            }
            Event::Sent { stamp, .. } if facts.node_of(stamp.topic) == Some(node) => {
                waiting.insert(stamp.record, *at);
            }
            Event::Resolved(record, outcome) if is_for(facts, *record, node) => {
                waiting.remove(record);
                in_time(*record, facts.sent_at(*record), moved, *at)?;
                if matches!(outcome, Outcome::Acked(..)) && moved != Nanos::MAX {
                    moved = *at;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks how long a record has waited: since it was sent, since the broker started, or since the last record
/// was accepted, whichever is latest.
fn in_time(record: RecordId, sent: Nanos, moved: Nanos, now: Nanos) -> Result<(), Violation> {
    // The limit is generous: waits of 40 s were seen in partitions that begin their segments late.
    const SOON: Nanos = 80_000_000_000;
    if now <= sent.max(moved).saturating_add(SOON) {
        return Ok(());
    }
    let (now, sent) = (seconds(now), seconds(sent));
    let seen = format!("{record}, sent at {sent}, waited until {now}, although retention frees space");
    Err(Violation::new(Invariant::Liveness, seen))
}
