//! The configuration of a broker: `settings.rs` declares the settings, and `sources.rs` reads them.

mod addresses;
mod cluster;
mod cores;
mod error;
mod file;
mod gateways;
mod listener;
mod named_listener;
mod node;
mod node_address;
#[cfg(test)]
mod page;
mod protocols;
mod registry;
mod security;
mod settings;
mod share;
mod sources;
mod storage;
mod trust;
mod variables;

use std::net::SocketAddr;
use std::path::PathBuf;

use ringlog_reactor::{Backend, WaitPolicy};

pub use self::addresses::{
    AdminConfig, Console, KafkaConfig, OptionalListen, parse_advertise, parse_listen, parse_optional_listen,
};
pub use self::cluster::{Begin, ClusterConfig};
pub use self::cores::{Cores, parse_wait};
pub use self::error::ConfigError;
pub use self::file::{FileConfig, load_file, load_known_settings};
// The names that earlier versions had for these items.
pub use self::addresses::{OptionalListen as KafkaListen, parse_optional_listen as parse_kafka_listen};
pub use self::gateways::GatewayConfig;
pub use self::named_listener::NamedListener;
pub use self::node::NodeConfig;
pub use self::node_address::NodeAddress;
pub use self::protocols::{
    AMQP, DEFAULT_KAFKA_LISTEN, KAFKA, MQTT, NamedPorts, PROTOCOLS, Port, Protocol, STOMP,
};
pub use self::registry::{RegistryConfig, RegistryMode};
pub use self::security::{Mode, PeerTls, SecurityConfig};
pub use self::share::Share;
pub use self::trust::TrustConfig;
// For the command line.
pub use self::storage::{StorageSizes, data_folder};
pub use self::variables::{default_data_dir, has_variables, misnamed_variables};
#[doc(hidden)]
pub use self::{
    gateways::is_mqtt_filter,
    listener::{ADMIN_PORT, CertificateFiles, ListenerConfig},
    settings::Settings,
    sources::Flags,
    sources::Unknown,
};

/// The default data directory.
pub const DEFAULT_DATA_DIR: &str = "ringlog-data";
/// The default address.
pub const DEFAULT_LISTEN: &str = "127.0.0.1:7171";
/// The default address for health checks and metrics.
pub const DEFAULT_ADMIN_LISTEN: &str = "127.0.0.1:9644";
/// The most open files the broker asks for: 20,000 connections, and one segment for each possible partition.
pub const DEFAULT_OPEN_FILES: usize = 131_072;

/// The settings of a node, as of version 0.2. [`NodeConfig`] has the later ones too.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// The directory with the metadata, journals and segments.
    pub data_dir: PathBuf,
    /// The address for all shards. Port 0 chooses a free port.
    pub listen: SocketAddr,
    /// The CPUs that get a shard.
    pub cores: Cores,
    /// How a shard waits when it has no work.
    pub wait: WaitPolicy,
    /// The interface of the kernel for sockets and files.
    pub io: Backend,
    /// Sizes of the journals and of the log memory.
    pub storage: StorageSizes,
    /// The most files and sockets to have open; the limit of the process may be lower.
    pub open_files: usize,
    /// The cluster to belong to. `None`: the node is alone.
    pub cluster: Option<ClusterConfig>,
    /// The address for clients in the metadata, if it is not the one to listen on.
    pub advertise: Option<String>,
    /// How to listen for Kafka's clients. `None`: do not listen for them.
    pub kafka: Option<KafkaConfig>,
    /// If the port for Kafka's clients is not free, start without it.
    pub kafka_is_optional: bool,
    /// The ports for the clients of further protocols.
    pub further_ports: Vec<Port>,
    /// The port for health checks and metrics. `None`: there is none.
    pub admin: Option<AdminConfig>,
    /// TLS, authentication and ACLs.
    pub security: SecurityConfig,
}

impl BrokerConfig {
    /// The ports for all clients that do not speak Ringlog's own protocol.
    pub fn ports(&self) -> impl Iterator<Item = Port> {
        let (protocol, is_optional) = (&KAFKA, self.kafka_is_optional);
        let kafka = self.kafka.as_ref().map(|kafka| Port { protocol, address: kafka.listen, is_optional });
        kafka.into_iter().chain(self.further_ports.iter().copied())
    }

    /// The address for the clients of a protocol, if it is not the one to listen on.
    pub fn advertised(&self, protocol: &Protocol) -> Option<&str> {
        self.kafka.as_ref().filter(|_| protocol.name == KAFKA.name)?.advertise.as_deref()
    }
}

impl Default for BrokerConfig {
    fn default() -> Self {
        BrokerConfig {
            data_dir: DEFAULT_DATA_DIR.into(),
            listen: DEFAULT_LISTEN.parse().expect("the default address is one"),
            cores: Cores::All,
            wait: WaitPolicy::Block,
            // There is no fallback to epoll: it is slower, so the user must choose it.
            io: Backend::from_environment().unwrap_or(Backend::Uring),
            storage: StorageSizes::default(),
            open_files: DEFAULT_OPEN_FILES,
            cluster: None,
            advertise: None,
            kafka: None,
            kafka_is_optional: false,
            further_ports: Vec::new(),
            admin: None,
            security: SecurityConfig::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::*;

    fn file_with(text: &str) -> tempfile::TempPath {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::write(&path, text).unwrap();
        path
    }

    #[test]
    fn cores_are_a_count_a_list_or_all() {
        assert_eq!("all".parse::<Cores>().unwrap(), Cores::All);
        assert_eq!("2".parse::<Cores>().unwrap(), Cores::Count(2));
        assert_eq!("0,2".parse::<Cores>().unwrap(), Cores::List(vec![0, 2]));
        assert_eq!("0-2,5".parse::<Cores>().unwrap(), Cores::List(vec![0, 1, 2, 5]));
        assert_eq!(" 0 - 2, 5".parse::<Cores>().unwrap(), Cores::List(vec![0, 1, 2, 5]));
        assert_eq!("All".parse::<Cores>().unwrap(), Cores::All);
        for wrong in ["", "0", "257", "x", "3-1", "1,1", "1-", "-", "0-99999999999"] {
            assert!(wrong.parse::<Cores>().is_err(), "{wrong:?} was taken");
        }
    }

    #[test]
    fn a_cpu_that_is_not_ours_is_named() {
        let error = Cores::List(vec![0, 7]).assign(&[0, 1]).unwrap_err();
        assert!(error.to_string().contains("CPU 7"), "{error}");
        assert_eq!(Cores::Count(3).assign(&[0, 1]).unwrap(), vec![None; 3]);
    }

    #[test]
    fn a_container_gets_as_many_shards_and_as_much_memory_as_it_may_use() {
        let machine: Vec<usize> = (0..64).collect();
        let shards = |cores: Cores, quota, memory: Option<u64>| {
            cores.assign_within(&machine, quota, StorageSizes::shards_within(memory)).unwrap()
        };
        assert_eq!(shards(Cores::All, 2, None), [None; 2], "they are not pinned");
        assert_eq!(shards(Cores::Count(2), 2, None), [None; 2]);
        assert_eq!(shards(Cores::List(vec![7]), 2, None), [Some(7)]);
        assert_eq!(shards(Cores::All, 64, None).len(), 64);
        assert_eq!(shards(Cores::Count(2), 64, None), [Some(0), Some(1)]);
        assert_eq!(shards(Cores::All, 64, Some(2 << 30)).len(), 10);
        let tail = |memory, shards| StorageSizes::default().within(memory, shards).tail_bytes;
        assert_eq!((tail(None, 64), tail(Some(2 << 30), 10)), (128 << 20, (1 << 30) / 10));
        assert_eq!(tail(Some(100 << 20), 2), 64 << 20);
    }

    #[test]
    fn an_unknown_key_is_named() {
        let path = file_with("listen = \"127.0.0.1:1\"\nretention = 5\n");
        let error = load_file(&path).unwrap_err().to_string();
        assert!(error.contains("retention"), "{error}");
        let (file, unknown) = load_known_settings(&path).unwrap();
        assert_eq!((file.listen.unwrap().port(), unknown), (1, vec!["retention".to_owned()]));
    }

    #[test]
    fn a_file_says_all_that_flags_say() {
        let path = file_with("data = \"/d\"\nlisten = \"[::1]:9\"\ncores = 2\nwait = \"spin:20us\"\n");
        let file = load_file(&path).unwrap();
        assert_eq!(file.cores, Some(Cores::Count(2)));
        assert!(matches!(file.wait, Some(WaitPolicy::Spin(d)) if d == Duration::from_micros(20)));
    }

    #[test]
    fn a_file_names_the_port_of_a_protocol() {
        let kafka = |value: &str| {
            let path = file_with(&format!("kafka-listen = {value}"));
            let ports =
                NamedPorts::default().ports(&load_file(&path).map_err(|error| error.to_string())?.ports);
            Ok::<_, String>(ports.first().map(|port| (port.address.port(), port.is_optional)))
        };
        assert_eq!((kafka("' [::1]:9'"), kafka("'None'")), (Ok(Some((9, false))), Ok(None)));
        for wrong in ["9092", "'here'", "['[::1]:1', '[::1]:2']"] {
            assert!(kafka(wrong).unwrap_err().contains("kafka-listen"), "{wrong}");
        }
    }

    #[test]
    fn an_address_to_listen_on_may_have_the_name_of_a_host() {
        assert_eq!(parse_listen("[::1]:9").unwrap().to_string(), "[::1]:9");
        assert_eq!(parse_listen("0.0.0.0:0").unwrap().to_string(), "0.0.0.0:0");
        assert!(parse_listen("localhost:7171").unwrap().ip().is_loopback());
        for wrong in
            ["", "here", ":", "localhost", "localhost:", "localhost:x", "127.0.0.1:70000", "no such:1"]
        {
            let words = parse_listen(wrong).unwrap_err().to_string();
            assert!(words.contains("such as"), "{wrong:?}: {words}");
        }
    }

    #[test]
    fn an_advertised_address_may_lack_its_port() {
        assert_eq!(parse_advertise("a.example", 7171).unwrap(), "a.example:7171");
        assert_eq!(parse_advertise(" a.example:1 ", 7171).unwrap(), "a.example:1");
        assert_eq!(parse_advertise("[::1]:5", 7171).unwrap(), "[::1]:5");
        for wrong in
            ["", "http://a:1", "a b", "a:x", "a:0", "0.0.0.0", "[::]:1", "224.0.0.1:1", "255.255.255.255"]
        {
            assert!(parse_advertise(wrong, 7171).is_err(), "{wrong:?} was taken");
        }
        assert!(parse_advertise("a", 0).is_err(), "the port is not known yet");
    }

    #[test]
    fn a_data_folder_may_be_in_the_home_folder() {
        let home = std::env::var("HOME").expect("tests have a home folder");
        let folder = |text: &str| data_folder(PathBuf::from(text));
        assert_eq!(folder("~/no-such-ringlog").unwrap(), Path::new(&home).join("no-such-ringlog"));
        assert_eq!(folder("a/~/b").unwrap(), Path::new("a/~/b"));
        assert!(folder("").unwrap_err().to_string().contains("empty"));
    }

    #[test]
    fn a_node_has_a_place_in_its_cluster() {
        let address = |port: u16| NodeAddress::new("a", port);
        let nodes = |count: u16| (1..=count).map(address).collect::<Vec<_>>();
        assert_eq!(ClusterConfig::new(vec![], None, None).unwrap(), None);
        let cluster = ClusterConfig::new(nodes(3), Some(2), None).unwrap().unwrap();
        assert_eq!((cluster.node, cluster.listen), (2, address(2)));
        let elsewhere = ClusterConfig::new(nodes(3), Some(2), Some(address(9))).unwrap().unwrap();
        assert_eq!(elsewhere.listen, address(9));
        for (nodes, node, words) in [
            (nodes(0), Some(1), "--cluster"),
            (nodes(2), Some(1), "1, 3 or 5"),
            (nodes(3), None, "--node"),
            (nodes(3), Some(0), "no node 0"),
            (nodes(3), Some(4), "no node 4"),
            (vec![address(1); 3], Some(1), "twice"),
        ] {
            let error = ClusterConfig::new(nodes, node, None).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn a_file_for_an_earlier_version_is_understood() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/ringlog-0.2.toml");
        let FileConfig { cluster, node, kafka_new_topics, .. } = load_file(&path).unwrap();
        assert_eq!((cluster.map(|nodes| nodes.len()), node, kafka_new_topics), (Some(3), Some(1), Some(4)));
    }

    #[test]
    fn wait_policies_are_three() {
        assert!(matches!(parse_wait("busy"), Ok(WaitPolicy::Busy)));
        let spins = |text, micros| matches!(parse_wait(text), Ok(WaitPolicy::Spin(d)) if d == Duration::from_micros(micros));
        assert!(spins("spin:50us", 50) && spins("Spin: 50 us", 50));
        for wrong in ["", "spin", "spin:", "spin:5", "spin:5x", "blocked"] {
            assert!(parse_wait(wrong).is_err(), "{wrong:?} was taken");
        }
    }
}
