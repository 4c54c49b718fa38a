//! Log lines about clients that cannot be served. Such a client sees only that it was disconnected, so
//! operators need the reason in the log.
//!
//! Invariant: clients that try it again and again, and health checks, do not fill the log.
//! Tested by `a_client_and_its_reason_have_one_line_in_an_hour`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ringlog_reactor::{Instant, now};

/// The shortest time between two log lines for the same client and reason.
const AGAIN_AFTER: Duration = Duration::from_secs(3600);
/// The most log lines of a core within `AGAIN_AFTER`.
const MOST: usize = 100;
/// The most log lines about one address. A client can vary some reasons, so it could use up all lines.
const MOST_OF_ADDRESS: usize = 25;

/// The limiter of log lines about clients that cannot be served.
#[derive(Default)]
pub struct Unserved {
    /// The addresses and the reasons that have a line, and since when.
    logged: RefCell<BTreeMap<(IpAddr, String), Instant>>,
}

impl Unserved {
    /// Notes that a client is disconnected, or is about to give up.
    pub fn note(&self, who: &str, client: IpAddr, reason: &str) {
        if self.is_new(client, reason) {
            tracing::warn!(client = client.to_string(), "{who} is not served: {reason}");
        }
    }

    fn is_new(&self, client: IpAddr, reason: &str) -> bool {
        let mut logged = self.logged.borrow_mut();
        logged.retain(|_, since| now() - *since < AGAIN_AFTER);
        let key = (client, reason.to_owned());
        let has_room =
            logged.len() < MOST && logged.keys().filter(|(of, _)| *of == client).count() < MOST_OF_ADDRESS;
        has_room && !logged.contains_key(&key) && logged.insert(key, now()).is_none()
    }
}

/// The beginning of a text from a client, without characters that would spoil the log.
pub fn short(text: &str) -> String {
    text.chars().take(100).flat_map(char::escape_debug).collect()
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn one_address_leaves_lines_for_others() {
        Simulation::new(1).run(async {
            let unserved = Unserved::default();
            let lines =
                (0..MOST).filter(|reason| unserved.is_new([1; 4].into(), &reason.to_string())).count();
            assert!(lines == MOST_OF_ADDRESS && unserved.is_new([2; 4].into(), "TLS"));
        });
    }

    #[test]
    fn a_client_and_its_reason_have_one_line_in_an_hour() {
        Simulation::new(1).run(async {
            let (a, b) = ([1; 4].into(), [2; 4].into());
            let unserved = Unserved::default();
            assert!(unserved.is_new(a, "TLS") && unserved.is_new(a, "HTTP") && unserved.is_new(b, "TLS"));
            assert!(!unserved.is_new(a, "TLS"));
            sleep(AGAIN_AFTER).await;
            assert!(unserved.is_new(a, "TLS"));
            let lines = (0..1000)
                .filter(|client| unserved.is_new(std::net::Ipv4Addr::from_bits(*client).into(), "TLS"))
                .count();
            assert_eq!(lines, MOST - 1);
        });
    }
}
