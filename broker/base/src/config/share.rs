//! The part of a machine that one broker takes, if each disk has a broker.

use std::net::SocketAddr;
use std::str::FromStr;

use crate::limits::MAX_SHARES;

/// The default ports of neighbouring shares differ by this, so that each has room for further listeners.
const PORT_STEP: u16 = 10;

/// One of several equal parts of a machine, such as `2/4`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// Which of the parts this is, counted from 1.
    number: u16,
    parts: u16,
}

impl Default for Share {
    fn default() -> Share {
        Share { number: 1, parts: 1 }
    }
}

impl Share {
    /// This share's CPUs. `None`: there are fewer CPUs than brokers, so no shard is pinned.
    pub(super) fn cpus(self, allowed: &[usize]) -> Option<&[usize]> {
        let bound = |number: u16| allowed.len() * usize::from(number) / usize::from(self.parts);
        (allowed.len() >= self.parts.into()).then(|| &allowed[bound(self.number - 1)..bound(self.number)])
    }

    /// This share's part of an amount.
    pub(super) fn of(self, amount: u64) -> u64 {
        amount / u64::from(self.parts)
    }

    /// This share's address in place of a default one.
    pub(super) fn address(self, default: SocketAddr) -> SocketAddr {
        SocketAddr::new(default.ip(), default.port() + PORT_STEP * (self.number - 1))
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let numbers = text
            .split_once('/')
            .and_then(|(number, parts)| number.trim().parse().ok().zip(parts.trim().parse().ok()));
        let share = numbers.map(|(number, parts)| Share { number, parts });
        share.filter(|share| share.parts <= MAX_SHARES && (1..=share.parts).contains(&share.number)).ok_or_else(|| {
            format!("expected which of how many brokers of this machine it is, such as `2/4`; at most {MAX_SHARES}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::sources::tests::node_config;

    #[test]
    fn the_shares_of_a_machine_have_each_cpu_once() {
        let allowed = [0, 1, 2, 3, 8, 9, 10];
        let cpus =
            ["1/3", " 2 / 3 ", "3/3"].map(|text| text.parse::<Share>().unwrap().cpus(&allowed).unwrap());
        assert_eq!(cpus, [&[0, 1][..], &[2, 3], &[8, 9, 10]]);
        assert_eq!(node_config("", &[], "--share 8/8").fit(&allowed).unwrap().0, [None]);
        assert!(["0/2", "3/2", "1/65", "1", "a/b"].iter().all(|wrong| wrong.parse::<Share>().is_err()));
    }

    #[test]
    fn a_share_has_default_ports_of_its_own_and_names_its_machine() {
        let ports = |line| {
            let config = node_config("", &[], line).broker;
            [config.listen, config.kafka.unwrap().listen, config.admin.unwrap().listen]
                .map(|address| address.port())
        };
        assert_eq!(ports("--share 3/4"), [7191, 9112, 9664]);
        assert_eq!(ports("--share 3/4 --listen 127.0.0.1:1 --kafka-listen 127.0.0.1:2"), [1, 2, 9664]);
        assert_ne!(node_config("", &[], "--share 1/2").machine, "");
        assert_eq!(node_config("", &[], "--share 1/2 --machine m").machine, "m");
    }
}
