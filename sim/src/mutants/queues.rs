//! Mutants of queues: of their state machine, and of the broker's part.

use crate::mutant::{Finder, Mutant, mutant};

const fn walked(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Queue)
}

pub(super) const MUTANTS: &[Mutant] = &[
    walked("start-over-gap", "the start of a queue passes records that are open", "21 nothing lost"),
    walked("settled-before-durable", "a worker gets its reply before the commit", "17 done stays done"),
    walked(
        "snapshot-without-unread",
        "a snapshot lacks the states of records that were not read again yet",
        "17 done stays done",
    ),
    walked(
        "late-ack-counts",
        "the acknowledgement of an earlier delivery settles the next one",
        "18 one holder",
    ),
    walked("count-forgotten", "a new leader counts deliveries from zero", "19 tries"),
    walked("unread-counts", "a record that a worker has not looked at loses a delivery", "19 tries"),
    walked(
        "goes-on-before-commit",
        "a returned or dead record goes on before its state is committed",
        "19 tries",
    ),
    walked("keys-ignored", "a record does not wait for earlier ones of its key", "20 key order"),
    walked(
        "next-key-early",
        "the next record of a key leaves before the last is durably done",
        "20 key order",
    ),
    walked(
        "epochs-ignored",
        "the state of a lost record holds for a new one at its offset",
        "21 nothing lost",
    ),
    walked(
        "unread-not-lost",
        "records that retention removes before they are read are not counted",
        "21 nothing lost",
    ),
    walked("snapshot-without-delayed", "a snapshot lacks due times", "23 in time"),
    walked("released-to-the-end", "a released record loses its place among those of its key", "20 key order"),
    walked(
        "dead-letter-after-done",
        "a record that is acknowledged in its last delivery is dead",
        "22 dead letters",
    ),
    walked("lock-stored", "a lock survives its leader", "24 progress"),
    mutant("worker-not-woken", "a waiting worker is not woken when a record becomes ready", "24 progress")
        .found_by(Finder::Broker),
    mutant("old-queue-id-kept", "a new queue has the state of a deleted one of its name", "21 nothing lost")
        .found_by(Finder::Broker),
    walked("marker-not-done", "a marker at the end of the log is never done", "24 progress"),
    walked("delayed-unbounded", "any number of records can be delayed", "25 bounds"),
    mutant("due-early", "a scheduled record is moved a second too early", "23 in time")
        .found_by(Finder::Workers),
    mutant("due-with-old-timestamp", "a scheduled record keeps the time of its send", "23 in time")
        .found_by(Finder::Workers),
    walked("due-twice", "the state log does not say that a move has begun", "23 in time"),
    mutant(
        "queue-before-level",
        "a queue is created while a node cannot read its entry",
        "nodes of two releases work together",
    )
    .found_by(Finder::Broker),
    mutant("aborted-delivered", "a queue of committed records delivers aborted ones", "21 nothing lost")
        .found_by(Finder::Broker),
    mutant(
        "dead-letter-skipped",
        "a dead record is done although its letter is not stored",
        "22 dead letters",
    )
    .found_by(Finder::Broker),
    mutant("worker-keeps-rights", "a worker continues without the right to read", "the access rules decide")
        .found_by(Finder::Broker),
];
