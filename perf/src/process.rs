//! Starts the servers under measurement: separate processes on the first core, killed when they are dropped.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use procfs::process::Process;
use ringlog_processes::{BrokerProcess, Running, broker_binary, serve};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeCluster, DescribeClusterReply};
use ringlog_reactor::Backend;
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{CpuSet, sched_setaffinity};

use crate::cpus::{SERVER_CPU, seconds_of_process};
use crate::failure::Failure;
use crate::wait::Wait;
use crate::wire::Connection;

/// The binary `ringlog`. The first call may build it, so it comes before any measurement.
pub fn binary() -> Result<&'static Path, Failure> {
    static FOUND: LazyLock<std::io::Result<PathBuf>> =
        LazyLock::new(|| broker_binary(&std::env::current_exe()?));
    FOUND.as_deref().map_err(|error| error.to_string().into())
}

/// A running server; killed when dropped.
pub struct Server {
    running: Running,
    /// The address at which the server listens.
    pub address: SocketAddr,
    /// The address for clients of Kafka's protocol, if the server has one.
    pub kafka_address: Option<SocketAddr>,
    /// The time from the start of the process until it was ready.
    pub started_in: Duration,
}

impl Server {
    /// Starts a broker. The data directory may contain data.
    pub fn broker(data_dir: &Path, wait: Wait) -> Result<Server, Failure> {
        Server::broker_with(data_dir, wait, [""; 0])
    }

    /// Starts a broker with further flags of `ringlog serve`. Without `--cores`, it has one shard.
    pub fn broker_with(
        data_dir: &Path,
        wait: Wait,
        flags: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Result<Server, Failure> {
        let mut command = serve(binary()?, data_dir);
        command.env("RINGLOG_SERVE_CORES", format!("{SERVER_CPU}-{SERVER_CPU}"));
        command.args(["--wait", &wait.to_string()]).args(flags);
        let begun = Instant::now();
        let BrokerProcess { running, address, .. } = BrokerProcess::start(&mut command)?;
        Ok(Server { running, address, kafka_address: None, started_in: begun.elapsed() })
    }

    /// Starts a broker with this I/O backend.
    pub fn with_backend(data_dir: &Path, wait: Wait, backend: Backend) -> Result<Server, Failure> {
        Server::broker_with(data_dir, wait, ["--io", &backend.to_string()])
    }

    /// Starts a broker with an admin port, and also returns the address of that port.
    pub fn with_admin_port(data_dir: &Path, wait: Wait) -> Result<(Server, SocketAddr), Failure> {
        let free = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        Ok((Server::broker_with(data_dir, wait, ["--admin-listen", &free.to_string()])?, free))
    }

    /// The broker's address for clients of Kafka's protocol.
    pub fn for_kafka_clients(&self) -> Result<SocketAddr, Failure> {
        Ok(self.kafka_address.ok_or("the broker does not listen for clients of Kafka")?)
    }

    /// Starts a broker that serves clients with and without TLS.
    pub fn with_tls(data_dir: &Path, wait: Wait, certificate: &Path) -> Result<Server, Failure> {
        let flags = ["--tls", "optional", "--tls-cert"].map(OsStr::new);
        Server::broker_with(data_dir, wait, flags.into_iter().chain([certificate.as_os_str()]))
    }

    /// Starts a broker that also listens for clients of Kafka's protocol.
    pub fn for_kafka(data_dir: &Path, wait: Wait) -> Result<Server, Failure> {
        Server::for_kafka_with(data_dir, wait, &[])
    }

    /// Starts a broker that also listens for clients of Kafka's protocol, with further flags.
    pub fn for_kafka_with(data_dir: &Path, wait: Wait, flags: &[&str]) -> Result<Server, Failure> {
        let free = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let start = || {
            // Kafka has one CPU, so the threads that check compressed batches must not have a second one. A
            // process inherits the CPUs of the thread that starts it.
            let mut one = CpuSet::new();
            one.set(SERVER_CPU);
            sched_setaffinity(None, &one)?;
            Server::broker_with(data_dir, wait, ["--kafka-listen", &free.to_string()].iter().chain(flags))
        };
        let mut server =
            std::thread::scope(|scope| scope.spawn(start).join()).map_err(|_| "a thread panicked")??;
        server.kafka_address = Some(free);
        Ok(server)
    }

    /// Starts a cluster of three brokers.
    pub fn cluster(folder: &Path, wait: Wait) -> Result<Vec<Server>, Failure> {
        let free = [0; 3].map(|_| TcpListener::bind("127.0.0.1:0"));
        let addresses = free.map(|listener| Ok(listener?.local_addr()?.to_string()));
        let nodes = addresses.into_iter().collect::<Result<Vec<String>, Failure>>()?.join(",");
        // The nodes start in parallel, because a start ends only when the node has found the others.
        std::thread::scope(|scope| {
            let start = |node: u32| {
                let (nodes, data) = (&nodes, folder.join(node.to_string()));
                scope.spawn(move || {
                    Server::broker_with(&data, wait, ["--node", &node.to_string(), "--cluster", nodes])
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
            Ok(address) => {
                Ok(Server { running: Running { child }, address, kafka_address: None, started_in })
            }
            Err(_) => {
                let status = child.wait()?;
                Err(format!("a server under measurement did not start ({status})").into())
            }
        }
    }

    /// Sends SIGTERM, and waits for a clean stop.
    pub fn stop(mut self) -> Result<(), Failure> {
        self.signal(Signal::TERM)?;
        match self.running.child.wait()? {
            status if status.success() => Ok(()),
            status => Err(format!("a server under measurement did not stop cleanly ({status})").into()),
        }
    }

    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        Ok(kill_process(Pid::from_child(&self.running.child), signal)?)
    }

    pub fn pid(&self) -> u32 {
        self.running.child.id()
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
