//! How the servers under measurement wait: the broker, and the echo server that it is compared with.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use ringlog_reactor::WaitPolicy;
use ringlog_reactor::units::parse_duration;

/// The default time for `spin`, which is longer than a synced write.
const SPIN: Duration = Duration::from_micros(200);

/// Sleep at once, or spin for a while and then sleep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    Block,
    /// Poll for this time, and then sleep.
    Spin(Duration),
}

impl Wait {
    /// The same policy for the reactor.
    pub fn policy(self) -> WaitPolicy {
        match self {
            Wait::Block => WaitPolicy::Block,
            Wait::Spin(limit) => WaitPolicy::Spin(limit),
        }
    }
}

impl FromStr for Wait {
    type Err = String;

    fn from_str(text: &str) -> Result<Wait, String> {
        match text.trim().to_lowercase().as_str() {
            "block" => Ok(Wait::Block),
            "spin" => Ok(Wait::Spin(SPIN)),
            // Broker and echo server share a core. If one of them never slept, the other could not run.
            "busy" => Err("`busy` blocks the core that broker and echo server share: use `spin`".into()),
            other => match other.strip_prefix("spin:").map(parse_duration) {
                Some(Ok(limit)) => Ok(Wait::Spin(limit)),
                _ => Err("use `block`, `spin`, or `spin:50us`".into()),
            },
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wait::Block => f.write_str("block"),
            Wait::Spin(limit) => write!(f, "spin:{}us", limit.as_micros()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_printed_is_read_back() {
        for text in ["block", "spin:50us"] {
            assert_eq!(text.parse::<Wait>().unwrap().to_string(), text);
        }
        assert!("busy".parse::<Wait>().unwrap_err().contains("use `spin`"));
        assert!("sleep".parse::<Wait>().is_err());
    }
}
