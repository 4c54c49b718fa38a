//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Measures the limits of a machine, and Ringlog as ratios to them.
//!
//! The broker is the binary `ringlog`: the one that the variable `RINGLOG` names, or the one beside this
//! program. `cargo run` builds it too.
//!
//! Broker and reference run on one core, the measuring client on another. They are measured in turn, and a
//! goal is judged by the median of the pairs' ratios. On a shared machine, absolute times cannot be compared.
#![forbid(unsafe_code)]

mod cpus;
mod failure;
mod goals;
mod limits;
mod machine;
mod peers;
mod process;
mod progress;
mod queues;
mod stats;
mod wait;
mod wire;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use ringlog_reactor::{say, stdio};

use crate::limits::echo::EchoSize;
use crate::wait::Wait;

/// Compares Ringlog with the limits of this machine.
#[derive(Parser)]
#[command(
    version,
    after_help = "\
Examples:
  cargo run --release -p ringlog-perf -- limits --dir /var/tmp
  cargo run --release -p ringlog-perf -- goals                          the whole table, about ten minutes
  cargo run --release -p ringlog-perf -- goals --quick --goal 3,4       a short run of two goals
  cargo run --release -p ringlog-perf -- goals --wait spin --dir /var/tmp
  cargo run --release -p ringlog-perf --features kafka,nats -- peers --kafka 127.0.0.1:9092 --nats-memory 127.0.0.1:4222"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measure the limits of this machine: echo, synced writes, sequential writes, loopback
    Limits(limits::Options),
    /// Measure the goals, each as a ratio to a limit measured in the same minutes
    Goals(goals::Options),
    /// Compare Ringlog with Kafka, NATS, Aeron Archive and Iggy, each with its own client
    Peers(Box<peers::Options>),
    /// Compare the queues of Ringlog, Kafka, NATS and RabbitMQ: 32 workers with durable acknowledgements
    Queues(queues::Options),
    /// Draw latency by percentile and latency by load from the results of `peers`, as SVG files
    Charts(peers::charts::Options),
    /// Run a server that writes each request, while its followers do the same
    #[command(hide = true)]
    Chain {
        /// The file to write
        file: PathBuf,
        /// The followers
        followers: Vec<SocketAddr>,
        /// Its waiting policy
        #[arg(long, default_value = "block")]
        wait: Wait,
    },
    /// Run the echo server
    #[command(hide = true)]
    Echo {
        /// Bytes of a request
        request: usize,
        /// Bytes of a reply
        reply: usize,
        /// Its waiting policy
        #[arg(long, default_value = "block")]
        wait: Wait,
    },
}

fn main() -> ExitCode {
    let done = match Arguments::parse().command {
        Command::Limits(options) => limits::run(&options),
        Command::Goals(options) => process::binary().and_then(|_| goals::run(&options)),
        Command::Echo { request, reply, wait } => limits::echo::serve(EchoSize { request, reply }, wait),
        Command::Chain { file, followers, wait } => limits::chain::serve(file, followers, wait),
        Command::Peers(options) => process::binary().and_then(|_| peers::run(&options)),
        Command::Queues(options) => process::binary().and_then(|_| queues::run(&options)),
        Command::Charts(options) => peers::charts::run(&options),
    };
    let printed = stdio::output_failure()
        .map_or(Ok(()), |error| Err(format!("cannot write to standard output: {error}").into()));
    match done.and(printed) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
