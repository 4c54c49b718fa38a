//! The state of a cluster, as a table or JSON.

use std::collections::BTreeMap;
use std::io::Write;

use ringlog_broker_http::describe::cluster::{self, Health, NodeState, NodeStatus, State, Status, Symptom};
use ringlog_client::{Admin, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{say, wall_clock_ms};

use super::moving::names;
use super::settings::write_limits;
use crate::failure::Failure;
use crate::output::{Output, column_width, counted};

/// Shows the state of the cluster. Fails if it is not healthy.
pub fn show(admin: &Admin, json: bool) -> Result<(), Failure> {
    let status = block_on(cluster::status(admin))?;
    let mut output = Output::open()?;
    match json {
        true => output.write_json(&status)?,
        false => output.print(|out| write(&status, out))?,
    }
    // The cluster works without its object store, so problems of the store change neither the state nor the
    // exit code. Only a cluster that was replaced has a symptom.
    if !json
        && status.state != State::NoQuorum
        && let Ok(remote) = block_on(admin.remote_status())
    {
        for problem in remote.problems_at(wall_clock_ms()) {
            say!("ringlog: warning: object store: {}", one_line(&problem));
        }
    }
    match status.state {
        State::Healthy => Ok(()),
        State::Degraded => Err(Failure::Told(1)),
        State::NoQuorum => Err(Failure::Told(2)),
    }
}

fn write(status: &Status, out: &mut impl Write) -> std::io::Result<()> {
    let width = column_width("ADDRESS", status.nodes.iter().map(|node| node.address.as_str()));
    writeln!(out, "NODE  STATE    {:width$}  SHARDS  STARTS   LEADS  REPLICAS  OUT OF SYNC", "ADDRESS")?;
    for node in &status.nodes {
        let NodeStatus { node, state, address, shards, generation, leads, replicas, out_of_sync, .. } = node;
        // Only the quorum knows who leads, and who is in sync.
        let known = |count: &u32| match status.state {
            State::NoQuorum => "unknown".to_owned(),
            _ => count.to_string(),
        };
        let (state, leads, out_of_sync) = (state.word(), known(leads), known(out_of_sync));
        writeln!(
            out,
            "{node:4}  {state:7}  {address:width$}  {shards:6}  {generation:6}  {leads:>6}  {replicas:8}  {out_of_sync:>11}"
        )?;
    }
    write_places(status, out)?;
    write_limits(&status.settings, out)?;
    write_health(&status.health, out)?;
    let voters = names(&status.voters);
    match status.controller {
        Some(node) => writeln!(out, "metadata quorum: led by node {node}, voters {voters}"),
        None if status.nodes.iter().any(|node| node.state == NodeState::Sick) => writeln!(
            out,
            "metadata quorum: no leader, so topics and leaders cannot change; a majority of the nodes {voters} must run and be well"
        ),
        None => writeln!(
            out,
            "metadata quorum: no leader, so topics and leaders cannot change; start a majority of the nodes {voters}"
        ),
    }
}

fn write_places(status: &Status, out: &mut impl Write) -> std::io::Result<()> {
    let mut places = BTreeMap::<_, Vec<u32>>::new();
    for NodeStatus { node, rack, machine, .. } in &status.nodes {
        for (order, kind, name) in [(0, "rack", rack), (1, "machine", machine)] {
            name.iter().for_each(|name| places.entry((order, kind, name)).or_default().push(*node));
        }
    }
    for ((_, kind, name), nodes) in places {
        writeln!(
            out,
            "{kind} {}: node{} {}",
            one_line(name),
            if nodes.len() > 1 { "s" } else { "" },
            names(&nodes)
        )?;
    }
    if status.crowded > 0 {
        let partitions = counted(status.crowded as usize, "partition");
        writeln!(
            out,
            "replicas of {partitions} share a rack or a machine; `ringlog cluster balance` moves them"
        )?;
    }
    Ok(())
}

fn write_health(health: &Health, out: &mut impl Write) -> std::io::Result<()> {
    for Symptom { node, message, .. } in health.symptoms.iter().flatten() {
        writeln!(out, "node {node}: {}", one_line(message))?;
    }
    let because = one_line(&health.survives_because);
    match health.survives {
        Some(0) => writeln!(out, "survives the loss of no node: {because}"),
        Some(1) => writeln!(out, "survives the loss of 1 node: {because}"),
        Some(count) => writeln!(out, "survives the loss of {count} nodes: {because}"),
        None if health.symptoms.is_none() => {
            writeln!(out, "symptoms of the nodes: unknown, because {because}")
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use ringlog_client::ClusterInfo;

    use super::*;

    /// The table of a cluster whose only voter has never joined.
    fn shown(controller: u32, health: Health) -> String {
        let cluster = ClusterInfo { controller, voters: vec![1], nodes: Vec::new(), partitions: Vec::new() };
        let mut shown = Vec::new();
        write(&Status::of(&cluster).with(Ok(health)), &mut shown).unwrap();
        String::from_utf8(shown).unwrap()
    }

    #[test]
    fn symptoms_are_escaped() {
        let symptom = Symptom { node: 1, cause: "disk".into(), fault: true, message: "its\x1b disk".into() };
        let shown = shown(
            1,
            Health { survives: Some(1), survives_because: "so".into(), symptoms: Some(vec![symptom]) },
        );
        assert!(shown.contains("\nnode 1: its") && !shown.contains('\x1b'), "{shown}");
        assert!(shown.contains("\nsurvives the loss of 1 node: so\n"), "{shown}");
    }

    #[test]
    fn without_a_quorum_the_counts_are_unknown() {
        let shown = shown(0, Health::default());
        assert!(shown.lines().nth(1).is_some_and(|line| line.ends_with("unknown")), "{shown}");
    }
}
