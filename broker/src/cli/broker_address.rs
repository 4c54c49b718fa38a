//! How subcommands connect to a broker.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use ringlog_client::{
    Client, ClientBuilder, ConnectError, ConnectionEvent, ErrorCode, block_on, block_on_timeout,
};
use ringlog_flags::BrokerFlags;
use ringlog_reactor::stdio::log_line;
use ringlog_reactor::{escape, say};

use super::failure::Failure;
use super::output::joined;
use super::stop::{Stop, stopped_by};

/// The pause before the next attempt.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// After this time, the command says what it waits for.
const SILENT_FOR: Duration = Duration::from_secs(2);
/// The kernel closes the `io_uring` of a killed broker after its process has ended, and its port accepts
/// connections until then. A port of another protocol closes them too, so this wait is short.
const DYING_FOR: Duration = Duration::from_secs(2);
/// A cluster needs more time to start than a broker alone.
const CLUSTER_FACTOR: u32 = 3;
/// Follows the refusal of a broker that starts.
const STARTING_ADVICE: &str = "; if this lasts, start the other nodes; `ringlog health` on its machine and its log say what it waits for";

/// The addresses of a broker.
#[derive(Args, Clone)]
pub struct BrokerAddress {
    #[command(flatten)]
    flags: BrokerFlags,
}

impl BrokerAddress {
    /// Connects. Later events of the connection are printed on standard error.
    pub fn connect(&self) -> Result<Client, Failure> {
        self.connect_or(self.builder()?, || {
            sleep(AGAIN_AFTER);
            Ok(())
        })
    }

    /// Connects, unless there is a reason to stop.
    pub fn connect_unless(&self, stop: &Stop) -> Result<Client, Failure> {
        self.connect_in("", stop)
    }

    /// Connects for consumers that read in this rack, unless there is a reason to stop.
    pub fn connect_in(&self, rack: &str, stop: &Stop) -> Result<Client, Failure> {
        self.connect_or(self.builder()?.rack(rack), || match block_on_timeout(AGAIN_AFTER, stop.raised()) {
            Some(reason) => Err(stopped_by(reason)),
            None => Ok(()),
        })
    }

    fn connect_or(
        &self,
        builder: ClientBuilder,
        pause: impl Fn() -> Result<(), Failure>,
    ) -> Result<Client, Failure> {
        let begin = Instant::now();
        let (mut has_said, mut has_explained) = (false, false);
        loop {
            let error = match block_on(builder.clone().connect(self.flags.addresses())) {
                Ok(client) => return Ok(client),
                Err(error) => error,
            };
            let limit = match &error {
                ConnectError::NoBroker { .. } => self.flags.connect_timeout,
                ConnectError::ClosedEarly { .. } => self.flags.connect_timeout.min(DYING_FOR),
                ConnectError::Refused { refusal, .. } if refusal.retryable => {
                    self.flags.connect_timeout * CLUSTER_FACTOR
                }
                _ => return Err(Failure::said(error)),
            };
            let starting = starting_broker(&error);
            if begin.elapsed() >= limit {
                let advice = if starting.is_some() { STARTING_ADVICE } else { "" };
                return Err(Failure::said(format!("{error}{advice}")));
            }
            if begin.elapsed() >= SILENT_FOR && !std::mem::replace(&mut has_said, true) {
                say!("ringlog: waiting for a broker at {}", joined(self.flags.addresses(), ", "));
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
        self.flags.apply(builder.on_connection_event(say)).map_err(Failure::refused)
    }
}

/// The address of the broker, if it has refused because it starts or waits for its cluster.
fn starting_broker(error: &ConnectError) -> Option<&str> {
    match error {
        ConnectError::Refused { address, refusal } if refusal.code == ErrorCode::NoQuorum => Some(address),
        _ => None,
    }
}
