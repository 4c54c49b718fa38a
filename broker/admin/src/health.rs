//! The health checks. An error is a human-readable reason for the failure.

use ringlog_broker_base::limits::{CORE_ANSWERS_WITHIN, CORE_HANGS_AFTER};

use super::core_report::ClusterReport;
use super::observer::{Observer, Pulse};
use super::stage::Phase;

/// The liveness check. It fails only if a restart would help: a restart does not shorten a recovery or repair
/// a disk.
pub async fn live(observer: &Observer) -> Result<(), String> {
    match observer.stage.phase() {
        Phase::Serving => silent_core(&observer.pulses().await, CORE_HANGS_AFTER),
        _ => Ok(()),
    }
}

/// The readiness check. A node with a full disk is still ready, because reads work.
pub async fn ready(observer: &Observer) -> Result<(), String> {
    if observer.stage.phase() == Phase::Joining
        && let Some(report) = observer.current_cluster().await
    {
        return Err(match (report.faults().find(|(node, _)| *node == report.node), &report.missing_voters) {
            (Some((node, fault)), _) => format!("node {node}: {}", fault.words),
            (None, Some(missing)) => format!("{}: {missing}", observer.stage.describe()),
            (None, None) => observer.stage.describe(),
        });
    }
    if observer.stage.phase() != Phase::Serving {
        return Err(observer.stage.describe());
    }
    let pulses = observer.pulses().await;
    silent_core(&pulses, CORE_ANSWERS_WITHIN)?;
    pulses.into_iter().find_map(|pulse| pulse.error).map_or(Ok(()), Err)
}

/// Checks that the cluster has no faults, so that one more node may be restarted.
pub async fn cluster(observer: &Observer) -> Result<(), String> {
    ready(observer).await?;
    let report = observer.current_cluster().await.ok_or("the state of the cluster is not known in time")?;
    let faults = faults(&report);
    if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
}

/// Checks that the quorum keeps its majority if this node stops. A node that does not answer may stop,
/// because it does not help the others.
pub async fn majority(observer: &Observer) -> Result<(), String> {
    match observer.current_cluster().await.filter(|report| report.is_needed) {
        Some(report) => {
            Err([vec!["the cluster would lose its majority without this node".to_owned()], faults(&report)]
                .concat()
                .join("; "))
        }
        None => Ok(()),
    }
}

/// What is wrong with a cluster, the worst first.
pub fn faults(report: &ClusterReport) -> Vec<String> {
    let partitions = |count: u64, what: &str| {
        (count > 0).then(|| format!("{count} partition{} {what}", if count == 1 { "" } else { "s" }))
    };
    let all = [
        (!report.has_leader).then(|| "the metadata quorum has no leader".to_owned()),
        partitions(report.without_leader, "without a leader"),
        partitions(report.under_replicated, "with a replica out of sync"),
        // All replicas are in the ISR, so only the number of their racks can be too low.
        partitions(report.under_min_insync, "in fewer racks than min.insync.racks")
            .filter(|_| report.under_replicated + report.without_leader == 0),
    ];
    let sick: Vec<_> =
        report.faults().map(|(node, fault)| (node, format!("node {node}: {}", fault.words))).collect();
    let unexplained = report.fenced.iter().filter(|fenced| sick.iter().all(|(node, _)| node != *fenced));
    let down: Vec<_> = unexplained.map(|node| format!("node {node} is down")).collect();
    all.into_iter().flatten().chain(down).chain(sick.into_iter().map(|(_, message)| message)).collect()
}

fn silent_core(pulses: &[Pulse], limit: std::time::Duration) -> Result<(), String> {
    match pulses.iter().enumerate().find(|(_, pulse)| pulse.silent_for >= limit) {
        Some((core, pulse)) => {
            Err(format!("core {core} has not answered for {} s", pulse.silent_for.as_secs()))
        }
        None => Ok(()),
    }
}
