//! How subcommands ask the admin port of a broker. These subcommands are for the broker's own machine, or for
//! a network without authentication, so this is plain HTTP.

use std::env;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Once;
use std::time::Duration;

use ringlog_broker_admin::LISTEN_HEADER;
use ringlog_broker_base::config::{DEFAULT_ADMIN_LISTEN, NodeAddress};
use ringlog_flags::parse_addresses;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::output::joined;

/// Time limit for each step of a request.
const WITHIN: Duration = Duration::from_secs(10);
/// The size limit of an answer. The answer for a node with the most partitions is a tenth of this.
const ANSWER_BYTES: u64 = 256 << 20;

/// Reads HOST:PORT, also as the URL that a broker logs.
pub fn parse_address(text: &str) -> Result<NodeAddress, String> {
    let address = text.trim().trim_start_matches("http://").trim_end_matches('/').parse();
    address.map_err(|_| format!("`{text}` is not HOST:PORT, such as 127.0.0.1:9644"))
}

/// The admin port of a broker.
#[derive(Clone)]
pub struct AdminPort {
    address: NodeAddress,
    /// The port is expected to belong to one of these brokers. Empty if any broker is right.
    expected: Vec<NodeAddress>,
}

impl AdminPort {
    /// The port that the user has named.
    pub fn named(address: NodeAddress) -> AdminPort {
        AdminPort { address, expected: Vec::new() }
    }

    /// The default port. It may belong to another broker than the one that the other commands use.
    pub fn by_default() -> AdminPort {
        let brokers = parse_addresses(&env::var("RINGLOG_BROKER").unwrap_or_default());
        let expected = brokers.iter().flat_map(|list| &list.0).filter_map(|one| one.parse().ok()).collect();
        AdminPort {
            address: parse_address(DEFAULT_ADMIN_LISTEN).expect("the default is an address"),
            expected,
        }
    }

    /// Gets a page. The error is a message for the user.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        let address = &self.address;
        let answer = exchange(address, path).map_err(|error| {
            format!(
                "no admin port answers at {address}: {error}; name the broker's --admin-listen with --admin"
            )
        })?;
        let page = read(&answer)
            .ok_or_else(|| format!("{address} is not the admin port of a broker; that is 9644 by default"))?;
        self.check_broker(listen_address(&answer))?;
        page.map_err(|reason| format!("{reason} (at {address})"))
    }

    /// Fails if the broker that listens at `listen` is not one of the expected brokers. Warns if that is
    /// uncertain.
    fn check_broker(&self, listen: Option<SocketAddr>) -> Result<(), String> {
        static WARNED: Once = Once::new();
        let listen = listen.filter(|listen| listen.port() != 0);
        let verdicts: Vec<_> = self.expected.iter().map(|one| is_same(one, listen?)).collect();
        if verdicts.is_empty() || verdicts.contains(&Some(true)) {
            return Ok(());
        }
        let (address, brokers) = (&self.address, joined(&self.expected, ","));
        let advice = "name the admin port with --admin or RINGLOG_ADMIN";
        if let Some(listen) = listen.filter(|_| !verdicts.contains(&None)) {
            return Err(format!(
                "{address} is the admin port of the broker at {listen}, but RINGLOG_BROKER is {brokers}; {advice}"
            ));
        }
        WARNED.call_once(|| {
            say!("ringlog: asking {address}; if that is not the broker at {brokers}, {advice}")
        });
        Ok(())
    }
}

/// Whether `address` leads to the broker of this machine that listens at `listen`. `None` if names or
/// forwarded ports make that uncertain.
fn is_same(address: &NodeAddress, listen: SocketAddr) -> Option<bool> {
    let is_localhost = address.host().eq_ignore_ascii_case("localhost");
    let is_loopback = is_localhost || address.ip().is_some_and(|ip| ip.is_loopback());
    let has_host = address.ip() == Some(listen.ip())
        || is_localhost && listen.ip().is_loopback()
        || is_loopback && listen.ip().is_unspecified();
    if has_host && address.port() == listen.port() {
        return Some(true);
    }
    (listen.ip().is_loopback() && (address.ip().is_some() || address.port() != listen.port()))
        .then_some(false)
}

/// The address for clients in an answer. Brokers of earlier versions name none.
fn listen_address(answer: &[u8]) -> Option<SocketAddr> {
    let mut head = str::from_utf8(answer).ok()?.lines().take_while(|line| !line.is_empty());
    head.find_map(|line| line.strip_prefix(LISTEN_HEADER)?.strip_prefix(": ")?.parse().ok())
}

fn exchange(address: &NodeAddress, path: &str) -> io::Result<Vec<u8>> {
    let mut stream = Err(io::Error::other("the name has no address"));
    for one in address.to_string().to_socket_addrs()? {
        stream = stream.or_else(|_| TcpStream::connect_timeout(&one, WITHIN));
    }
    let (mut stream, mut answer) = (stream?, Vec::new());
    stream.set_read_timeout(Some(WITHIN))?;
    // In HTTP/1.0, the answer ends with the connection.
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    stream.take(ANSWER_BYTES).read_to_end(&mut answer)?;
    Ok(answer)
}

/// Parses an answer. `None` if it does not come from an admin port.
fn read<T: DeserializeOwned>(answer: &[u8]) -> Option<Result<T, String>> {
    let (head, body) = str::from_utf8(answer).ok()?.strip_prefix("HTTP/")?.split_once("\r\n\r\n")?;
    if head.split(' ').nth(1)? == "200" {
        return serde_json::from_str(body).ok().map(Ok);
    }
    let refusal: Value = serde_json::from_str(body).ok()?;
    Some(Err(one_line(refusal["reason"].as_str()?).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_of_another_broker_is_refused() {
        for (brokers, listen, is_taken) in [
            ("127.0.0.1:1", "127.0.0.1:7171", false),
            ("10.0.0.5:7171", "127.0.0.1:7171", false),
            ("127.0.0.1:7401,localhost:7402", "127.0.0.1:7402", true),
            // A container with a forwarded port, and a name that may be this machine's.
            ("127.0.0.1:17171", "0.0.0.0:7171", true),
            ("a.example.com:7171", "127.0.0.1:7171", true),
        ] {
            let expected = brokers.split(',').map(|one| one.parse().unwrap()).collect();
            let port = AdminPort { expected, ..AdminPort::by_default() };
            let answer = format!("HTTP/1.0 200 OK\r\n{LISTEN_HEADER}: {listen}\r\n\r\n");
            assert_eq!(port.check_broker(listen_address(answer.as_bytes())).is_ok(), is_taken, "{brokers}");
        }
    }

    #[test]
    fn fuzz_answers() {
        let seeds = ["HTTP/1.0 200 OK\r\n\r\n{}", "HTTP/1.0 503 No\r\na: b\r\n\r\n{\"reason\":\"x\\u001b\"}"];
        assert_eq!(read::<Value>(seeds[1].as_bytes()), Some(Err(r"x\u{1b}".to_owned())));
        let target =
            ringlog_fuzz::Target::new("admin-answers").seeds(seeds.map(|seed| seed.as_bytes().to_vec()));
        target.run(|bytes| read::<Value>(bytes).map(drop).ok_or_else(|| "no answer".to_owned()));
    }
}
