//! Elects a leader that may lack acknowledged records.

use ringlog_client::{Admin, ChangeCluster, ReplicaState, block_on};
use ringlog_reactor::say;

use super::moving::names;
use crate::failure::Failure;

/// Shows what is lost if a partition without a leader gets one. Elects it only if the loss is accepted.
pub fn elect(admin: &Admin, topic: &str, partition: u32, accepts_loss: bool) -> Result<(), Failure> {
    let known = block_on(admin.topic(topic))?;
    let cluster = block_on(admin.cluster(Some(topic)))?;
    let Some(replicas) = cluster.partitions.iter().find(|replicas| replicas.partition == partition) else {
        return Err(Failure::said(format!("topic `{topic}` has no partition {partition}")));
    };
    if replicas.leader > 0 {
        let leader = replicas.leader;
        return Err(Failure::said(format!("partition {partition} has a leader, node {leader}")));
    }
    let running =
        cluster.nodes.iter().filter(|node| node.is_running && replicas.replicas.contains(&node.node));
    let mut candidates: Vec<(u32, ReplicaState)> = Vec::new();
    for node in running {
        let found = block_on(admin.replicas(node.node, known.id))?;
        candidates
            .extend(found.into_iter().filter(|log| log.partition == partition).map(|log| (node.node, log)));
    }
    let Some((node, log)) =
        candidates.into_iter().max_by_key(|(_, log)| (!log.is_quarantined, log.last_epoch, log.end_offset))
    else {
        let nodes = names(&replicas.replicas);
        return Err(Failure::said(format!("no node with a replica runs; start one of the nodes {nodes}")));
    };
    let ReplicaState { start_offset, end_offset, .. } = log;
    if !accepts_loss {
        let complete = names(&replicas.eligible);
        say!("partition {partition} of topic {topic} has no leader");
        let state = if log.is_quarantined { ", and it is damaged" } else { "" };
        say!(
            "node {node} has the best log of the nodes that run: offsets {start_offset} to {end_offset}{state}"
        );
        if !complete.is_empty() {
            say!(
                "all acknowledged records are on the nodes {complete}; start one of them, if that is possible"
            );
        }
        let message = format!(
            "nothing was changed; to lose all records that node {node} lacks, run `ringlog cluster elect {topic} --partition {partition} --accept-loss`"
        );
        return Err(Failure::said(message));
    }
    let change = ChangeCluster::ElectUnclean { topic: topic.to_owned(), partition, node };
    block_on(admin.change_cluster(change))?;
    say!("node {node} leads partition {partition} of topic {topic}, which ends at offset {end_offset}");
    Ok(())
}
