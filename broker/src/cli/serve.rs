//! `ringlog serve`: runs a broker until a signal stops it.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf, absolute};
use std::process::Command;

use clap::Args;
use ringlog_broker::admin::{self, Stage};
use ringlog_broker::config::{
    self, AdminConfig, BrokerConfig, ClusterConfig, ConfigError, Cores, DEFAULT_ADMIN_LISTEN, FileConfig,
    KAFKA, KafkaConfig, Mode, NamedPorts, NodeAddress, OptionalListen, SecurityConfig, data_folder,
    parse_advertise, parse_listen, parse_optional_listen, parse_wait,
};
use ringlog_broker::doctor;
use ringlog_broker::node::{Node, StartSummary, StopError};
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_reactor::{Backend, WaitPolicy, probe, signal};
use tracing::{info, warn};

use super::failure::Failure;
use super::{service_files, service_manager};

/// Run a broker
///
/// When it is ready, it logs one line with the address, the shards and the result of the recovery. SIGTERM,
/// SIGINT or SIGHUP stops it: it finishes all commits, writes a checkpoint and exits with 0. Under nohup(1)
/// it ignores SIGHUP. Records acknowledged at `disk` also survive a crash.
///
/// Logs go to standard error. If it cannot be written, lines are dropped and counted, and the broker
/// continues.
#[derive(Args, Default)]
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

The configuration file has the same settings; flags override it:
  data = \"/var/lib/ringlog\"
  listen = \"0.0.0.0:7171\"
  cores = \"0-3\"
  wait = \"block\"
  io = \"uring\"
  node = 1
  cluster = [\"a:7172\", \"b:7172\", \"c:7172\"]
  peer-listen = \"0.0.0.0:7172\"
  advertise = \"a.example.com:7171\"
  kafka-listen = \"0.0.0.0:9092\"
  kafka-advertise = \"a.example.com:9092\"
  kafka-new-topics = 4
  admin-listen = \"0.0.0.0:9644\"
  insecure = true")]
pub struct ServeArgs {
    /// Folder for the data; created if it does not exist [default: ringlog-data]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Address to listen on; port 0 chooses a free port [default: 127.0.0.1:7171]
    #[arg(long, value_name = "HOST:PORT", env = "RINGLOG_LISTEN", hide_env_values = true, value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    /// Not an option: clap would suggest one that is about Kafka
    #[arg(long, value_name = "PORT", hide = true, value_parser = refuse_port)]
    port: Option<u16>,
    /// Which CPUs get a shard: `all`, a number of shards (`2`), or a list of CPUs (`0,2`, `0-3`) [default:
    /// all]
    #[arg(long, value_name = "N|all|LIST")]
    cores: Option<Cores>,
    /// What an idle shard does: sleep at once, poll for some time before it sleeps, or always poll [default:
    /// block]
    #[arg(long, value_name = "block|spin:50us|busy", value_parser = parse_wait)]
    wait: Option<WaitPolicy>,
    /// The interface of the kernel. `epoll` works where io_uring is forbidden, as in most containers; it is
    /// as durable, and slower [default: uring]
    #[arg(long, value_name = "uring|epoll", env = "RINGLOG_IO", hide_env_values = true)]
    io: Option<Backend>,
    /// The addresses of all nodes for each other, separated by commas, the same on each node. The nodes then
    /// form a cluster, which replicates the topics
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    cluster: Option<Vec<NodeAddress>>,
    /// Join an existing cluster: the addresses of some of its nodes for each other, separated by commas
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', conflicts_with = "cluster")]
    join: Option<Vec<NodeAddress>>,
    /// The number of this node: its place in --cluster, from 1; with --join, any free number
    #[arg(long, value_name = "N")]
    node: Option<u32>,
    /// Address to listen on for the other nodes [default: this node's address in --cluster]
    #[arg(long, value_name = "HOST:PORT")]
    peer_listen: Option<NodeAddress>,
    /// The address of this node for clients, if it is not the one of --listen. If that is 0.0.0.0, a node of
    /// a cluster uses the host of its own address for the other nodes
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    #[command(flatten)]
    ports: NamedPorts,
    /// The address of this node for clients of Kafka, if it is not the one of --kafka-listen
    #[arg(long, value_name = "HOST:PORT")]
    kafka_advertise: Option<String>,
    /// It has no effect
    #[arg(long, hide = true)]
    kafka_port_per_core: bool,
    /// When a client of Kafka names a topic that does not exist, create it with N partitions [default: 0, do
    /// not create it]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(..=i64::from(MAX_PARTITIONS_PER_TOPIC)))]
    kafka_new_topics: Option<u32>,
    /// Address for health checks, metrics and `ringlog top`, or `none` [default: 127.0.0.1:9644, if it is
    /// free]
    #[arg(long, value_name = "HOST:PORT|none", env = "RINGLOG_ADMIN_LISTEN", hide_env_values = true, value_parser = parse_optional_listen)]
    admin_listen: Option<OptionalListen>,
    /// The host names under which that port shows metrics, separated by commas. IP addresses, `localhost` and
    /// the host of --advertise always work
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    admin_names: Option<Vec<String>>,
    /// TOML file with the same settings
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Start although that file has keys that this version does not know, after a step back from a later one
    #[arg(long)]
    ignore_unknown_settings: bool,

    /// Log the line "ready" with Kafka's address as its second part, and the time as its last
    #[arg(long)]
    ready_line_ends_with_time: bool,

    #[command(flatten)]
    security: SecurityConfig,
}

fn refuse_port(port: &str) -> Result<u16, String> {
    Err(format!("there is no such option; write --listen 127.0.0.1:{}", port.trim()))
}

/// Runs a broker until SIGTERM, SIGINT or SIGHUP.
pub fn run(args: &ServeArgs) -> Result<(), Failure> {
    // Every thread must inherit the blocked signals, so this comes before any other thread starts.
    signal::block_termination().map_err(Failure::cannot("block signals"))?;
    raise_limits();
    let file = match &args.config {
        Some(path) if args.ignore_unknown_settings => {
            let (file, unknown) = config::load_known_settings(path).map_err(Failure::said)?;
            unknown.iter().for_each(|key| warn!(key, "an unknown setting is ignored"));
            file
        }
        Some(path) => config::load_file(path).map_err(Failure::said)?,
        None => FileConfig::default(),
    };
    let mut config = merge_settings(args, file).map_err(Failure::refused)?;
    doctor::refuse_if_unfit(&config.data_dir, config.io).map_err(Failure::said)?;
    service_files::warn_of_root(&config.data_dir, args.config.as_deref());
    config.security.check().map_err(Failure::refused)?;
    for line in doctor::refuse_if_open(&config).map_err(Failure::refused)? {
        warn!("{}: {}", line.detail, line.advice.unwrap_or_default());
    }
    if config.kafka.as_ref().is_some_and(|kafka| kafka.port_per_core) {
        warn!("--kafka-port-per-core has no effect any more: the port of --kafka-listen serves all cores");
    }
    let open = if config.security.authentication() == Mode::Off { ", open: no authentication" } else { "" };
    let folder = absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    info!("the data folder is {}", folder.display());
    if config.io == Backend::Epoll {
        info!("using epoll: {}", doctor::COST_OF_EPOLL);
    }
    let stage = Stage::default();
    service_manager::ask_for_time(&stage);
    admin::start(&mut config, &stage);
    let node = Node::start_watched(config, stage).map_err(Failure::said)?;
    match args.ready_line_ends_with_time {
        true => info!("ready: {}", with_kafka_second(node.summary())),
        false => info!("ready: {}{open}", node.summary()),
    }
    service_manager::ready();
    match node.wait() {
        Err(StopError::DirectoryGone(_)) => return Err(start_again()),
        stopped => stopped.map_err(Failure::said)?,
    }
    info!("stopped");
    Ok(())
}

/// The summary in the order of commit ee1e531, which scripts may parse.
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
        warn!("cannot raise the limit of open files: {error}");
    }
    if let Err(error) = probe::raise_locked_memory() {
        warn!("cannot raise the limit of locked memory: {error}");
    }
}

/// The settings of a broker that is started with only this file.
pub fn settings_in(path: &Path) -> Result<BrokerConfig, ConfigError> {
    let file = config::load_file(path)?;
    // All nodes may share one file, and get their numbers by a flag.
    let node = file.node.or(file.cluster.as_ref().map(|_| 1));
    merge_settings(&ServeArgs { node, ..ServeArgs::default() }, file)
}

/// Merges the settings: flags override the file, and the file overrides the defaults.
fn merge_settings(args: &ServeArgs, file: FileConfig) -> Result<BrokerConfig, ConfigError> {
    let default = BrokerConfig::default();
    let (node, peer_listen) = (args.node.or(file.node), args.peer_listen.clone().or(file.peer_listen));
    let cluster = match args.join.clone().or(file.join.filter(|_| args.cluster.is_none())) {
        Some(nodes) => Some(ClusterConfig::joining(nodes, node, peer_listen)?),
        None => {
            ClusterConfig::new(args.cluster.clone().or(file.cluster).unwrap_or_default(), node, peer_listen)?
        }
    };
    let mut further_ports = args.ports.ports(&file.ports);
    let kafka = further_ports.extract_if(.., |port| port.protocol.name == KAFKA.name).next();
    let kafka_advertise = args.kafka_advertise.as_ref().or(file.kafka_advertise.as_ref());
    let new_topics = args.kafka_new_topics.or(file.kafka_new_topics);
    let port_per_core = args.kafka_port_per_core.then_some(true).or(file.kafka_port_per_core);
    // A user who has settings for Kafka's clients needs their port.
    let has_settings = kafka_advertise.is_some() || new_topics.is_some() || port_per_core.is_some();
    let kafka_is_optional = kafka.is_some_and(|port| port.is_optional) && !has_settings;
    let advertise = kafka_advertise.zip(kafka).map(|(text, port)| parse_advertise(text, port.address.port()));
    let kafka = kafka.map_or(OptionalListen::Off, |port| OptionalListen::On(port.address));
    let kafka = KafkaConfig::new(
        kafka,
        advertise.transpose()?,
        port_per_core == Some(true),
        new_topics.unwrap_or(0),
    )?;
    let listen = args.listen.or(file.listen).unwrap_or(default.listen);
    let for_clients = args.advertise.as_ref().or(file.advertise.as_ref());
    let default_admin = || parse_optional_listen(DEFAULT_ADMIN_LISTEN).expect("the default address is one");
    let admin = match args.admin_listen.or(file.admin_listen).unwrap_or_else(default_admin) {
        OptionalListen::On(listen) => Some(AdminConfig {
            listen,
            names: args.admin_names.clone().or(file.admin_names).unwrap_or_default(),
        }),
        OptionalListen::Off => None,
    };
    Ok(BrokerConfig {
        data_dir: data_folder(args.data.clone().or(file.data).unwrap_or(default.data_dir))?,
        listen,
        cores: args.cores.clone().or(file.cores).unwrap_or(default.cores),
        wait: args.wait.or(file.wait).unwrap_or(default.wait),
        io: args.io.or(file.io).unwrap_or(default.io),
        cluster,
        advertise: for_clients.map(|text| parse_advertise(text, listen.port())).transpose()?,
        kafka,
        kafka_is_optional,
        further_ports,
        admin,
        security: args.security.clone().or(file.security),
        ..default
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_wins_over_the_file_and_the_file_over_the_default() {
        let args = ServeArgs { data: Some("flag".into()), ..ServeArgs::default() };
        let file =
            FileConfig { data: Some("file".into()), cores: Some(Cores::Count(3)), ..FileConfig::default() };
        let config = merge_settings(&args, file).unwrap();
        assert_eq!(config.data_dir, PathBuf::from("flag"));
        assert_eq!(config.cores, Cores::Count(3));
        assert_eq!(config.listen, BrokerConfig::default().listen);
    }

    #[test]
    fn only_the_default_port_for_kafka_may_be_taken() {
        let is_optional =
            |args: &ServeArgs| merge_settings(args, FileConfig::default()).unwrap().kafka_is_optional;
        assert!(is_optional(&ServeArgs::default()));
        let flags = ["serve", "--kafka-listen", config::DEFAULT_KAFKA_LISTEN];
        let found = ServeArgs::augment_args(clap::Command::new("")).get_matches_from(flags);
        assert!(!is_optional(&clap::FromArgMatches::from_arg_matches(&found).unwrap()));
        assert!(!is_optional(&ServeArgs { kafka_new_topics: Some(4), ..ServeArgs::default() }));
    }
}
