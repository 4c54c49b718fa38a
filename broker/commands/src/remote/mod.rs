//! `ringlog remote` and `ringlog restore`: the object store of a cluster.

mod check;
pub(crate) mod requests;
pub mod restore;
mod status;

use std::time::Duration;

use clap::{Args, Subcommand};
use ringlog_client::{Admin, RemoteRequest, RemoteSpec, block_on};
use ringlog_reactor::say;
use ringlog_reactor::units::{parse_bytes, parse_duration};

use self::requests::{Server, ask_when_silent, say_notes, time};
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;

/// Copy all topics to S3 or a directory, keep them for as long as you like, and make restore points
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog remote set s3://bucket/prefix --region eu-central-1
  ringlog topic create events --set retention.ms=-1 --set local.retention.ms=1d
  ringlog remote status
  ringlog restore --list")]
pub struct RemoteArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Give the cluster an object store, or change its settings
    #[command(after_help = "\
From then on, each topic is copied unless it has remote.storage.enable=false, and there is a restore point every \
minute. The brokers use the store, and not this command: each needs the keys in its --remote-credentials, or the \
same directory. The bucket must have no rule that expires objects.

Examples:
  ringlog remote set s3://bucket/prefix --region eu-central-1
  ringlog remote set s3://bucket/prefix --endpoint https://store.example:9000
  ringlog remote set file:///mnt/archive
  ringlog remote set --keep 7d --copy-rate 100MiB/s")]
    Set(Settings),
    /// Stop the uploads and the restore points, and leave the store as it is
    #[command(after_help = "\
It is refused while the store may have the only copy of a record.

Example:
  ringlog remote unset")]
    Unset,
    /// Show the newest restore point, what is copied, and what does not work
    #[command(after_help = "\
Exit codes: 0: all works, or there is no store; 1: there is a problem.

Examples:
  ringlog remote status
  ringlog remote status --json")]
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Make a restore point now, such as before a risky change
    #[command(after_help = "\
Exit codes: 0: the point is exact; 1: it is not, or there is none.

Example:
  ringlog remote point")]
    Point,
    /// Check that the store has everything that the newest restore point needs
    #[command(after_help = "\
The broker does the work, and changes nothing. Exit codes: 0: nothing is missing or damaged; 1: something is.

Examples:
  ringlog remote check
  ringlog remote check --read")]
    Check {
        /// Also read all records, and compare their checksums
        #[arg(long)]
        read: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args)]
struct Settings {
    /// s3://BUCKET/PREFIX or file:///DIRECTORY; without it, only the other settings change
    url: Option<String>,
    #[command(flatten)]
    server: Server,
    /// The time between two restore points [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    point_every: Option<Duration>,
    /// For how long a restore point is kept, and so a deleted topic [default: 1d]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    keep: Option<Duration>,
    /// The bytes a second of segments that each broker may upload; 0 for no limit [default: 0]
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    copy_rate: Option<u64>,
    /// The bytes a second that each broker may read for consumers; 0 for no limit [default: 0]
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    fetch_rate: Option<u64>,
    /// If this cluster takes the address over from another: do so at once, even if that one still runs
    #[arg(long, visible_alias = "take-over")]
    now: bool,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let text = text.trim().to_lowercase();
    parse_bytes(text.strip_suffix("/s").unwrap_or(&text))
}

/// Runs the chosen action.
pub fn run(args: &RemoteArgs) -> Result<(), Failure> {
    let client = args.broker.connect()?;
    let admin = client.admin();
    match &args.action {
        Action::Set(settings) => set(&admin, settings),
        Action::Unset => {
            block_on(admin.remote(RemoteRequest::Unset))?;
            say!("the cluster has no object store any more; the objects there stay until you delete them");
            Ok(())
        }
        Action::Status { json } => status::show(&admin, *json),
        Action::Point => {
            let made = block_on(admin.remote(RemoteRequest::MakePoint))?;
            let at = made.points.first().map(|point| time(point.time_ms)).unwrap_or_default();
            if let Some(flaw) = made.notes.first() {
                return Err(Failure::said(format!("the restore point of {at} is not exact: {flaw}")));
            }
            say!("made an exact restore point; `ringlog restore --at {at}` takes it");
            Ok(())
        }
        Action::Check { read, json } => check::run(&admin, *read, *json),
    }
}

fn set(admin: &Admin, settings: &Settings) -> Result<(), Failure> {
    let ms = |time: Option<Duration>| time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let spec = RemoteSpec {
        address: settings.server.with(settings.url.as_deref())?,
        point_ms: ms(settings.point_every),
        keep_ms: ms(settings.keep),
        copy_rate: settings.copy_rate,
        fetch_rate: settings.fetch_rate,
        is_urgent: settings.now,
    };
    let reply = ask_when_silent(admin, &RemoteRequest::Set(spec), "this one cannot take its address over")?;
    say!("the object store is set; `ringlog remote status` shows what is copied");
    say_notes(&reply);
    Ok(())
}
