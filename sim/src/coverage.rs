//! Rare states. A run that does not reach a state does not test it. So a command over many seeds fails if no
//! run reached one of them.

use crate::tally::Tally;

/// The names of the marks, and the number of runs after which each must have been reached.
const MARKS: &[(u64, &[&str])] = &[(100, OFTEN), (1_000, NOW_AND_THEN), (5_000, SELDOM)];

/// States that at least one run in ten reaches.
const OFTEN: &[&str] = &[
    // Work of clients and operators.
    "killed before it was up",
    "record not acknowledged",
    "consumer from a time",
    "consumer out of range",
    "topic deleted",
    "topic grown",
    "stranger",
    "unreadable batch refused",
    "timestamp refused",
    "batch checked beside the core",
    "outcome unknown",
    "batch sent again",
    "batch sent again was in the log",
    "requests forwarded to another core",
    "batch of a Kafka client acknowledged",
    "batch of a Kafka client sent again",
    "offsets committed in a transaction of a Kafka client",
    "request of a Kafka transaction sent again",
    "transaction of a Kafka client ended",
    "transaction in a compacted topic",
    "partition given to a member of a group",
    "member has left a classic group",
    "aborted batch left out by a Kafka client",
    "partition compacted",
    "offset committed",
    "transaction committed",
    // Faults.
    "client killed",
    "paused",
    "clock jumped",
    "disk full",
    "bit flipped",
    "damage named by a start",
    "network cut",
    "connection half closed",
    // States of the storage.
    "segment rolled",
    "checkpoint made",
    "journal file recycled",
    "journal file taken over",
    "append waits for a journal file",
    "direct write begun",
    "segment commit appended",
    "segment commit followed",
    "frame replayed",
    "segment put aside",
    "cold read",
    "index loaded",
    "index rebuilt",
];

/// States that about one run in fifty reaches.
const NOW_AND_THEN: &[&str] = &[
    "partition given back by a member of a group",
    "open move of a schedule searched",
    "outcome of a share group confirmed",
    "partition revoked from a service",
    "right denied to a service",
    "service connected with a certificate",
    "service got an error for dropped deliveries",
    "transaction aborted with an offset on its way",
    "batches numbered again after a gap",
    "torn tail cut",
    "frame survived without the one before it",
    "storage failed",
    "full disk waited out",
    "append waits for room",
    "log memory evicted",
    "batches put back into the journal",
    "retention let segments go",
    "stale index removed",
    "hole in the journal",
    "partition quarantined",
    "damaged generation kept",
    "damage found by a read",
    "deletion of a topic finished by a start",
    "start refused by a failing disk",
    "silent node fenced",
    "cluster upgraded",
    "disk lost",
    "node retired because its storage failed",
    "disk hung",
    "disk slow",
    "link with a bottleneck",
    "broker starved",
];

/// States of cluster incidents. One run in three hundred has each incident, and only half of those runs reach
/// some of these states.
const SELDOM: &[&str] = &[
    "old copy of a disk refused",
    "old copy of a disk without the newest records",
    "disk of another broker refused",
    "replaced disk refused",
    "number of a running broker refused",
    "copy of a running broker's disk",
    "all brokers ended",
    "broker hung",
    "machine without power",
    "broker cut off from others",
    "all brokers with new addresses",
    "broker with a new address",
    "machine replaced",
    "disk hung for long",
    "disk slow for long",
    "link with a bottleneck for long",
    "broker starved for long",
    "data directory removed",
    "founder of a cluster with an empty disk",
    "start on a full disk of a cluster",
    "copy of a running broker's disk restored",
    "log without acknowledged records after a restored copy",
    "topic made without inodes",
    "sick node steps aside",
    "unreached leader hands over",
    "own pause not counted",
    "data directory gone",
    "emptied node called back a member",
    "records kept in a side file",
];

/// The marks that were not reached although there were enough runs.
pub fn missing(tally: &Tally) -> Vec<&'static str> {
    let due = MARKS.iter().filter(|(runs, _)| tally.runs >= *runs).flat_map(|(_, marks)| *marks);
    due.copied().filter(|mark| !tally.reached.contains_key(mark)).collect()
}

/// Whether no run failed and no mark is missing.
pub fn is_good(tally: &Tally) -> bool {
    tally.failed == 0 && missing(tally).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_missing_only_after_enough_runs() {
        let mut tally = Tally { runs: 99, ..Tally::default() };
        assert!(missing(&tally).is_empty());
        tally.runs = 100;
        assert_eq!(missing(&tally), OFTEN);
        tally.reached = OFTEN.iter().map(|mark| (*mark, (1, 1))).collect();
        assert!(missing(&tally).is_empty());
        tally.runs = 1_000;
        assert_eq!(missing(&tally), NOW_AND_THEN);
        tally.reached.extend(NOW_AND_THEN.iter().map(|mark| (*mark, (1, 1))));
        tally.runs = 5_000;
        assert_eq!(missing(&tally), SELDOM);
    }
}
