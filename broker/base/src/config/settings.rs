//! The settings of a broker, each declared once. A field gives the flag of `ringlog serve`, the key of the
//! configuration file, the environment variable, and the row in docs/configuration.md.
//!
//! A field is an `Option`, so that a source that lacks it leaves it to the other sources: see `sources.rs`.
//!
//! `BrokerConfig`, `SecurityConfig` and `Port` have only public fields, so a new field would break programs.
//! A new setting belongs into `NodeConfig`.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;
use ringlog_reactor::units::parse_bytes;
use ringlog_reactor::{Backend, WaitPolicy, probe};

use super::addresses::{
    AdminConfig, Console, KafkaConfig, OptionalListen, parse_advertise, parse_listen, parse_optional_listen,
};
use super::cluster::{ClusterConfig, parse_place, parse_replica_stall};
use super::cores::{Cores, parse_wait};
use super::error::ConfigError;
use super::gateways::GatewayConfig;
use super::named_listener::NamedListener;
use super::node::NodeConfig;
use super::node_address::NodeAddress;
use super::protocols::{KAFKA, NamedPorts};
use super::registry::{RegistryConfig, RegistryMode};
use super::security::SecurityConfig;
use super::share::Share;
use super::storage::data_folder;
use super::trust::TrustConfig;
use super::{BrokerConfig, DEFAULT_ADMIN_LISTEN};

const CLUSTER: &str = "Cluster (see docs/cluster.md)";
const ADMIN_PORT: &str = "Admin port (see docs/monitoring.md)";
const REGISTRY: &str = "Schema registry (see docs/registry.md)";

#[derive(Args, Clone, Debug, Default)]
#[allow(missing_docs, reason = "it would replace the help of `serve`")]
pub struct Settings {
    /// The data directory; created if it does not exist [default: ringlog-data]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,
    /// Address to listen on for Ringlog's own clients; port 0 chooses a free port [default: 127.0.0.1:7171]
    #[arg(long, value_name = "HOST:PORT", env = "RINGLOG_LISTEN", hide_env_values = true, value_parser = parse_listen)]
    pub(super) listen: Option<SocketAddr>,
    /// The address that those clients are sent to [default: that of --listen; for 0.0.0.0 in a cluster, with
    /// the host of this broker's address for the other brokers]
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) advertise: Option<String>,
    /// A further listener with its own address, TLS and authentication, such as
    /// `name=outside,protocol=kafka,listen=0.0.0.0:19092,advertise=localhost:19092`. Several are separated by
    /// semicolons; docs/listeners.md has all keys
    #[arg(long, value_name = "KEY=VALUE,...", value_delimiter = ';')]
    pub(super) listener: Option<Vec<NamedListener>>,
    /// Which CPUs get a shard: `all`, a number of shards (`2`), or a list of CPUs (`0,2`, `0-3`) [default:
    /// all]
    #[arg(long, value_name = "N|all|LIST")]
    pub(super) cores: Option<Cores>,
    /// Memory for the newest records, of all shards together, such as `8GiB`. Consumers read older ones from
    /// the disk [default: 128 MiB a shard, and up to a quarter of the machine's or the container's when
    /// consumers lag]
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) memory: Option<u64>,
    /// The most connections of clients, if the limit of open files allows so many [default: 20000, or 2500
    /// for each core]
    #[arg(long, value_name = "N")]
    pub(super) max_connections: Option<NonZeroU32>,
    /// What an idle shard does: sleep at once, poll for some time before it sleeps, or always poll [default:
    /// block]
    #[arg(long, value_name = "block|spin:50us|busy", value_parser = parse_wait)]
    pub(super) wait: Option<WaitPolicy>,
    /// The interface of the kernel. `epoll` works where io_uring is forbidden, as in most containers; it is
    /// as durable, and slower [default: uring]
    #[arg(long, value_name = "uring|epoll", env = "RINGLOG_IO", hide_env_values = true)]
    pub(super) io: Option<Backend>,

    /// The addresses of all brokers for each other, separated by commas, the same on each broker. They then
    /// form a cluster, which replicates the topics
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', help_heading = CLUSTER)]
    pub(super) cluster: Option<Vec<NodeAddress>>,
    /// Join an existing cluster: the addresses of some of its brokers for each other, separated by commas
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', conflicts_with = "cluster", help_heading = CLUSTER)]
    pub(super) join: Option<Vec<NodeAddress>>,
    /// The id of this broker: its place in --cluster, from 1; with --join, any free number
    #[arg(long, value_name = "N", help_heading = CLUSTER)]
    pub(super) node: Option<u32>,
    /// Address to listen on for the other brokers [default: this broker's address in --cluster]
    #[arg(long, value_name = "HOST:PORT", help_heading = CLUSTER)]
    pub(super) peer_listen: Option<NodeAddress>,
    /// A follower leaves the in-sync replicas when acknowledgements have waited so long for it alone, or ten
    /// times its usual delay if that is longer; from 1ms to 2s, and `off` is 2s [default: 20ms]
    #[arg(long, value_name = "20ms|off", value_parser = parse_replica_stall, help_heading = CLUSTER)]
    pub(super) replica_stall: Option<Duration>,
    /// The rack, zone or site of this broker. Replicas and voters are spread over the racks
    #[arg(long, value_name = "NAME", value_parser = parse_place, help_heading = CLUSTER)]
    pub(super) rack: Option<String>,
    /// The machine of this broker, if several run on it, such as one for each disk
    #[arg(long, value_name = "NAME", value_parser = parse_place, help_heading = CLUSTER)]
    pub(super) machine: Option<String>,
    /// With a broker for each disk: which of how many this one is, such as `2/4`. It takes that part of the
    /// CPUs and of the memory, its default ports are 10 higher for each broker before it, and the default of
    /// --machine is the host name
    #[arg(long, value_name = "N/ALL", help_heading = CLUSTER)]
    pub(super) share: Option<Share>,
    /// The directory with the files that mirrors name for TLS and SASL [default: /etc/ringlog/mirrors]
    #[arg(long, value_name = "DIR", help_heading = CLUSTER)]
    pub(super) mirror_dir: Option<PathBuf>,
    /// The file with the keys for S3, written like ~/.aws/credentials. Without it, AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY count [default: /etc/ringlog/remote-credentials]
    #[arg(long, value_name = "FILE", help_heading = CLUSTER)]
    pub(super) remote_credentials: Option<PathBuf>,

    #[command(flatten)]
    pub(super) ports: NamedPorts,
    /// The address that clients of Kafka are sent to [default: that of --kafka-listen]
    #[arg(long, value_name = "HOST:PORT", help_heading = KAFKA.heading)]
    pub(super) kafka_advertise: Option<String>,
    /// When a client of Kafka names a topic that does not exist, create it with N partitions [default: 0, do
    /// not create it]
    #[arg(long, value_name = "N", help_heading = KAFKA.heading, value_parser = clap::value_parser!(u32).range(..=i64::from(MAX_PARTITIONS_PER_TOPIC)))]
    pub(super) kafka_new_topics: Option<u32>,
    /// Also listen on the next ports, as version 0.1 did
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(super) kafka_port_per_core: Option<bool>,

    #[command(flatten)]
    pub(super) gateways: GatewayConfig,

    /// Address for health checks, metrics and `ringlog top`, or `none` [default: 127.0.0.1:9644, if it is
    /// free]
    #[arg(long, value_name = "HOST:PORT|none", env = "RINGLOG_ADMIN_LISTEN", hide_env_values = true, value_parser = parse_optional_listen, help_heading = ADMIN_PORT)]
    pub(super) admin_listen: Option<OptionalListen>,
    /// The host names under which the admin port shows metrics, separated by commas. IP addresses,
    /// `localhost` and the host of --advertise always work
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', help_heading = ADMIN_PORT)]
    pub(super) admin_names: Option<Vec<String>>,
    /// Who may use the console and records over HTTP on the admin port: this machine (`local`), all
    /// (`on`), all without changes (`read-only`), or none (`off`) [default: local]
    #[arg(long, value_name = "MODE", ignore_case = true, hide_possible_values = true, help_heading = ADMIN_PORT)]
    pub(super) console: Option<Console>,

    /// Serve a schema registry under /registry on the admin port: `on`, `read-only` while another registry
    /// writes the topic _schemas, or `off` [default: off; on with --registry-listen]
    #[arg(long, value_name = "MODE", ignore_case = true, hide_possible_values = true, help_heading = REGISTRY)]
    pub(super) registry: Option<RegistryMode>,
    /// Also serve it at the root of this address, whose port is usually 8081 [default: none]
    #[arg(long, value_name = "HOST:PORT|none", value_parser = parse_optional_listen, help_heading = REGISTRY)]
    pub(super) registry_listen: Option<OptionalListen>,

    #[command(flatten)]
    pub(super) security: SecurityConfig,
    #[command(flatten)]
    pub(super) trust: TrustConfig,
}

impl Settings {
    /// Fills in a node id, for commands that only read a broker's files. A configuration file may lack the
    /// id: all brokers may share the file, and get their ids by a flag.
    #[must_use]
    pub fn of_any_node(self) -> Settings {
        Settings { node: self.node.or(self.cluster.as_ref().map(|_| 1)), ..self }
    }

    /// Adds the defaults.
    ///
    /// # Errors
    /// If the settings do not fit together.
    pub fn into_config(self) -> Result<NodeConfig, ConfigError> {
        let default = BrokerConfig::default();
        let cluster = match self.join {
            Some(nodes) => Some(ClusterConfig::joining(nodes, self.node, self.peer_listen)?),
            None => ClusterConfig::new(self.cluster.unwrap_or_default(), self.node, self.peer_listen)?,
        };
        let mut further_ports = self.ports.ports(&NamedPorts::default());
        let share = self.share.unwrap_or_default();
        further_ports
            .iter_mut()
            .filter(|port| port.is_optional)
            .for_each(|port| port.address = share.address(port.address));
        let kafka = further_ports.extract_if(.., |port| port.protocol.name == KAFKA.name).next();
        let kafka_advertise = self.kafka_advertise.as_deref();
        // A user who has settings for Kafka's clients needs their port.
        let has_settings = kafka_advertise.is_some()
            || self.kafka_new_topics.is_some() && self.listener.is_none()
            || self.kafka_port_per_core.is_some();
        let kafka_is_optional = kafka.is_some_and(|port| port.is_optional) && !has_settings;
        let advertise =
            kafka_advertise.zip(kafka).map(|(text, port)| parse_advertise(text, port.address.port()));
        let kafka = KafkaConfig::new(
            kafka.map_or(OptionalListen::Off, |port| OptionalListen::On(port.address)),
            advertise.transpose()?,
            self.kafka_port_per_core == Some(true),
            self.kafka_new_topics.unwrap_or(0),
        )?;
        let listen = self.listen.unwrap_or(share.address(default.listen));
        let default_admin = share.address(DEFAULT_ADMIN_LISTEN.parse().expect("the default address is one"));
        let names = self.admin_names.unwrap_or_default();
        let admin = match self.admin_listen.unwrap_or(OptionalListen::On(default_admin)) {
            OptionalListen::On(listen) => Some(AdminConfig { listen, names: names.clone() }),
            OptionalListen::Off => None,
        };
        let registry = RegistryConfig::new((self.registry, self.registry_listen), names, admin.is_some())?;
        let broker = BrokerConfig {
            data_dir: data_folder(self.data.unwrap_or(default.data_dir))?,
            listen,
            cores: self.cores.unwrap_or(default.cores),
            wait: self.wait.unwrap_or(default.wait),
            io: self.io.unwrap_or(default.io),
            cluster,
            advertise: self.advertise.map(|text| parse_advertise(&text, listen.port())).transpose()?,
            kafka,
            kafka_is_optional,
            further_ports,
            admin,
            security: self.security,
            open_files: default.open_files + self.max_connections.map_or(0, |most| most.get() as usize),
            ..default
        };
        Ok(NodeConfig {
            broker,
            listeners: self.listener.unwrap_or_default(),
            trust: self.trust,
            kafka_new_topics: self.kafka_new_topics.unwrap_or(0),
            memory: self.memory,
            replica_stall: self.replica_stall,
            rack: self.rack.unwrap_or_default(),
            machine: self.machine.or_else(|| self.share.map(|_| probe::host_name())).unwrap_or_default(),
            mirror_dir: self.mirror_dir,
            remote_credentials: self.remote_credentials,
            share: self.share,
            has_spare_memory: false,
            console: self.console.unwrap_or_default(),
            registry,
            gateways: self.gateways,
            max_connections: self.max_connections,
        })
    }
}
