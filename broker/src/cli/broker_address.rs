//! How subcommands connect to a broker.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use ringlog_client::{
    Client, ClientBuilder, ConnectError, ConnectionEvent, ErrorCode, block_on, block_on_timeout,
};
use ringlog_reactor::stdio::log_line;
use ringlog_reactor::units::parse_duration;
use ringlog_reactor::{escape, say};

use super::credentials::Credentials;
use super::failure::Failure;
use super::output::joined;
use super::stop::{Stop, stopped_by};

/// The pause before the next attempt.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// After this time, the command says what it waits for.
const SILENT_FOR: Duration = Duration::from_secs(2);
/// A cluster needs more time to start than a broker alone.
const CLUSTER_FACTOR: u32 = 3;
/// Follows the refusal of a broker that starts.
const STARTING_ADVICE: &str = "; if this lasts, start the other nodes; `ringlog health` on its machine and its log say what it waits for";

/// The addresses of a broker.
#[derive(Args, Clone)]
pub struct BrokerAddress {
    /// Address of the broker; with several addresses, separated by commas, the first one that answers is used
    #[arg(
        long,
        env = "RINGLOG_BROKER",
        value_name = "HOST:PORT",
        default_value = ringlog_broker::config::DEFAULT_LISTEN,
        value_parser = parse_addresses,
        global = true
    )]
    broker: Vec<Addresses>,
    /// How long to wait for a broker that has just been started, and three times as long for one that waits
    /// for its cluster; 0: one attempt
    #[arg(
        long,
        env = "RINGLOG_CONNECT_TIMEOUT",
        value_name = "DUR",
        default_value = "10s",
        value_parser = parse_duration,
        global = true,
        hide_env_values = true
    )]
    connect_timeout: Duration,

    #[command(flatten)]
    credentials: Credentials,
}

/// Addresses, each as HOST:PORT.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Addresses(Vec<String>);

/// Splits a list. Hosts have neither spaces nor semicolons, so people also separate addresses by these.
fn parse_addresses(text: &str) -> Result<Addresses, String> {
    let is_between = |letter: char| letter.is_whitespace() || [',', ';'].contains(&letter);
    let all: Vec<String> = text.split(is_between).filter(|one| !one.is_empty()).map(str::to_owned).collect();
    let has_port = |one: &String| one.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    match all.iter().find(|one| one.contains("//") || !has_port(one)) {
        Some(wrong) => Err(format!("`{wrong}` is not HOST:PORT, such as 127.0.0.1:7171")),
        None if all.is_empty() => Err("expected HOST:PORT, such as 127.0.0.1:7171".to_owned()),
        None => Ok(Addresses(all)),
    }
}

impl BrokerAddress {
    /// Connects. Later events of the connection are printed on standard error.
    pub fn connect(&self) -> Result<Client, Failure> {
        self.connect_or(|| {
            sleep(AGAIN_AFTER);
            Ok(())
        })
    }

    /// Connects, unless there is a reason to stop.
    pub fn connect_unless(&self, stop: &Stop) -> Result<Client, Failure> {
        self.connect_or(|| match block_on_timeout(AGAIN_AFTER, stop.raised()) {
            Some(reason) => Err(stopped_by(reason)),
            None => Ok(()),
        })
    }

    fn connect_or(&self, pause: impl Fn() -> Result<(), Failure>) -> Result<Client, Failure> {
        let (builder, begin) = (self.builder()?, Instant::now());
        let (mut has_said, mut has_explained) = (false, false);
        loop {
            let error = match block_on(builder.clone().connect(self.addresses())) {
                Ok(client) => return Ok(client),
                Err(error) => error,
            };
            let limit = match &error {
                ConnectError::NoBroker { .. } => self.connect_timeout,
                ConnectError::Refused { refusal, .. } if refusal.retryable => {
                    self.connect_timeout * CLUSTER_FACTOR
                }
                _ => return Err(Failure::said(error)),
            };
            let starting = starting_broker(&error);
            if begin.elapsed() >= limit {
                let advice = if starting.is_some() { STARTING_ADVICE } else { "" };
                return Err(Failure::said(format!("{error}{advice}")));
            }
            if begin.elapsed() >= SILENT_FOR && !std::mem::replace(&mut has_said, true) {
                say!("ringlog: waiting for a broker at {}", joined(self.addresses(), ", "));
            }
            if let Some(address) = starting
                && !std::mem::replace(&mut has_explained, true)
            {
                say!(
                    "ringlog: the broker at {address} starts, or waits for its cluster; this command waits about {limit:?} for it"
                );
            }
            pause()?;
        }
    }

    fn builder(&self) -> Result<ClientBuilder, Failure> {
        // The client's own thread calls this, so it must not block.
        let say =
            |event: &ConnectionEvent| log_line(escape::lines(&format!("ringlog: {event}\n")).as_bytes());
        // `ringlog group describe` shows this name.
        let builder = Client::builder().client_id(format!("ringlog-{}", std::process::id()));
        self.credentials.apply(builder.on_connection_event(say))
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        self.broker.iter().flat_map(|list| &list.0).map(String::as_str)
    }
}

/// The address of the broker, if it has refused because it starts or waits for its cluster.
fn starting_broker(error: &ConnectError) -> Option<&str> {
    match error {
        ConnectError::Refused { address, refusal } if refusal.code == ErrorCode::NoQuorum => Some(address),
        _ => None,
    }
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
