//! How subcommands connect to a broker.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use ringlog_broker_base::net::refusal::{RECOVERS_ALONE, RECOVERS_IN_CLUSTER};
use ringlog_client::{
    Client, ClientBuilder, ConnectError, ConnectionEvent, ErrorCode, block_on, block_on_timeout,
};
use ringlog_flags::{BrokerFlags, DEFAULT_CONNECT_TIMEOUT};
use ringlog_reactor::stdio::log_line;
use ringlog_reactor::{escape, say};

use crate::failure::Failure;
use crate::output::joined;
use crate::stop::{Stop, stopped_by};

/// The pause before the next attempt.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// After this time, the command prints what it waits for.
const SILENT_FOR: Duration = Duration::from_secs(2);
/// The kernel closes the `io_uring` of a killed broker after its process has ended, and its port accepts
/// connections until then. A port of another protocol closes them too, so this wait is short.
const DYING_FOR: Duration = Duration::from_secs(2);
/// A cluster needs more time to start than a broker alone.
const CLUSTER_FACTOR: u32 = 3;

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
        let mut patience = Patience::new(self.flags.connect_timeout);
        let mut has_said = false;
        let mut explained = None;
        let connect = || builder.clone().connect(self.flags.addresses());
        let mut attempt = block_on(connect());
        loop {
            let error = match attempt {
                Ok(client) => return Ok(client),
                Err(error) => error,
            };
            let left = patience.left(&error, begin.elapsed());
            if left.is_zero() {
                return Err(Failure::said(format!("{error}{}", advice(&error))));
            }
            if begin.elapsed() >= SILENT_FOR && !std::mem::replace(&mut has_said, true) {
                say!("ringlog: waiting for a broker at {}", joined(self.flags.addresses(), ", "));
            }
            if let Some((address, phase)) = starting_broker(&error)
                && explained.replace(phase) != Some(phase)
            {
                say!("ringlog: the broker at {address} {}", patience.explain(&error, phase));
            }
            pause()?;
            // After these errors, an attempt takes five seconds, which could exceed a given limit.
            let is_slow = matches!(error, ConnectError::NoAnswer { .. }) || starting_broker(&error).is_some();
            attempt = if is_slow && patience.given.is_some() {
                block_on_timeout(left, connect()).unwrap_or(Err(error))
            } else {
                block_on(connect())
            };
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

/// Decides how long a command tries to connect. Times count from its first attempt.
struct Patience {
    /// The value of `--connect-timeout`.
    given: Option<Duration>,
    /// The time at which the last unlimited wait has ended. The time limits count from then.
    counted_from: Duration,
}

impl Patience {
    fn new(given: Option<Duration>) -> Patience {
        Patience { given, counted_from: Duration::ZERO }
    }

    /// How long the command tries while attempts fail with `error`. `None`: there is no limit.
    fn limit(&self, error: &ConnectError) -> Option<Duration> {
        let timeout = self.given.unwrap_or(DEFAULT_CONNECT_TIMEOUT);
        Some(match (error, starting_broker(error).map(|(_, phase)| phase)) {
            // A recovery takes as long as its data needs, and ends without the user.
            (_, Some(Phase::RecoversAlone | Phase::RecoversInCluster)) if self.given.is_none() => {
                return None;
            }
            (_, Some(Phase::RecoversAlone)) => timeout,
            (ConnectError::NoBroker { .. } | ConnectError::NoAnswer { .. }, _) => timeout,
            (ConnectError::ClosedEarly { .. }, _) => timeout.min(DYING_FOR),
            (ConnectError::Refused { refusal, .. }, _) if refusal.retryable => timeout * CLUSTER_FACTOR,
            _ => Duration::ZERO,
        })
    }

    /// The time for further attempts, after one that has failed at `elapsed`.
    fn left(&mut self, error: &ConnectError, elapsed: Duration) -> Duration {
        let Some(limit) = self.limit(error) else {
            self.counted_from = elapsed;
            return Duration::MAX;
        };
        limit.saturating_sub(elapsed - self.counted_from)
    }

    /// What a starting broker does, and how long the command waits for it.
    fn explain(&self, error: &ConnectError, phase: Phase) -> String {
        let doing = match phase {
            Phase::RecoversAlone | Phase::RecoversInCluster => "recovers its data directory",
            Phase::Other => "starts, or waits for its cluster",
        };
        match self.limit(error) {
            Some(limit) => format!("{doing}; this command waits about {limit:?} for it"),
            None => {
                format!("{doing}; this command waits until that is done (--connect-timeout sets a limit)")
            }
        }
    }
}

/// The part of its start in which a broker refuses clients.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    RecoversAlone,
    RecoversInCluster,
    /// The broker waits for its cluster, or is of a release that does not name the recovery.
    Other,
}

/// The address and the phase of the broker, if it has refused because it starts.
fn starting_broker(error: &ConnectError) -> Option<(&str, Phase)> {
    let ConnectError::Refused { address, refusal } = error else { return None };
    let phase = match &*refusal.message {
        RECOVERS_ALONE => Phase::RecoversAlone,
        RECOVERS_IN_CLUSTER => Phase::RecoversInCluster,
        _ => Phase::Other,
    };
    (refusal.code == ErrorCode::NoQuorum).then_some((address, phase))
}

/// What follows the last error of a command that gives up.
fn advice(error: &ConnectError) -> &'static str {
    match starting_broker(error) {
        Some((_, Phase::Other)) => {
            "; if this lasts, start the other nodes; `ringlog health` on its machine and its log say what it waits for"
        }
        Some(_) => "; without --connect-timeout, the command waits for the end of the recovery",
        None => "",
    }
}

#[cfg(test)]
mod tests {
    use ringlog_client::Refusal;

    use super::*;

    fn refused(message: &str) -> ConnectError {
        let refusal = Refusal { code: ErrorCode::NoQuorum, retryable: true, message: message.into() };
        ConnectError::Refused { address: "broker:7171".into(), refusal }
    }

    fn gives_up(patience: &mut Patience, error: &ConnectError, seconds: u64) -> bool {
        patience.left(error, Duration::from_secs(seconds)).is_zero()
    }

    #[test]
    fn a_command_waits_for_the_end_of_a_recovery_and_then_for_the_cluster() {
        let mut patience = Patience::new(None);
        assert!(!gives_up(&mut patience, &refused(RECOVERS_ALONE), 1_000));
        assert!(!gives_up(&mut patience, &refused(RECOVERS_IN_CLUSTER), 2_000));
        assert!(!gives_up(&mut patience, &refused("it waits for its cluster"), 2_029));
        assert!(gives_up(&mut patience, &refused("it waits for its cluster"), 2_030));
    }

    #[test]
    fn a_given_limit_holds_during_a_recovery() {
        let mut patience = Patience::new(Some(Duration::from_secs(20)));
        assert!(!gives_up(&mut patience, &refused(RECOVERS_ALONE), 19));
        assert!(gives_up(&mut patience, &refused(RECOVERS_ALONE), 20));
    }

    #[test]
    fn a_port_that_does_not_answer_is_tried_until_the_limit() {
        let silent = ConnectError::NoAnswer { address: "broker:7171".into(), waited_ms: 5_000 };
        for (given, limit) in [(None, 10), (Some(Duration::from_secs(60)), 60)] {
            assert!(!gives_up(&mut Patience::new(given), &silent, limit - 1));
            assert!(gives_up(&mut Patience::new(given), &silent, limit));
        }
    }
}
