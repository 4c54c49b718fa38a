//! Facts from one pass over a history: which records were sent, their outcomes, where they were seen, and
//! when each broker crashed.

use std::collections::BTreeMap;

use ringlog_client::{Ack, Position};

use crate::history::{Census, Event, History, Nanos, Node, Outcome, Place, TopicMade};
use crate::record::{RecordId, Stamp};

/// A sent record and its outcome.
#[derive(Clone, Debug)]
pub struct Send<'a> {
    pub stamp: Stamp,
    pub ack: Ack,
    pub time_ms: i64,
    pub at: Nanos,
    pub outcome: Option<(Nanos, &'a Outcome)>,
}

/// A record seen at an offset.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    pub place: Place,
    pub offset: i64,
    pub stamp: Stamp,
    pub at: Nanos,
    pub by: By,
}

/// How a record was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    Ack(Ack),
    Reader(u32),
    Census,
}

/// When a topic was created and deleted.
#[derive(Clone, Debug)]
pub struct TopicLife<'a> {
    pub made: &'a TopicMade,
    pub at: Nanos,
    pub deleting: Option<Nanos>,
    pub deleted: Option<Nanos>,
}

/// The requested position of a consumer, and the time of the request.
#[derive(Clone, Copy, Debug)]
pub struct Beginning {
    pub from: Position,
    pub at: Nanos,
}

/// The facts that the checkers need, from one pass over a history.
#[derive(Debug, Default)]
pub struct Facts<'a> {
    pub sends: BTreeMap<RecordId, Send<'a>>,
    pub topics: BTreeMap<u64, TopicLife<'a>>,
    pub beginnings: BTreeMap<u32, Beginning>,
    pub sightings: Vec<Sighting>,
    pub censuses: Vec<(Nanos, &'a Census)>,
    pub crashes: Vec<(Nanos, Node)>,
    /// When a broker ended, normally or not.
    pub ends: Vec<(Nanos, Node)>,
    pub lost_producers: Vec<u32>,
}

impl<'a> Facts<'a> {
    pub fn of(history: &'a History) -> Facts<'a> {
        let mut facts = Facts::default();
        history.events().iter().for_each(|(at, event)| facts.add(*at, event));
        facts
    }

    fn add(&mut self, at: Nanos, event: &'a Event) {
        match event {
            Event::Made(made) => {
                let life = TopicLife { made, at, deleting: None, deleted: None };
                self.topics.entry(made.id).or_insert(life);
            }
            Event::Deleting(topic) => {
                if let Some(life) = self.topics.get_mut(topic) {
                    life.deleting.get_or_insert(at);
                }
            }
            Event::Deleted(topic) => {
                if let Some(life) = self.topics.get_mut(topic) {
                    life.deleted.get_or_insert(at);
                }
            }
            Event::Sent { stamp, ack, time_ms } => {
                let send = Send { stamp: *stamp, ack: *ack, time_ms: *time_ms, at, outcome: None };
                self.sends.insert(stamp.record, send);
            }
            Event::Beginning { reader, from } => {
                self.beginnings.insert(*reader, Beginning { from: *from, at });
            }
            Event::Resolved(record, outcome) => self.resolve(at, *record, outcome),
            Event::Read { reader, place, offset, stamp } => {
                let by = By::Reader(*reader);
                self.sightings.push(Sighting { place: *place, offset: *offset, stamp: *stamp, at, by });
            }
            Event::Census(census) => self.add_census(at, census),
            Event::Down { node, in_order } => {
                self.ends.push((at, *node));
                if !in_order {
                    self.crashes.push((at, *node));
                }
            }
            Event::ClientKilled { producers } => self.lost_producers.extend(producers),
            Event::Listed { .. } | Event::Garbage { .. } | Event::Up { .. } | Event::GroupAt { .. } => {}
            Event::Reads { .. } | Event::Joining { .. } | Event::Generation { .. } => {}
            Event::Stays { .. } | Event::Left { .. } => {}
            Event::Transacted(_) | Event::ReadCommitted { .. } => {}
            Event::Putting(_)
            | Event::PutAcked { .. }
            | Event::PutAborted(_)
            | Event::ReadCompacted { .. }
            | Event::Job(_)
            | Event::Task(_) => {}
            Event::SegmentGone(_) | Event::Remaining(_) | Event::Dumped(_) | Event::Broken(_) => {}
            Event::Late(_) | Event::Refused(_) | Event::Named(_) | Event::Exchanged { .. } => {}
        }
    }

    fn resolve(&mut self, at: Nanos, record: RecordId, outcome: &'a Outcome) {
        let Some(send) = self.sends.get_mut(&record) else { return };
        send.outcome = Some((at, outcome));
        if let Outcome::Acked(place, Some(offset)) = outcome {
            let (stamp, by) = (send.stamp, By::Ack(send.ack));
            self.sightings.push(Sighting { place: *place, offset: *offset, stamp, at, by });
        }
    }

    fn add_census(&mut self, at: Nanos, census: &'a Census) {
        self.censuses.push((at, census));
        self.sightings.extend(census.records.iter().map(|&(offset, stamp)| Sighting {
            place: census.place,
            offset,
            stamp,
            at,
            by: By::Census,
        }));
    }

    /// Whether an event that was seen in a topic at this time certainly belongs to that topic, and not to a
    /// later one with the same name.
    pub fn is_clear(&self, topic: u64, at: Nanos) -> bool {
        self.topics.get(&topic).is_some_and(|life| life.deleting.is_none_or(|deleting| at < deleting))
    }

    /// Whether the record must survive a crash.
    pub fn is_durable(&self, sighting: &Sighting) -> bool {
        match sighting.by {
            By::Ack(ack) => ack == Ack::Disk,
            // In a topic with `ack=memory`, a census may also read records that are only in memory.
            By::Reader(_) | By::Census => {
                self.topics.get(&sighting.place.topic).is_some_and(|life| !life.made.volatile)
            }
        }
    }

    /// The broker of a topic, if the topic is known.
    pub fn node_of(&self, topic: u64) -> Option<Node> {
        self.topics.get(&topic).map(|life| life.made.node)
    }

    /// Whether a crash between the two times can have removed records of the topic that were only in memory.
    pub fn crashed_within(&self, topic: u64, from: Nanos, to: Nanos) -> bool {
        let node = self.node_of(topic);
        self.crashes
            .iter()
            .any(|(at, crashed)| (from..=to).contains(at) && node.is_none_or(|node| node == *crashed))
    }

    /// The timestamp of a record, if its producer is known.
    pub fn time_of(&self, record: RecordId) -> Option<i64> {
        self.sends.get(&record).map(|send| send.time_ms)
    }

    /// When a record was sent; 0 if its producer is unknown.
    pub fn sent_at(&self, record: RecordId) -> Nanos {
        self.sends.get(&record).map_or(0, |send| send.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Trust;

    #[test]
    fn a_crash_does_not_affect_another_broker() {
        let mut history = History::over(Trust::Sound, true);
        for (node, id) in [(0, 1), (1, 1_000_001)] {
            let made = TopicMade {
                node,
                id,
                name: "a".to_owned(),
                volatile: true,
                brokers_time: false,
                retention_bytes: None,
                retention_ms: None,
            };
            history.push(1, Event::Made(made));
        }
        history.push(5, Event::Down { node: 1, in_order: false });
        let facts = Facts::of(&history);
        assert!(facts.crashed_within(1_000_001, 2, 9) && !facts.crashed_within(1_000_001, 6, 9));
        assert!(!facts.crashed_within(1, 2, 9));
    }
}
