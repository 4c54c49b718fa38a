//! Starts the servers under measurement: separate processes on the first core, killed when they are dropped.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use procfs::process::Process;
use ringlog_broker::admin::{self, Stage};
use ringlog_broker::config::{
    AdminConfig, Begin, BrokerConfig, ClusterConfig, Cores, KafkaConfig, NodeAddress, NodeConfig,
    SecurityConfig,
};
use ringlog_broker::node::Node;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeCluster, DescribeClusterReply};
use ringlog_reactor::print_line;
use ringlog_reactor::{Backend, probe, signal};
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{CpuSet, sched_setaffinity};

use crate::cpus::{SERVER_CPU, seconds_of_process};
use crate::failure::Failure;
use crate::wait::Wait;
use crate::wire::Connection;

/// The settings of a broker under measurement.
#[derive(clap::Args)]
pub struct Settings {
    /// Its data folder
    data_dir: PathBuf,
    /// Its waiting policy
    #[arg(long, default_value = "block")]
    wait: Wait,
    /// Its interface of the kernel
    #[arg(long)]
    io: Option<Backend>,
    /// Its shards, which then share the server's CPU
    #[arg(long)]
    shards: Option<usize>,
    /// Bytes of its log memory
    #[arg(long)]
    memory: Option<u64>,
    /// Its number, if it belongs to a cluster
    #[arg(long)]
    node: Option<u32>,
    /// The nodes of the cluster
    #[arg(long, value_delimiter = ',')]
    cluster: Vec<SocketAddr>,
    /// Where to listen for clients of Kafka's protocol
    #[arg(long)]
    kafka_listen: Option<SocketAddr>,
    /// Where to listen for scrapes
    #[arg(long)]
    admin_listen: Option<SocketAddr>,
    #[command(flatten)]
    security: SecurityConfig,
}

/// The main function of the broker's process. It prints its address, and runs until SIGTERM.
pub fn serve(settings: Settings) -> Result<(), Failure> {
    let Settings { data_dir, wait, io, shards, memory, node, cluster, kafka_listen, admin_listen, security } =
        settings;
    let cluster = node.map(|node| (node, cluster));
    signal::block_termination()?;
    // A broker needs an open file for each partition.
    let _ = probe::raise_nofile();
    if kafka_listen.is_some() || shards.is_some() {
        // Kafka has one CPU, so the threads that check compressed batches must not have a second one.
        let mut one = CpuSet::new();
        one.set(SERVER_CPU);
        sched_setaffinity(None, &one)?;
    }
    let default = BrokerConfig::default();
    let mut config = BrokerConfig {
        data_dir,
        io: io.unwrap_or(default.io),
        admin: admin_listen.map(|listen| AdminConfig { listen, names: Vec::new() }),
        listen: "127.0.0.1:0".parse()?,
        cores: shards.map_or(Cores::List(vec![SERVER_CPU]), Cores::Count),
        wait: wait.policy(),
        kafka: kafka_listen.map(KafkaConfig::on),
        cluster: cluster.map(|(node, nodes)| ClusterConfig {
            node,
            listen: nodes[node as usize - 1].into(),
            begin: Begin::With(nodes.into_iter().map(NodeAddress::from).collect()),
        }),
        security,
        ..default
    };
    let stage = Stage::default();
    admin::start(&mut config, &stage);
    let mut config = NodeConfig::from(config);
    config.memory = memory;
    let node = Node::start_with(config, stage)?;
    print_line!("{}", node.address());
    Ok(node.wait()?)
}

/// A running server; killed when dropped.
pub struct Server {
    child: Child,
    /// Where it listens.
    pub address: SocketAddr,
    /// Where it listens for clients of Kafka's protocol, if it does.
    pub kafka_address: Option<SocketAddr>,
    /// From the start of the process until it printed its address.
    pub started_in: Duration,
}

impl Server {
    /// Starts a broker. The folder may contain data.
    pub fn broker(data_dir: &Path, wait: Wait) -> Result<Server, Failure> {
        Server::start([
            OsStr::new("serve"),
            data_dir.as_os_str(),
            OsStr::new("--wait"),
            wait.to_string().as_ref(),
        ])
    }

    /// Starts a broker with this interface of the kernel.
    pub fn with_backend(data_dir: &Path, wait: Wait, backend: Backend) -> Result<Server, Failure> {
        let (wait, backend) = (wait.to_string(), backend.to_string());
        let options = ["serve", "--wait", &wait, "--io", &backend].map(OsStr::new);
        Server::start(options.into_iter().chain([data_dir.as_os_str()]))
    }

    /// Starts a broker with an admin port, and returns that too.
    pub fn with_admin_port(data_dir: &Path, wait: Wait) -> Result<(Server, SocketAddr), Failure> {
        let free = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let (wait, admin) = (wait.to_string(), free.to_string());
        let options = ["serve", "--wait", &wait, "--admin-listen", &admin].map(OsStr::new);
        Ok((Server::start(options.into_iter().chain([data_dir.as_os_str()]))?, free))
    }

    /// Where it listens for clients of Kafka's protocol.
    pub fn for_kafka_clients(&self) -> Result<SocketAddr, Failure> {
        Ok(self.kafka_address.ok_or("the broker does not listen for clients of Kafka")?)
    }

    /// Starts a broker that serves clients with and without TLS.
    pub fn with_tls(data_dir: &Path, wait: Wait, certificate: &Path) -> Result<Server, Failure> {
        let wait = wait.to_string();
        let options = ["serve", "--wait", &wait, "--tls", "optional", "--tls-cert"].map(OsStr::new);
        Server::start(options.into_iter().chain([certificate, data_dir].map(Path::as_os_str)))
    }

    /// Starts a broker that also listens for clients of Kafka's protocol.
    pub fn for_kafka(data_dir: &Path, wait: Wait) -> Result<Server, Failure> {
        Server::for_kafka_with(data_dir, wait, &[])
    }

    /// Starts a broker that also listens for clients of Kafka's protocol, with further flags.
    pub fn for_kafka_with(data_dir: &Path, wait: Wait, flags: &[&str]) -> Result<Server, Failure> {
        let free = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let (wait, kafka) = (wait.to_string(), free.to_string());
        let options = ["--wait", &wait, "--kafka-listen", &kafka];
        let options = options.iter().chain(flags).map(OsStr::new);
        let mut server =
            Server::start([OsStr::new("serve"), data_dir.as_os_str()].into_iter().chain(options))?;
        server.kafka_address = Some(free);
        Ok(server)
    }

    /// Starts a cluster of three brokers.
    pub fn cluster(folder: &Path, wait: Wait) -> Result<Vec<Server>, Failure> {
        let free = [0; 3].map(|_| TcpListener::bind("127.0.0.1:0"));
        let addresses = free.map(|listener| Ok(listener?.local_addr()?.to_string()));
        let nodes = addresses.into_iter().collect::<Result<Vec<String>, Failure>>()?.join(",");
        // A node starts when it has found the others.
        std::thread::scope(|scope| {
            let start = |node: u32| {
                let (nodes, data) = (&nodes, folder.join(node.to_string()));
                scope.spawn(move || {
                    let (wait, node) = (wait.to_string(), node.to_string());
                    let options = ["--wait", &wait, "--node", &node, "--cluster", nodes].map(OsStr::new);
                    Server::start([OsStr::new("serve"), data.as_os_str()].into_iter().chain(options))
                })
            };
            let starting = [1, 2, 3].map(start);
            let nodes = starting.into_iter().map(|node| node.join().map_err(|_| "a thread panicked")?);
            let nodes = nodes.collect::<Result<Vec<Server>, Failure>>()?;
            wait_for_all(&nodes)?;
            Ok(nodes)
        })
    }

    /// Starts this program with a hidden subcommand, which prints an address and serves requests.
    pub fn start<'a>(arguments: impl IntoIterator<Item = &'a OsStr>) -> Result<Server, Failure> {
        let begun = Instant::now();
        let mut child =
            Command::new(std::env::current_exe()?).args(arguments).stdout(Stdio::piped()).spawn()?;
        let mut line = String::new();
        let stdout = child.stdout.take().ok_or("no pipe to the server")?;
        BufReader::new(stdout).read_line(&mut line)?;
        let started_in = begun.elapsed();
        match line.trim().parse() {
            Ok(address) => Ok(Server { child, address, kafka_address: None, started_in }),
            Err(_) => {
                let status = child.wait()?;
                Err(format!("a server under measurement did not start ({status})").into())
            }
        }
    }

    /// Sends SIGTERM, and waits for a clean stop.
    pub fn stop(mut self) -> Result<(), Failure> {
        self.signal(Signal::TERM)?;
        match self.child.wait()? {
            status if status.success() => Ok(()),
            status => Err(format!("a server under measurement did not stop cleanly ({status})").into()),
        }
    }

    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn resident_bytes(&self) -> Result<u64, Failure> {
        Ok(Process::new(self.pid().try_into()?)?.status()?.vmrss.ok_or("the server has ended")? * 1024)
    }

    /// CPU time used so far, user and system.
    pub fn cpu_seconds(&self) -> Result<f64, Failure> {
        seconds_of_process(self.pid())
    }

    /// Bytes read from and written to disks so far.
    pub fn disk_bytes(&self) -> Result<DiskBytes, Failure> {
        let io = Process::new(self.pid().try_into()?)?.io()?;
        Ok(DiskBytes { read: io.read_bytes, written: io.write_bytes })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until the cluster has accepted all nodes.
fn wait_for_all(nodes: &[Server]) -> Result<(), Failure> {
    let mut connection = Connection::open(nodes[0].address)?;
    for _ in 0..100 {
        let describe = DescribeCluster { topic: None };
        let (_, cluster) = connection.ask::<_, DescribeClusterReply>(Kind::DescribeCluster, 0, &describe)?;
        if cluster.nodes.iter().filter(|node| node.is_running).count() == nodes.len() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err("the nodes do not become a cluster".into())
}

/// The disk I/O of a process.
#[derive(Clone, Copy)]
pub struct DiskBytes {
    pub read: u64,
    pub written: u64,
}
