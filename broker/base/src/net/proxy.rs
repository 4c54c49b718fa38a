//! The PROXY protocol of HAProxy, versions 1 and 2: a proxy names its client before the client's first byte.
//!
//! Invariant: a header counts only from an address of `--proxy-from`, and such an address must send one.
//! Otherwise the clients of a proxy that sends none could name any address.
//! Tested by `only_a_named_proxy_can_name_the_address_of_a_client`.

use std::io;
use std::net::SocketAddr;

use proxy_header::{Error, ParseConfig, ProxyHeader};

use super::stream::Stream;

/// The longest header. Load balancers add some hundred bytes of their own to the addresses.
const HEADER_BYTES: usize = 4 << 10;

/// Why a connection that [begins with a header](begins_with_header) is not served.
pub const FROM_STRANGER: &str =
    "it sends a header of the PROXY protocol, and its address is not in --proxy-from";
const MISSING: &str = "its address is in --proxy-from, and it sends no valid header of the PROXY protocol; switch that on in the proxy";

const TOO_LONG: &str = "its header of the PROXY protocol has more than 4 KiB";

/// Whether these are the first bytes of a header. No client of a broker begins like this.
pub fn begins_with_header(first: &[u8]) -> bool {
    first.starts_with(b"PRO") || first.starts_with(b"\r\n\r")
}

/// The client that a header names, and the length of the header. A proxy's own health check names no client.
type Header = (Option<SocketAddr>, usize);

/// Parses a header. `None`: it is not complete yet.
fn parse(received: &[u8]) -> io::Result<Option<Header>> {
    match ProxyHeader::parse(received, ParseConfig { include_tlvs: false, ..ParseConfig::default() }) {
        Ok((header, bytes)) => Ok(Some((header.proxied_address().map(|both| both.source), bytes))),
        Err(Error::BufferTooShort) if received.len() < HEADER_BYTES => Ok(None),
        Err(Error::BufferTooShort) => Err(io::Error::new(io::ErrorKind::InvalidData, TOO_LONG)),
        Err(_) => Err(io::Error::new(io::ErrorKind::InvalidData, MISSING)),
    }
}

/// Reads the header, and gives the stream the address of its client. `InvalidData`: there is no valid header.
pub(super) async fn read_header(stream: &mut Stream) -> io::Result<()> {
    let mut received = Vec::new();
    loop {
        let more = stream.recv_once(HEADER_BYTES - received.len()).await?;
        if more.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        received.extend_from_slice(&more);
        if let Some((client, bytes)) = parse(&received)? {
            stream.continue_as(client, &received[bytes..]);
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &[u8] = b"PROXY TCP6 2001:db8::7 2001:db8::1 5 9092\r\n";
    /// A binary header, with a field that AWS adds.
    const BINARY: &[u8] =
        b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x11\xc0\0\x02\x07\xc0\0\x02\x01\0\x05\x23\x84\xea\0\x02\x01v";
    const HEALTH_CHECK: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

    #[test]
    fn both_versions_are_read_when_they_are_complete() {
        let unknown: &[u8] = b"PROXY UNKNOWN\r\n";
        for (header, client) in
            [(TEXT, "[2001:db8::7]:5"), (BINARY, "192.0.2.7:5"), (HEALTH_CHECK, ""), (unknown, "")]
        {
            assert!(begins_with_header(header));
            assert_eq!(
                parse(&[header, b"more"].concat()).unwrap(),
                Some((client.parse().ok(), header.len()))
            );
            assert!((1..header.len()).all(|end| parse(&header[..end]).unwrap().is_none()), "{client}");
        }
    }

    #[test]
    fn other_bytes_and_endless_headers_are_refused() {
        let endless = [&HEALTH_CHECK[..14], &[0xFF; HEADER_BYTES - 14]].concat();
        for wrong in [&b"\0\0\0\x10"[..], b"\x16\x03\x01", b"PROXY TCP4 a b 1 2\r\n", &endless] {
            assert!(parse(wrong).is_err(), "{:?}", &wrong[..3]);
        }
        assert_eq!(parse(&endless).unwrap_err().to_string(), TOO_LONG);
    }

    #[test]
    fn fuzz_headers() {
        let target =
            ringlog_fuzz::Target::new("proxy-header").seeds([TEXT, BINARY, HEALTH_CHECK].map(<[u8]>::to_vec));
        target.run(|bytes| {
            let header = parse(bytes).map_err(|error| error.to_string())?;
            assert!(header.is_none_or(|(_, length)| length <= bytes.len()));
            Ok(())
        });
    }
}
