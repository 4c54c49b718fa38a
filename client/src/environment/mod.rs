//! The environment variables of the command line, for a program that asks for them.

mod credentials;
#[cfg(test)]
mod tests;
mod variables;

use std::time::Duration;

use crate::client::{Client, ClientBuilder};
pub use variables::EnvError;
use variables::{Variables, wrong};

/// The address of `ringlog serve`.
const DEFAULT_BROKER: &str = "127.0.0.1:7171";

impl ClientBuilder {
    /// Connects as the command line does. No other method reads these variables. A variable that is set
    /// replaces the setting of the builder.
    ///
    /// | variable | what |
    /// |---|---|
    /// | `RINGLOG_BROKER` | the addresses; default `127.0.0.1:7171` |
    /// | `RINGLOG_CONNECT_TIMEOUT` | [`wait_for_broker`](ClientBuilder::wait_for_broker), such as `10s` |
    /// | `RINGLOG_CLIENT_RACK` | [`rack`](ClientBuilder::rack) |
    /// | `RINGLOG_TLS_CA`, `RINGLOG_TLS_CERT`, `RINGLOG_TLS_KEY` | PEM files |
    /// | `RINGLOG_USER`, `RINGLOG_PASSWORD_FILE`, `RINGLOG_MECHANISM` | authentication with a password |
    /// | `RINGLOG_TOKEN_FILE` | authentication with a token; the file is read each time |
    ///
    /// Without the feature `tls`, the variables for TLS and authentication are errors.
    ///
    /// # Cancel safety
    /// Cancel safe: the driver ends, and closes its connections.
    pub async fn connect_from_env(self) -> Result<Client, EnvError> {
        let variable = |name: &str| {
            let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
            Some(value.to_string_lossy().into_owned())
        };
        let builder = apply(self, &variable)?;
        Ok(builder.connect([variable("RINGLOG_BROKER").unwrap_or_else(|| DEFAULT_BROKER.into())]).await?)
    }
}

#[inline]
fn apply(mut builder: ClientBuilder, variable: Variables<'_>) -> Result<ClientBuilder, EnvError> {
    const WAIT: &str = "RINGLOG_CONNECT_TIMEOUT";
    if let Some(text) = variable(WAIT) {
        let patience = duration(&text).ok_or_else(|| wrong(WAIT, "write a time such as 500ms, 10s or 2m"))?;
        builder = builder.wait_for_broker(patience);
    }
    if let Some(rack) = variable("RINGLOG_CLIENT_RACK") {
        builder = builder.rack(&rack);
    }
    credentials::apply(builder, variable)
}

/// Reads `0`, or numbers with units, such as `1.5s` or `1m30s`.
fn duration(text: &str) -> Option<Duration> {
    let (mut rest, mut seconds) = (text.trim(), 0.0);
    while !rest.is_empty() && rest != "0" {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, after) =
            after.split_at(after.find(|letter: char| !letter.is_alphabetic()).unwrap_or(after.len()));
        let units = [("us", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0), ("d", 86_400.0)];
        seconds += number.trim().parse::<f64>().ok()? * units.iter().find(|(name, _)| *name == unit)?.1;
        rest = after;
    }
    Duration::try_from_secs_f64(seconds).ok()
}
