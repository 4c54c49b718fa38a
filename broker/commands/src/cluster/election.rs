//! Elects a leader that may lack acknowledged records. Before that, the replica gets what the object store
//! has.

use std::thread::sleep;
use std::time::Duration;

use ringlog_broker_base::metadata::replica_restore::ReplicaRestore;
use ringlog_client::{
    Admin, AdminError, ChangeCluster, ErrorCode, PartitionReplicas, RemoteStatus, ReplicaState, block_on,
};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use super::moving::names;
use crate::failure::Failure;
use crate::remote::requests::time;

/// Which records the operator gives up.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// No record.
    Refused,
    /// The records that neither the new leader nor the object store has.
    Accepted,
    /// All records that the new leader lacks.
    AlsoOfStore,
}

/// Shows what is lost if a partition without a leader gets one. Elects it only if the loss is accepted, or if
/// there is none.
pub fn elect(admin: &Admin, topic: &str, partition: u32, loss: Loss) -> Result<(), Failure> {
    let known = block_on(admin.topic(topic))?;
    let cluster = block_on(admin.cluster(Some(topic)))?;
    let Some(replicas) = cluster.partitions.iter().find(|replicas| replicas.partition == partition) else {
        return Err(Failure::said(format!("topic `{topic}` has no partition {partition}")));
    };
    if replicas.leader > 0 {
        let leader = replicas.leader;
        return Err(Failure::said(format!("partition {partition} has a leader, node {leader}")));
    }
    let log_on = |node: u32| {
        let found = block_on(admin.replicas(node, known.id))?;
        Ok::<_, Failure>(found.into_iter().find(|log| log.partition == partition))
    };
    let running =
        cluster.nodes.iter().filter(|node| node.is_running && replicas.replicas.contains(&node.node));
    let mut candidates: Vec<(u32, ReplicaState)> = Vec::new();
    for node in running {
        candidates.extend(log_on(node.node)?.map(|log| (node.node, log)));
    }
    let Some((node, mut log)) =
        candidates.into_iter().max_by_key(|(_, log)| (!log.is_quarantined, log.last_epoch, log.end_offset))
    else {
        let nodes = names(&replicas.replicas);
        return Err(Failure::said(format!("no node with a replica runs; start one of the nodes {nodes}")));
    };
    let is_whole = is_whole(replicas, &log);
    let refuses = loss == Loss::Refused && !is_whole;
    if refuses {
        show(topic, replicas, node, &log);
    }
    let asked = ReplicaRestore { topic: topic.to_owned(), partition, node, copies: loss == Loss::Accepted };
    let command = format!("ringlog cluster elect {topic} --partition {partition} --accept-loss");
    let lacked = ask_store(admin, &asked);
    let unchanged = match lacked {
        Ok(true) if loss == Loss::Refused => {
            Some(format!("to copy these records to node {node} and lose the later ones, run `{command}`"))
        }
        Ok(_) if refuses => Some(format!("to lose all records that node {node} lacks, run `{command}`")),
        Err(()) if loss != Loss::AlsoOfStore && !is_whole => Some(format!(
            "repair that, and run the command again. To lose all records that node {node} lacks, also those in the store, run `{command} --without-store`"
        )),
        _ => None,
    };
    if let Some(advice) = unchanged {
        let state = if asked.copies { "no leader was elected" } else { "nothing was changed" };
        return Err(Failure::said(format!("{state}; {advice}")));
    }
    if loss == Loss::Refused {
        say!("node {node} has the only replica, with the disk of the last leader, so no record is lost");
    }
    if asked.copies && lacked != Ok(false) {
        log = log_on(node)?.unwrap_or(log);
    }
    let change = ChangeCluster::ElectUnclean { topic: topic.to_owned(), partition, node };
    block_on(admin.change_cluster(change))?;
    say!("node {node} leads partition {partition} of topic {topic}, which ends at offset {}", log.end_offset);
    Ok(())
}

/// Whether a log is that of the last leader. The cluster does not know that after the node has started once
/// with another data directory. The epoch has grown by one when that leader stopped.
fn is_whole(replicas: &PartitionReplicas, log: &ReplicaState) -> bool {
    replicas.replicas.len() == 1
        && !log.is_quarantined
        && log.last_epoch >= 0
        && log.last_epoch == replicas.leader_epoch - 1
}

fn show(topic: &str, replicas: &PartitionReplicas, node: u32, log: &ReplicaState) {
    let ReplicaState { partition, start_offset, end_offset, .. } = log;
    say!("partition {partition} of topic {topic} has no leader");
    let state = if log.is_quarantined { ", and it is damaged" } else { "" };
    say!("node {node} has the best log of the nodes that run: offsets {start_offset} to {end_offset}{state}");
    let complete = names(&replicas.eligible);
    if !complete.is_empty() {
        say!("all acknowledged records are on the nodes {complete}; start one of them, if that is possible");
    }
}

/// Prints what the object store has, and returns whether the replica lacked some of it. After an error, which
/// is printed too, that is not known.
fn ask_store(admin: &Admin, asked: &ReplicaRestore) -> Result<bool, ()> {
    let status = match block_on(admin.remote_status()) {
        Ok(status) => status,
        Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnsupportedVersion => {
            return Ok(false);
        }
        Err(error) => {
            say!("it is not known whether the cluster has an object store: {error}");
            return Err(());
        }
    };
    if !status.topics.iter().any(|topic| topic.name == asked.topic && topic.is_copied) {
        return Ok(false);
    }
    if asked.copies {
        say!("node {} copies from the object store what it lacks", asked.node);
    }
    loop {
        let reply = block_on(admin.remote(asked.to_request()))
            .map_err(|error| show_failure(asked, &status, &error))?;
        let Some((_, left_ms)) = reply.waits else {
            reply.notes.iter().for_each(|note| say!("{}", one_line(note)));
            return Ok(!reply.points.is_empty());
        };
        sleep(Duration::from_millis(left_ms));
    }
}

fn show_failure(asked: &ReplicaRestore, status: &RemoteStatus, error: &AdminError) {
    let ReplicaRestore { topic, node, .. } = asked;
    let error = error.to_string();
    // A broker that does not know the request takes it for a drill.
    let cause = if error.contains("--drill") { "the broker has an earlier release" } else { &error };
    say!(
        "the object store may have records that node {node} lacks, and it cannot get them: {}",
        one_line(cause)
    );
    if let Some((point_ms, keep_ms)) = status.point_ms.zip(status.spec.keep_ms) {
        say!(
            "`ringlog restore --topic {topic} --as {topic}-saved --partial --at {}` brings them back, at least until {}",
            time(point_ms),
            time(point_ms.saturating_add_unsigned(keep_ms))
        );
    }
}
