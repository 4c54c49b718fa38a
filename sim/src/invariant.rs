//! The names of the invariants. The numbers are those of `docs/testing.md`.

use std::fmt;

/// One invariant of the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// 1: acknowledged records and topics survive any crash unchanged.
    Acked,
    /// 2: an offset of a partition always has the same record, and a record has one offset.
    Offset,
    /// 3: no reader gets a record that was not sent, was refused, or was sent to another topic.
    Reads,
    /// 4: a record that was read can be read again, unless it was only in memory and the broker crashed.
    NoLoss,
    /// 5: the log has the records of a producer in order; a subscription has no gaps and no repeated records.
    Order,
    /// 6: a second recovery gives the same result as the first; no corrupt record is served.
    Recovery,
    /// 7: without faults, every request gets a reply in limited time.
    Liveness,
    /// 8: the same seed gives the same run.
    Determinism,
    /// 9: no process panics.
    NoPanic,
    /// 10: retention removes no segment too early, and old segments in time.
    Retention,
    /// 11: the broker follows the protocol.
    Protocol,
    /// 12: the leader epoch of a partition grows at every start of its leader.
    Epochs,
    /// 13: the offset of a consumer group in a partition never decreases.
    Groups,
    /// 14: readers of committed records see all records of a transaction or none, and each once.
    Transactions,
    /// 15: readers of a compacted topic get the newest record of each key, and no deleted key.
    Compaction,
    /// 16: a consumer group processes each acknowledged record after its start at least once.
    Processed,
    /// 17: a record of a queue is acknowledged or rejected only once.
    StaysDone,
    /// 19: each delivery of a record has its own number, and only one outcome.
    Tries,
    /// 20: no record is delivered before the earlier ones of its key are done.
    KeyOrder,
    /// 21: each acknowledged record of a queue ends with an acknowledgement or a dead letter.
    NothingLost,
    /// 22: a rejected record has a dead letter, and an acknowledged one has none.
    DeadLetters,
    /// 23: a scheduled record appears once, and not before its due time.
    InTime,
}

impl Invariant {
    /// All invariants.
    pub const ALL: [Invariant; 22] = [
        Invariant::Acked,
        Invariant::Offset,
        Invariant::Reads,
        Invariant::NoLoss,
        Invariant::Order,
        Invariant::Recovery,
        Invariant::Liveness,
        Invariant::Determinism,
        Invariant::NoPanic,
        Invariant::Retention,
        Invariant::Protocol,
        Invariant::Epochs,
        Invariant::Groups,
        Invariant::Transactions,
        Invariant::Compaction,
        Invariant::Processed,
        Invariant::StaysDone,
        Invariant::Tries,
        Invariant::KeyOrder,
        Invariant::NothingLost,
        Invariant::DeadLetters,
        Invariant::InTime,
    ];

    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Invariant::Acked => "1 acked",
            Invariant::Offset => "2 offset",
            Invariant::Reads => "3 reads",
            Invariant::NoLoss => "4 no loss",
            Invariant::Order => "5 order",
            Invariant::Recovery => "6 recovery",
            Invariant::Liveness => "7 liveness",
            Invariant::Determinism => "8 determinism",
            Invariant::NoPanic => "9 no panic",
            Invariant::Retention => "10 retention",
            Invariant::Protocol => "11 protocol",
            Invariant::Epochs => "12 epochs",
            Invariant::Groups => "13 groups",
            Invariant::Transactions => "14 transactions",
            Invariant::Compaction => "15 compaction",
            Invariant::Processed => "16 processed",
            Invariant::StaysDone => "17 done stays done",
            Invariant::Tries => "19 tries",
            Invariant::KeyOrder => "20 key order",
            Invariant::NothingLost => "21 nothing lost",
            Invariant::DeadLetters => "22 dead letters",
            Invariant::InTime => "23 in time",
        }
    }

    /// The invariant as a sentence.
    pub fn words(self) -> &'static str {
        match self {
            Invariant::Acked => "acknowledged records and topics are there unchanged after any crash",
            Invariant::Offset => {
                "an offset of a partition always has the same record, and a record has one offset"
            }
            Invariant::Reads => {
                "no reader gets a record that was not sent, was refused, or was sent to another topic"
            }
            Invariant::NoLoss => {
                "a record that was read can be read again, unless it was only in memory and the broker crashed"
            }
            Invariant::Order => {
                "the log has the records of a producer in order; a subscription has no gaps and no repeated records"
            }
            Invariant::Recovery => {
                "a second recovery gives the same result as the first; no damaged record is served"
            }
            Invariant::Liveness => "without faults, every request gets a reply in limited time",
            Invariant::Determinism => "the same seed gives the same run",
            Invariant::NoPanic => "no process panics",
            Invariant::Retention => "retention removes no segment too early, and old segments in time",
            Invariant::Protocol => "the broker follows the protocol",
            Invariant::Epochs => "the leader epoch of a partition grows at every start of its leader",
            Invariant::Groups => {
                "a consumer group never goes back in a partition, and has one reader for it at a time"
            }
            Invariant::Transactions => {
                "readers of committed records see all records of a transaction or none, and each once"
            }
            Invariant::Compaction => {
                "readers of a compacted topic get the newest record of each key, and no deleted key"
            }
            Invariant::StaysDone => "a record of a queue is acknowledged or rejected only once",
            Invariant::Tries => "each delivery of a record has its own number, and only one outcome",
            Invariant::KeyOrder => "no record leaves before the earlier ones of its key are done",
            Invariant::NothingLost => {
                "each acknowledged record of a queue ends with an acknowledgement or a dead letter"
            }
            Invariant::DeadLetters => "a rejected record has a dead letter, and an acknowledged one has none",
            Invariant::InTime => "a scheduled record appears once, and not before its due time",
            Invariant::Processed => {
                "a consumer group processes each acknowledged record after its start at least once"
            }
        }
    }
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// What shows the violation.
    pub seen: String,
}

impl Violation {
    /// A violation, with a description of what shows it.
    pub fn new(invariant: Invariant, seen: impl Into<String>) -> Violation {
        Violation { invariant, seen: seen.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}): {}", self.invariant.name(), self.invariant.words(), self.seen)
    }
}
