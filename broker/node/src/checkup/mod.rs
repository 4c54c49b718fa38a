//! Examines this node regularly, on the controller's core, and logs each symptom when it begins and ends.
//!
//! `cores` asks each core about its disk and its replicas. `link` probes the followers that were not reached.
//! `probation` keeps a node that was sick from coming back too early.

mod cores;
mod disk;
mod link;
mod probation;

use std::cmp::Reverse;
use std::rc::Rc;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::{METADATA_LATE_AFTER, checkup_every};
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::quorum::Quorum;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_offsite::remote::registry::Remote;
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::{Instant, now, sleep};
use ringlog_replication::notice::{Severity, Symptom};
use ringlog_replication::quorum::voter::Offset;

use self::cores::Cores;
use self::link::Link;
use self::probation::Probation;

/// Examines the node until it stops. All cores must be active.
pub(super) async fn run(home: Rc<Shard>) {
    let cores = Cores::examine(&home);
    let (mut link, mut probation, mut applying) = (Link::default(), Probation::default(), None);
    while !home.is_stopping() {
        let mut symptoms = cores.symptoms(&home);
        if let Some(quorum) = home.quorum() {
            symptoms.extend(quorum.full_disk().into_iter().chain(quorum.missing_replicas()));
            symptoms.extend(quorum.missing_listener(home.node().number));
            let other_cluster = home.security().node().refused_nodes.other_cluster();
            symptoms.extend(other_cluster.map(|words| Cause::OtherCluster.symptom(words)));
            symptoms.extend(late_metadata(&home, quorum, &mut applying));
            let is_down = symptoms.iter().any(|symptom| symptom.severity == Severity::Down);
            let unreached = link.check(&home, quorum, cores.unreached(), &mut probation);
            let waiting = probation.check(is_down, quorum.has_majority_without_me());
            // A node that is still sick is not recovering.
            symptoms.extend(waiting.filter(|wait| unreached.is_none() || wait.severity == Severity::Down));
            symptoms.extend(unreached);
        }
        if home.service::<Remote>().is_some_and(|remote| remote.is_replaced()) {
            let words =
                "another cluster was restored from its object store, so it has no backup; stop one of them";
            symptoms.push(Cause::Replaced.symptom(words.to_owned()));
        }
        // Several cores can report the same symptom, because they share a disk.
        symptoms.sort_cold_by(|one, other| {
            (Reverse(one.severity), &one.cause).cmp(&(Reverse(other.severity), &other.cause))
        });
        symptoms.dedup_by(|one, other| one.cause == other.cause);
        let before = home.health().set_own(symptoms.clone());
        log_changes(home.node().number, &before, &symptoms);
        sleep(checkup_every(home.replicas().is_some())).await;
    }
}

/// Reports a symptom if this node applies the metadata log late. `applying` keeps a committed end offset and
/// the time when it was seen, until that offset is applied.
fn late_metadata(home: &Shard, quorum: &Quorum, applying: &mut Option<(Offset, Instant)>) -> Option<Symptom> {
    let (applied, committed) = quorum.metadata_progress();
    applying.take_if(|(end, _)| applied >= (*end).min(committed));
    let (_, since) = applying.get_or_insert((committed, now()));
    let late = home.health().attention.since(*since);
    let words = || format!("it applies the changes of the cluster {} s late", late.as_secs());
    (late > METADATA_LATE_AFTER).then(|| Cause::MetadataLate.symptom(words()))
}

fn log_changes(node: u32, before: &[Symptom], now: &[Symptom]) {
    let lacks = |all: &[Symptom], one: &Symptom| all.iter().all(|other| other.cause != one.cause);
    for Symptom { severity, cause, words } in now.iter().filter(|symptom| lacks(before, symptom)) {
        match *severity >= Severity::Fault && cause != Cause::OnProbation.word() {
            true => tracing::error!(node, cause, "this node is sick: {words}"),
            false => tracing::info!(node, cause, "about this node: {words}"),
        }
    }
    for Symptom { cause, .. } in before.iter().filter(|symptom| lacks(now, symptom)) {
        tracing::info!(node, cause, "a symptom of this node has ended");
    }
}
