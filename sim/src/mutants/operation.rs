//! Mutants of clients that give up too early, and of clusters that do not follow their size.

use crate::mutant::{Finder, Mutant, mutant};

/// One that the tests of the broker find.
const fn row(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Broker)
}

const fn of_services(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Services)
}

const LIVENESS: &str = "7 liveness";
const PROCESSED: &str = "16 processed";

/// Those of the client, and then those of the broker.
pub const MUTANTS: &[Mutant] = &[
    row("goal-only-in-memory", "a node is emptied only while its command runs", "O1 goals"),
    row("rate-stops-move", "new records count for the rate of a move", "O1 goals"),
    row("rate-slows-in-sync", "the rate holds for a replica that producers need", "O2 limits"),
    row("two-on-one-machine", "placement does not look at machines", "O4 racks"),
    row("voters-in-one-rack", "one rack keeps the majority of the voters", "O4 racks"),
    mutant(
        "balance-forgets-moving",
        "a balance fills a disk with the bytes that are on their way",
        "O3 balance",
    )
    .found_by(Finder::Replication),
    mutant("racks-only-in-apply", "a leader commits records that are in too few racks", "O4 racks")
        .found_by(Finder::Replication),
    row("racks-only-in-leader", "the metadata forgets the last replica of a rack", "O4 racks"),
    row(
        "election-without-hand-over",
        "a planned election leaves batches without an outcome",
        "a planned stop is safe",
    ),
    row("near-past-watermark", "a follower serves records that are not committed", "O5 near readers"),
    row("near-cut-off-serves", "a follower serves readers without its leader", "O5 near readers"),
    row(
        "near-batch-epoch",
        "a follower takes the epoch of its last batch for that of its leader",
        "O5 near readers",
    ),
    row("near-out-of-range", "a follower says that an offset is out of range", "O5 near readers"),
    row("import-keeps-epoch", "copied batches keep the leader epochs of their source", "O6 mirrors"),
    row("mirror-skips-compare", "a mirror goes on after its source has lost records", "O6 mirrors"),
    row("offset-after-copy", "a group gets an offset after the end of the copy", "O6 mirrors"),
    row("promote-leaves-open", "the transactions of a lost source stay open", "O6 mirrors"),
    row("promote-does-not-wait", "a mirror ends while its source is written to", "O6 mirrors"),
    row("copied-start-only-grows", "a copied queue skips a job that its source has redriven", "O6 mirrors"),
    row("progress-before-its-records", "a mirror drops a due record before it has its copy", "O6 mirrors"),
    row("failed-storage-ends-producer", "a batch fails with the disk of its leader", LIVENESS),
    of_services("unseen-failure-forgotten", "`close` succeeds although records have failed", PROCESSED),
    row("sent-batch-never-expires", "a batch in flight has no delivery time-out", LIVENESS),
    row("failed-read-ends-consumer", "a consumer ends when one leader cannot read", LIVENESS),
    row("first-node-believed", "a client stays at a node with an old state", LIVENESS),
    row("outage-ends-member", "a member returns an error while all brokers are offline", LIVENESS),
    of_services(
        "end-looked-up-late",
        "a consumer skips the records between its build and its first read",
        PROCESSED,
    ),
    of_services(
        "next-begins-again",
        "each call of `next` begins the member's look-up of offsets again",
        LIVENESS,
    ),
    of_services(
        "unprocessed-committed",
        "a member commits records that its workers have not finished",
        PROCESSED,
    ),
    of_services(
        "failed-partition-kept",
        "a member keeps a partition that has failed, and never reads it",
        LIVENESS,
    ),
    row("abort-unnoticed", "a member passes over the records of an aborted transaction", PROCESSED),
    mutant("prefetch-unbounded", "the memory of a consumer grows with its partitions", "bounded memory")
        .found_by(Finder::Client),
    row(
        "hidden-topics-ignored",
        "a node may stop although its topics are not known",
        "a planned stop is safe",
    ),
    row("uncreated-topic-unknown", "a node denies a topic that it could not create", LIVENESS),
    row("three-voters-stay", "five nodes have three voters", LIVENESS),
    row("internal-topics-stay", "internal topics keep the replicas of a smaller cluster", LIVENESS),
    row("internal-topics-never-shrink", "a node cannot be emptied because of internal topics", LIVENESS),
    row("remove-does-not-wait", "a node is not removed while the voters change", LIVENESS),
    row("placed-on-full-nodes", "replicas go to nodes without space", LIVENESS),
    row(
        "conversion-frees-partitions",
        "a group that changes its protocol forgets who reads what",
        "a partition has one reader",
    ),
];
