//! `ringlog health`: asks the admin port, for images without a shell and for scripts.

use std::io::Write;
use std::net::ToSocketAddrs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use ringlog_broker_base::config::NodeAddress;
use ringlog_reactor::say;
use ringlog_reactor::units::parse_duration;
use serde::Deserialize;

use crate::admin_port::{self, AdminPort};
use crate::failure::Failure;
use crate::output::Output;

const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// While the command waits, it prints the reason at this interval.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// A host name counts as removed after this many failed lookups in a row.
const LOOKUPS: u32 = 6;

/// Check whether a broker is alive or ready, or its cluster is whole
///
/// Exit code 0 if it is. Otherwise it prints the reason, and the exit code is 1.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog health
  ringlog health live --admin 10.0.0.5:9644
  ringlog health cluster --wait 5m          # before the next node is restarted")]
pub struct HealthArgs {
    /// What to check
    #[arg(default_value = "ready", ignore_case = true)]
    check: Check,
    /// The admin port of the broker [default: 127.0.0.1:9644, unless its broker is not that of
    /// RINGLOG_BROKER]
    #[arg(long, value_name = "HOST:PORT", env = "RINGLOG_ADMIN", value_parser = admin_port::parse_address)]
    admin: Option<NodeAddress>,
    /// Ask again until the answer is good, for at most this time
    #[arg(long, value_name = "DUR", default_value = "0", value_parser = parse_duration)]
    wait: Duration,
    /// Then wait for at most this time while the cluster would lose its majority
    /// without this broker
    #[arg(long, value_name = "DUR", default_value = "0", value_parser = parse_duration)]
    keep_majority: Duration,
    /// End the wait of --keep-majority when this host name has no address any more
    #[arg(long, value_name = "NAME")]
    while_resolves: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Check {
    /// The process works, also during a recovery
    Live,
    /// It serves clients
    Ready,
    /// It is ready, all nodes run, and all replicas are in sync
    Cluster,
    /// The cluster does not lose its majority if it stops
    Majority,
}

#[derive(Deserialize)]
struct Verdict {
    reason: String,
}

/// Asks until the answer is good or the time has passed.
pub fn run(args: &HealthArgs) -> Result<(), Failure> {
    let path = format!("/health/{:?}", args.check).to_lowercase();
    let port = args.admin.clone().map_or_else(AdminPort::by_default, AdminPort::named);
    let (began, mut reported) = (Instant::now(), Instant::now());
    let verdict = loop {
        match port.get(&path) {
            Ok(verdict) => break Ok(verdict),
            Err(why) if began.elapsed() >= args.wait => break Err(Failure::said(why)),
            Err(why) if reported.elapsed() >= REPORT_EVERY => {
                say!("ringlog: waiting: {why}");
                reported = Instant::now();
            }
            Err(_) => sleep(AGAIN_AFTER),
        }
    };
    // A good answer is not enough: the quorum loses a node some seconds before the cluster reports it as
    // down.
    keep_majority(args, &port);
    let Verdict { reason } = verdict?;
    Output::open()?.print(|out| writeln!(out, "ok: {reason}"))
}

/// Waits while the quorum needs this broker for its majority. This is for a hook that runs before a stop,
/// because the broker is stopped whatever the hook returns.
fn keep_majority(args: &HealthArgs, port: &AdminPort) {
    let began = Instant::now();
    // One lookup may fail although the name exists.
    let mut failed_lookups = 0;
    while began.elapsed() < args.keep_majority && failed_lookups < LOOKUPS {
        // A broker that does not answer is of no use to the others.
        let (Err(why), Ok(Verdict { .. })) =
            (port.get::<Verdict>("/health/majority"), port.get("/health/live"))
        else {
            return;
        };
        say!("ringlog: waiting: {why}");
        let is_gone = args.while_resolves.as_deref().is_some_and(|name| (name, 0).to_socket_addrs().is_err());
        failed_lookups = if is_gone { failed_lookups + 1 } else { 0 };
        sleep(REPORT_EVERY);
    }
}
