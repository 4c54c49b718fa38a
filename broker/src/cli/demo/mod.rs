//! `ringlog demo`: starts a broker, sends records through it, and prints what it measured.
//! `ringlog_broker_demo` does the measuring.

mod live;
mod source;
mod workspace;

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::config::{BrokerConfig, Cores};
use crate::doctor;
use crate::node::Node;
use clap::Args;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::Output;
use ringlog_broker_demo::{Latencies, Sender, Throughput};
use ringlog_client::{Client, Position, block_on};
use ringlog_reactor::units::{grouped, span};
use ringlog_reactor::{Backend, probe, say, signal};

use super::version::{INSTALL, IS_QUICK_BUILD};
use source::Source;
use workspace::Workspace;

const TOPIC: &str = "demo";

/// Start a broker in a temporary directory, send records through it, and print throughput and latency
///
/// Starts a broker on a free loopback port with one shard per core and creates a topic. Publishes the lines
/// of --file, or of standard input if something comes from there, or text of Ringlog's own repository. A
/// subscriber reads them, and the demo checks that every record arrives unchanged. Removes all files at the
/// end.
///
/// With --live, it keeps a cluster of three brokers running until Ctrl-C, and prints the address of the
/// console. The cluster has the traffic of a small shop: several topics, groups that keep up, a group that
/// is too slow, and a queue with retries and dead letters. It takes about 1 GB of the disk.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog demo
  ringlog demo --live
  ringlog demo --file /var/log/syslog
  ringlog demo --dir /mnt/nvme --records 1000000")]
pub struct DemoArgs {
    /// Publish the lines of this file
    #[arg(long, value_name = "F")]
    file: Option<PathBuf>,
    /// Where to create the temporary directory; the results depend on its disk [default: the system's
    /// temporary directory]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The number of records to publish at full speed, if they are Ringlog's own text
    #[arg(long, value_name = "N", default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// The number of partitions [default: two per shard]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    partitions: Option<u32>,
    /// One shard per core: `all`, a count, or a list
    #[arg(long, value_name = "N|all|LIST", default_value = "all")]
    cores: Cores,
    /// Keep a cluster with live traffic running until Ctrl-C, to look at it in the console
    #[arg(long, conflicts_with_all = ["file", "records", "partitions", "cores"])]
    live: bool,
    /// With --live: the address of the console [default: 127.0.0.1:9644 if it is free, or else a free port]
    #[arg(long, value_name = "IP:PORT", requires = "live")]
    admin_listen: Option<SocketAddr>,
}

/// Runs the demo, and removes its files even after an error.
pub fn run(args: &DemoArgs) -> Result<(), Failure> {
    // Signals must be blocked before any other thread exists. Then only the thread that waits for them
    // receives Ctrl-C, and removes the data directory.
    signal::block_termination().map_err(Failure::cannot("block signals"))?;
    let mut output = Output::open()?;
    let workspace = Workspace::create(args.dir.as_deref())?;
    let io = backend();
    doctor::refuse_if_unfit(workspace.path(), io).map_err(Failure::said)?;
    if args.live {
        return live::run(&workspace, io, args.admin_listen, &mut output);
    }
    workspace.remove_on_signal()?;
    let mut source = Source::open(args.file.as_deref(), args.records)?;
    let listen = SocketAddr::from(([127, 0, 0, 1], 0));
    let cores = args.cores.clone();
    let config =
        BrokerConfig { data_dir: workspace.path().into(), listen, cores, io, ..BrokerConfig::default() };
    let node = Node::start(config).map_err(Failure::said)?;
    let measured = measure(&node, args, &mut source);
    let stopped =
        node.stop().map_err(|error| Failure::said(format!("the broker did not stop cleanly: {error}")));
    let figures = measured?;
    stopped?;
    output.print(|out| figures.write(out, workspace.file_system()))
}

/// The demo keeps no data, so it also runs where a broker would have to be started with `--io epoll`.
fn backend() -> Backend {
    Backend::from_environment().unwrap_or_else(|| {
        if probe::ring().is_good() {
            return Backend::Uring;
        }
        say!(
            "io_uring does not work here (`ringlog doctor` says why); using epoll: {}",
            doctor::COST_OF_EPOLL
        );
        Backend::Epoll
    })
}

fn measure(node: &Node, args: &DemoArgs, source: &mut Source) -> Result<Figures, Failure> {
    let address = node.address().to_string();
    let client = block_on(Client::connect([address.as_str()])).map_err(Failure::said)?;
    let shards = node.summary().shards;
    let partitions = args.partitions.unwrap_or(2 * shards);
    block_on(client.admin().create_topic(TOPIC).partitions(partitions).send())?;
    let consumer = block_on(client.consumer(TOPIC).from(Position::Begin).build()).map_err(Failure::said)?;
    let producer = block_on(client.producer(TOPIC).build()).map_err(Failure::said)?;
    say!("publishing {} to a broker with {shards} shards at {address} …", source.name());

    let mut sender = Sender::new(producer, consumer);
    let throughput = sender.at_full_speed(&mut || source.next_line()).map_err(Failure::Said)?;
    if throughput.records == 0 {
        return Err(Failure::said(format!("there is nothing to publish: {} are none", source.name())));
    }
    let latencies = sender.one_at_a_time(&mut source.again()).map_err(Failure::Said)?;
    Ok(Figures { what: source.name().to_owned(), shards, partitions, throughput, latencies })
}

/// The measurements.
struct Figures {
    /// What was sent.
    what: String,
    shards: u32,
    partitions: u32,
    throughput: Throughput,
    latencies: Latencies,
}

impl Figures {
    fn write(mut self, out: &mut impl Write, file_system: &str) -> io::Result<()> {
        let Figures { shards, partitions, .. } = self;
        let Throughput { records, bytes, acked_after, received_after } = self.throughput;
        writeln!(out, "\n  broker      {shards} shards, {partitions} partitions, data on {file_system}")?;
        if IS_QUICK_BUILD {
            writeln!(out, "  build       quick, not for production; for that: {INSTALL}")?;
        } else {
            writeln!(out, "  build       release")?;
        }
        writeln!(out, "  verified    every record was received once, in order and unchanged\n")?;
        writeln!(out, "At full speed ({} records: {}):", grouped(records), self.what)?;
        for (what, after) in [("acknowledged at `disk`", acked_after), ("received", received_after)] {
            let seconds = after.as_secs_f64().max(1e-9);
            let (rate, megabytes) = (records as f64 / seconds, bytes as f64 / 1e6 / seconds);
            let rate = grouped(rate as u64);
            writeln!(out, "  {what:24} {rate:>9} records/s {megabytes:>8.1} MB/s   in {}", span(after))?;
        }
        writeln!(out, "\nOne at a time ({} records):", grouped(self.latencies.acks.len() as u64))?;
        writeln!(out, "  {:24} {:>9} {:>9} {:>9} {:>9}", "", "p50", "p99", "p99.9", "max")?;
        for (what, times) in [
            ("ack at `disk`", &mut self.latencies.acks),
            ("publish → subscriber", &mut self.latencies.deliveries),
        ] {
            times.sort_unstable();
            let at = |share: f64| span(times[((times.len() - 1) as f64 * share).round() as usize]);
            writeln!(out, "  {what:24} {:>9} {:>9} {:>9} {:>9}", at(0.5), at(0.99), at(0.999), at(1.0))?;
        }
        if file_system == "tmpfs" {
            writeln!(
                out,
                "  Note: the data was in memory (tmpfs), where a sync takes no time. Use --dir to choose a disk."
            )?;
        }
        Ok(())
    }
}
