//! The nodes that a command is about: one, or all those of a machine or a rack.

use clap::Args;
use ringlog_client::{Admin, ChangeCluster, block_on};
use ringlog_reactor::say;

use crate::failure::Failure;
use crate::output::joined;

#[derive(Args)]
#[group(required = true, multiple = false)]
pub struct Nodes {
    /// The node's number
    node: Option<u32>,
    /// All nodes with this --machine
    #[arg(long, value_name = "NAME")]
    machine: Option<String>,
    /// All nodes with this --rack
    #[arg(long, value_name = "NAME")]
    rack: Option<String>,
}

impl Nodes {
    /// The name of the chosen nodes for messages, and their numbers.
    pub fn find(&self, admin: &Admin) -> Result<(String, Vec<u32>), Failure> {
        let (kind, wanted, places) = match (self.node, &self.machine, &self.rack) {
            (Some(node), ..) => return Ok((format!("node {node}"), vec![node])),
            (_, Some(name), _) => ("machine", name.trim(), block_on(admin.operation())?.machines),
            (.., name) => {
                ("rack", name.as_deref().unwrap_or_default().trim(), block_on(admin.operation())?.racks)
            }
        };
        let nodes =
            Vec::from_iter(places.into_iter().filter(|(_, name)| name == wanted).map(|(node, _)| node));
        if nodes.is_empty() {
            return Err(Failure::refused(format!(
                "no node has the {kind} `{wanted}`; `ringlog cluster status` has all"
            )));
        }
        Ok((format!("{kind} {wanted} (nodes: {})", joined(&nodes, ", ")), nodes))
    }
}

/// Drains these nodes, so that other nodes lead their partitions. With `undo`, ends the drain.
pub fn drain(admin: &Admin, nodes: &Nodes, undo: bool) -> Result<(), Failure> {
    let (name, nodes) = nodes.find(admin)?;
    for &node in &nodes {
        block_on(admin.change_cluster(ChangeCluster::Drain { node, on: !undo }))?;
    }
    if undo {
        say!("{name} may lead partitions again");
        return Ok(());
    }
    let cluster = block_on(admin.cluster(None))?;
    match cluster
        .nodes
        .iter()
        .filter(|known| nodes.contains(&known.node))
        .map(|known| known.leads)
        .sum::<u32>()
    {
        0 => say!("{name} leads no partitions"),
        leads => say!("{name} leads {leads} partitions that no other node can lead now"),
    }
    Ok(())
}
