//! `ringlog user`: the users that authenticate with a password.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use ringlog_client::{Admin, block_on};
use ringlog_flags::{password_in, warn_of_spaces};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::units::parse_duration;
use ringlog_reactor::{say, small_file};
use ringlog_security::sasl::credential::read_secret;
use serde_json::json;

use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::output::Output;

/// Add, list and remove users, and change their passwords
#[derive(Args)]
#[command(after_help = "\
A new user may do nothing: see `ringlog acl`. The password of `admin` is in the broker's --admin-password-file.

Examples:
  ringlog user add alice < alice.password
  ringlog user passwd alice --new-password-file next.password --old-valid 24h
  ringlog user list
  ringlog user remove alice")]
pub struct UserArgs {
    #[command(subcommand)]
    action: Action,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// Add a user
    Add(NewPassword),
    /// Replace the password of a user
    Passwd {
        #[command(flatten)]
        new: NewPassword,
        /// Accept the earlier password for this time too, while clients change theirs
        #[arg(long, value_name = "DUR", default_value = "0", value_parser = parse_duration)]
        old_valid: Duration,
    },
    /// Remove a user; its ACLs stay, and its connections until they must log in again
    Remove {
        /// The user
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// List the users
    List,
}

#[derive(Args)]
struct NewPassword {
    /// The user
    #[arg(value_parser = parse_name)]
    name: String,
    /// Has the user's password [default: standard input]
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

/// Parses a user's name. Also accepts `User:NAME`, as in ACLs.
pub fn parse_name(text: &str) -> Result<String, String> {
    match text.trim().strip_prefix("User:").unwrap_or(text.trim()) {
        name if name.is_empty() || name.contains(char::is_control) => {
            Err("expected a name without control characters".into())
        }
        name => Ok(name.to_owned()),
    }
}

/// Warns of a name that has no password. It is no error, because certificates and tokens name users too.
pub fn warn_if_unknown(admin: &Admin, name: &str) {
    warn_of_unknown(admin, [name].into_iter().collect_cold());
}

/// Like [`warn_if_unknown`], with one request for all names.
pub fn warn_of_unknown(admin: &Admin, mut names: BTreeSet<&str>) {
    names.retain(|name| !["*", "admin", "ANONYMOUS"].contains(name));
    if names.is_empty() {
        return;
    }
    let Ok(users) = block_on(admin.users()) else { return };
    let known: BTreeSet<&str> = users.iter().map(|(name, _)| name.as_str()).collect_cold();
    for name in names.difference(&known) {
        let advice = if name.contains([',', ';', ' ']) { "; name one user in each command" } else { "" };
        say!(
            "ringlog: warning: `ringlog user list` has no user `{name}`, so this holds only for a certificate, a token or a later user with that name{advice}"
        );
    }
}

impl NewPassword {
    fn read(&self) -> Result<String, Failure> {
        if let Some(path) = &self.new_password_file {
            return password_in(path).map_err(Failure::refused);
        }
        // A terminal would show the password.
        let input = if io::stdin().is_terminal() {
            Err(io::Error::other("it is a terminal"))
        } else {
            small_file::read_from(io::stdin(), small_file::SETTINGS_BYTES)
        };
        let password = input.and_then(|text| read_secret(&text).map(str::to_owned).map_err(io::Error::other));
        password.inspect(|password| warn_of_spaces(password, "standard input")).map_err(|why| {
            Failure::refused(format!("no password on standard input: {why}; use --new-password-file FILE"))
        })
    }
}

/// Runs the command.
pub fn run(args: &UserArgs) -> Result<(), Failure> {
    let (mut output, admin) = (Output::open()?, args.broker.connect()?.admin());
    let users = block_on(admin.users())?;
    let exists = |name: &str| users.iter().any(|(known, _)| known == name);
    let set = |new: &NewPassword, old_valid| {
        block_on(admin.set_password(&new.name, new.read()?.as_bytes(), old_valid)).map_err(Failure::said)
    };
    let (name, done) = match &args.action {
        Action::List if args.json => {
            return output.write_json(&Vec::from_iter(
                users.iter().map(|(name, own)| json!({"name": name, "mechanisms": own})),
            ));
        }
        Action::List => {
            return output.write_table(
                ["USER", "MECHANISMS"],
                users.iter().map(|(name, own)| [name.clone(), own.join(", ")]),
            );
        }
        Action::Add(NewPassword { name, .. }) if exists(name) => {
            return Err(Failure::said(format!(
                "user `{name}` exists; `ringlog user passwd` replaces its password"
            )));
        }
        Action::Passwd { new: NewPassword { name, .. }, .. } | Action::Remove { name } if !exists(name) => {
            return Err(Failure::said(match name.as_str() {
                "admin" => "`admin` and its password come from the broker's --admin-password-file".to_owned(),
                _ => format!("there is no user `{name}`; `ringlog user list` names them"),
            }));
        }
        Action::Add(new) => (&new.name, set(new, Duration::ZERO).map(|()| "added")?),
        Action::Passwd { new, old_valid } => (&new.name, set(new, *old_valid).map(|()| "changed")?),
        Action::Remove { name } => (name, block_on(admin.remove_user(name)).map(|()| "removed")?),
    };
    say!("{done} user `{name}`");
    if args.json { output.write_json(&json!({"name": name, "result": done})) } else { Ok(()) }
}
