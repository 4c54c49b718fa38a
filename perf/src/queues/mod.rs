//! `perf queues`: the jobs per second of 32 workers, each of which waits until its acknowledgement is
//! durable.
//!
//! In each round, every broker in turn gets a new queue with one partition, which is filled and then drained.

#[cfg(feature = "nats")]
mod nats;
#[cfg(feature = "rabbitmq")]
mod rabbitmq;
mod ringlog;
mod round;
mod share_group;

use std::net::SocketAddr;
use std::path::PathBuf;

use ringlog_loadgen::statistics::median;
use ringlog_reactor::print_line;
use rustix::thread::{CpuSet, sched_setaffinity};

use self::round::Round;
use crate::cpus::CLIENT_CPU;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::process::Server;
use crate::progress::progress;
use crate::wait::Wait;

#[derive(clap::Args)]
pub struct Options {
    /// Folder on the disk to measure; a temporary folder is created in it and removed at the end
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// The jobs of a round
    #[arg(long, default_value_t = 20_000, value_name = "N", value_parser = clap::value_parser!(u32).range(100..))]
    jobs: u32,
    /// The rounds that count; as many before them warm the brokers up
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// A Kafka with `log.flush.interval.messages=1`; `scripts/benchmarks/compare queues` starts all peers
    #[arg(long, value_name = "IP:PORT")]
    kafka: Option<SocketAddr>,
    /// A NATS with `sync_interval: always`
    #[cfg(feature = "nats")]
    #[arg(long, value_name = "IP:PORT")]
    nats: Option<SocketAddr>,
    /// A RabbitMQ
    #[cfg(feature = "rabbitmq")]
    #[arg(long, value_name = "IP:PORT")]
    rabbitmq: Option<SocketAddr>,
}

/// Fills a new queue of a broker, and drains it.
type Run = fn(SocketAddr, &Round) -> Result<(), Failure>;

/// Measures all brokers, and prints the table.
pub fn run(options: &Options) -> Result<(), Failure> {
    let folder = tempfile::tempdir_in(&options.dir)?;
    print_line!("{}", Machine::describe(folder.path())?.line());
    let broker = Server::for_kafka(&folder.path().join("data"), Wait::Block)?;
    // The threads of the clients inherit this CPU affinity.
    let mut one = CpuSet::new();
    one.set(CLIENT_CPU);
    sched_setaffinity(None, &one)?;
    let all: &[(&str, Option<SocketAddr>, Run)] = &[
        ("Ringlog", Some(broker.address), ringlog::run),
        ("Ringlog, share group", broker.kafka_address, share_group::run),
        ("Kafka, share group", options.kafka, share_group::run),
        #[cfg(feature = "nats")]
        ("NATS, work queue", options.nats, nats::run),
        #[cfg(feature = "rabbitmq")]
        ("RabbitMQ, quorum queue", options.rabbitmq, rabbitmq::run),
    ];
    let all = Vec::from_iter(all.iter().filter_map(|(name, address, run)| Some((*name, (*address)?, *run))));
    let mut rates = vec![Vec::new(); all.len()];
    for number in 0..2 * options.rounds {
        for (index, (name, address, run)) in all.iter().enumerate() {
            progress(&format!("round {} of {}: {name}", number + 1, 2 * options.rounds));
            let round = Round::new(format!("jobs-{}-{number}-{index}", std::process::id()), options.jobs);
            run(*address, &round).map_err(|error| format!("{name}: {error}"))?;
            rates[index].extend((number >= options.rounds).then(|| round.rate()));
        }
    }
    progress("");
    print_line!("\n{:<24} {:>10} {:>10} {:>10} {:>14}", "", "jobs/s", "least", "most", "Ringlog / it");
    for ((name, ..), own) in all.iter().zip(&rates) {
        let ratios = Vec::from_iter(rates[0].iter().zip(own).map(|(ours, theirs)| ours / theirs));
        let [least, most] = [f64::min, f64::max].map(|choose| own.iter().copied().fold(own[0], choose));
        print_line!("{name:<24} {:>10.0} {least:>10.0} {most:>10.0} {:>14.2}", median(own), median(&ratios));
    }
    Ok(())
}
