//! The releases of the nodes, the feature level of the cluster, and the order of a rolling restart.

use std::collections::BTreeSet;
use std::io::Write;

use ringlog_client::{Admin, NodeRelease, UpgradeAction, UpgradeInfo, block_on};
use ringlog_reactor::say;
use serde::Serialize;

use super::machines::Nodes;
use crate::failure::Failure;
use crate::output::{Output, column_width, joined};

/// At most this many partitions that need a node are named.
const EXAMPLES: usize = 10;

#[derive(Serialize)]
struct Upgrade<'a> {
    level: u8,
    held: bool,
    rises_in_seconds: Option<u64>,
    obstacle: Option<&'a str>,
    nodes: Vec<Node<'a>>,
}

#[derive(Serialize)]
struct Node<'a> {
    node: u32,
    version: Option<&'a str>,
    newest_level: Option<u8>,
    folder_level: Option<u8>,
}

impl<'a> Upgrade<'a> {
    fn of(known: &'a UpgradeInfo) -> Upgrade<'a> {
        let node = |node: &'a NodeRelease| Node {
            node: node.node,
            version: node.software.as_deref(),
            newest_level: node.newest_level,
            folder_level: node.folder_level,
        };
        Upgrade {
            level: known.level,
            held: known.is_held,
            rises_in_seconds: known.rises_in.map(|left| left.as_secs()),
            obstacle: known.obstacle.as_deref(),
            nodes: known.nodes.iter().map(node).collect(),
        }
    }

    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        let unknown = "unknown";
        let width = column_width("VERSION", self.nodes.iter().map(|node| node.version.unwrap_or(unknown)));
        writeln!(out, "NODE  {:width$}  NEWEST LEVEL  LEVEL OF FOLDER", "VERSION")?;
        let text = |level: &Option<u8>| level.map_or_else(|| unknown.to_owned(), |level| level.to_string());
        for Node { node, version, newest_level, folder_level } in &self.nodes {
            let (newest, folder) = (text(newest_level), text(folder_level));
            writeln!(out, "{node:4}  {:width$}  {newest:>12}  {folder:>15}", version.unwrap_or(unknown))?;
        }
        write!(out, "the cluster has level {}", self.level)?;
        match (self.rises_in_seconds, self.obstacle) {
            (Some(0), _) => writeln!(out, ", and the next one in a moment"),
            (Some(seconds), _) => writeln!(
                out,
                ", and the next one in {} minutes; until then, each node can go back to a version that knows the level of its folder",
                seconds.div_ceil(60)
            ),
            (None, Some(obstacle)) => writeln!(out, ": {obstacle}"),
            (None, None) => writeln!(out),
        }
    }
}

/// Shows the releases, after a decision about the feature level.
pub fn show(admin: &Admin, action: UpgradeAction, json: bool) -> Result<(), Failure> {
    let known = block_on(admin.upgrade(action))?;
    let (mut output, upgrade) = (Output::open()?, Upgrade::of(&known));
    if json { output.write_json(&upgrade) } else { output.print(|out| upgrade.write(out)) }
}

/// Shows the order in which to restart the nodes.
pub fn plan(admin: &Admin) -> Result<(), Failure> {
    let known = block_on(admin.restart_plan())?;
    say!("restart the nodes in this order: {}", joined(known.iter().map(|node| node.node), ", "));
    if let Some(leader) = known.iter().find(|node| node.leads_quorum) {
        say!("node {} leads the metadata quorum, so it is the last one", leader.node);
    }
    say!("before each one, wait until `ringlog cluster may-stop NODE` succeeds");
    // A broker of an earlier release knows no machines.
    let machines = block_on(admin.operation()).map(|known| known.machines).unwrap_or_default();
    let mut seen = BTreeSet::new();
    let mut order = Vec::from_iter(
        known.iter().rev().filter_map(|node| machines.get(&node.node)).filter(|name| seen.insert(*name)),
    );
    order.reverse();
    if order.len() < machines.len() {
        say!("restart whole machines in this order: {}", joined(order, ", "));
        say!("before each one, wait until `ringlog cluster may-stop --machine NAME` succeeds");
    }
    Ok(())
}

/// Fails if the cluster needs these nodes now.
pub fn may_stop(admin: &Admin, nodes: &Nodes) -> Result<(), Failure> {
    let ((name, nodes), cluster) = (nodes.find(admin)?, block_on(admin.cluster(None))?);
    if cluster.nodes.iter().all(|known| !nodes.contains(&known.node)) {
        return Err(Failure::refused(format!("there is no {name}; `ringlog cluster status` has all")));
    }
    let found = block_on(admin.restart_together(&nodes))?;
    // A single node may stop even if a partition or the quorum depends on it, because waiting does not help.
    // Several nodes can stop one after the other instead.
    if nodes.len() > 1 {
        let each = block_on(admin.restart_plan())?.into_iter().filter(|one| nodes.contains(&one.node));
        let other_voters = cluster.voters.iter().filter(|voter| !nodes.contains(voter)).count();
        let reason = match found.alone.saturating_sub(each.map(|one| one.alone).sum()) {
            _ if 2 * other_voters <= cluster.voters.len() => {
                "the other nodes are no majority of the voters".to_owned()
            }
            0 => String::new(),
            more => format!(
                "{more} partitions have too few replicas elsewhere, which `ringlog cluster balance` may change"
            ),
        };
        if !reason.is_empty() {
            return Err(Failure::said(format!("{name} must not stop at once: {reason}")));
        }
    }
    if found.alone > 0 {
        say!("partitions with too few replicas, which take no records while {name} is away: {}", found.alone);
    }
    if found.may_stop() {
        say!("{name} may stop");
        return Ok(());
    }
    if found.quorum_needs {
        say!("{name} must not stop: the metadata quorum has no leader, or no majority without it");
    }
    if !found.needed_by.is_empty() {
        let names = found.needed_by.iter().take(EXAMPLES).map(|(topic, one)| format!("{topic}-{one}"));
        let more = if found.needed_by.len() > EXAMPLES { " and others" } else { "" };
        say!(
            "{name} must not stop: {} partitions would take no records until other replicas are in sync: {}{more}",
            found.needed_by.len(),
            joined(names, ", ")
        );
    }
    if found.hidden > 0 {
        say!(
            "{name} must not stop: {} of its replicas belong to topics that this user may not describe, and those may need it; ask as a user who may describe all topics, including `__audit`",
            found.hidden
        );
    }
    for other in cluster.nodes.iter().filter(|it| it.is_running && it.address.is_empty()) {
        say!("node {} lacks this listener, so it counts as stopped; ask at the port of --listen", other.node);
    }
    Err(Failure::Told(1))
}
