//! The goals. Each is a ratio to a limit of the machine, measured in the same minutes.

mod acks;
mod against_kafka;
mod bulk;
mod case;
mod compaction;
mod cpu;
mod epoll;
mod full_node;
mod groups;
mod idle;
mod kafka;
mod library;
mod load;
mod logins;
mod many_clients;
mod neighbours;
mod partitions;
mod producers;
mod replicas;
mod rounds;
mod stalls;
mod tls;
mod turns;
mod world;

use std::fs::OpenOptions;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use ringlog_protocol::batch::Compression::{Lz4, Zstd};
use serde::Serialize;

use self::against_kafka::{AgainstKafka, Work};
use self::case::Case;
use self::logins::{LoginsCase, Passwords};
use self::neighbours::NeighbourCase;
use self::rounds::{Outcome, Verdict};
use self::world::{Broker, Scale, World};
use ringlog_reactor::print_line;

use crate::failure::Failure;
use crate::machine::Machine;
use crate::progress::progress;
use crate::wait::Wait;

/// The file for the results of complete runs, relative to the root of the repository.
const RESULTS: &str = "perf/results/goals.jsonl";

#[derive(clap::Args, Clone)]
pub struct Options {
    /// Folder on the disk to measure; a temporary folder is created in it and removed at the end
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// Measure only these goals, 1 to 12 and 16 to 29; 0 is the measurement with 32 producers, without a goal
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = parse_goal)]
    goal: Vec<u32>,
    /// Number of rounds A B B A; each has two pairs [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
    /// A short run of about two minutes: fewer rounds, but the same limits
    #[arg(long)]
    quick: bool,
    /// A run of a few seconds, only to test the program
    #[arg(long, hide = true, conflicts_with = "quick")]
    tiny: bool,
    /// How the broker and the echo server wait: `block`, `spin`, or `spin:50us`
    #[arg(long, default_value = "block", value_name = "POLICY")]
    wait: Wait,
    /// A Kafka on this machine, for goal 20; `scripts/benchmarks/compare goals` starts one
    #[arg(long, value_name = "HOST:PORT", requires = "kafka_pid")]
    kafka: Option<SocketAddr>,
    /// Its process, for its CPU time
    #[arg(long, value_name = "PID", requires = "kafka")]
    kafka_pid: Option<u32>,
    /// Append the results to this file, as a JSON line [default for a complete run: perf/results/goals.jsonl]
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
}

impl Options {
    fn scale(&self) -> Scale {
        let scale = match (self.quick, self.tiny) {
            (true, _) => Scale::QUICK,
            (_, true) => Scale::TINY,
            _ => Scale::FULL,
        };
        Scale { rounds: self.rounds.map_or(scale.rounds, |rounds| rounds as usize), ..scale }
    }

    fn wants(&self, goals: &[u32]) -> bool {
        let lacks_kafka = goals == [20] && self.kafka.is_none() && !self.tiny;
        let lacks_ring = goals == [23] && !ringlog_reactor::probe::ring().is_good();
        !lacks_kafka
            && !lacks_ring
            && (self.goal.is_empty() || goals.iter().any(|goal| self.goal.contains(goal)))
    }

    /// Partial and short runs are written only if the user names a file. They are not part of the project's
    /// history.
    fn results(&self) -> Option<PathBuf> {
        let whole = self.goal.is_empty() && !self.quick && !self.tiny;
        self.results.clone().or_else(|| whole.then(|| RESULTS.into()))
    }
}

/// One line of the results file.
#[derive(Serialize)]
struct Line<'a> {
    at: String,
    version: &'static str,
    machine: &'a Machine,
    wait: String,
    rounds: usize,
    quick: bool,
    outcomes: &'a [Outcome],
    others: &'a [Verdict],
}

type Start = for<'a> fn(&'a World) -> Result<Box<dyn Case + 'a>, Failure>;

/// All measurements, each with its goals, in the order in which they run.
const CASES: &[(&[u32], Start)] = &[
    (&[1, 5], |world| Ok(Box::new(acks::AckCase::start(world)?))),
    (&[2], |world| Ok(Box::new(load::OpenLoopCase::start(world)?))),
    (&[3], |world| Ok(Box::new(load::InFlightCase::start(world)?))),
    (&[4], |world| Ok(Box::new(partitions::PartitionsCase::start(world)?))),
    (&[4], |world| Ok(Box::new(partitions::PartitionsAtRateCase::start(world)?))),
    (&[6], |world| Ok(Box::new(cpu::CpuCase::start(world)?))),
    (&[7], |world| Ok(Box::new(bulk::HotFetchCase::start(world)?))),
    (&[8], |world| Ok(Box::new(bulk::MemoryBulkCase::start(world)?))),
    (&[9], |world| Ok(Box::new(bulk::DiskBulkCase::start(world)?))),
    (&[10], |world| Ok(Box::new(acks::DeliveryCase::start(world)?))),
    (&[12], |world| Ok(Box::new(replicas::ReplicasCase::start(world)?))),
    (&[16], |world| Ok(Box::new(kafka::FramesCase::start(world)?))),
    (&[17], |world| Ok(Box::new(partitions::FullNodeCase::start(world)?))),
    (&[18], |world| Ok(Box::new(compaction::CompactionCase::start(world)?))),
    (&[19], |world| Ok(Box::new(tls::TlsCase::start(world)?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Producers)?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Replay)?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Consumers)?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Compressed(Zstd, false))?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Compressed(Zstd, true))?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Compressed(Lz4, false))?))),
    (&[20], |world| Ok(Box::new(AgainstKafka::start(world, Work::Compressed(Lz4, true))?))),
    (&[21], |world| Ok(Box::new(NeighbourCase::with_reader(world)?))),
    (&[22], |world| Ok(Box::new(NeighbourCase::with_scraper(world)?))),
    (&[23], |world| Ok(Box::new(epoll::EpollCase::start(world)?))),
    (&[24], |world| Ok(Box::new(groups::GroupCase::start(world)?))),
    (&[25], |world| Ok(Box::new(LoginsCase::start(world, Passwords::Right)?))),
    (&[25], |world| Ok(Box::new(LoginsCase::start(world, Passwords::Wrong)?))),
    (&[26], |world| Ok(Box::new(library::SingleCase::start(world)?))),
    (&[27], |world| Ok(Box::new(library::BulkCase::start(world)?))),
    (&[27], |world| Ok(Box::new(library::BatchSizeCase::start(world)?))),
    (&[28], |world| Ok(Box::new(kafka::OtherCoreCase::start(world)?))),
    (&[29], |world| Ok(Box::new(stalls::StallCase::start(world)?))),
    (&[0], |world| Ok(Box::new(producers::ProducersCase::start(world)?))),
];

fn parse_goal(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(goal @ (0..=12 | 16..=29)) => Ok(goal),
        _ => Err("goals are 0 to 12, and 16 to 29".to_owned()),
    }
}

/// Runs the measurements, prints the table, and appends the results.
pub fn run(options: &Options) -> Result<(), Failure> {
    if options.goal.contains(&20) && !options.wants(&[20]) {
        return Err("goal 20 needs a Kafka: run scripts/benchmarks/compare goals --goal 20".into());
    }
    if options.goal.contains(&23) && !options.wants(&[23]) {
        return Err("goal 23 needs io_uring: run `ringlog doctor` to see why it does not work".into());
    }
    let results = options.results();
    if let Some(path) = &results {
        // This is checked first, not after ten minutes of measurements.
        OpenOptions::new().create(true).append(true).open(path).map_err(|error| {
            format!("cannot append to {}: {error}; run from the root of the repository, or name a file with --results", path.display())
        })?;
    }
    let folder = tempfile::tempdir_in(&options.dir)?;
    let machine = Machine::describe(folder.path())?;
    let kafka = options.kafka.zip(options.kafka_pid).map(|(address, pid)| Broker { address, pid });
    let world = World::make(folder.path(), options.wait, options.scale(), kafka)?;
    print_line!("{}", machine.line());
    print_line!(
        "waiting: {}; {} rounds of A B B A, medians of pairwise ratios\n",
        options.wait,
        world.scale.rounds
    );
    let mut outcomes = Vec::new();
    for (goals, start) in CASES.iter().filter(|(goals, _)| options.wants(goals)) {
        let label = goals.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
        let label = if label == "0" { "32 producers".into() } else { format!("goal {label}") };
        progress(&format!("{label}: starting"));
        let mut case = start(&world)?;
        outcomes.push(rounds::measure(case.as_mut(), &world, &label)?);
        drop(case);
        world.clear()?;
    }
    let mut others = Vec::new();
    if options.wants(&[11]) {
        progress("goal 11: measuring an idle broker");
        others = idle::measure(&world)?;
    }
    if options.wants(&[17]) {
        progress("goal 17: restarting a node with many partitions several times");
        others.extend(full_node::measure(&world)?);
    }
    if options.wants(&[21]) {
        progress("goal 21: connecting many clients");
        others.extend(many_clients::measure(&world)?);
    }
    if options.wants(&[25]) {
        progress("goal 25: many clients return together");
        others.push(logins::measure_return(&world)?);
    }
    progress("");
    print(&outcomes, &others);
    if let Some(path) = &results {
        let line = Line {
            at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            version: env!("CARGO_PKG_VERSION"),
            machine: &machine,
            wait: options.wait.to_string(),
            rounds: world.scale.rounds,
            quick: options.quick || options.tiny,
            outcomes: &outcomes,
            others: &others,
        };
        append(path, &line)?;
        print_line!("\nappended to {}", path.display());
    }
    Ok(())
}

fn append(path: &Path, line: &Line<'_>) -> Result<(), Failure> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    Ok(writeln!(file, "{}", serde_json::to_string(line)?)?)
}

fn print(outcomes: &[Outcome], others: &[Verdict]) {
    print_line!("{:<48} {:>12}", "medians", "");
    for (name, value) in outcomes.iter().flat_map(Outcome::medians) {
        print_line!("  {name:<46} {value:>12.1}");
    }
    print_line!("");
    print_line!(
        "{:>4}  {:<60} {:>8} {:>9}  {:<16} {:<16} met",
        "goal",
        "what",
        "limit",
        "measured",
        "95 % interval",
        "A/A"
    );
    for verdict in outcomes.iter().flat_map(|outcome| &outcome.verdicts).chain(others) {
        let goal = if verdict.goal == 0 { String::new() } else { verdict.goal.to_string() };
        let met = match verdict.met {
            Some(true) => "yes",
            Some(false) => "NO",
            None => "",
        };
        print_line!(
            "{:>4}  {:<60} {:>8} {:>9}  {:<16} {:<16} {:<3} {}",
            goal,
            verdict.what,
            verdict.limit,
            ratio(verdict.measured),
            from_to(verdict.interval),
            verdict.noise.map(from_to).unwrap_or_default(),
            met,
            verdict.note
        );
    }
}

/// A ratio as text; `-` if no pair of measurements was valid.
fn ratio(measured: f64) -> String {
    if measured.is_nan() { "-".into() } else { format!("{measured:.3}") }
}

fn from_to((low, high): (f64, f64)) -> String {
    if low.is_nan() { "-".into() } else { format!("{low:.3} to {high:.3}") }
}
