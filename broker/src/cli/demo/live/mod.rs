//! `ringlog demo --live`: a cluster of three with the traffic of a small shop, to show in the console.
//!
//! `brokers` starts the cluster, `shop` makes the records, and `services` writes and reads them.

mod brokers;
mod services;
mod shop;

use std::io::Write;
use std::net::SocketAddr;

use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::Output;
use ringlog_broker_commands::stop::{Stop, unless_stopped};
use ringlog_client::block_on;
use ringlog_reactor::{Backend, say};

use super::workspace::Workspace;
use brokers::Brokers;

/// Runs until a signal arrives. That is the normal end, so it is no failure.
pub fn run(
    workspace: &Workspace,
    io: Backend,
    admin: Option<SocketAddr>,
    output: &mut Output,
) -> Result<(), Failure> {
    let stop = Stop::at_signals(None)?;
    say!("starting three brokers in {} …", workspace.path().display());
    let mut brokers = Brokers::start(workspace.path(), io, admin)?;
    if !brokers.wait_until_healthy(&stop)? {
        return Ok(());
    }
    let addresses = brokers.addresses();
    let Ok(started) = block_on(unless_stopped(&stop, services::start(&addresses))) else { return Ok(()) };
    started.map_err(Failure::said)?;
    output.print(|out| {
        brokers.write(out)?;
        writeln!(out, "\nFor commands such as `ringlog group describe billing` and `ringlog top`:")?;
        writeln!(out, "  export RINGLOG_BROKER={} RINGLOG_ADMIN={}", addresses.join(","), brokers.admin())?;
        writeln!(out, "\nThe console:\n  http://{}/console", brokers.admin())
    })?;
    say!("Ctrl-C ends the demo and removes its files");
    block_on(stop.raised());
    Ok(())
}
