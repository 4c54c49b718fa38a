//! Mutants that can be switched on in the code. The tests must find each of them. `docs/testing.md` says
//! which guards get one.

use crate::mutant::{Finder, Mutant, mutant};
use crate::plan::Incident;

/// All mutants.
pub fn all() -> impl Iterator<Item = &'static Mutant> {
    MUTANTS.iter()
}

const MUTANTS: &[Mutant] = &[
    // The storage.
    mutant("ack-before-sync", "a commit does not wait for stable storage", "1 acked"),
    mutant("failed-write-acked", "a failed commit is handled like a successful one", "1 acked")
        .found_by(Finder::Storage),
    mutant(
        "retry-after-failed-sync",
        "a failed sync is tried again, and success of the second one is trusted",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "flushed-taken-for-clean",
        "the next checkpoint ignores entries that were appended during a flush",
        "1 acked",
    ),
    mutant("stopped-before-committed", "a normal stop does not wait for commits", "1 acked"),
    mutant(
        "direct-write-before-flush-is-synced",
        "a direct write begins before the flushed entries are synced",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant("read-past-high-watermark", "a reader gets records that are not durable yet", "4 no loss")
        .found_by(Finder::Storage),
    mutant(
        "read-crc-unchecked",
        "the checksum of batches that are read from a segment is not checked",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant("sealed-unsynced", "a full segment is sealed without a sync", "1 acked"),
    mutant("segment-entry-unsynced", "a new segment's folder is not synced", "1 acked"),
    mutant(
        "start-offset-not-durable",
        "retention removes files before a checkpoint has the new start offset",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "lost-end-ignored",
        "recovery does not use the segments to detect that the end of the journal is lost",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "cut-mid-log",
        "recovery cuts the journal at a damaged frame although durable frames follow",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant("torn-tail-skipped", "recovery continues after a torn frame", "6 recovery")
        .found_by(Finder::Storage),
    mutant("segment-commits-ignored", "recovery ignores segment commit records", "1 acked"),
    mutant(
        "replayed-unsynced",
        "the new generation begins before the replayed records are synced",
        "1 acked",
    ),
    mutant(
        "taken-over-unsynced",
        "old journal files are moved to the new generation without a sync of their folders",
        "1 acked",
    ),
    mutant("other-journals-unread", "recovery reads a shard's own journal only", "1 acked"),
    mutant("old-frames-taken", "recovery uses frames of older generations in recycled files", "6 recovery"),
    mutant(
        "replay-crc-unchecked",
        "recovery replays batches without a check of their checksum",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant("cut-replays-superseded", "a start replays records that a later cut has removed", "12 epochs")
        .found_by(Finder::Storage),
    mutant(
        "watermark-forgotten-in-crash",
        "a replica starts with the high watermark of its checkpoint",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "stale-watermark-restored",
        "a high watermark from before a cut is used after a crash",
        "4 no loss",
    )
    .found_by(Finder::Storage),
    mutant("cut-keeps-nothing", "records that a cut removes are not copied into a side file", "1 acked")
        .found_by(Finder::Incident(Incident::RestoredLeader)),
    mutant("retention-ignores-size", "retention removes segments below the configured size", "10 retention"),
    mutant(
        "follower-retains-by-itself",
        "retention of a follower removes records that its leader keeps",
        "10 retention",
    )
    .found_by(Finder::Storage),
    mutant(
        "compacted-unsynced",
        "old segments are removed before the name of the compacted one is on stable storage",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "aborted-replaces",
        "compaction removes committed records because of newer ones that were aborted",
        "15 compaction",
    ),
    mutant("sequence-unchecked", "a batch that is sent again is appended twice", "2 offset"),
    mutant(
        "producers-forgotten",
        "a start does not read the states of idempotent producers from the segments",
        "2 offset",
    )
    .found_by(Finder::Broker),
    mutant("undecided-read", "records of an open transaction are read as committed", "14 transactions"),
    mutant(
        "aborted-hides-next",
        "readers do not get the next transactions of a producer after an aborted one",
        "14 transactions",
    ),
    mutant(
        "missing-folder-is-damage",
        "a start goes on without a folder whose disk is not mounted",
        "1 acked",
    )
    .found_by(Finder::Storage),
    // Replication and the metadata quorum.
    mutant("hw-without-min-insync", "a leader without enough in-sync replicas commits", "1 acked")
        .found_by(Finder::Replication),
    mutant("isr-joined-early", "a replica below the high watermark joins the in-sync set", "1 acked")
        .found_by(Finder::Replication),
    mutant(
        "isr-joined-below-election-end",
        "a replica that lacks records acknowledged by earlier leaders joins the in-sync set",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("old-epoch-appended", "a follower appends batches of an earlier attachment", "2 offset")
        .found_by(Finder::Replication),
    mutant("old-watermark-taken", "a follower uses the high watermark of an earlier attachment", "3 reads")
        .found_by(Finder::Replication),
    mutant("in-sync-by-one-log", "a replica joins that has only one of the partition's logs", "1 acked")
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
        "offered-before-persisted",
        "a new cluster is offered to other nodes before it is on stable storage",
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
        "votes-without-log",
        "a voter whose metadata log was damaged votes before it has the log again",
        "1 acked",
    )
    .found_by(Finder::Replication),
    mutant("votes-twice-an-epoch", "a voter votes for two candidates in one epoch", "14 metadata")
        .found_by(Finder::Replication),
    mutant(
        "shorter-log-elected",
        "a voter votes for a candidate whose log lacks entries that the voter has",
        "14 metadata",
    )
    .found_by(Finder::Replication),
    mutant("vote-sent-before-persisted", "a vote is sent before it is on stable storage", "14 metadata")
        .found_by(Finder::Replication),
    mutant("snapshot-without-access", "a snapshot of the metadata lacks users, rules and quotas", "1 acked")
        .found_by(Finder::Broker),
    // The nodes of a cluster.
    mutant(
        "old-copy-admitted",
        "an old copy of a disk votes, and elects a leader that lacks entries",
        "1 acked",
    )
    .found_by(Finder::Incident(Incident::OldDisk)),
    mutant("cut-off-leader-vouches", "a node that was cut off says that it has been in sync", "1 acked")
        .found_by(Finder::Broker),
    mutant("history-not-compared", "a node takes a metadata log with the same epochs for its own", "1 acked")
        .found_by(Finder::Broker),
    mutant(
        "compaction-forgets-replica",
        "compaction removes a deletion that a replica still needs",
        "a deleted key comes back",
    )
    .found_by(Finder::Broker),
    mutant(
        "founds-without-listening",
        "a node with an empty data directory founds a cluster while members of the first one call it",
        "1 acked",
    )
    .found_by(Finder::Incident(Incident::EmptiedFounder)),
    mutant(
        "voters-skipped",
        "a node goes on to vote with an entry that it cannot read, which may name other voters",
        "1 acked",
    )
    .found_by(Finder::Broker),
    mutant("lone-users-forgotten", "a single node loses its users when it founds a cluster", "1 acked")
        .found_by(Finder::Broker),
    mutant(
        "producers-lost-at-failover",
        "a follower does not remember the batches of idempotent producers",
        "2 offset",
    )
    .found_by(Finder::Clusters),
    mutant("old-stop-believed", "an orderly stop counts although a later start has crashed", "4 no loss")
        .found_by(Finder::Broker),
    mutant("damaged-journals-removed", "journals in which damage was found are removed", "6 recovery")
        .found_by(Finder::Broker),
    mutant(
        "plain-peer-taken",
        "a node without TLS is accepted although TLS is required",
        "only nodes get copies",
    )
    .found_by(Finder::Broker),
    // This mutant is not a bug to find: tests use it to imitate an earlier release.
    mutant("notices-unknown", "a node sends and reads no notices, as an earlier release", "7 liveness")
        .found_by(Finder::Broker),
    // Producing, groups and transactions.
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
    mutant(
        "transaction-unasked",
        "a batch begins a transaction without a question to its coordinator",
        "14 transactions",
    ),
    mutant("commit-unstored", "a commit is acknowledged and not stored", "13 groups"),
    mutant(
        "revoked-given-early",
        "a member gets a partition that another one has not given back yet",
        "13 groups",
    ),
    mutant(
        "offsets-after-end",
        "a transaction ends without the offsets that are being stored for it, and the next one commits them",
        "14 transactions",
    ),
    mutant(
        "doubtful-outcome-marked",
        "a commit that may not be stored is completed on other cores",
        "14 transactions",
    )
    .found_by(Finder::Broker),
    mutant(
        "earlier-producer-accepted",
        "a producer goes on although another one has its transactional id",
        "14 transactions",
    ),
    mutant(
        "late-answer-counts",
        "a batch begins a transaction that has ended while its coordinator was asked",
        "14 transactions",
    )
    .found_by(Finder::Broker),
    mutant("arriving-ignored", "a member gets offsets that are about to be replaced", "13 groups")
        .found_by(Finder::Broker),
    mutant(
        "in-place-commit-beside-writes",
        "offsets become visible in another order than that of the log",
        "5 order",
    )
    .found_by(Finder::Broker),
    mutant("in-place-reply-overtakes", "a reply is sent before that to an earlier request", "5 order")
        .found_by(Finder::Broker),
    mutant("passed-batch-overtakes", "a batch for another core passes one that waits there", "5 order")
        .found_by(Finder::Broker),
    mutant(
        "request-overtakes-passed-batches",
        "a request on the general way passes earlier batches for another core",
        "5 order",
    )
    .found_by(Finder::Broker),
    mutant(
        "gone-client-served",
        "a request that waits for a quota is served after its client has gone",
        "2 offset",
    )
    .found_by(Finder::Broker),
    // The client.
    mutant(
        "resend-unknown-outcome",
        "a batch without a sequence number is sent again after its connection was lost",
        "2 offset",
    ),
    mutant(
        "doubtful-renumbered",
        "a batch with an unknown outcome is sent again with a new sequence number",
        "2 offset",
    )
    .found_by(Finder::Client),
    mutant(
        "topic-id-unchecked",
        "a client that connects again continues with another topic of the same name",
        "3 reads",
    ),
    mutant("abort-unnoticed", "a member passes over the records of an aborted transaction", "16 processed")
        .found_by(Finder::Broker),
    mutant(
        "unprocessed-committed",
        "a member commits records that its workers have not finished",
        "16 processed",
    )
    .found_by(Finder::Services),
    mutant(
        "lost-batch-not-in-doubt",
        "a batch with an unknown outcome is reported as not in the log",
        "2 offset",
    )
    .found_by(Finder::Client),
    // Queues.
    mutant("settled-before-durable", "a worker gets its reply before the commit", "17 done stays done")
        .found_by(Finder::Queue),
    mutant(
        "snapshot-without-unread",
        "a snapshot lacks the states of records that were not read again yet",
        "17 done stays done",
    )
    .found_by(Finder::Queue),
    mutant(
        "late-ack-counts",
        "the acknowledgement of an earlier delivery settles the next one",
        "18 one holder",
    )
    .found_by(Finder::Queue),
    mutant("keys-ignored", "a record does not wait for earlier ones of its key", "20 key order")
        .found_by(Finder::Queue),
    mutant(
        "unread-not-lost",
        "records that retention removes before they are read are not counted",
        "21 nothing lost",
    )
    .found_by(Finder::Queue),
    mutant("start-over-gap", "the start of a queue passes records that are open", "21 nothing lost")
        .found_by(Finder::Queue),
    mutant(
        "dead-letter-skipped",
        "a dead record is done although its letter is not stored",
        "22 dead letters",
    )
    .found_by(Finder::Broker),
    mutant("aborted-delivered", "a queue of committed records delivers aborted ones", "21 nothing lost")
        .found_by(Finder::Broker),
    // The object store, restores and mirrors.
    mutant("local-past-remote", "local retention removes what is not uploaded", "T1 kept")
        .found_by(Finder::Broker),
    mutant("cut-keeps-remote-end", "a leader keeps a remote end after the end of its log", "T2 committed")
        .found_by(Finder::Broker),
    mutant("old-copy-uploads", "an old copy of a cluster writes to its home", "T2 committed")
        .found_by(Finder::Remote),
    mutant("footer-unchecked", "the checksum of a footer is not compared", "T3 same reads")
        .found_by(Finder::Remote),
    mutant("reset-without-producers", "a new replica lacks the producers of remote batches", "T4 producers")
        .found_by(Finder::Broker),
    mutant("point-before-journal", "a row names a journal that was not written", "T5 points")
        .found_by(Finder::Broker),
    mutant("restore-leaves-open", "a restore does not abort open transactions", "T5 points")
        .found_by(Finder::Broker),
    mutant("collect-young", "the collector deletes objects that no point knows yet", "T6 collector")
        .found_by(Finder::Remote),
    mutant(
        "collect-shared-branch",
        "the collector deletes the old segments of a restored topic",
        "T6 collector",
    )
    .found_by(Finder::Remote),
    mutant("homes-by-time", "the times of objects decide which cluster is the newest", "T8 operator")
        .found_by(Finder::Remote),
    mutant("copy-into-old-folder", "a copy that begins again changes earlier points", "T8 operator")
        .found_by(Finder::Broker),
    mutant("gap-before-journals", "a copy that begins again has points with a gap", "T8 operator")
        .found_by(Finder::Broker),
    mutant("row-goes-back", "a paused topic loses its backup at a restart", "T8 operator")
        .found_by(Finder::Broker),
    mutant("late-is-dead", "a running cluster loses its store and its objects", "T8 operator")
        .found_by(Finder::Broker),
    mutant("restore-takes-newest", "a restore takes the newest of several topics", "T8 operator")
        .found_by(Finder::Broker),
    mutant("copy-is-own-store", "a restore from a copy reads at the own address", "T8 operator")
        .found_by(Finder::Broker),
    mutant("restore-adds-settings", "a restore leaves the settings of an empty topic", "T8 operator")
        .found_by(Finder::Broker),
    mutant("mirror-skips-compare", "a mirror goes on after its source has lost records", "O6 mirrors")
        .found_by(Finder::Broker),
    mutant("promote-does-not-wait", "a mirror ends while its source is written to", "O6 mirrors")
        .found_by(Finder::Broker),
    mutant("progress-before-its-records", "a mirror drops a due record before it has its copy", "O6 mirrors")
        .found_by(Finder::Broker),
    // The gateways.
    mutant(
        "gateway-rights-kept",
        "a client keeps a permission that it has used",
        "no operation without its permission",
    )
    .found_by(Finder::Broker),
    mutant(
        "session-of-other-user",
        "a user takes the session of another one",
        "no operation without its permission",
    )
    .found_by(Finder::Broker),
    mutant(
        "stale-session-stored",
        "a connection that was replaced still confirms changes of its session",
        "a confirm means stable storage",
    )
    .found_by(Finder::Broker),
    mutant(
        "delete-takes-foreign-topic",
        "a topic that existed before its queue is deleted with it",
        "acknowledged records stay",
    )
    .found_by(Finder::Broker),
    // Authentication and ACLs.
    mutant(
        "served-before-login",
        "a client is served without the required login",
        "each request has a valid login",
    )
    .found_by(Finder::Broker),
    mutant(
        "certificate-replaces-login",
        "a certificate is enough where a password is required too",
        "each request has a valid login",
    )
    .found_by(Finder::Broker),
    mutant(
        "renewal-changes-user",
        "a client becomes another user when it renews its login",
        "each request has a valid login",
    )
    .found_by(Finder::Broker),
    mutant(
        "expired-login-served",
        "a client of Kafka is served after its login has expired",
        "each request has a valid login",
    )
    .found_by(Finder::Broker),
    mutant("any-proxy-trusted", "any client can name its own address", "the access rules decide")
        .found_by(Finder::Broker),
    mutant(
        "loopback-always-trusted",
        "a client of a sidecar counts as a program of this machine",
        "each request has a valid login",
    )
    .found_by(Finder::Broker),
    mutant(
        "rights-kept",
        "an open partition keeps its rights when the rules change",
        "the access rules decide",
    )
    .found_by(Finder::Broker),
    mutant(
        "subscription-keeps-rights",
        "a subscription continues without the right to read",
        "the access rules decide",
    )
    .found_by(Finder::Broker),
    mutant("worker-keeps-rights", "a worker continues without the right to read", "the access rules decide")
        .found_by(Finder::Broker),
    mutant(
        "unruled-resource-open",
        "all users may use a resource that has no rule",
        "the access rules decide",
    )
    .found_by(Finder::Broker),
    mutant(
        "certificate-for-both-ports",
        "a client is accepted as a node if one root is above both CAs",
        "only nodes get copies",
    )
    .found_by(Finder::Broker),
    mutant(
        "audience-unchecked",
        "a token for another audience is accepted",
        "each request has a valid login",
    )
    .found_by(Finder::Security),
    mutant(
        "deny-implies-describe",
        "a rule that denies reading also denies describing",
        "the access rules decide",
    )
    .found_by(Finder::Security),
    mutant(
        "admin-ignores-user",
        "every client gets the metrics of a broker with logins",
        "the access rules decide",
    )
    .found_by(Finder::Machine),
    mutant(
        "inner-client-shared",
        "all users of the HTTP API share one inner client",
        "the access rules decide",
    )
    .found_by(Finder::Machine),
    mutant(
        "origin-unchecked",
        "a request from a page of another site is taken",
        "a web page cannot change records",
    )
    .found_by(Finder::Machine),
    mutant(
        "console-open-after-upgrade",
        "other machines get records without --console",
        "an upgrade opens no records",
    )
    .found_by(Finder::Machine),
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
        let manifest = fs::read_to_string(root.join("Cargo.toml")).expect("the manifest");
        let members = manifest.lines().find(|line| line.starts_with("members = ")).expect("the members");
        // Tools and tests name mutants too, but have no switches.
        let is_product =
            |member: &&str| !["sim", "scripts", "testing"].iter().any(|it| member.starts_with(it));
        for member in members.split('"').skip(1).step_by(2).filter(is_product) {
            collect(&root.join(member).join("src"), &mut switches);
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
