//! Parses the command line of a program whose options can also come from environment variables.

use std::env;
use std::ffi::{OsStr, OsString};

use clap::builder::Resettable;
use clap::{Command, FromArgMatches};

/// Parses the arguments of this process. An empty environment variable counts as unset, because scripts and
/// service files often cannot remove one.
///
/// # Errors
/// The command line is invalid, or it asks for the help or the version.
pub fn parse<T: FromArgMatches>(command: Command) -> Result<T, clap::Error> {
    parse_from(command, &Vec::from_iter(env::args_os()))
}

/// Parses these arguments as [`parse`] does.
///
/// # Errors
/// The command line is invalid, or it asks for the help or the version.
pub fn parse_from<T: FromArgMatches>(command: Command, words: &[OsString]) -> Result<T, clap::Error> {
    let mut command = without_empty_variables(command);
    let matches = command.try_get_matches_from_mut(words)?;
    T::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn without_empty_variables(command: Command) -> Command {
    let is_empty = |name: &OsStr| env::var_os(name).is_some_and(|value| value.is_empty());
    let command = command.mut_args(|arg| match arg.get_env() {
        Some(name) if is_empty(name) => arg.env(Resettable::Reset),
        _ => arg,
    });
    command.mut_subcommands(without_empty_variables)
}
