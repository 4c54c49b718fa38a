//! `ringlog restore`: brings a topic or a whole cluster back from a restore point.

use std::io::Write;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use ringlog_broker_http::describe::position::parse_time;
use ringlog_client::{Admin, RemoteReply, RemoteRequest, RestorePoint, RestoreSpec, StoreAddress, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{say, wall_clock_ms};
use serde_json::json;

use super::check;
use super::requests::{Server, ask_when_silent, say_notes, time};
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::output::Output;
use crate::topic::parse_setting;

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The time of a restore point may be this far ahead of this machine's clock.
const CLOCKS_DIFFER_MS: i64 = 60_000;
/// At most this many faults are shown, because one missing journal is a fault in each of its partitions.
const SHOWN_FAULTS: usize = 5;

/// Bring back a topic or a whole cluster from the object store, with the same offsets
#[derive(Args)]
#[command(after_help = "\
A topic comes back with the offsets of its groups, its queues and its scheduled records. A whole cluster also gets its \
users, ACLs, quotas and schemas; it is restored into brokers with empty data directories, and takes the store over. \
If the command is interrupted, the cluster goes on, and --wait follows it again.

Examples:
  ringlog restore --list
  ringlog restore --topic events                                    # after it was deleted
  ringlog restore --topic events --as events-old --at 2027-03-01T10:00Z
  ringlog restore --from s3://bucket/prefix                         # everything, into a new cluster
  ringlog restore --from s3://bucket/prefix --drill --broker 127.0.0.1:7181   # beside the old one")]
pub struct RestoreArgs {
    /// The store of another cluster: s3://BUCKET/PREFIX or file:///DIRECTORY [default: that of this cluster]
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    #[command(flatten)]
    server: Server,
    /// Restore only this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Give it this name
    #[arg(long = "as", value_name = "NAME", requires = "topic")]
    new_name: Option<String>,
    /// Take the newest point up to this time, such as 2027-03-01T10:00Z, or 15m for so long ago. Without a
    /// zone, it is UTC [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_at, allow_hyphen_values = true)]
    at: Option<i64>,
    /// Also take a point that is not exact: some partitions are older, and transactions may be half there.
    /// And open a topic although old segments of it are missing
    #[arg(long)]
    partial: bool,
    /// A setting that the topics get instead of their old one; may be given more than once
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    set: Vec<(String, String)>,
    /// Restore everything into an empty broker that never writes to the store, and check the objects
    #[arg(long)]
    drill: bool,
    /// Take the store over at once, even from a cluster that still runs. That one has no backup from then on
    #[arg(long, visible_alias = "take-over")]
    now: bool,
    /// List the restore points, and restore nothing
    #[arg(long, conflicts_with_all = ["topic", "at", "drill", "set", "cancel"])]
    list: bool,
    /// With --list: print JSON
    #[arg(long, requires = "list")]
    json: bool,
    /// End the restore that goes on, and delete the topics that it has not finished
    #[arg(long, conflicts_with_all = ["from", "topic", "at", "drill", "set"])]
    cancel: bool,
    /// Show the progress of the restore that goes on, until it ends
    #[arg(long, conflicts_with_all = ["from", "topic", "at", "drill", "set", "list", "cancel"])]
    wait: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

/// Parses the time of `--at`. `now` becomes the latest possible time.
fn parse_at(text: &str) -> Result<i64, String> {
    let text = text.trim().trim_start_matches("time:");
    let found =
        if text.eq_ignore_ascii_case("now") { Some(i64::MAX) } else { parse_time(text, wall_clock_ms()) };
    found.ok_or_else(|| "expected a time such as 2027-03-01T10:00Z, or 15m for so long ago".to_owned())
}

/// Refuses a time in the future: it would select the newest point, which has the mistake that the operator
/// wants to undo.
fn check_past(at_ms: i64) -> Result<i64, Failure> {
    let now_ms = wall_clock_ms();
    if at_ms <= now_ms + CLOCKS_DIFFER_MS {
        return Ok(at_ms);
    }
    Err(Failure::refused(format!(
        "{} is in the future; a time without a zone is UTC, and it is {} now",
        time(at_ms),
        time(now_ms)
    )))
}

/// Lists, restores, waits or cancels.
pub fn run(args: &RestoreArgs) -> Result<(), Failure> {
    let (from, client) = (args.server.with(args.from.as_deref())?, args.broker.connect()?);
    let admin = client.admin();
    if args.list {
        return list(&admin, from, args.json);
    }
    if args.cancel {
        block_on(admin.remote(RemoteRequest::CancelRestore))?;
        say!("the restore is cancelled, and its unfinished topics are deleted");
        return Ok(());
    }
    if args.wait {
        if let Some(brought) = wait(&admin)? {
            say!("restored: {brought}");
        }
        say!("no restore goes on; `ringlog topic list` shows what is there");
        return Ok(());
    }
    let spec = RestoreSpec {
        from,
        topic: args.topic.clone(),
        new_name: args.new_name.clone(),
        at_ms: args.at.filter(|at| *at != i64::MAX).map(check_past).transpose()?,
        takes_partial: args.partial,
        is_drill: args.drill,
        is_urgent: args.now,
        settings: args.set.clone(),
    };
    let begun =
        ask_when_silent(&admin, &RemoteRequest::Restore(spec), "only --drill or --topic are possible")?;
    let at = begun.points.first().map(|point| time(point.time_ms)).unwrap_or_default();
    say!("restoring from the point of {at}");
    say_notes(&begun);
    if let Some(brought) = wait(&admin)? {
        say!("restored: {brought}");
    }
    match args.new_name.as_ref().or(args.topic.as_ref()) {
        Some(name) if block_on(admin.topic(name)).is_err() => {
            return Err(Failure::said("the restore was cancelled"));
        }
        Some(name) => say!("topic {name} is restored; new records get the offsets after that point again"),
        None if args.drill => return end_drill(&admin),
        None if block_on(admin.remote_status())?.is_read_only => {
            return Err(Failure::said("the restore was cancelled"));
        }
        None => say!("the cluster is restored, and uses the store from now on; restart its clients"),
    }
    Ok(())
}

/// Checks the point of `--at`, or else the newest, which the drill may not have restored.
fn end_drill(admin: &Admin) -> Result<(), Failure> {
    let found = check::wait(admin, false)?;
    check::lines(&found, false).iter().for_each(|line| say!("{}", one_line(line)));
    if found.fault_count > 0 {
        return Err(Failure::said("the drill has failed"));
    }
    say!("the drill has worked: this cluster has the restored topics, and writes nothing to the store");
    Ok(())
}

/// Waits until no restore is running. Returns what the last one has brought, and fails if it was cancelled.
fn wait(admin: &Admin) -> Result<Option<String>, Failure> {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} partitions restored").expect("a template");
    let (bar, mut said) = (ProgressBar::new(0).with_style(style), Vec::new());
    loop {
        let RemoteReply { status, points, notes, .. } = block_on(admin.remote(RemoteRequest::Describe)).inspect_err(|_| {
            bar.finish_and_clear();
            say!("the cluster goes on with the restore when its brokers run; `ringlog restore --wait` follows it");
        })?;
        let Some(restore) = status.restore else {
            bar.finish_and_clear();
            return match (points.first(), notes.first()) {
                (Some(_), None) => Err(Failure::said("the restore was cancelled")),
                (_, brought) => Ok(brought.map(|message| one_line(message).into())),
            };
        };
        let most = bar.length().unwrap_or(0).max(restore.partitions.into());
        bar.set_length(most);
        bar.set_position(most - u64::from(restore.partitions));
        for problem in status
            .problems
            .iter()
            .filter(|one| one.contains("restore does not go on") && !said.contains(*one))
        {
            bar.suspend(|| say!("ringlog: waiting: {}", one_line(problem)));
        }
        said = status.problems;
        if !restore.obstacles.is_empty() {
            bar.finish_and_clear();
            restore
                .obstacles
                .iter()
                .take(SHOWN_FAULTS)
                .for_each(|message| say!("fault: {}", one_line(message)));
            if restore.obstacles.len() > SHOWN_FAULTS {
                say!("`ringlog remote status` has further faults");
            }
            return Err(Failure::said(
                "these topics stay closed, and the others go on. Put the objects back, or delete these topics and restore each from an earlier point with --topic and --at; `ringlog restore --cancel` deletes all unfinished ones",
            ));
        }
        sleep(LOOK_EVERY);
    }
}

fn list(admin: &Admin, from: Option<StoreAddress>, json: bool) -> Result<(), Failure> {
    let RemoteReply { points, notes: clusters, .. } =
        block_on(admin.remote(RemoteRequest::ListPoints(from)))?;
    let mut output = Output::open()?;
    // A broker of an earlier release names no cluster.
    let rows = || points.iter().enumerate().map(|(at, point)| (point, clusters.get(at)));
    if json {
        let of = |(point, cluster): (&RestorePoint, Option<&String>)| json!({"time": time(point.time_ms), "time_ms": point.time_ms, "exact": point.is_exact, "cluster": cluster});
        return output.write_json(&Vec::from_iter(rows().map(of)));
    }
    if points.is_empty() {
        return Err(Failure::said("the store has no restore point; check the address, and its prefix"));
    }
    let line = |(point, cluster): (&RestorePoint, Option<&String>)| {
        let kind = if point.is_exact { "exact" } else { "partial" };
        let cluster = cluster.map(|id| format!("  cluster {}", one_line(id))).unwrap_or_default();
        format!("{}  {kind:7}{cluster}", time(point.time_ms))
    };
    output.print(|out| rows().try_for_each(|row| writeln!(out, "{}", line(row).trim_end())))
}
