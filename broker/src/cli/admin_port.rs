//! How subcommands ask the admin port of a broker. They are for the broker's own machine, or a network on
//! which it needs no login, so this is plain HTTP.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use ringlog_broker::config::NodeAddress;
use ringlog_reactor::escape::one_line;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Time limit for each step of a request.
const WITHIN: Duration = Duration::from_secs(10);
/// The longest answer. The partitions of a full node have a tenth of it.
const ANSWER_BYTES: u64 = 256 << 20;

/// Reads HOST:PORT, also as the URL that a broker logs.
pub fn parse_address(text: &str) -> Result<NodeAddress, String> {
    let address = text.trim().trim_start_matches("http://").trim_end_matches('/').parse();
    address.map_err(|_| format!("`{text}` is not HOST:PORT, such as 127.0.0.1:9644"))
}

/// Gets a page. The error is the reason, for people.
pub fn get<T: DeserializeOwned>(address: &NodeAddress, path: &str) -> Result<T, String> {
    let answer = exchange(address, path).map_err(|error| {
        format!("no admin port answers at {address}: {error}; name the broker's --admin-listen with --admin")
    })?;
    read(&answer).unwrap_or_else(|| {
        Err(format!("{address} is not the admin port of a broker; that is 9644 by default"))
    })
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

/// `None` if it is no answer of an admin port.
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
    fn fuzz_answers() {
        let seeds = ["HTTP/1.0 200 OK\r\n\r\n{}", "HTTP/1.0 503 No\r\na: b\r\n\r\n{\"reason\":\"x\\u001b\"}"];
        assert_eq!(read::<Value>(seeds[1].as_bytes()), Some(Err(r"x\u{1b}".to_owned())));
        let target =
            ringlog_fuzz::Target::new("admin-answers").seeds(seeds.map(|seed| seed.as_bytes().to_vec()));
        target.run(|bytes| read::<Value>(bytes).map(drop).ok_or_else(|| "no answer".to_owned()));
    }
}
