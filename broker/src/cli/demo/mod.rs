//! `ringlog demo`: starts a broker, sends records through it, and prints what it measured.
//!
//! There are two phases. At full speed the queues are full, so this phase measures throughput, and its
//! latencies would mostly be waiting time. Then records are sent one at a time to an idle broker, which
//! measures latency. In both phases, every received record is compared with the one that was acknowledged.

mod live;
mod source;
mod workspace;

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use ringlog_broker::config::{BrokerConfig, Cores};
use ringlog_broker::doctor;
use ringlog_broker::node::Node;
use ringlog_client::{
    Acked, Client, ConsumeError, ConsumedBatch, Consumer, Delivery, Position, Producer, Record, TrySendError,
    block_on,
};
use ringlog_reactor::units::{grouped, span};
use ringlog_reactor::{Backend, probe, say, signal};

use super::failure::Failure;
use super::output::Output;
use super::version::{INSTALL, IS_QUICK_BUILD};
use source::Source;
use workspace::Workspace;

const TOPIC: &str = "demo";
/// How long records are sent one at a time.
const SINGLES_FOR: Duration = Duration::from_secs(3);
/// An acknowledged record that is not received within this time counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(30);
/// After so many bytes, the demo waits until everything is received, so that it needs no memory for the whole
/// input.
const ROUND_BYTES: usize = 256 << 20;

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
    // receives Ctrl-C, and removes the folder.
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

    let mut reader = Reader::start(consumer, partitions as usize);
    let mut figures = Figures { what: source.name().to_owned(), shards, partitions, ..Figures::default() };
    while figures.add_round(source, &producer, &mut reader)? {}
    if figures.records == 0 {
        return Err(Failure::said(format!("there is nothing to publish: {} are none", source.name())));
    }
    let begin = Instant::now();
    for line in source.again().take_while(|_| begin.elapsed() < SINGLES_FOR) {
        let (ack, delivery) = send_one(&producer, &mut reader, line)?;
        figures.acks.push(ack);
        figures.deliveries.push(delivery);
    }
    Ok(figures)
}

/// Sends one record to an idle broker. Returns how long the ack took, and how long the delivery to the
/// subscriber.
fn send_one(producer: &Producer, reader: &mut Reader, line: Bytes) -> Result<(Duration, Duration), Failure> {
    let begin = Instant::now();
    let acked = send(producer, line.clone())?.wait().map_err(not_acked)?;
    let acked_after = begin.elapsed();
    reader.expect(acked, line);
    Ok((acked_after, reader.receive_all()?.saturating_duration_since(begin)))
}

/// Waits only if the producer's buffer is full. In a quick build, this crate's copy of `block_on` is slow.
fn send(producer: &Producer, line: Bytes) -> Result<Delivery, Failure> {
    match producer.try_send(Record::new(line)) {
        Ok(delivery) => Ok(delivery),
        Err(TrySendError::Full(record)) => block_on(producer.send(record)).map_err(Failure::said),
        Err(TrySendError::Refused(error)) => Err(Failure::said(error)),
    }
}

fn not_acked(error: impl std::fmt::Display) -> Failure {
    Failure::said(format!("a record was not acknowledged: {error}"))
}

/// Compares the records that a separate thread receives with the acknowledged ones.
struct Reader {
    batches: Receiver<(Instant, Result<ConsumedBatch, ConsumeError>)>,
    /// The acknowledged records that are not received yet, by partition, in the order of offsets.
    expected: Vec<VecDeque<(i64, Bytes)>>,
}

impl Reader {
    /// Starts the thread. It ends with the subscription or with the demo.
    fn start(mut consumer: Consumer, partitions: usize) -> Reader {
        let (sender, batches) = channel();
        thread::spawn(move || {
            let mut incoming = consumer.batches();
            while let Some(batch) = block_on(incoming.next()) {
                if sender.send((Instant::now(), batch)).is_err() {
                    break;
                }
            }
        });
        Reader { batches, expected: vec![VecDeque::new(); partitions] }
    }

    fn expect(&mut self, acked: Acked, value: Bytes) {
        self.expected[acked.partition as usize].push_back((acked.offset, value));
    }

    /// Waits for all expected records. Returns when the last one was received.
    fn receive_all(&mut self) -> Result<Instant, Failure> {
        let mut last = Instant::now();
        while self.expected.iter().any(|records| !records.is_empty()) {
            let Ok((at, batch)) = self.batches.recv_timeout(LOST_AFTER) else {
                let missing: usize = self.expected.iter().map(VecDeque::len).sum();
                return Err(Failure::said(format!("{missing} acknowledged records were not received")));
            };
            last = at;
            let batch = batch.map_err(|error| Failure::said(format!("the subscription failed: {error}")))?;
            for record in &batch.records {
                self.check(batch.partition, record.offset, record.value.as_deref())?;
            }
        }
        Ok(last)
    }

    fn check(&mut self, partition: u32, offset: i64, value: Option<&[u8]>) -> Result<(), Failure> {
        match self.expected[partition as usize].pop_front() {
            Some((wanted, sent)) if wanted == offset && value == Some(&sent[..]) => Ok(()),
            Some((wanted, _)) => Err(Failure::said(format!(
                "partition {partition}: received offset {offset} instead of {wanted}, or changed bytes"
            ))),
            None => Err(Failure::said(format!(
                "partition {partition}: received offset {offset}, which was never sent"
            ))),
        }
    }
}

/// The measurements.
#[derive(Default)]
struct Figures {
    /// What was sent.
    what: String,
    shards: u32,
    partitions: u32,
    records: u64,
    bytes: usize,
    /// From the first send to the last ack.
    acked_after: Duration,
    /// From the first send until the last record was received.
    received_after: Duration,
    /// The latencies of the records that were sent one at a time.
    acks: Vec<Duration>,
    deliveries: Vec<Duration>,
}

impl Figures {
    /// Sends a part of the input at full speed. False if nothing is left.
    fn add_round(
        &mut self,
        source: &mut Source,
        producer: &Producer,
        reader: &mut Reader,
    ) -> Result<bool, Failure> {
        let begin = Instant::now();
        let (mut sent, mut bytes) = (Vec::new(), 0);
        while bytes < ROUND_BYTES
            && let Some(line) = source.next_line()?
        {
            bytes += line.len() + size_of::<Bytes>();
            self.bytes += line.len();
            sent.push((send(producer, line.clone())?, line));
        }
        if sent.is_empty() {
            return Ok(false);
        }
        self.records += sent.len() as u64;
        for (delivery, line) in sent {
            reader.expect(delivery.wait().map_err(not_acked)?, line);
        }
        self.acked_after += begin.elapsed();
        self.received_after += reader.receive_all()?.saturating_duration_since(begin);
        Ok(true)
    }

    fn write(mut self, out: &mut impl Write, file_system: &str) -> io::Result<()> {
        let Figures { shards, partitions, records, .. } = self;
        writeln!(out, "\n  broker      {shards} shards, {partitions} partitions, data on {file_system}")?;
        if IS_QUICK_BUILD {
            writeln!(out, "  build       quick, not for production; for that: {INSTALL}")?;
        } else {
            writeln!(out, "  build       release")?;
        }
        writeln!(out, "  verified    every record was received once, in order and unchanged\n")?;
        writeln!(out, "At full speed ({} records: {}):", grouped(records), self.what)?;
        for (what, after) in [("acknowledged at `disk`", self.acked_after), ("received", self.received_after)]
        {
            let seconds = after.as_secs_f64().max(1e-9);
            let (rate, megabytes) = (records as f64 / seconds, self.bytes as f64 / 1e6 / seconds);
            let rate = grouped(rate as u64);
            writeln!(out, "  {what:24} {rate:>9} records/s {megabytes:>8.1} MB/s   in {}", span(after))?;
        }
        writeln!(out, "\nOne at a time ({} records):", grouped(self.acks.len() as u64))?;
        writeln!(out, "  {:24} {:>9} {:>9} {:>9} {:>9}", "", "p50", "p99", "p99.9", "max")?;
        for (what, times) in
            [("ack at `disk`", &mut self.acks), ("publish → subscriber", &mut self.deliveries)]
        {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(values: &[&'static str]) -> Reader {
        let records = (0..).zip(values).map(|(offset, value)| (offset, Bytes::from_static(value.as_bytes())));
        Reader { batches: channel().1, expected: vec![records.collect()] }
    }

    #[test]
    fn records_are_accepted_once_and_in_order() {
        let mut reader = reader(&["a", "b"]);
        assert!(reader.check(0, 0, Some(b"a")).is_ok() && reader.check(0, 1, Some(b"b")).is_ok());
        assert!(reader.receive_all().is_ok());
        assert!(reader.check(0, 2, Some(b"b")).is_err(), "it was never sent");
    }

    #[test]
    fn a_changed_byte_a_skipped_offset_and_a_lost_record_are_errors() {
        assert!(reader(&["a"]).check(0, 0, Some(b"b")).is_err());
        assert!(reader(&["a", "a"]).check(0, 1, Some(b"a")).is_err());
        assert!(reader(&["a"]).receive_all().is_err());
    }
}
