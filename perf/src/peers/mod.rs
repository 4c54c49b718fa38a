//! Compares Ringlog with other brokers. The load generator drives each of them through its own client. They
//! run in turn, so that changes of the machine's speed affect all of them. Brokers run on the first CPU, and
//! all clients on the second.
//!
//! Only results of the same ack class are compared. `scripts/benchmarks/` starts the other brokers, or the
//! user does, and gives their addresses. Ringlog is started here, with a new data directory. Aeron Archive is
//! started for each run, and has a client of its own.

mod aeron;
mod case;
pub mod charts;
mod class;
mod contender;
mod goals;
#[cfg(feature = "iggy")]
mod iggy;
#[cfg(feature = "kafka")]
mod kafka;
mod measured;
#[cfg(feature = "nats")]
mod nats;
mod plot;
mod polled;
mod results;
mod setup;
mod table;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use crate::cpus::on_client_cpu;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::process::Server;
use crate::wait::Wait;
use case::Case;
pub use class::Class;
use contender::{BY_KAFKA, Contender, IGGY, KAFKA, NATS, is_peer};
use measured::{Comparison, Runs};
use results::Results;
use setup::Setup;
use table::Table;

/// Kafka runs for this long before it is measured, because its JVM compiles the code that it uses.
const JVM_WARM_UP_SECONDS: u64 = 30;

#[derive(Args, Debug)]
pub struct Options {
    /// Address of a Kafka broker; it can have both ack classes
    #[arg(long, value_name = "HOST:PORT")]
    kafka: Option<String>,
    /// Address of a NATS server with JetStream and the default sync_interval
    #[arg(long, value_name = "HOST:PORT")]
    nats_memory: Option<String>,
    /// Address of a NATS server with sync_interval: always
    #[arg(long, value_name = "HOST:PORT")]
    nats_flushed: Option<String>,
    /// Address of an Iggy server with default settings (user and password from IGGY_USERNAME and
    /// IGGY_PASSWORD)
    #[arg(long, value_name = "HOST:PORT")]
    iggy_memory: Option<String>,
    /// Address of an Iggy server with enforce_fsync=true and messages_required_to_save=1
    #[arg(long, value_name = "HOST:PORT")]
    iggy_flushed: Option<String>,
    /// The script that runs Aeron Archive and its client: scripts/benchmarks/aeron
    #[arg(long, value_name = "SCRIPT")]
    aeron: Option<PathBuf>,
    /// Replicas of each partition; with 3, Ringlog has three brokers, and a Kafka cluster must have three too
    #[arg(long, default_value_t = 1, value_parser = parse_replicas)]
    #[arg(conflicts_with_all = ["nats_memory", "nats_flushed", "iggy_memory", "iggy_flushed", "aeron"])]
    replicas: u32,
    /// The ack classes to compare
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Class::Memory, Class::Flushed])]
    class: Vec<Class>,
    /// The cases to measure
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Case::ALL)]
    case: Vec<Case>,
    /// Number of rounds; each runs all brokers forwards and backwards: A B C, C B A
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Measured seconds of each run, after a warm-up of one second
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Records per second of the cases `rate` and `subscriber`; by default half of the lowest rate with 8
    /// producers
    #[arg(long)]
    rate: Option<f64>,
    /// Records per second of the case `loads`, rising; a broker stops at the first rate that it misses
    #[arg(long, value_delimiter = ',', default_value = "1000,2000,5000,10000,20000,50000,100000")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    loads: Vec<u32>,
    /// Where to create the data folders of Ringlog and Aeron: use the disk of the other brokers
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// How Ringlog's broker waits
    #[arg(long, default_value = "block")]
    wait: Wait,
    /// Append the results to this file, as JSON lines
    #[arg(long, default_value = results::FILE)]
    results: PathBuf,
}

impl Options {
    /// The brokers with this ack class. Ringlog comes first, with its own clients and with Kafka's.
    fn contenders(
        &self,
        class: Class,
        ringlog: &str,
        polling: Option<SocketAddr>,
        by_kafka: Option<SocketAddr>,
    ) -> Result<Vec<Contender>, Failure> {
        let (nats, iggy) = match class {
            Class::Memory => (&self.nats_memory, &self.iggy_memory),
            Class::Flushed => (&self.nats_flushed, &self.iggy_flushed),
        };
        let setup = |address: &str| Setup {
            address: address.to_string(),
            replicas: self.replicas,
            class: class.ack_class(),
            large_batches: false,
        };
        let mut contenders = Contender::of_ringlog(&setup(ringlog));
        contenders.extend(polling.map(|address| Contender::of_polling(setup(&address.to_string()))));
        if let Some(address) = by_kafka.filter(|_| self.kafka.is_some()) {
            contenders.push(Contender::of_peer(BY_KAFKA, setup(&address.to_string()))?);
        }
        let peers = [(KAFKA, &self.kafka), (NATS, nats), (IGGY, iggy)];
        for (name, address) in peers.into_iter().filter_map(|(name, address)| Some((name, address.as_ref()?)))
        {
            contenders.push(Contender::of_peer(name, setup(address))?);
        }
        contenders.extend(self.aeron.iter().flat_map(|script| Contender::of_aeron(script, &self.dir, class)));
        Ok(contenders)
    }

    /// The rates at which a case runs. A closed loop runs once, without a rate.
    fn rates(&self, case: Case, half_load: Option<f64>) -> Vec<Option<f64>> {
        match case {
            Case::Loads => self.loads.iter().map(|load| Some(f64::from(*load))).collect(),
            Case::Rate | Case::Subscriber => vec![half_load],
            _ => vec![None],
        }
    }
}

/// Runs all measurements that the options ask for.
pub fn run(options: &Options) -> Result<(), Failure> {
    let folder = tempfile::tempdir_in(&options.dir)?;
    let servers = match options.replicas {
        1 => vec![Server::for_kafka(folder.path(), options.wait)?],
        _ => Server::cluster(folder.path(), options.wait)?,
    };
    let address = servers.iter().map(|server| server.address.to_string()).collect::<Vec<_>>().join(",");
    let polling_folder = tempfile::tempdir_in(&options.dir)?;
    let polls = options.replicas == 1 && options.case.contains(&Case::One);
    let polling = polls.then(|| Server::for_kafka(polling_folder.path(), polled::WAIT)).transpose()?;
    let polling_address = polling.as_ref().map(|server| server.address);

    let machine = Machine::describe(folder.path())?;
    let mut table = Table::new(&machine);
    let results = Results::new(machine, &options.results);
    let mut comparisons = Vec::new();
    for &class in &options.class {
        let contenders = options.contenders(class, &address, polling_address, servers[0].kafka_address)?;
        table.begin(class, contenders.iter().any(|contender| is_peer(contender.name())));
        if let Some(kafka) = contenders.iter().find(|contender| contender.name() == KAFKA) {
            let plan = Case::Eight.plan(JVM_WARM_UP_SECONDS, None)?;
            on_client_cpu(|| kafka.run(Case::Eight, plan))?;
        }
        let mut half_load = options.rate;
        for &case in &options.case {
            let mut running: Vec<&Contender> = contenders.iter().filter(|one| one.has(case)).collect();
            for rate in options.rates(case, half_load) {
                let all = on_client_cpu(|| measure(options, case, rate, &running))?;
                let comparison = Comparison { class, case, rate, all };
                if case == Case::Eight && half_load.is_none() {
                    half_load = comparison.lowest_rate().map(|lowest| (lowest / 2.0).floor());
                }
                table.add(&comparison);
                results.append(&comparison)?;
                running.retain(|one| comparison.of(one.name()).is_some_and(|runs| runs.kept_up(rate)));
                comparisons.push(comparison);
                if running.is_empty() {
                    break;
                }
            }
        }
    }
    if options.replicas == 1 {
        goals::print(&comparisons);
    }
    Ok(())
}

/// Runs a case with these brokers, forwards and backwards. Returns the runs of each broker.
async fn measure(
    options: &Options,
    case: Case,
    rate: Option<f64>,
    contenders: &[&Contender],
) -> Result<Vec<Runs>, Failure> {
    let mut all: Vec<Runs> =
        contenders.iter().map(|contender| Runs { name: contender.name(), runs: Vec::new() }).collect();
    for _ in 0..options.rounds {
        let there = 0..contenders.len();
        for index in there.clone().chain(there.rev()) {
            let plan = case.plan(options.seconds, rate)?;
            let measured = contenders[index].run(case, plan).await;
            let measured = measured.map_err(|error| format!("{}: {error}", contenders[index].name()))?;
            all[index].runs.push(measured);
        }
    }
    Ok(all)
}

/// Parses `--replicas`: 1 for a single broker, or as many replicas as the cluster has brokers.
fn parse_replicas(text: &str) -> Result<u32, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        _ => Err("1 or 3".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    fn options(arguments: &[&str]) -> Options {
        let line: Line = clap::Parser::parse_from(["peers"].iter().chain(arguments));
        line.options
    }

    #[test]
    fn a_peer_takes_part_in_the_class_of_its_address_only() {
        let options = options(&["--nats-flushed", "127.0.0.1:4222"]);
        let alone = options
            .contenders(Class::Memory, "127.0.0.1:7171", None, None)
            .expect("no peer in this class")
            .len();
        match options.contenders(Class::Flushed, "127.0.0.1:7171", None, None) {
            Ok(contenders) => assert_eq!(contenders.len(), alone + 1),
            Err(error) => assert!(error.to_string().contains("--features nats"), "{error}"),
        }
    }
}
