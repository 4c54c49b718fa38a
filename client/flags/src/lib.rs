//! Internal to Ringlog, without a stable API: the flags with which its programs connect to a broker.
#![forbid(unsafe_code)]

mod credentials;

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Command};
use ringlog_client::ClientBuilder;
use ringlog_reactor::units::parse_duration;

use credentials::Credentials;
pub use credentials::{password_in, warn_of_spaces};

/// Where a broker listens by default.
pub const DEFAULT_BROKER: &str = "127.0.0.1:7171";
/// How long to wait for a broker without `--connect-timeout`.
pub const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The addresses of a broker, and how to connect to it.
#[derive(Args, Clone, Debug)]
pub struct BrokerFlags {
    /// Address of the broker; with several addresses, separated by commas, the first one that answers is used
    #[arg(
        long,
        env = "RINGLOG_BROKER",
        value_name = "HOST:PORT",
        default_value = DEFAULT_BROKER,
        value_parser = parse_addresses,
        global = true
    )]
    broker: Vec<Addresses>,
    /// How long to wait for a broker that has just been started, and three times as long for one that waits
    /// for its cluster; 0: one attempt [default: 10s, and no limit while a broker recovers its data]
    #[arg(
        long,
        env = "RINGLOG_CONNECT_TIMEOUT",
        value_name = "DUR",
        value_parser = parse_duration,
        global = true,
        hide_env_values = true
    )]
    pub connect_timeout: Option<Duration>,

    #[command(flatten)]
    credentials: Credentials,
}

/// Addresses, each as HOST:PORT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses(pub Vec<String>);

/// Splits a list. Hosts have neither spaces nor semicolons, so people also separate addresses by these.
///
/// # Errors
/// The first address that is not HOST:PORT.
pub fn parse_addresses(text: &str) -> Result<Addresses, String> {
    let is_between = |letter: char| letter.is_whitespace() || [',', ';'].contains(&letter);
    let all: Vec<String> = text.split(is_between).filter(|one| !one.is_empty()).map(str::to_owned).collect();
    let has_port = |one: &String| one.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    match all.iter().find(|one| one.contains("//") || !has_port(one)) {
        Some(wrong) => Err(format!("`{wrong}` is not HOST:PORT, such as 127.0.0.1:7171")),
        None if all.is_empty() => Err("expected HOST:PORT, such as 127.0.0.1:7171".to_owned()),
        None => Ok(Addresses(all)),
    }
}

impl BrokerFlags {
    /// The addresses, each as HOST:PORT.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.broker.iter().flat_map(|list| &list.0).map(String::as_str)
    }

    /// Sets TLS and authentication from the files that the flags name.
    ///
    /// # Errors
    /// Which file or flag is wrong.
    pub fn apply(&self, builder: ClientBuilder) -> Result<ClientBuilder, String> {
        self.credentials.apply(builder)
    }
}

/// Moves these flags from before the subcommand to after it, where clap knows them. Making them global would
/// offer them also to subcommands that do not connect.
pub fn after_subcommand(words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let (mut words, flags) = (Vec::from_iter(words), BrokerFlags::augment_args(Command::new("")));
    let mut at = 1;
    while let Some(flag) = words.get(at).and_then(|word| word.to_str()?.strip_prefix("--")) {
        let (name, length) = flag.split_once('=').map_or((flag, 2), |(name, _)| (name, 1));
        if !flags.get_arguments().any(|known| known.get_long() == Some(name)) {
            return words;
        }
        at += length;
    }
    if let Some(moved) = words.get_mut(1..=at) {
        moved.rotate_right(1);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_a_list_in_any_usual_form() {
        let of = |text| parse_addresses(text).map(|Addresses(all)| all);
        for typed in ["a:1,b:2", " a:1, b:2 ", "a:1;b:2", "a:1 b:2,"] {
            assert_eq!(of(typed), Ok(vec!["a:1".to_owned(), "b:2".to_owned()]), "{typed}");
        }
        assert_eq!(of("[::1]:7171"), Ok(vec!["[::1]:7171".to_owned()]));
        for wrong in ["", ",", "a", "a:", "a:x", "http://a:1", "a:1,b", "a:1/"] {
            assert!(of(wrong).is_err_and(|words| words.contains("HOST:PORT")), "{wrong:?} was taken");
        }
    }
}
