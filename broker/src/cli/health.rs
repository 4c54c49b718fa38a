//! `ringlog health`: asks the admin port, for images without a shell and for scripts.

use std::io::Write;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use ringlog_broker::config::NodeAddress;
use ringlog_reactor::say;
use ringlog_reactor::units::parse_duration;
use serde::Deserialize;

use super::admin_port::{self, AdminPort};
use super::failure::Failure;
use super::output::Output;

const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// While it waits, it says why after this time, and again.
const REPORT_EVERY: Duration = Duration::from_secs(5);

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
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Check {
    /// The process works, also during a recovery
    Live,
    /// It serves clients
    Ready,
    /// It is ready, all nodes run, and all replicas are in sync
    Cluster,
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
    let Verdict { reason } = loop {
        match port.get(&path) {
            Ok(verdict) => break verdict,
            Err(why) if began.elapsed() >= args.wait => return Err(Failure::said(why)),
            Err(why) if reported.elapsed() >= REPORT_EVERY => {
                say!("ringlog: waiting: {why}");
                reported = Instant::now();
            }
            Err(_) => sleep(AGAIN_AFTER),
        }
    };
    Output::open()?.print(|out| writeln!(out, "ok: {reason}"))
}
