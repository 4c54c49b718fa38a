//! The three brokers of the live demo. Each is a process, so that the user can kill one and watch the others.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::joined;
use ringlog_broker_commands::stop::{Stop, unless_stopped};
use ringlog_broker_http::describe::cluster::{self, State};
use ringlog_client::{Client, block_on_timeout};
use ringlog_reactor::units::span;
use ringlog_reactor::{Backend, now};

const NODES: usize = 3;
/// The usual admin port.
const ADMIN_PORT: u16 = 9644;
const HEALTHY_WITHIN: Duration = Duration::from_secs(60);
const ASKED_EVERY: Duration = Duration::from_millis(100);

/// Dropping this kills the brokers. Their data is removed afterwards, so they need no clean stop.
pub struct Brokers(Vec<Broker>);

struct Broker {
    process: Child,
    ports: Ports,
    log: PathBuf,
}

#[derive(Clone, Copy)]
struct Ports {
    native: SocketAddr,
    kafka: SocketAddr,
    peer: SocketAddr,
    admin: SocketAddr,
}

impl Brokers {
    /// Starts the processes. `admin` is the admin address of the first broker.
    pub fn start(folder: &Path, io: Backend, admin: Option<SocketAddr>) -> Result<Brokers, Failure> {
        let all = free_ports(admin)?;
        let (peers, mut brokers) = (joined(all.iter().map(|ports| ports.peer), ","), Brokers(Vec::new()));
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get().min(2));
        let failure = Failure::cannot("start a broker");
        for (node, ports) in (1..).zip(all) {
            let mut command = Command::new(env::current_exe().map_err(&failure)?);
            // Variables for the user's own broker could name its data or its cluster.
            for (name, _) in
                env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"RINGLOG_"))
            {
                command.env_remove(name);
            }
            command.args(["serve", "--stop-with-parent", "--data"]).arg(folder.join(format!("node-{node}")));
            let Ports { native, kafka, admin, .. } = ports;
            command.args([
                format!("--node={node}"),
                format!("--cluster={peers}"),
                format!("--listen={native}"),
                format!("--kafka-listen={kafka}"),
                format!("--admin-listen={admin}"),
                format!("--cores={cores}"),
                format!("--io={}", if io == Backend::Epoll { "epoll" } else { "uring" }),
                format!("--memory={}MiB", 64 * cores),
                "--registry=on".to_owned(),
                // The brokers share a disk and cores with other programs, where short pauses are normal.
                "--replica-stall=off".to_owned(),
            ]);
            let log = folder.join(format!("node-{node}.log"));
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&log).map_err(&failure)?);
            brokers.0.push(Broker { process: command.spawn().map_err(&failure)?, ports, log });
        }
        Ok(brokers)
    }

    /// Waits for all three, because a topic that is created earlier gets fewer replicas. False after a
    /// signal.
    pub fn wait_until_healthy(&mut self, stop: &Stop) -> Result<bool, Failure> {
        let (begin, addresses) = (now(), self.addresses());
        while block_on_timeout(ASKED_EVERY, stop.raised()).is_none() {
            for (node, broker) in (1..).zip(&mut self.0) {
                if !matches!(broker.process.try_wait(), Ok(None)) {
                    let log = fs::read_to_string(&broker.log).unwrap_or_default();
                    let last = log.lines().last().unwrap_or_default();
                    return Err(Failure::said(format!("broker {node} has ended: {last}")));
                }
            }
            if now() - begin > HEALTHY_WITHIN {
                return Err(Failure::said(format!(
                    "the cluster is not healthy after {}",
                    span(HEALTHY_WITHIN)
                )));
            }
            let state = async {
                let client = Client::connect(addresses.clone()).await.ok()?;
                Some(cluster::status(&client.admin()).await.ok()?.state)
            };
            if block_on_timeout(10 * ASKED_EVERY, unless_stopped(stop, state))
                == Some(Ok(Some(State::Healthy)))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The addresses for Ringlog's own clients.
    pub fn addresses(&self) -> Vec<String> {
        self.0.iter().map(|broker| broker.ports.native.to_string()).collect()
    }

    /// The admin port of the first broker.
    pub fn admin(&self) -> SocketAddr {
        self.0[0].ports.admin
    }

    /// Writes a table of the brokers.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(out, "NODE  PROCESS  {:15}  {:15}  ADMIN", "RINGLOG", "KAFKA")?;
        for (node, Broker { process, ports: Ports { native, kafka, admin, .. }, .. }) in (1..).zip(&self.0) {
            writeln!(out, "{node:4}  {:7}  {native:15}  {kafka:15}  {admin}", process.id())?;
        }
        Ok(())
    }
}

impl Drop for Brokers {
    fn drop(&mut self) {
        for broker in &mut self.0 {
            // `kill` fails only if the process has ended already.
            let _ = broker.process.kill().and_then(|()| broker.process.wait());
        }
    }
}

/// All ports stay bound until the last one is chosen, so that they differ.
fn free_ports(mut admin: Option<SocketAddr>) -> Result<Vec<Ports>, Failure> {
    let (usual, any) = ((Ipv4Addr::LOCALHOST, ADMIN_PORT).into(), (Ipv4Addr::LOCALHOST, 0).into());
    let mut bound = Vec::new();
    let mut bind = |address: SocketAddr| {
        let failure = |error| Failure::said(format!("cannot listen on {address}: {error}"));
        let listener = TcpListener::bind(address).map_err(failure)?;
        let address = listener.local_addr().map_err(failure);
        bound.push(listener);
        address
    };
    let ports = |node| {
        let admin = match admin.take() {
            Some(chosen) => bind(chosen)?,
            None if node == 0 => bind(usual).or_else(|_| bind(any))?,
            None => bind(any)?,
        };
        Ok(Ports { admin, native: bind(any)?, kafka: bind(any)?, peer: bind(any)? })
    };
    (0..NODES).map(ports).collect()
}
