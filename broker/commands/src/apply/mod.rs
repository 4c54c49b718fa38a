//! `ringlog apply`: makes topics, ACLs and quotas equal to a file.
//!
//! Invariant: the first change is sent after the whole file has passed all checks, also those of the broker,
//! and a deletion is sent only for a kind that `--delete` names. Tested by
//! `a_file_with_a_mistake_changes_nothing` and `what_the_broker_refuses_stops_a_dry_run_and_all_changes`.

mod change;
mod diff;
mod export;
mod file;
#[cfg(test)]
mod fuzz;
mod present;
mod validate;
mod values;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use ringlog_client::access::Name;
use ringlog_client::{Admin, AdminError};
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::stdio::Stdin;
use ringlog_reactor::{say, small_file};
use serde_json::json;

use crate::access::user::warn_of_unknown;
use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::output::{Output, counted, joined};
use change::Change;
use diff::Diff;
use file::{Kind, Mistake, Wanted};
use validate::{Validation, validate};

/// Make topics, their settings, ACLs and quotas equal to a file
#[derive(Args)]
#[command(group = ArgGroup::new("without_question"), after_help = "\
The command checks the whole file, prints the differences, and asks before it changes anything. A setting \
that a topic of the file does not name gets its default. Nothing is deleted without --delete.

Examples:
  ringlog apply --export > cluster.toml
  ringlog apply cluster.toml
  ringlog apply cluster.toml --dry-run
  ringlog apply cluster.toml --yes --delete acls,quotas

The file is TOML, with the words of `ringlog topic`, `ringlog acl` and `ringlog quota`:
  [[topic]]
  name = \"orders\"
  partitions = 8
  settings.retention.ms = \"30d\"

  [[acl]]
  who = \"alice\"
  operations = [\"read\", \"write\"]
  topic = \"orders\"

  [[quota]]
  who = \"alice\"
  produce = \"10MiB\"

docs/apply.md has all keys.")]
pub struct ApplyArgs {
    /// The file; `-` is standard input
    #[arg(required_unless_present = "export")]
    file: Option<PathBuf>,
    /// Make the changes without a question
    #[arg(long, short, group = "without_question")]
    yes: bool,
    /// Only print the differences; exit code 0: there are none, 1: there are some, 2: an error
    #[arg(long, group = "without_question")]
    dry_run: bool,
    /// Delete what is not in the file, of these kinds; separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    delete: Vec<Kind>,
    /// Print the differences and their outcomes as JSON; needs --yes or --dry-run
    #[arg(long, requires = "without_question")]
    json: bool,
    /// Print what the cluster has now, as such a file
    #[arg(long, conflicts_with_all = ["file", "yes", "dry_run", "delete", "json"])]
    export: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

/// The text of a file, and its name for messages.
struct Source {
    name: String,
    text: String,
    /// The position of the end of each line.
    ends: Vec<usize>,
}

impl Source {
    fn read(path: &Path) -> Result<Source, Failure> {
        let limit = small_file::SETTINGS_BYTES;
        let (name, bytes) = match path == Path::new("-") {
            true => {
                ("standard input".into(), Stdin::open().and_then(|all| small_file::read_from(all, limit)))
            }
            false => (one_line(&path.to_string_lossy()).into_owned(), small_file::read(path, limit)),
        };
        let not_text = |_| io::Error::other("it is not UTF-8; if it is UTF-16, save it again as UTF-8");
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).map_err(not_text));
        let text = text.map_err(|error| Failure::refused(format!("cannot read {name}: {error}")))?;
        let ends = text.match_indices('\n').map(|(at, _)| at).collect();
        Ok(Source { name, text, ends })
    }

    /// The refusal for these mistakes, with the line of each.
    fn refusal(&self, mut mistakes: Vec<Mistake>) -> Failure {
        mistakes.sort_cold_by_key(|mistake| mistake.at);
        refusal_with(Vec::from_iter(mistakes.iter().map(|Mistake { at, why }| self.line(*at, why))))
    }

    /// A message about this position of the file.
    fn line(&self, at: usize, why: &str) -> String {
        format!("{}, line {}: {}", self.name, self.ends.partition_point(|end| *end < at) + 1, one_line(why))
    }

    /// The message for a change that the broker has refused.
    fn refused(&self, wanted: &Wanted, change: &Change, why: &str) -> String {
        let message = format!("cannot {} {}: {why}", change.action(), change.subject());
        match change {
            Change::CreateTopic { name, .. }
            | Change::AlterTopic { name, .. }
            | Change::AddPartitions { name, .. } => {
                self.line(wanted.topics[name].place_of_error(why), &message)
            }
            Change::AddAcl(_) | Change::RemoveAcl(_) => format!("cannot change the ACLs: {}", one_line(why)),
            _ => one_line(&message).into_owned(),
        }
    }
}

fn refusal_with(mut lines: Vec<String>) -> Failure {
    lines.dedup();
    Failure::refused(format!("{}\nnothing was changed", lines.join("\nringlog: ")))
}

/// Runs the command.
pub fn run(args: &ApplyArgs) -> Result<(), Failure> {
    let Some(path) = &args.file else { return print_export(args) };
    match apply(args, path) {
        // Exit code 1 of a dry run means differences, and nothing else.
        Err(Failure::Said(why)) if args.dry_run => Err(Failure::Refused(why)),
        outcome => outcome,
    }
}

fn apply(args: &ApplyArgs, path: &Path) -> Result<(), Failure> {
    let source = Source::read(path)?;
    let wanted = file::parse(&source.text).map_err(|mistake| source.refusal(vec![mistake]))?;
    check_not_empty(&wanted, &args.delete, &source.name)?;
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let diff = compare(&admin, &source, &wanted, args)?;
    if !args.json {
        even_if_closed(output.print(|out| write_diff(&diff, out)))?;
    }
    diff.warnings.iter().for_each(|warning| say!("ringlog: warning: {warning}"));
    warn_of_unknown(&admin, new_users(&diff.changes));
    let is_to_change = !args.dry_run && !diff.changes.is_empty();
    if is_to_change && !args.yes {
        ask(path)?;
        // The user may take long to confirm, and confirms only the diff that was shown.
        if compare(&admin, &source, &wanted, args)?.changes != diff.changes {
            return Err(Failure::refused("the cluster has changed since the diff; run the command again"));
        }
    }
    let outcomes =
        if is_to_change { change::make_all(&admin, &diff.changes, diff.is_cluster) } else { Vec::new() };
    let reported = if is_to_change { report(&diff.changes, &outcomes) } else { Ok(()) };
    if args.json {
        even_if_closed(output.write_json(&as_json(&diff, &outcomes)))?;
    }
    if args.dry_run && !diff.changes.is_empty() { Err(Failure::Told(1)) } else { reported }
}

/// A failed step of a pipeline leaves an empty file, and a file for ACLs alone has no topics.
fn check_not_empty(wanted: &Wanted, delete: &[Kind], name: &str) -> Result<(), Failure> {
    let why = if !delete.is_empty() && wanted.is_empty() {
        "is empty, so --delete would delete everything"
    } else if delete.contains(&Kind::Topics) && wanted.topics.is_empty() {
        "has no topic, so --delete topics would delete all of them"
    } else {
        return Ok(());
    };
    Err(Failure::refused(format!("{name} {why}; nothing was changed")))
}

fn compare(admin: &Admin, source: &Source, wanted: &Wanted, args: &ApplyArgs) -> Result<Diff, Failure> {
    let delete = &args.delete;
    let present = present::read(admin)?;
    let is_needed = |kind: &&Kind| match kind {
        _ if delete.contains(*kind) => true,
        Kind::Topics => false,
        Kind::Acls => !wanted.acls.is_empty(),
        Kind::Quotas => !wanted.quotas.is_empty(),
    };
    if let Some(kind) = present.hidden.iter().find(is_needed) {
        return Err(Failure::refused(format!("{}; nothing was changed", kind.why_hidden())));
    }
    present::check_visible(admin, wanted, &present)?;
    let mut diff = diff::compare(wanted, &present, delete).map_err(|mistakes| source.refusal(mistakes))?;
    let Validation { refusals, warnings } = validate(admin, &diff.changes, args.dry_run)?;
    if !refusals.is_empty() {
        let lines = refusals.iter().map(|(change, why)| source.refused(wanted, change, why));
        return Err(refusal_with(lines.collect()));
    }
    diff.warnings.extend(warnings);
    let unlisted = |kind: &Kind| format!("{}; the diff leaves those out", kind.why_hidden());
    diff.warnings.extend(present.hidden.iter().map(unlisted));
    Ok(diff)
}

/// A reader such as `head` must not turn missing changes, or differences, into exit code 0.
fn even_if_closed(printed: Result<(), Failure>) -> Result<(), Failure> {
    if matches!(printed, Err(Failure::OutputClosed)) { Ok(()) } else { printed }
}

fn write_diff(diff: &Diff, out: &mut impl Write) -> io::Result<()> {
    diff.changes.iter().try_for_each(|change| writeln!(out, "{change}"))?;
    diff.kept.iter().try_for_each(|kept| writeln!(out, "? {} is not in the file", kept.subject()))?;
    let count = |action| diff.changes.iter().filter(|change| change.action() == action).count();
    let counts = ["create", "change", "delete"].map(|action| format!("{} to {action}", count(action)));
    let summary = if diff.changes.is_empty() { "no changes".to_owned() } else { joined(counts, ", ") };
    match diff.kept.len() {
        0 => writeln!(out, "{summary}"),
        kept => writeln!(out, "{summary}; {kept} not in the file, and kept without --delete"),
    }
}

/// The users that get an ACL or a quota.
fn new_users(changes: &[Change]) -> BTreeSet<&str> {
    let users = changes.iter().filter_map(|change| match change {
        Change::AddAcl(rule) => rule.principal.strip_prefix("User:"),
        Change::SetQuota { key: (clients, _), .. } => match &clients.user {
            Name::Is(user) => Some(user.as_str()),
            Name::Default | Name::Any => None,
        },
        _ => None,
    });
    users.collect_cold()
}

fn ask(path: &Path) -> Result<(), Failure> {
    if path == Path::new("-") || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Err(Failure::refused("nothing was changed: there is no terminal to ask on; add --yes"));
    }
    say!("Make these changes? Type yes or no.");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Failure::cannot("read the answer"))?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::refused("nothing was changed")),
    }
}

/// Prints what was done. After a failure, it names each change.
fn report(changes: &[Change], outcomes: &[Result<(), AdminError>]) -> Result<(), Failure> {
    let done = outcomes.iter().filter(|outcome| outcome.is_ok()).count();
    if done == changes.len() {
        say!("made {}", counted(done, "change"));
        return Ok(());
    }
    for (index, change) in changes.iter().enumerate() {
        let what = format!("{} {}", change.action(), change.subject());
        match outcomes.get(index) {
            Some(Ok(())) => say!("done: {what}"),
            Some(Err(error)) => say!("failed: {what}: {}", one_line(&error.to_string())),
            None => say!("not tried: {what}"),
        }
    }
    let cause = outcomes.iter().find_map(|outcome| outcome.as_ref().err()).map(ToString::to_string);
    Err(Failure::said(format!(
        "made {done} of {}: {}; another run makes the rest",
        counted(changes.len(), "change"),
        one_line(&cause.unwrap_or_default())
    )))
}

fn as_json(diff: &Diff, outcomes: &[Result<(), AdminError>]) -> serde_json::Value {
    let changes = diff.changes.iter().enumerate().map(|(index, change)| {
        let (mut object, outcome) = (change.json(), outcomes.get(index));
        object["done"] = outcome.is_some_and(Result::is_ok).into();
        object["error"] = outcome.and_then(|outcome| outcome.as_ref().err()).map(ToString::to_string).into();
        object
    });
    let kept: Vec<_> = diff.kept.iter().map(Change::json).collect();
    json!({"changes": Vec::from_iter(changes), "skipped": kept, "warnings": diff.warnings})
}

fn print_export(args: &ApplyArgs) -> Result<(), Failure> {
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let present = present::read(&admin)?;
    let text = export::text(&present);
    let mut gaps: Vec<_> = present.hidden.iter().map(|kind| kind.why_hidden()).collect();
    // Kafka's tools can store what the file cannot express, such as a quota of a user with the name `*`.
    let again = file::parse(&text).ok().and_then(|wanted| diff::compare(&wanted, &present, &[]).ok());
    if again.is_none_or(|diff| !diff.changes.is_empty() || !diff.kept.is_empty()) {
        gaps.push("the file cannot state some values; `ringlog apply --dry-run` shows them");
    }
    let head: String = gaps.iter().map(|gap| format!("# Incomplete: {gap}\n")).collect();
    output.print_raw(|out| write!(out, "{head}{text}"))?;
    match gaps.is_empty() {
        true => Ok(()),
        false => Err(Failure::said(format!("the export is incomplete: {}", gaps.join("; ")))),
    }
}
