//! Mutants that can be switched on in the code. The tests must find each of them.

mod gateways;
mod health;
mod machine;
mod operation;
mod queues;
mod remote;
mod security;
mod sickness;
mod storage;

use crate::mutant::{Finder, Mutant, mutant};
use crate::plan::Incident;

/// All mutants, from the client down to the disk.
pub fn all() -> impl Iterator<Item = &'static Mutant> {
    MUTANTS
        .iter()
        .chain(gateways::MUTANTS)
        .chain(health::MUTANTS)
        .chain(machine::MUTANTS)
        .chain(operation::MUTANTS)
        .chain(queues::MUTANTS)
        .chain(remote::MUTANTS)
        .chain(security::MUTANTS)
        .chain(sickness::MUTANTS)
        .chain(storage::MUTANTS)
}

/// Those above the storage.
const MUTANTS: &[Mutant] = &[
    // Upgrades of a cluster.
    mutant(
        "written-before-level",
        "a node writes entries of the newest level before the cluster has it",
        "7 liveness",
    )
    .found_by(Finder::Clusters),
    mutant(
        "level-before-stored",
        "the metadata log gets a level before the data folders name it",
        "an earlier release meets entries that it cannot read",
    )
    .found_by(Finder::Broker),
    mutant(
        "down-node-not-counted",
        "the level rises without a node that is away",
        "an earlier release meets entries that it cannot read",
    )
    .found_by(Finder::Broker),
    mutant(
        "unknown-entry-waits",
        "a node that cannot read an entry of the metadata log goes on to lead with an old state",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant("unknown-record-dropped", "the snapshot of a coordinator lacks the records of a later version", "13 groups").found_by(Finder::Broker),
    mutant("voters-skipped", "a node goes on to vote with an entry that it cannot read, which may name other voters", "1 acked").found_by(Finder::Broker),
    mutant("fence-before-handover", "a node that stops gives up its partitions while batches wait for their commit", "a planned stop leaves no unknown outcome").found_by(Finder::Broker),
    mutant("new-rule-at-old-level", "leaders are chosen by another rule, without a new level", "nodes of two releases have the same state").found_by(Finder::Replication),
    // Requests that are taken in place.
    mutant("in-place-commit-overtakes", "a commit passes an earlier one of its client", "5 order").found_by(Finder::Broker),
    mutant("in-place-commit-beside-writes", "offsets become visible in another order than that of the log", "5 order").found_by(Finder::Broker),
    mutant("uncommitted-bytes-uncounted", "a fetch waits for bytes that are in the log already", "7 liveness").found_by(Finder::Broker),
    mutant("in-place-batches-repeated", "the general way appends the first batches once more", "2 offset")
        .found_by(Finder::Broker),
    mutant("in-place-reply-overtakes", "a reply is sent before that to an earlier request", "5 order")
        .found_by(Finder::Broker),
    mutant("passed-batch-overtakes", "a batch for another core passes one that waits there", "5 order").found_by(Finder::Broker),
    mutant("request-overtakes-passed-batches", "a request on the general way passes earlier batches for another core", "5 order").found_by(Finder::Broker),
    // The client.
    mutant(
        "resend-unknown-outcome",
        "a batch without a sequence number is sent again after its connection was lost",
        "2 offset",
    ),
    mutant(
        "lost-batch-not-in-doubt",
        "a batch with an unknown outcome is reported as not in the log",
        "2 offset",
    )
    .found_by(Finder::Client),
    mutant(
        "doubtful-renumbered",
        "a batch with an unknown outcome is sent again with a new sequence number",
        "2 offset",
    )
    .found_by(Finder::Client),
    mutant(
        "refused-resent-backwards",
        "batches that were refused temporarily are sent again in reverse order",
        "5 order",
    ),
    mutant(
        "refusal-settles-oldest",
        "a refusal is taken as the reply to the oldest batch in flight",
        "2 offset",
    )
    .found_by(Finder::Client),
    mutant(
        "failure-drops-queued",
        "an error of a consumer drops the records that were queued before it",
        "5 order",
    )
    .found_by(Finder::Client),
    mutant(
        "resumed-at-end",
        "a subscription that lost its connection continues at the end of the log",
        "5 order",
    ),
    mutant(
        "silent-leader-awaited",
        "a client waits for a leader that does not answer, although another node leads",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "topic-id-unchecked",
        "a client that connects again continues with another topic of the same name",
        "3 reads",
    ),
    // The broker.
    mutant(
        "ack-before-commit",
        "a batch with ack level `disk` is acknowledged as soon as it is in memory",
        "1 acked",
    ),
    mutant(
        "direct-write-acked-early",
        "a large batch is acknowledged before its segment commit record is durable",
        "1 acked",
    ),
    mutant("credit-gap", "a subscription that used up its credit continues at the end of the log", "5 order"),
    mutant(
        "credit-underspent",
        "a push that is larger than the credit uses only the credit that is left",
        "11 protocol",
    ),
    mutant("credit-counted-twice", "a subscription may use its credit twice", "11 protocol"),
    mutant("deleted-unanswered", "requests that wait for a deleted topic get no reply", "7 liveness"),
    mutant("forwarded-backwards", "requests from another core are served newest first", "5 order"),
    mutant(
        "topic-answered-early",
        "the creation of a topic is acknowledged before the metadata file has the topic",
        "1 acked",
    ),
    mutant(
        "topic-id-reused",
        "a new topic gets the id of a deleted topic, and so the deleted topic's entries in the journal",
        "2 offset",
    ),
    mutant(
        "creation-takes-reserve",
        "the creation of a topic on a full disk uses the space that a deletion needs",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant("failed-creation-frees-id", "the id of a topic whose creation failed is used again", "2 offset")
        .found_by(Finder::Broker),
    mutant(
        "old-generation-removed-early",
        "the old journals are removed before the metadata has the new generation",
        "1 acked",
    ),
    mutant("damaged-journals-removed", "journals in which damage was found are removed", "6 recovery")
        .found_by(Finder::Broker),
    mutant("epoch-kept-over-restart", "the leader epoch stays the same after a start", "12 epochs"),
    mutant(
        "acked-backwards",
        "batches that became durable together are acknowledged in reverse order",
        "11 protocol",
    ),
    mutant("sequence-unchecked", "a batch that is sent again is appended twice", "2 offset"),
    mutant(
        "duplicate-acked-early",
        "a batch that is sent again is acknowledged before the first one is on stable storage",
        "1 acked",
    ),
    mutant(
        "producers-forgotten",
        "a start does not read the states of idempotent producers from the segments",
        "2 offset",
    )
    .found_by(Finder::Broker),
    mutant(
        "cut-off-leader-keeps-clients",
        "a leader that the other nodes have replaced goes on to take batches, and acknowledges none",
        "7 liveness",
    )
    .found_by(Finder::Incident(Incident::CutOff)),
    // Transactions and compaction.
    mutant("markers-before-outcome", "markers are stored before the outcome is", "14 transactions")
        .found_by(Finder::Broker),
    mutant(
        "doubtful-outcome-marked",
        "a commit that may not be stored is completed on other cores",
        "14 transactions",
    )
    .found_by(Finder::Broker),
    mutant("transactions-forgotten", "a start does not read which transactions are open", "14 transactions"),
    mutant(
        "late-answer-counts",
        "a batch begins a transaction that has ended while its coordinator was asked",
        "14 transactions",
    )
    .found_by(Finder::Broker),
    mutant("undecided-read", "records of an open transaction are read as committed", "14 transactions"),
    mutant(
        "earlier-producer-accepted",
        "a producer goes on although another one has its transactional id",
        "14 transactions",
    ),
    mutant(
        "transaction-unasked",
        "a batch begins a transaction without a question to its coordinator",
        "14 transactions",
    ),
    mutant(
        "timeout-keeps-epoch",
        "a producer can go on after its transaction took too long and was aborted",
        "14 transactions",
    ),
    mutant("open-left-out", "a snapshot of a coordinator lacks the open transactions", "14 transactions"),
    mutant(
        "offsets-after-end",
        "a transaction ends without the offsets that are being stored for it, and the next one commits them",
        "14 transactions",
    ),
    mutant(
        "aborted-hides-next",
        "readers do not get the next transactions of a producer after an aborted one",
        "14 transactions",
    ),
    mutant(
        "aborted-named-again",
        "Kafka's clients learn again of an aborted transaction whose marker they have read",
        "14 transactions",
    ),
    // Consumer groups.
    mutant("commit-unstored", "a commit is acknowledged and not stored", "13 groups"),
    mutant("lost-member-commits", "a commit of a replaced member counts", "13 groups")
        .found_by(Finder::Broker),
    mutant("arriving-ignored", "a member gets offsets that are about to be replaced", "13 groups")
        .found_by(Finder::Broker),
    mutant("members-unstored", "the members of a group are not stored", "13 groups").found_by(Finder::Broker),
    mutant(
        "revoked-given-early",
        "a member gets a partition that another one has not given back yet",
        "13 groups",
    ),
    mutant("release-unawaited", "a member is taken to give a partition back at once", "13 groups"),
    mutant("silent-reader-stays", "a member that is silent keeps its partitions", "13 groups"),
    mutant("silent-member-stays", "a silent member of a classic group keeps its place", "13 groups"),
    mutant("left-member-stays", "a member that has left a classic group keeps its place", "13 groups"),
    mutant(
        "absent-member-joins",
        "a generation of a classic group has a member that did not join again in time",
        "13 groups",
    ),
    mutant("compaction-keeps-oldest", "compaction keeps the oldest record of a key", "15 compaction"),
    mutant(
        "aborted-replaces",
        "compaction removes committed records because of newer ones that were aborted",
        "15 compaction",
    ),
    mutant("aborted-compacted", "compaction keeps records of aborted transactions as committed", "15 compaction"),
    mutant(
        "compacted-unsynced",
        "old segments are removed before the name of the compacted one is on stable storage",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "removed-not-emptied",
        "after a failed sync and a crash, a removed segment comes back with its records",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "named-compacted",
        "compaction replaces a segment whose size is in the last checkpoint",
        "6 recovery",
    ),
    // Clusters.
    mutant(
        "progress-before-sync",
        "a follower reports records as stored that are only in its memory",
        "1 acked",
    )
    .found_by(Finder::Clusters),
    mutant(
        "deposed-leader-acks",
        "a leader acknowledges what still waits for its followers when another node leads",
        "1 acked",
    )
    .found_by(Finder::Clusters),
    mutant(
        "producers-lost-at-failover",
        "a follower does not remember the batches of idempotent producers",
        "2 offset",
    )
    .found_by(Finder::Clusters),
    mutant(
        "isr-change-for-each-partition",
        "the metadata log gets a batch for each partition when a node returns",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "never-attached-again",
        "a follower does not try again when its leader has refused it",
        "16 healing",
    )
    .found_by(Finder::Clusters),
    // The quorum and the cluster's state.
    mutant("vote-sent-before-persisted", "a vote is sent before it is on stable storage", "14 metadata")
        .found_by(Finder::Replication),
    mutant("votes-twice-an-epoch", "a voter votes for two candidates in one epoch", "14 metadata")
        .found_by(Finder::Replication),
    mutant(
        "shorter-log-elected",
        "a voter votes for a candidate whose log lacks entries that the voter has",
        "14 metadata",
    )
    .found_by(Finder::Replication),
    mutant(
        "old-epoch-committed-by-count",
        "entries of an earlier epoch are committed before an entry of the leader's own epoch",
        "14 metadata",
    )
    .found_by(Finder::Replication),
    mutant(
        "voters-changed-early",
        "a second change of the voters begins before the first ends",
        "14 metadata",
    )
    .found_by(Finder::Replication),
    mutant(
        "offered-before-persisted",
        "a new cluster is offered to other nodes before it is on stable storage",
        "14 metadata",
    )
    .found_by(Finder::Replication),
    mutant("elected-outside", "a replica is elected that is neither in sync nor eligible", "1 acked")
        .found_by(Finder::Replication),
    mutant("elr-kept-after-damage", "a damaged replica stays eligible", "13 survival")
        .found_by(Finder::Replication),
    mutant("stale-generation-joins", "a node joins the in-sync set with an old incarnation", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "damaged-replica-joins",
        "a replica that was damaged in the meantime joins the in-sync set",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("removed-before-added", "a move ends before the new replicas are in sync", "17 moves")
        .found_by(Finder::Replication),
    mutant(
        "refused-start-fences",
        "a start that is refused fences the node whose number it has",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "old-copy-admitted",
        "an old copy of a disk votes, and elects a leader that lacks entries",
        "1 acked",
    )
    .found_by(Finder::Incident(Incident::OldDisk)),
    mutant(
        "other-disk-taken",
        "a node starts with the disk of another one",
        "7 liveness",
    )
    .found_by(Finder::Incident(Incident::SwappedDisks)),
    mutant(
        "late-disk-admitted",
        "a disk that was replaced comes back, and its node pushes the new one out",
        "7 liveness",
    )
    .found_by(Finder::Incident(Incident::LateDisk)),
    mutant(
        "placed-on-running-nodes",
        "a topic cannot be created while a node that would get a replica is away",
        "7 liveness",
    )
    .found_by(Finder::Replication),
    mutant(
        "silent-connection-kept",
        "a client waits for the lost machine of a node that runs on another one",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "only-configured-addresses",
        "a node looks for the others only at the addresses of its command line",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "fenced-node-proposed",
        "a new leader waits for a node that stops, because it proposes it as in sync",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "stopping-leader-keeps-clients",
        "a node that stops asks its clients to send again, and not to look for the next leader",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "session-awaits-its-turn",
        "followers connect to a new leader only at the next regular look, so producers wait after a planned stop",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "status-of-old-state",
        "a node describes the cluster as it has applied it, and not as the metadata quorum has it",
        "7 liveness",
    )
    .found_by(Finder::Broker),
    mutant(
        "votes-without-log",
        "a voter whose metadata log was damaged votes before it has the log again",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant(
        "recovered-keeps-cluster",
        "`ringlog cluster recover` keeps the id of the cluster, so nodes with old disks connect to the new one",
        "1 acked",
    )
    .found_by(Finder::Broker),
    mutant(
        "recovered-epochs-reused",
        "a recovered folder uses leader epochs that a lost node may have used",
        "2 offset",
    )
    .found_by(Finder::Replication),
    // Replication.
    mutant(
        "hw-of-log-ends",
        "records that followers have only in memory are acknowledged at level `disk`",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("hw-majority", "the high watermark ignores the slowest in-sync replica", "1 acked")
        .found_by(Finder::Replication),
    mutant("hw-without-min-insync", "a leader without enough in-sync replicas commits", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "isr-shrunk-by-leader",
        "a leader removes a replica from the in-sync set before the metadata quorum has agreed",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("stalled-member-passed-over", "a leader stops waiting for a stalled member before the metadata quorum has agreed", "1 acked").found_by(Finder::Replication),
    mutant("stalled-follower-awaited", "acknowledgements wait for a follower that has stalled", "7 liveness").found_by(Finder::Broker),
    mutant("stalled-follower-flaps", "a follower that has stalled joins again at once", "7 liveness").found_by(Finder::Broker),
    mutant("isr-joined-early", "a replica below the high watermark joins the in-sync set", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "isr-joined-below-election-end",
        "a replica that lacks records acknowledged by earlier leaders joins the in-sync set",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("isr-stale-incarnation", "reports of an earlier incarnation of a node are still used", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "refused-proposal-forgotten",
        "a leader does not wait for a replica any more after its join was refused once",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("compaction-forgets-replica", "compaction removes a deletion that a replica still needs", "a deleted key comes back").found_by(Finder::Broker),
    mutant("cut-to-hw", "a follower's log is cut to its high watermark", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "no-divergence-check",
        "a follower is attached by its log end only, without a comparison of leader epochs",
        "2 offset",
    )
    .found_by(Finder::Replication),
    mutant("in-sync-by-one-log", "a replica joins that has only one of the partition's logs", "1 acked")
        .found_by(Finder::Replication),
    mutant("old-epoch-appended", "a follower appends batches of an earlier attachment", "2 offset")
        .found_by(Finder::Replication),
    mutant("old-watermark-taken", "a follower uses the high watermark of an earlier attachment", "3 reads")
        .found_by(Finder::Replication),
    mutant("watermark-before-cut", "a follower lets clients read records that it will cut off", "3 reads")
        .found_by(Finder::Replication),
];

/// The mutant with this name.
pub fn find(name: &str) -> Option<&'static Mutant> {
    all().find(|mutant| mutant.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn the_table_has_exactly_the_switches_of_the_code() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
        let mut switches = BTreeSet::new();
        let broker =
            fs::read_dir(root.join("broker")).expect("a folder").map(|entry| entry.expect("an entry").path());
        let others = [
            "reactor",
            "remote",
            "replication",
            "queue",
            "schemas",
            "storage",
            "broker",
            "client",
            "security",
        ]
        .map(|name| root.join(name));
        for source in broker.chain(others).map(|package| package.join("src")).filter(|source| source.is_dir())
        {
            collect(&source, &mut switches);
        }
        let table: BTreeSet<String> = all().map(|mutant| mutant.name.to_owned()).collect();
        assert_eq!(table.len(), all().count(), "a name is in the table twice");
        assert_eq!(table, switches);
    }

    fn collect(folder: &Path, switches: &mut BTreeSet<String>) {
        for entry in fs::read_dir(folder).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                collect(&path, switches);
            } else {
                let text = fs::read_to_string(&path).expect("a source file");
                let named = text.split("mutant(\"").skip(1).filter_map(|rest| rest.split_once('"'));
                switches.extend(named.map(|(name, _)| name.to_owned()));
            }
        }
    }
}
