//! The command line: the list of the subcommands, and the exit codes. The subcommands in this folder move
//! records, run a node or read its data directory. The others are in `broker/commands/`.
//!
//! Exit codes: 0: done; 1: failed, or only partly done; 2: invalid command line, or there was nothing to
//! check. Data goes to standard output, and all messages to standard error.

mod check;
mod consume;
mod consume_in_group;
mod decoder;
mod demo;
mod doctor;
mod due_time;
mod format;
#[cfg(test)]
mod fuzz;
mod group_end;
mod input;
mod lines;
mod log;
mod missing;
mod offline;
mod produce;
mod queue;
mod records;
mod resumed;
mod serve;
mod service_files;
mod service_manager;
mod side_file;
mod text_forms;
mod version;

use std::env;
use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::{CommandFactory, Parser, Subcommand};
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::output::{Output, is_coloured};
use ringlog_broker_commands::queue::dead;
use ringlog_broker_commands::{
    access, apply, cluster, group, health, manual, mirror, remote, schema, top, topic,
};
use ringlog_reactor::{command_line, escape, say, stdio};

/// A durable message log: an ack means that the record is on stable storage.
#[derive(Parser)]
#[command(name = "ringlog", version = version::text(), max_term_width = 110, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Demo(demo::DemoArgs),
    Serve(Box<serve::ServeArgs>),
    Topic(topic::TopicArgs),
    Cluster(cluster::ClusterArgs),
    Mirror(mirror::MirrorArgs),
    Remote(remote::RemoteArgs),
    Restore(remote::restore::RestoreArgs),
    Produce(produce::ProduceArgs),
    Consume(Box<consume::ConsumeArgs>),
    Group(group::GroupArgs),
    Queue(dead::QueueArgs),
    Schema(schema::import::SchemaArgs),
    User(access::user::UserArgs),
    Acl(access::acl::AclArgs),
    Quota(access::quota::QuotaArgs),
    Apply(apply::ApplyArgs),
    Top(top::TopArgs),
    Health(health::HealthArgs),
    Doctor(doctor::DoctorArgs),
    Check(check::CheckArgs),
    SideFile(side_file::SideFileArgs),
    Completions(manual::CompletionsArgs),
    Man(manual::ManArgs),
}

/// The definition of all subcommands, for tests that must know each.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Parses the command line and runs the subcommand.
pub fn main() -> ExitCode {
    let words = ringlog_flags::after_subcommand(env::args_os());
    let cli = match command_line::parse_from::<Cli>(with_negative_values(Cli::command()), &words) {
        Ok(cli) => cli,
        Err(error) => {
            return show(&without_tip_for_value(with_suggestion(error, words.into_iter())))
                .unwrap_or_else(Failure::report);
        }
    };
    log::to_stderr(matches!(cli.command, Command::Serve(_)));
    let outcome = match cli.command {
        Command::Demo(args) => demo::run(&args),
        Command::Serve(args) => serve::run(&args),
        Command::Topic(args) => topic::run(&args, offline::delete_topic),
        Command::Cluster(args) => cluster::run(&args, offline::recover),
        Command::Mirror(args) => mirror::run(&args),
        Command::Remote(args) => remote::run(&args),
        Command::Restore(args) => remote::restore::run(&args),
        Command::Produce(args) => produce::run(&args),
        Command::Consume(args) => run_consume(&args),
        Command::Group(args) => group::run(&args),
        Command::Queue(args) => dead::run(&args),
        Command::Schema(args) => schema::import::run(&args),
        Command::User(args) => access::user::run(&args),
        Command::Acl(args) => access::acl::run(&args),
        Command::Quota(args) => access::quota::run(&args),
        Command::Apply(args) => apply::run(&args),
        Command::Doctor(args) => doctor::run(&args),
        Command::Check(args) => check::run(&args),
        Command::SideFile(args) => side_file::run(&args),
        Command::Top(args) => top::run(&args),
        Command::Health(args) => health::run(&args),
        Command::Completions(args) => manual::completions(&args, Cli::command()),
        Command::Man(args) => manual::man(&args, Cli::command()),
    };
    outcome.map_or_else(Failure::report, |()| ExitCode::SUCCESS)
}

fn run_consume(args: &consume::ConsumeArgs) -> Result<(), Failure> {
    args.format.warn_if_constant();
    let outcome = match (&args.group, &args.queue) {
        (Some(name), _) => group::check_name(name).and_then(|()| consume_in_group::run(args, name)),
        (_, Some(name)) => group::check_name(name).and_then(|()| queue::worker::run(args, name)),
        (None, None) => consume::run(args),
    };
    match outcome {
        Err(Failure::Stopped(signal)) if args.signal_as_exit_code => Err(Failure::Told(signal.exit_code())),
        outcome => outcome,
    }
}

/// Takes `-1` for a value and not for an option, so that its parser can name the valid ones.
fn with_negative_values(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| {
        let takes_value = arg.get_action().takes_values() && !arg.is_positional();
        if takes_value { arg.allow_negative_numbers(true) } else { arg }
    });
    command.mut_subcommands(with_negative_values)
}

/// Clap suggests no similar command after `help`. So this takes the error for the same words without `help`.
fn with_suggestion(error: clap::Error, words: impl Iterator<Item = OsString>) -> clap::Error {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return error;
    }
    let without_help = Cli::command().try_get_matches_from(words.filter(|word| word != "help")).err();
    without_help.filter(|other| other.get(ContextKind::SuggestedSubcommand).is_some()).unwrap_or(error)
}

/// For an unknown option, clap advises to pass it as a value, after `--`. That is never what was meant.
fn without_tip_for_value(mut error: clap::Error) -> clap::Error {
    let is_option = error.get(ContextKind::InvalidArg).is_some_and(|word| word.to_string().starts_with("--"));
    if is_option
        && error.get(ContextKind::Suggested).is_some_and(|tips| tips.to_string().contains("as a value"))
    {
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Prints an error about the command line, or the help or version text.
fn show(error: &clap::Error) -> Result<ExitCode, Failure> {
    let text = error.render();
    if error.use_stderr() {
        // The error quotes arguments and variables. With colours on, their escape sequences would reach the
        // terminal too.
        let mut typed = env::args_os().chain(
            env::vars_os()
                .filter(|(name, _)| name.as_encoded_bytes().starts_with(b"RINGLOG_"))
                .map(|(_, value)| value),
        );
        match is_coloured(&io::stderr())
            && !typed.any(|word| word.to_string_lossy().contains(escape::is_special))
        {
            true => stdio::log_line(format!("{}\n", text.ansi().to_string().trim_end()).as_bytes()),
            false => say!("{}", text.to_string().trim_end()),
        }
        return Ok(ExitCode::from(2));
    }
    Output::open()?.print_raw(|out| match is_coloured(&io::stdout()) {
        true => write!(out, "{}", text.ansi()),
        false => write!(out, "{text}"),
    })?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use std::iter;

    use clap::FromArgMatches;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn clients_look_where_a_broker_listens() {
        assert_eq!(ringlog_flags::DEFAULT_BROKER, crate::config::DEFAULT_LISTEN);
    }

    #[test]
    fn help_for_a_misspelled_command_suggests_one() {
        for (line, expected) in [
            ("ringlog help produc", "'produce'"),
            ("ringlog topic help creat", "'create'"),
            ("ringlog help produce xyz", "unrecognized subcommand 'xyz'"),
        ] {
            let error = Cli::command().try_get_matches_from(line.split(' ')).unwrap_err();
            let text = with_suggestion(error, line.split(' ').map(OsString::from)).to_string();
            assert!(text.contains(expected), "{line}: {text}");
        }
    }

    #[test]
    fn flags_of_earlier_versions_are_understood() {
        let lines = include_str!("../../../compat/flags.txt").lines();
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            // A value in quotes is at the end, and is one word.
            let (words, quoted) = line.split_once(" '").unwrap_or((line, ""));
            let quoted = (!quoted.is_empty()).then(|| quoted.trim_end_matches('\''));
            let words = iter::once("ringlog").chain(words.split(' ')).chain(quoted);
            let parsed =
                Cli::command().try_get_matches_from(words).and_then(|found| Cli::from_arg_matches(&found));
            assert_eq!(parsed.err().map(|error| error.to_string()), None, "{line}");
        }
    }

    #[test]
    fn the_lines_of_examples_fit_into_a_usual_terminal() {
        fn check(command: &clap::Command) {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            // Clap breaks longer lines. Paragraphs have no line breaks of their own.
            let long = help.lines().find(|line| line.starts_with(' ') && line.chars().count() > 100);
            assert_eq!(long, None, "`{}`", command.get_name());
            command.get_subcommands().for_each(check);
        }
        check(&Cli::command());
    }

    #[test]
    fn every_subcommand_shows_an_example() {
        for subcommand in Cli::command().get_subcommands() {
            let help = subcommand.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains("Example"), "`ringlog {}` has no example", subcommand.get_name());
        }
    }
}
