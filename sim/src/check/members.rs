//! Invariant 13, for the members of consumer groups: a partition has one reader at a time, and a member that
//! has left is removed from the group.

use std::collections::BTreeMap;

use super::acked::seconds;
use super::facts::Facts;
use crate::history::{Event, History, Nanos, Place, Trust};
use crate::invariant::{Invariant, Violation};

pub fn check(history: &History, _: &Facts<'_>) -> Result<(), Violation> {
    if history.trust() != Trust::Sound {
        return Ok(());
    }
    let checked = one_reader(history).and_then(|()| places_are_lost(history));
    checked.map_err(|seen| Violation::new(Invariant::Groups, seen))
}

/// With the newer protocol (KIP-848), a member gets a partition only after the previous reader has released
/// it, or its session has expired.
fn one_reader(history: &History) -> Result<(), String> {
    let mut readers: BTreeMap<(&str, u32), (&[Place], Nanos)> = BTreeMap::new();
    for (at, event) in history.events() {
        match event {
            Event::ClientKilled { producers } => {
                readers.retain(|(_, member), _| !producers.contains(member));
            }
            Event::Reads { group, member, places, until } => {
                readers.retain(|_, (_, until)| *until > *at);
                let of_group = readers.range((*group, 0)..=(*group, u32::MAX));
                let others = of_group.filter(|((_, other), _)| other != member);
                let mut reads =
                    others.flat_map(|((_, other), (places, _))| places.iter().map(move |one| (other, one)));
                if let Some((other, place)) = reads.find(|(_, place)| places.contains(place)) {
                    let at = seconds(*at);
                    return Err(format!(
                        "at {at} member {member} of `{group}` got {place}, but member {other} still reads it"
                    ));
                }
                readers.insert((*group, *member), (places, *until));
            }
            _ => {}
        }
    }
    Ok(())
}

/// With the classic protocol, a generation has only members that have asked to join it, and the others learn
/// at once that a member has left.
///
/// A leave is stored only with the next generation, as in Kafka. So the next coordinator does not know of it
/// until the member's session ends. In a cluster, the coordinator may change at any time.
fn places_are_lost(history: &History) -> Result<(), String> {
    let mut generations: BTreeMap<(&str, i32), &[String]> = BTreeMap::new();
    // For each member: how often it has asked to join, how often it was admitted, and when it left.
    let mut members: BTreeMap<(&str, &str), (u32, u32, Nanos)> = BTreeMap::new();
    let mut last_end = 0;
    for (at, event) in history.events() {
        match event {
            Event::Joining { group, member } => members.entry((*group, member)).or_default().0 += 1,
            // The reply of a broker may arrive after its end.
            Event::Left { group, member, begun } if !history.is_of_cluster() && *begun > last_end => {
                members.entry((*group, member)).or_default().2 = *at;
            }
            Event::Down { .. } => {
                last_end = *at;
                members.values_mut().for_each(|(_, _, left)| *left = 0);
            }
            Event::Generation { group, number, members: got, begun } => {
                let is_new = generations.insert((*group, *number), got).is_none();
                for id in got {
                    let (asked, places, left) = members.entry((*group, id)).or_default();
                    *places += u32::from(is_new);
                    if *places > *asked || (1..*begun).contains(left) {
                        let at = seconds(*at);
                        return Err(format!(
                            "at {at} generation {number} of `{group}` had {id}, which had not joined again"
                        ));
                    }
                }
            }
            Event::Stays { group, generation, begun } => {
                let known = generations.get(&(*group, *generation)).copied().unwrap_or_default();
                let has_left =
                    |id: &&String| (1..*begun).contains(&members.get(&(*group, id)).map_or(0, |one| one.2));
                if let Some(id) = known.iter().find(has_left) {
                    let at = seconds(*at);
                    return Err(format!(
                        "at {at} `{group}` still had generation {generation} with {id}, which had left"
                    ));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The broker ends at 20. A member asks to leave at `begun`, gets the reply at 30, and joins again.
    fn joins_after_leaving(begun: Nanos) -> History {
        let (group, member) = ("group", "one".to_owned());
        let mut history = History::over(Trust::Sound, true);
        history.push(20, Event::Down { node: 0, in_order: false });
        history.push(30, Event::Left { group, member: member.clone(), begun });
        history.push(40, Event::Joining { group, member: member.clone() });
        history.push(50, Event::Generation { group, number: 3, members: vec![member], begun: 40 });
        history
    }

    #[test]
    fn only_the_broker_that_has_answered_a_leave_must_know_of_it() {
        assert_eq!(places_are_lost(&joins_after_leaving(10)), Ok(()));
        let mut history = joins_after_leaving(25);
        assert!(places_are_lost(&history).is_err_and(|seen| seen.contains("had not joined again")));
        history.has_cluster();
        assert_eq!(places_are_lost(&history), Ok(()), "another broker may be the coordinator by now");
    }
}
