//! `ringlog group`: lists, describes, changes and deletes consumer groups and queues, also Kafka's groups.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use ringlog_broker_http::describe::group::{self, Described, Description, PartitionLine, is_queue, reader};
use ringlog_broker_http::describe::position::{self, Place};
use ringlog_client::{Admin, AdminError, ErrorCode, OffsetInfo, block_on};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::misspelled;
use crate::output::{Output, column_width, counted, joined};
use crate::queue::description as queues;
use crate::topic::parse_setting;

/// How long a command waits for the leader of a partition.
const PATIENCE: Duration = Duration::from_secs(10);

/// List, describe, change and delete consumer groups and queues
#[derive(Args)]
#[command(after_help = "\
A group begins with its first member: see `ringlog consume --group` and `--queue`.
Groups of Kafka's clients are here too.

Examples:
  ringlog group list
  ringlog group describe billing
  ringlog group reset-offsets billing --topic orders --to begin
  ringlog group alter mails --set order=key
  ringlog group delete billing")]
pub struct GroupArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// List the groups
    #[command(alias = "ls")]
    #[command(after_help = "\
Example:
  ringlog group list --json")]
    List {
        /// Print JSON: an array of groups
        #[arg(long)]
        json: bool,
    },
    /// Show who reads which partitions, up to where, and how many records are left
    #[command(alias = "show")]
    #[command(after_help = "\
Example:
  ringlog group describe billing --json")]
    Describe {
        /// The group
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Set where a group or a queue goes on; it must have no members or workers
    #[command(after_help = "\
Examples:
  ringlog group reset-offsets billing --topic orders --to begin
  ringlog group reset-offsets billing --topic orders --partition 3 --to 1000
  ringlog group reset-offsets billing --topic orders --to time:2026-01-31T12:00:00Z --dry-run")]
    ResetOffsets {
        /// The group
        name: String,
        /// The topic
        #[arg(long, value_name = "TOPIC")]
        topic: String,
        /// Only this partition, or several, such as 0,3; may be given more than once [default: all]
        #[arg(long, value_name = "P", value_delimiter = ',', value_parser = position::parse_partition)]
        partition: Vec<u32>,
        /// Where to go on
        #[arg(long, value_name = "begin|end|OFFSET|-N|time:TIME", allow_hyphen_values = true, value_parser = position::parse)]
        to: Place,
        /// Only print the new offsets
        #[arg(long)]
        dry_run: bool,
    },
    /// Change settings of a queue, also before its first worker; `describe` shows all
    #[command(after_help = "\
Examples:
  ringlog group alter mails --set errors.deadletterqueue.topic.name=mails.dead
  ringlog group alter mails --set order=key --set share.delivery.count.limit=10
  ringlog group alter mails --unset order")]
    Alter {
        /// The queue
        name: String,
        /// A new value; may be given more than once
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting, required_unless_present = "unset")]
        set: Vec<(String, String)>,
        /// A setting that gets its default again; may be given more than once
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Delete a group and its offsets, or a queue; it must have no members or workers
    #[command(alias = "rm")]
    #[command(after_help = "\
Example:
  ringlog group delete billing")]
    Delete {
        /// The group
        name: String,
    },
}

/// Refuses an empty name, which a script gives when its variable is not set.
pub fn check_name(name: &str) -> Result<(), Failure> {
    if name.is_empty() { Err(Failure::said("the name of the group is empty")) } else { Ok(()) }
}

/// Runs the chosen action.
pub fn run(args: &GroupArgs) -> Result<(), Failure> {
    if let Action::Describe { name, .. }
    | Action::ResetOffsets { name, .. }
    | Action::Alter { name, .. }
    | Action::Delete { name } = &args.action
    {
        check_name(name)?;
    }
    let client = args.broker.connect()?;
    let admin = client.admin();
    match &args.action {
        Action::List { json } => list(&admin, *json),
        Action::Describe { name, json } => describe(&admin, name, *json),
        Action::ResetOffsets { name, topic, partition, to, dry_run } => {
            let offsets = block_on(find_offsets(&admin, topic, partition, *to));
            let offsets = offsets.map_err(|error| misspelled::about(&admin, topic, error))?;
            if let Some(hint) = misspelled::hint_for_group(&admin, name) {
                say!("{} is a new group{hint}", one_line(name));
            }
            let mut output = Output::open()?;
            if !dry_run {
                set_offsets(&admin, name, topic, &offsets)?;
            }
            output.print(|out| {
                writeln!(out, "PARTITION        OFFSET")?;
                offsets.iter().try_for_each(|((_, number), offset)| writeln!(out, "{number:9}  {offset:>12}"))
            })?;
            match dry_run {
                true => say!("nothing was changed"),
                false => say!("{} goes on there", one_line(name)),
            }
            Ok(())
        }
        Action::Alter { name, set, unset } => {
            if let Some((key, _)) = set.iter().find(|(key, _)| unset.contains(key)) {
                return Err(Failure::refused(format!("`{}` is both set and unset", one_line(key))));
            }
            if let Some(hint) = misspelled::hint_for_group(&admin, name) {
                say!("{} is a new queue{hint}", one_line(name));
            }
            let new = set.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
            block_on(admin.alter_queue(name, new.chain(unset.iter().map(|key| (key.clone(), None)))))?;
            say!("changed {}", one_line(name));
            Ok(())
        }
        Action::Delete { name } => {
            match block_on(admin.delete_group(name)) {
                Err(error) if block_on(is_queue(&admin, name, &error))? => {
                    block_on(admin.delete_queue(name))?
                }
                deleted => deleted.map_err(|error| explain(&admin, name, error))?,
            }
            say!("deleted {}", one_line(name));
            Ok(())
        }
    }
}

fn set_offsets(
    admin: &Admin,
    name: &str,
    topic: &str,
    offsets: &BTreeMap<(String, u32), i64>,
) -> Result<(), Failure> {
    let has_queue = || block_on(admin.queue(name)).is_ok_and(|all| !all.is_empty());
    match block_on(admin.set_group_offsets(name, offsets.clone())) {
        Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::GroupInUse && has_queue() => {
            let starts = offsets.iter().map(|((_, partition), offset)| (*partition, *offset));
            Ok(block_on(admin.reset_queue(name, topic, starts))?)
        }
        set => set.map_err(|error| explain(admin, name, error)),
    }
}

/// The failure of a request about a group. It names the members that block the request, or a similar group.
fn explain(admin: &Admin, name: &str, error: AdminError) -> Failure {
    let is = |code| matches!(&error, AdminError::Refused(refusal) if refusal.code == code);
    if is(ErrorCode::UnknownGroup)
        && let Some(hint) = misspelled::hint_for_group(admin, name)
    {
        return Failure::said(format!("{error}{hint}"));
    }
    if !is(ErrorCode::GroupInUse) {
        return Failure::said(error);
    }
    let members = block_on(admin.group(name)).map(|group| group.members).unwrap_or_default();
    let names: BTreeSet<String> = members.iter().map(reader).collect_cold();
    match names.is_empty() {
        true => Failure::said(error),
        false => Failure::said(format!(
            "group {} has members; stop them first: {}",
            one_line(name),
            one_line(&joined(names, ", "))
        )),
    }
}

async fn find_offsets(
    admin: &Admin,
    topic: &str,
    partitions: &[u32],
    to: Place,
) -> Result<BTreeMap<(String, u32), i64>, AdminError> {
    let known = admin.topic(topic).await?;
    let all = known.partitions.iter().map(|info| info.partition);
    let wanted: Vec<u32> = if partitions.is_empty() { all.collect() } else { partitions.to_vec() };
    let mut offsets = BTreeMap::new();
    for (partition, found) in to.find_all(admin, topic, wanted, PATIENCE).await? {
        let offset = found.offset.clamp(found.start_offset, found.high_watermark);
        if offset != found.offset {
            let OffsetInfo { offset: asked, start_offset, high_watermark, .. } = found;
            say!(
                "partition {partition} goes from offset {start_offset} to {high_watermark}, so {asked} becomes {offset}"
            );
        }
        offsets.insert((topic.to_owned(), partition), offset);
    }
    Ok(offsets)
}

fn list(admin: &Admin, json: bool) -> Result<(), Failure> {
    let lines = block_on(group::list(admin))?;
    let mut output = Output::open()?;
    if json {
        return output.write_json(&lines);
    }
    output.write_table(["GROUP", "STATE"], lines.into_iter().map(|line| [line.name, line.state]))
}

fn describe(admin: &Admin, name: &str, json: bool) -> Result<(), Failure> {
    let found =
        block_on(group::describe(admin, name, PATIENCE)).map_err(|error| explain(admin, name, error))?;
    if let Described::Group(found) = &found {
        found.partitions.iter().filter_map(|line| line.error.as_ref()).for_each(|why| say!("ringlog: {why}"));
    }
    let mut output = Output::open()?;
    match &found {
        _ if json => output.write_json(&found),
        Described::Group(found) => output.print(|out| write_description(found, out)),
        Described::Queue(found) => queues::write(found, &mut output),
    }
}

fn write_description(found: &Description, out: &mut impl Write) -> std::io::Result<()> {
    let Description { name, state, assignor, members, partitions } = found;
    let how = if assignor.is_empty() { String::new() } else { format!(", assignor {assignor}") };
    writeln!(out, "{}", one_line(&format!("{name}: {state}, {}{how}", counted(*members, "member"))))?;
    let width = column_width("TOPIC", partitions.iter().map(|line| line.topic.as_str()));
    writeln!(out, "{:width$}  PARTITION     COMMITTED           END           LAG  MEMBER", "TOPIC")?;
    for PartitionLine { topic, partition, committed, end, lag, member, .. } in partitions {
        let [committed, end, lag] =
            [committed, end, lag].map(|number| number.map_or("-".to_owned(), |number| number.to_string()));
        let member = one_line(member.as_deref().unwrap_or("-"));
        writeln!(out, "{topic:width$}  {partition:9}  {committed:>12}  {end:>12}  {lag:>12}  {member}")?;
    }
    Ok(())
}
