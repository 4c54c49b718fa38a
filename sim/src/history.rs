//! The history of a run: what clients saw, in the order of virtual time. The checkers use nothing else.
//!
//! The history of a topic ends when its deletion is requested. After that, an event may belong to this topic
//! or to the next one with the same name.

use std::fmt;

use ringlog_client::{Ack, Position};

use crate::random::Rng;
use crate::record::{RecordId, Stamp};

/// Virtual time, in nanoseconds.
pub type Nanos = u64;

/// The number of a broker in the run, from 0.
pub type Node = u32;

/// A partition: a topic's id and a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// The topic's id.
    pub topic: u64,
    /// The partition's number.
    pub partition: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic {} partition {}", self.topic, self.partition)
    }
}

/// The properties of a topic when it was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMade {
    /// The broker that has the topic.
    pub node: Node,
    /// The topic's id. Each data directory has a different first id, so topics of different brokers have
    /// different ids.
    pub id: u64,
    /// The topic's name.
    pub name: String,
    /// Whether records may be read before they are on stable storage.
    pub volatile: bool,
    /// Whether records get the broker's time instead of their producer's.
    pub brokers_time: bool,
    /// `retention.bytes`.
    pub retention_bytes: Option<u64>,
    /// `retention.ms`.
    pub retention_ms: Option<u64>,
}

impl TopicMade {
    /// Whether retention removes old segments.
    pub fn retains(&self) -> bool {
        self.retention_bytes.is_some() || self.retention_ms.is_some()
    }
}

/// A segment that was removed from the beginning of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentGone {
    /// The segment's partition.
    pub place: Place,
    /// The segment's first offset.
    pub base: i64,
    /// The first offset of the segment after it.
    pub next: i64,
    /// The size of the files of all later segments.
    pub bytes_left: u64,
    /// The broker's wall clock at that time, in Unix milliseconds; `None` if the clock jumps.
    pub wall_ms: Option<i64>,
}

/// Where the logs on a broker's disk begin, at one time during a life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// The broker.
    pub node: Node,
    /// The broker's wall clock, in Unix milliseconds.
    pub wall_ms: i64,
    /// The start offset of the first segment of each partition.
    pub begins: Vec<(Place, i64)>,
}

/// All records that could be read from a partition, at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Census {
    /// The recovery that the data comes from: 0 is the run itself, 1 and more are recovered copies.
    pub copy: u32,
    /// The partition.
    pub place: Place,
    /// When the reading began.
    pub begun: Nanos,
    /// The start offset of the log.
    pub start: i64,
    /// The high watermark when the reading began.
    pub end: i64,
    /// The start offsets of the partition's segments.
    pub segments: Vec<i64>,
    /// The records that were read, in this order, with their offsets.
    pub records: Vec<(i64, Stamp)>,
    /// The broker has reported corruption in this partition. Records that it could not serve are missing.
    pub damaged: bool,
}

/// The batches of a partition as they are stored on a recovered copy of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dump {
    /// The recovery that the data comes from, as in [`Census`].
    pub copy: u32,
    /// The partition.
    pub place: Place,
    /// The batches in the order of their offsets.
    pub batches: Vec<StoredBatch>,
}

/// A batch as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    /// The batch's first offset.
    pub base_offset: i64,
    /// The offset after its last record.
    pub next_offset: i64,
    /// The leader epoch in which it was appended.
    pub leader_epoch: i32,
    /// CRC-32C of all its bytes, including the header.
    pub checksum: u32,
}

impl Dump {
    /// The first difference between two dumps of the same log. Missing batches at the beginning are not a
    /// difference, because retention may have removed them.
    pub fn difference(&self, other: &Dump) -> Option<(Option<StoredBatch>, Option<StoredBatch>)> {
        let start = |dump: &Dump| dump.batches.first().map_or(0, |batch| batch.base_offset);
        let from = start(self).max(start(other));
        let kept = |dump: &Dump| {
            let batches = dump.batches.iter().copied();
            batches.skip_while(|batch| batch.base_offset < from).collect::<Vec<_>>()
        };
        let (one, two) = (kept(self), kept(other));
        let at = (0..one.len().max(two.len())).find(|at| one.get(*at) != two.get(*at))?;
        Some((one.get(at).copied(), two.get(at).copied()))
    }
}

/// The outcome of a record, as its producer knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged, with the offset if the reply had one.
    Acked(Place, Option<i64>),
    /// The record may be in the log or not.
    Unknown(String),
    /// The record is not in the log.
    Failed(String),
}

/// One event of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A topic was created.
    Made(TopicMade),
    /// While at most one broker of a cluster failed, a record was acknowledged and read.
    Exchanged {
        /// The record's partition.
        place: Place,
        /// The time from sending the record until it was acknowledged and read.
        took: Nanos,
        /// The longest time that the incident allows.
        limit: Nanos,
    },
    /// The deletion of a topic was requested.
    Deleting(u64),
    /// The deletion of a topic was acknowledged.
    Deleted(u64),
    /// The list of all topics of a broker.
    Listed {
        /// The broker.
        node: Node,
        /// When the list was requested.
        begun: Nanos,
        /// The recovery that the data comes from, as in [`Census`].
        copy: u32,
        /// The ids of the topics.
        topics: Vec<u64>,
        /// The leader epochs of their partitions.
        epochs: Vec<(Place, i32)>,
    },
    /// A record was given to a producer.
    Sent {
        /// The record and its topic.
        stamp: Stamp,
        /// The requested ack level.
        ack: Ack,
        /// The record's timestamp, in Unix milliseconds.
        time_ms: i64,
    },
    /// The outcome of a record is known.
    Resolved(RecordId, Outcome),
    /// A consumer begins to read.
    Beginning {
        /// The number of the consumer, unique in the run.
        reader: u32,
        /// The requested position.
        from: Position,
    },
    /// A consumer got a record.
    Read {
        /// The number of the consumer, unique in the run.
        reader: u32,
        /// The partition.
        place: Place,
        /// The record's offset.
        offset: i64,
        /// The record.
        stamp: Stamp,
    },
    /// A reader got data that was not sent, or that was changed.
    Garbage {
        /// The partition.
        place: Place,
        /// The offset.
        offset: i64,
        /// A description of the problem.
        what: String,
    },
    /// The offset of a consumer group in a partition: a member has committed or fetched it.
    GroupAt {
        /// The group.
        group: &'static str,
        /// The partition.
        place: Place,
        /// The offset.
        offset: i64,
        /// When the request was sent.
        begun: Nanos,
    },
    /// From now on, a member of a consumer group reads these partitions, and no others.
    Reads {
        /// The group.
        group: &'static str,
        /// The number of the member, unique in the run.
        member: u32,
        /// The partitions.
        places: Vec<Place>,
        /// When the session of the member may expire, if it sends no further heartbeat.
        until: Nanos,
    },
    /// A member of a classic group asks to join the next generation.
    Joining {
        /// The group.
        group: &'static str,
        /// The id of the member.
        member: String,
    },
    /// The leader of a classic group got the members of a generation.
    Generation {
        /// The group.
        group: &'static str,
        /// The number of the generation.
        number: i32,
        /// The ids of the members.
        members: Vec<String>,
        /// When the leader sent its request to join.
        begun: Nanos,
    },
    /// A heartbeat of a member of a classic group has succeeded, so the member need not join again.
    Stays {
        /// The group.
        group: &'static str,
        /// The number of the generation.
        generation: i32,
        /// When the member sent the heartbeat.
        begun: Nanos,
    },
    /// A member has left a classic group.
    Left {
        /// The group.
        group: &'static str,
        /// The id of the member.
        member: String,
        /// When the member sent its request to leave.
        begun: Nanos,
    },
    /// A transaction has ended, or its client has abandoned it.
    Transacted(Transacted),
    /// A reader of committed records received a record.
    ReadCommitted {
        /// The number of the reader, unique in the run.
        reader: u32,
        /// Where the record is.
        spot: Spot,
        /// The record. `None`: the value was changed.
        record: Option<TransactionRecord>,
    },
    /// A record is sent to the compacted topic.
    Putting(Put),
    /// A record of the compacted topic is acknowledged.
    PutAcked {
        /// The number of the record.
        version: u32,
        /// The record's offset.
        offset: i64,
    },
    /// The transaction of this record is aborted.
    PutAborted(u32),
    /// A reader got a record of the compacted topic.
    ReadCompacted {
        /// The number of the reader, unique in the run.
        reader: u32,
        /// Where the record is.
        spot: Spot,
        /// The record. `None`: its content was changed.
        put: Option<Put>,
    },
    /// What a service has done.
    Job(Job),
    /// A step of a queue.
    Task(Task),
    /// All records that could be read from a partition.
    Census(Census),
    /// The stored batches of a partition on a copy of a disk.
    Dumped(Dump),
    /// A broker accepts clients.
    Up {
        /// The broker.
        node: Node,
        /// The corruption that the broker reported.
        damage: Vec<String>,
        /// Partitions that it quarantined.
        quarantined: Vec<Place>,
        /// Files that the start has removed although they are evidence of corruption.
        removed: Vec<String>,
    },
    /// A broker has ended. If it crashed, records that were only in memory are lost.
    Down {
        /// The broker.
        node: Node,
        /// The broker stopped normally, without an error.
        in_order: bool,
    },
    /// A client's machine was killed, so the outcomes of its producers' records stay unknown.
    ClientKilled {
        /// The producers on that machine.
        producers: Vec<u32>,
    },
    /// A segment was removed from the beginning of a log while its broker was up.
    SegmentGone(SegmentGone),
    /// Where logs begin, just before a life of the broker ends.
    Remaining(Remaining),
    /// The broker violated the protocol.
    Broken(String),
    /// A request got no reply in time.
    Late(String),
    /// A broker failed although there were no faults.
    Refused(String),
    /// A broker on an unreliable disk reported corruption and did not continue, so the run ended.
    Named(String),
}

/// A transaction of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transacted {
    /// The transaction's number, unique in the run.
    pub number: u32,
    /// The positions of the transaction's records.
    pub spots: Vec<Spot>,
    /// Whether the transaction is committed; `None` if the client does not know that.
    pub is_commit: Option<bool>,
    /// Whether another client took over the transactional id before this client ended the transaction.
    pub is_fenced: bool,
}

/// The position of a record in a topic that has its own checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Spot {
    /// The topic's name.
    pub topic: &'static str,
    /// The partition.
    pub partition: u32,
    /// The offset.
    pub offset: i64,
}

impl fmt::Display for Spot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offset {} of `{}`, partition {}", self.offset, self.topic, self.partition)
    }
}

/// A record that was written in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The number of the transaction.
    pub number: u32,
    /// If this record is a copy: the offset of its source, in the same partition of another topic.
    pub copy_of: Option<i64>,
}

/// A record of the compacted topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Put {
    /// The record's number, unique in the run.
    pub version: u32,
    /// The record's key.
    pub key: u64,
    /// The record's partition.
    pub partition: u32,
    /// The record is a tombstone: the key is deleted.
    pub is_deletion: bool,
}

/// A step of the services. Each of their records has a number that is unique in the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// A member of the group was built. The group must process what is sent after the first such event.
    GroupBuilt,
    /// A record is given to a producer.
    Sent(u32),
    /// The producer was flushed or closed after these records, and has returned no error.
    Acked(Vec<u32>),
    /// A handler has finished a record.
    Processed(u32),
    /// The group has reached the end of all partitions.
    NoneLeft,
}

/// A step of a queue. A record is named by its partition and its offset.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Task {
    /// The task with this number was acknowledged to its producer.
    Acked(u32),
    /// A worker has received a record, `early_ms` before its due time.
    Delivered { record: (u32, i64), early_ms: i64 },
    /// A worker sends an outcome.
    Settling { record: (u32, i64), fate: Fate },
    /// The broker has confirmed the outcome of this delivery.
    Settled { record: (u32, i64), fate: Fate, deliveries: u32 },
    /// The queue has finished all `records`. `has_order`: it has key order. `letters`: the records that have
    /// a dead letter.
    NoneLeft { records: Vec<Stored>, has_order: bool, letters: Vec<(u32, i64)> },
}

/// The outcome that a worker reports for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The record is done.
    Acknowledged,
    /// The record is to be delivered again.
    Retried,
    /// The record is dead.
    Rejected,
}

impl Fate {
    /// Draws an outcome. Most records are acknowledged.
    pub fn any(rng: &mut Rng) -> Fate {
        match rng.within(0..12) {
            0 => Fate::Rejected,
            1 | 2 => Fate::Retried,
            _ => Fate::Acknowledged,
        }
    }
}

/// A task as it is stored in its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The record's partition and its offset.
    pub record: (u32, i64),
    /// The record's number, which is unique in the run.
    pub number: u32,
    /// The record's key.
    pub key: u32,
    /// Whether the record's timestamp is at or after its due time.
    pub is_dated: bool,
}

/// How far the data on the disk can be trusted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    /// Synced data stays unchanged. The broker must not report corruption.
    #[default]
    Sound,
    /// Bits flip in files that are read again. The broker must report the corruption, and must still have the
    /// other records.
    Rots,
    /// The disk loses or misplaces data, or corrupts the end of a journal, which looks like a torn write.
    /// Acknowledged records may be lost, but no wrong records may be served.
    Lies,
}

/// All events with their times.
#[derive(Clone, Debug, Default)]
pub struct History {
    events: Vec<(Nanos, Event)>,
    trust: Trust,
    calm: bool,
    small_disk: bool,
    cluster: bool,
}

impl History {
    /// An empty history. `calm`: the only faults are the ends of the broker's lives.
    pub fn over(trust: Trust, calm: bool) -> History {
        History { events: Vec::new(), trust, calm, small_disk: false, cluster: false }
    }

    /// Whether the only faults are the ends of the broker's lives.
    pub fn is_calm(&self) -> bool {
        self.calm
    }

    /// Notes that the disk becomes full and has no other faults, and that retention can free its space.
    pub fn has_small_disk(&mut self) {
        self.small_disk = true;
    }

    /// Notes that the brokers form a cluster. The events do not show that: they all name node 0.
    pub fn has_cluster(&mut self) {
        self.cluster = true;
    }

    /// Whether the brokers form a cluster.
    pub fn is_of_cluster(&self) -> bool {
        self.cluster
    }

    /// Whether the disk becomes full and retention can free its space.
    pub fn is_to_heal(&self) -> bool {
        self.small_disk
    }

    /// How far the disk can be trusted.
    pub fn trust(&self) -> Trust {
        self.trust
    }

    /// Adds an event. Its time must not be before the last one.
    pub fn push(&mut self, at: Nanos, event: Event) {
        debug_assert!(self.events.last().is_none_or(|(last, _)| *last <= at));
        self.events.push((at, event));
    }

    /// All events.
    pub fn events(&self) -> &[(Nanos, Event)] {
        &self.events
    }

    /// All events, for controls that change them.
    pub fn events_mut(&mut self) -> &mut Vec<(Nanos, Event)> {
        &mut self.events
    }
}
