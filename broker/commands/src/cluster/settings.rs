//! `ringlog cluster set`: the settings of the cluster.

use std::collections::BTreeMap;
use std::io::{self, Write};

use ringlog_client::{Admin, block_on};
use ringlog_reactor::say;
use ringlog_reactor::units::size;
use ringlog_replication::cluster::settings::MOVE_RATE;

use crate::failure::Failure;
use crate::output::Output;

/// Makes the changes. Without any, prints the settings.
pub fn run(admin: &Admin, set: &[(String, String)], unset: &[String]) -> Result<(), Failure> {
    if set.is_empty() && unset.is_empty() {
        let settings = block_on(admin.operation())?.settings;
        if settings.is_empty() {
            say!("nothing is set; `ringlog cluster set --help` lists the settings");
        }
        return Output::open()?
            .print(|out| settings.iter().try_for_each(|(key, value)| writeln!(out, "{key}={value}")));
    }
    let set = set.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
    block_on(admin.alter_cluster(set.chain(unset.iter().map(|key| (key.clone(), None)))))?;
    say!("changed the settings of the cluster");
    Ok(())
}

/// Prints the rate limits for moves. A limit also slows down a node that catches up after it was offline, so
/// the operator must see a limit that was forgotten after a move.
pub fn write_limits(settings: &BTreeMap<String, String>, out: &mut impl Write) -> io::Result<()> {
    for (key, value) in settings.iter().filter(|(key, _)| key.starts_with(MOVE_RATE)) {
        let rate = size(value.parse().unwrap_or(0));
        writeln!(out, "{key} limits copies to {rate}/s; `ringlog cluster set --unset {key}` ends that")?;
    }
    Ok(())
}
