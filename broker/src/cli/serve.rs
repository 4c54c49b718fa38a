//! `ringlog serve`: runs a broker until a signal stops it.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf, absolute};
use std::process::Command;

use crate::admin::{self, Stage};
use crate::config::{ConfigError, Flags, NodeConfig, Settings, Unknown, misnamed_variables};
use crate::doctor;
use crate::node::{Node, StartSummary, StopError};
use clap::Args;
use ringlog_broker_commands::failure::Failure;
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_reactor::{Backend, probe, signal};
use rustix::process::{Signal, set_parent_process_death_signal};
use tracing::{info, warn};

use super::version::{INSTALL, IS_QUICK_BUILD};
use super::{service_files, service_manager};

/// Filters know this module as a part of the binary. One for the library must not hide its lines.
const LOG_TARGET: &str = "ringlog::cli::serve";

/// Run a broker
///
/// When it is ready, it logs one line with the address, the shards and the result of the recovery. SIGTERM,
/// SIGINT or SIGHUP stops it: it finishes all commits, writes a checkpoint and exits with 0. Under nohup(1)
/// it ignores SIGHUP. Records acknowledged at `disk` also survive a crash.
///
/// Logs go to standard error. If it cannot be written, lines are dropped and counted, and the broker
/// continues.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog serve
  ringlog serve --data /var/lib/ringlog --cores 0-3 --wait spin:50us
  ringlog serve --listen 0.0.0.0:7171 --tls-cert broker.pem --admin-password-file admin.password
  ringlog serve --config ringlog.toml

A cluster of three nodes on a trusted network, one command on each machine. A topic then has three replicas:
  ringlog serve --node 1 --cluster a:7172,b:7172,c:7172 --listen 0.0.0.0:7171 --insecure
  ringlog serve --node 2 --cluster a:7172,b:7172,c:7172 --listen 0.0.0.0:7171 --insecure
  ringlog serve --node 3 --cluster a:7172,b:7172,c:7172 --listen 0.0.0.0:7171 --insecure

Add a fourth node to it, later:
  ringlog serve --node 4 --join a:7172,b:7172 --peer-listen d:7172 --listen 0.0.0.0:7171 --insecure

Each setting is also a key of the configuration file, and a variable such as RINGLOG_SERVE_PEER_LISTEN. \
Flags override variables, and variables override the file (see docs/configuration.md):
  data = \"/var/lib/ringlog\"
  cores = \"0-3\"
  node = 1
  cluster = [\"a:7172\", \"b:7172\", \"c:7172\"]
  insecure = true")]
pub struct ServeArgs {
    /// TOML file with the same settings
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Start although the file or the environment has settings that this version does not know, after a
    /// downgrade
    #[arg(long)]
    ignore_unknown_settings: bool,
    /// Log the line "ready" with Kafka's address as its second part, and the time as its last
    #[arg(long)]
    ready_line_ends_with_time: bool,
    /// Stop when the parent process ends, so that a killed `demo --live` leaves no brokers
    #[arg(long, hide = true)]
    stop_with_parent: bool,
    /// Not an option: clap would suggest one that is about Kafka
    #[arg(long, value_name = "PORT", hide = true, value_parser = refuse_port)]
    port: Option<u16>,

    #[command(flatten)]
    settings: Flags,
}

fn refuse_port(port: &str) -> Result<u16, String> {
    Err(format!("there is no such option; write --listen 127.0.0.1:{}", port.trim()))
}

/// Runs a broker until SIGTERM, SIGINT or SIGHUP.
pub fn run(args: &ServeArgs) -> Result<(), Failure> {
    // Every thread must inherit the blocked signals, so this comes before any other thread starts.
    signal::block_termination().map_err(Failure::cannot("block signals"))?;
    if args.stop_with_parent {
        set_parent_process_death_signal(Some(Signal::TERM))
            .map_err(|error| Failure::cannot("watch the parent")(error.into()))?;
    }
    raise_limits();
    let settings =
        read_settings(args.config.as_deref(), args.ignore_unknown_settings).map_err(Failure::said)?;
    let mut all = settings.with(&args.settings).into_config().map_err(Failure::refused)?;
    let config = &all.broker;
    doctor::refuse_if_unfit(&config.data_dir, config.io).map_err(Failure::said)?;
    service_files::warn_of_root(&config.data_dir, args.config.as_deref());
    all.check().map_err(Failure::refused)?;
    for line in doctor::refuse_if_node_is_open(&all).map_err(Failure::refused)? {
        warn!(target: LOG_TARGET, "{}: {}", line.detail, line.advice.unwrap_or_default());
    }
    if all.kafka_new_topics > MAX_PARTITIONS_PER_TOPIC {
        warn!(target: LOG_TARGET,
            "kafka-new-topics is above {MAX_PARTITIONS_PER_TOPIC}, so clients cannot create topics by naming them"
        );
    }
    let open = if all.has_authentication() { "" } else { ", open: no authentication" };
    let folder = absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    info!(target: LOG_TARGET, "the data folder is {}", folder.display());
    if config.io == Backend::Epoll {
        info!(target: LOG_TARGET, "using epoll: {}", doctor::COST_OF_EPOLL);
    }
    if IS_QUICK_BUILD {
        warn!(target: LOG_TARGET, "this quick build is not for production; `{INSTALL}` makes the optimized one");
    }
    let stage = Stage::default();
    service_manager::ask_for_time(&stage);
    admin::start_registry(&mut all, &stage).map_err(Failure::cannot("start the schema registry"))?;
    admin::start_with(&mut all, &stage);
    let node = Node::start_with(all, stage).map_err(Failure::said)?;
    match args.ready_line_ends_with_time {
        true => info!(target: LOG_TARGET, "ready: {}", with_kafka_second(node.summary())),
        false => info!(target: LOG_TARGET, "ready: {}{open}", node.summary()),
    }
    service_manager::ready();
    match node.wait() {
        Err(StopError::DirectoryGone(_)) => return Err(start_again()),
        stopped => stopped.map_err(Failure::said)?,
    }
    info!(target: LOG_TARGET, "stopped");
    Ok(())
}

/// The start summary with Kafka's address as its second part. Scripts may parse this order (commit ee1e531).
fn with_kafka_second(summary: &StartSummary) -> String {
    let kafka = summary.kafka_addresses.first().map(|address| format!(", for Kafka on {address}"));
    let without = StartSummary { kafka_addresses: Vec::new(), ..summary.clone() };
    without.to_string().replacen(',', &format!("{},", kafka.unwrap_or_default()), 1)
}

/// Replaces this process by a new one with the same command line. Returns only if that fails.
fn start_again() -> Failure {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let exec = |program| Command::new(program).arg0(name).args(args).exec();
    Failure::cannot("start again")(std::env::current_exe().map_or_else(|error| error, exec))
}

/// A broker needs a descriptor for each client and segment. The soft limit is low only for programs that use
/// select(2). Each core also needs some locked memory for its ring.
fn raise_limits() {
    if let Err(error) = probe::raise_nofile() {
        warn!(target: LOG_TARGET, "cannot raise the limit of open files: {error}");
    }
    if let Err(error) = probe::raise_locked_memory() {
        warn!(target: LOG_TARGET, "cannot raise the limit of locked memory: {error}");
    }
}

/// The settings of a broker that is started with this file, the same variables, and no flags.
pub fn settings_in(file: Option<&Path>) -> Result<NodeConfig, ConfigError> {
    read_settings(file, false)?.of_any_node().into_config()
}

fn read_settings(file: Option<&Path>, ignores_unknown: bool) -> Result<Settings, ConfigError> {
    let (settings, unknown) = Settings::read(file, std::env::vars_os())?;
    for (name, meant) in misnamed_variables(std::env::vars_os().map(|(name, _)| name)) {
        warn!(target: LOG_TARGET, "the variable {name} has no effect; did you mean {meant}?");
    }
    if !ignores_unknown {
        return Unknown::refuse(unknown).map(|()| settings);
    }
    for Unknown { name, .. } in unknown {
        warn!(target: LOG_TARGET, key = name, "an unknown setting is ignored");
    }
    Ok(settings)
}
