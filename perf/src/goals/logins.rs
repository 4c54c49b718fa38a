//! Goal 25: whether nodes and producers are slowed down by many clients that authenticate, and whether all
//! clients of a much larger crowd are served.
//!
//! The clients use TLS and PLAIN, which costs the broker the most: it hashes the password itself.

use std::ffi::OsString;
use std::net::{SocketAddr, TcpListener};
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{Builder, Scope, ScopedJoinHandle, sleep};
use std::time::{Duration, Instant};

use ringlog_credentials::Authority;
use ringlog_protocol::Ack;
use ringlog_reactor::probe;
use rustix::thread::{CpuSet, sched_setaffinity};

use super::acks::one_by_one;
use super::case::{Case, Limit, Row, Sample};
use super::rounds::Verdict;
use super::world::World;
use crate::cpus::{CLIENT_CPU, on_client_cpu};
use crate::failure::Failure;
use crate::process::Server;
use crate::stats::Latencies;
use crate::wire::{Connection, Pipeline, TlsClient, Until};

const PASSWORD: &str = "that of the admin";
const CROWD: usize = 300;
/// A client with a wrong password leaves after this time, so the broker's pause does not slow it down.
const PATIENCE: Duration = Duration::from_millis(300);
const HANDSHAKE_EVERY: Duration = Duration::from_millis(10);
/// A client that reconnects gives up after this time, as Kafka's producers do.
const RETURNS_WITHIN: Duration = Duration::from_secs(120);

/// The first node of a cluster, with TLS on both ports, and the clients for them.
struct Secured {
    broker: Server,
    for_nodes: SocketAddr,
    client: TlsClient,
    node: TlsClient,
}

impl Secured {
    fn start(world: &World) -> Result<Secured, Failure> {
        let (clients, nodes, data) =
            (Authority::new("clients"), Authority::new("nodes"), world.fresh_folder());
        let own = nodes.issue("node", &["127.0.0.1"]);
        let for_nodes = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let flags = format!(
            "--node 1 --cluster {for_nodes} --tls optional --authentication optional --super-users ANONYMOUS"
        );
        let mut arguments = Vec::from_iter(flags.split(' ').map(OsString::from));
        for (flag, contents) in [
            ("--tls-cert", &*clients.issue("broker", &["127.0.0.1"])),
            ("--peer-cert", &own),
            ("--peer-ca", &nodes.pem()),
            ("--admin-password-file", PASSWORD),
        ] {
            let file = data.with_extension(flag);
            std::fs::write(&file, contents)?;
            arguments.extend([flag.into(), file.into_os_string()]);
        }
        Ok(Secured {
            broker: Server::broker_with(&data, world.wait, arguments)?,
            for_nodes,
            client: TlsClient::new(&clients.pem(), None)?,
            node: TlsClient::new(&nodes.pem(), Some(&own))?,
        })
    }

    fn log_in(&self) -> Result<(), Failure> {
        Connection::for_login(self.broker.address, &self.client)?.log_in("admin", PASSWORD)
    }

    /// Tries a wrong password. Each guess is for another user, to avoid the broker's limit for one user.
    fn guess(&self, number: usize) -> Result<(), Failure> {
        let mut connection = Connection::for_login(self.broker.address, &self.client)?;
        connection.begin_login(&format!("user-{number}"), "wrong")?;
        sleep(PATIENCE);
        Ok(())
    }

    fn handshakes_of_nodes(&self, limit: Duration) -> Result<Latencies, Failure> {
        let (mut latencies, begun) = (Latencies::default(), Instant::now());
        while begun.elapsed() < limit {
            let before = Instant::now();
            self.node.connect(self.for_nodes)?;
            latencies.record(before.elapsed());
            sleep(HANDSHAKE_EVERY);
        }
        Ok(latencies)
    }
}

/// Starts a client of the crowd. It shares the CPU of the measuring client, and must not delay that one.
fn in_crowd<'a, T: Send + 'a>(
    scope: &'a Scope<'a, '_>,
    work: impl FnOnce() -> Result<T, Failure> + Send + 'a,
) -> Result<ScopedJoinHandle<'a, Result<T, Failure>>, Failure> {
    Ok(Builder::new().stack_size(256 << 10).spawn_scoped(scope, || {
        let mut one = CpuSet::new();
        one.set(CLIENT_CPU);
        sched_setaffinity(None, &one)?;
        rustix::process::setpriority_process(None, 19)?;
        work()
    })?)
}

fn joined<T>(threads: Vec<ScopedJoinHandle<'_, Result<T, Failure>>>) -> Result<Vec<T>, Failure> {
    threads.into_iter().map(|thread| thread.join().map_err(|_| "a thread panicked")?).collect()
}

/// The passwords of the crowd.
#[derive(Clone, Copy)]
pub enum Passwords {
    Right,
    Wrong,
}

pub struct LoginsCase<'a> {
    world: &'a World,
    passwords: Passwords,
    producer: Pipeline,
    secured: Secured,
}

/// The names of a sample's values: the p99 of the producer, the median handshake of a node, and the rate of
/// authentications.
type Names = [&'static str; 3];
const ALONE: Names = ["p99 without logins, µs", "node's handshake without logins, µs", "no logins a second"];
const RIGHT: Names = ["p99 beside logins, µs", "node's handshake beside logins, µs", "logins a second"];
const WRONG: Names = ["p99 beside guesses, µs", "node's handshake beside guesses, µs", "guesses a second"];

impl<'a> LoginsCase<'a> {
    pub fn start(world: &'a World, passwords: Passwords) -> Result<Self, Failure> {
        let secured = Secured::start(world)?;
        Ok(LoginsCase {
            world,
            passwords,
            producer: one_by_one(&secured.broker, "live", Ack::Disk)?,
            secured,
        })
    }

    fn beside(&mut self, clients: usize, [p99, handshake, logins]: Names) -> Result<Sample, Failure> {
        let LoginsCase { world, passwords, producer, secured } = self;
        let (is_done, count, sample) = (AtomicBool::new(false), AtomicUsize::new(0), world.scale.sample);
        let client = || {
            while !is_done.load(Ordering::Relaxed) {
                let number = count.fetch_add(1, Ordering::Relaxed);
                match passwords {
                    Passwords::Right => secured.log_in()?,
                    Passwords::Wrong => secured.guess(number)?,
                }
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let crowd: Result<_, Failure> = (0..clients).map(|_| in_crowd(scope, client)).collect();
            let measured = on_client_cpu(|| async {
                sleep(sample);
                let (begun, before) = (Instant::now(), count.load(Ordering::Relaxed));
                let mut acks = producer.run(Until::Elapsed(2 * sample))?.latencies;
                let mut handshakes = secured.handshakes_of_nodes(sample)?;
                let rate = (count.load(Ordering::Relaxed) - before) as f64 / begun.elapsed().as_secs_f64();
                let (acks, handshakes) = (acks.percentile_us(99.0), handshakes.percentile_us(50.0));
                Ok(Sample::of([(p99, acks), (handshake, handshakes), (logins, rate)]))
            });
            is_done.store(true, Ordering::Relaxed);
            joined(crowd?).and(measured)
        })
    }
}

impl Case for LoginsCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let [producer, node] = match self.passwords {
            Passwords::Right => [
                "ack disk, p99 beside 300 clients that log in / alone",
                "a node's handshake beside them / alone, median",
            ],
            Passwords::Wrong => [
                "ack disk, p99 beside 300 clients that guess / alone",
                "a node's handshake beside them / alone, median",
            ],
        };
        vec![
            Row { goal: 25, what: producer, limit: Limit::AtMost(1.5), ratio: ratio::<0> },
            Row { goal: 25, what: node, limit: Limit::AtMost(2.0), ratio: ratio::<1> },
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.beside(0, ALONE)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        let names = if matches!(self.passwords, Passwords::Right) { RIGHT } else { WRONG };
        self.beside(CROWD.min(self.world.scale.partitions as usize), names)
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}

fn ratio<const VALUE: usize>(alone: &Sample, beside: &Sample) -> f64 {
    beside.values()[VALUE].1 / alone.values()[VALUE].1
}

/// All clients connect at the same moment. Each tries until it has authenticated, and then disconnects.
pub fn measure_return(world: &World) -> Result<Verdict, Failure> {
    let possible = usize::try_from(probe::raise_nofile()?.soft).unwrap_or(usize::MAX) * 3 / 4;
    let (clients, secured) = ((10 * world.scale.partitions as usize).min(possible), Secured::start(world)?);
    let (gate, repeated) = (RwLock::new(Instant::now()), AtomicUsize::new(0));
    let client = || {
        let begun = *gate.read().map_err(|_| "a thread panicked")?;
        while begun.elapsed() < RETURNS_WITHIN {
            if secured.log_in().is_ok() {
                return Ok(Some(begun.elapsed()));
            }
            repeated.fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_secs(1));
        }
        Ok(None)
    };
    let times = std::thread::scope(|scope| {
        let mut closed = gate.write().map_err(|_| "a thread panicked")?;
        let crowd: Result<_, Failure> = (0..clients).map(|_| in_crowd(scope, client)).collect();
        *closed = Instant::now();
        drop(closed);
        joined(crowd?)
    })?;
    let (last, repeated) = (times.iter().flatten().max().copied().unwrap_or_default(), repeated.into_inner());
    let unserved = times.iter().filter(|time| time.is_none()).count() as f64;
    let note = format!("of {clients}; the last one after {last:.1?}; {repeated} attempts were repeated");
    Ok(Verdict {
        note,
        ..Verdict::at_most(25, "clients that return together and are not served", 0.0, &[unserved])
    })
}
