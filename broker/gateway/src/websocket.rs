//! WebSocket (RFC 6455) for a server, without I/O and without extensions. The payloads of all data frames are
//! one stream of bytes: a packet can span frames, and a frame can have several. So no frame is kept in
//! memory.

use std::net::IpAddr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{BufMut, BytesMut};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

const CONTINUATION: u8 = 0;
pub const TEXT: u8 = 1;
pub const BINARY: u8 = 2;
pub const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
/// The close status for a normal end. The next constant is for a protocol error.
pub const NORMAL: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;

/// A valid HTTP request for an upgrade to WebSocket.
#[derive(Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The length of the request.
    pub bytes: usize,
    pub response: String,
    /// The origin of the web page, unless the request has none, or the origin is this port.
    pub foreign_origin: Option<String>,
}

/// Reads a request, and chooses the first of its subprotocols that is among `known`. `Ok(None)`: the request
/// is not complete. The error is the response.
pub fn upgrade(received: &[u8], known: &[&str]) -> Result<Option<Upgrade>, String> {
    let refusal = |status: &str, message: &str| {
        let head =
            "Sec-WebSocket-Version: 13\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length";
        format!("HTTP/1.1 {status}\r\n{head}: {}\r\n\r\n{message}\n", message.len() + 1)
    };
    let mut headers = [httparse::EMPTY_HEADER; 100];
    let mut request = httparse::Request::new(&mut headers);
    let parsed = request.parse(received).map_err(|error| refusal("400 Bad Request", &error.to_string()))?;
    let httparse::Status::Complete(bytes) = parsed else { return Ok(None) };
    let values = |name: &'static str| {
        let named = request.headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
        named.map(|header| str::from_utf8(header.value).unwrap_or("?").trim())
    };
    let list = |name| values(name).flat_map(|value| value.split(',')).map(str::trim);
    let is_upgrade = list("upgrade").any(|one| one.eq_ignore_ascii_case("websocket"))
        && values("sec-websocket-version").any(|version| version == "13");
    let Some(key) = values("sec-websocket-key").next().filter(|_| is_upgrade) else {
        return Err(refusal(
            "426 Upgrade Required",
            "This port of Ringlog has no pages. Connect by WebSocket.",
        ));
    };
    let chosen = match list("sec-websocket-protocol").find(|one| known.contains(one)) {
        Some(protocol) => format!("Sec-WebSocket-Protocol: {protocol}\r\n"),
        None if values("sec-websocket-protocol").next().is_none() => String::new(),
        None => {
            return Err(refusal("400 Bad Request", &format!("The subprotocols are {}.", known.join(", "))));
        }
    };
    let hash =
        digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11").as_bytes());
    let response = format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {}\r\n{chosen}\r\n",
        BASE64_STANDARD.encode(hash)
    );
    let host = values("host").next().unwrap_or_default();
    let foreign_origin = values("origin").find(|origin| !is_this_port(origin, host)).map(str::to_lowercase);
    Ok(Some(Upgrade { bytes, response, foreign_origin }))
}

/// Libraries send the address that they connect to as their origin. A web page could do the same with a name
/// that resolves to this machine, so only `localhost` and IP addresses count.
fn is_this_port(origin: &str, host: &str) -> bool {
    let name = host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name);
    let is_literal =
        name.eq_ignore_ascii_case("localhost") || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    is_literal && origin.split_once("://").is_some_and(|(_, authority)| authority.eq_ignore_ascii_case(host))
}

/// Writes the header of a whole message.
pub fn put_header(to: &mut BytesMut, opcode: u8, length: usize) {
    to.put_u8(0x80 | opcode);
    match length {
        0..126 => to.put_u8(length as u8),
        126..65_536 => to.put_slice(&[&[126][..], &(length as u16).to_be_bytes()].concat()),
        _ => to.put_slice(&[&[127][..], &(length as u64).to_be_bytes()].concat()),
    }
}

pub fn put_close(to: &mut BytesMut, status: u16) {
    put_header(to, CLOSE, 2);
    to.put_u16(status);
}

/// Unpacks the frames of a client.
#[derive(Default)]
pub struct Frames {
    /// The bytes of the header, until it is complete.
    header: Vec<u8>,
    frame: Option<Frame>,
    /// The payload of a control frame.
    control: Vec<u8>,
    /// A message has begun, and lacks its last frame.
    is_in_message: bool,
    /// A close was received or sent.
    pub is_closed: bool,
}

struct Frame {
    opcode: u8,
    left: u64,
    /// The first byte of the mask applies to the next byte of the payload.
    mask: [u8; 4],
}

impl Frames {
    /// Adds the payloads of data frames to `payload`, and the answers to other frames to `replies`.
    pub fn unpack(&mut self, mut bytes: &[u8], payload: &mut BytesMut, replies: &mut BytesMut) {
        while !self.is_closed {
            let Some(frame) = &mut self.frame else {
                let Some(byte) = bytes.split_off_first() else { return };
                self.header.push(*byte);
                if self.begin_frame().is_none() {
                    put_close(replies, PROTOCOL_ERROR);
                    self.is_closed = true;
                }
                continue;
            };
            let (part, rest) = bytes.split_at(frame.left.min(bytes.len() as u64) as usize);
            let plain = part.iter().zip(frame.mask.into_iter().cycle()).map(|(byte, mask)| byte ^ mask);
            if frame.opcode < CLOSE {
                payload.extend(plain)
            } else {
                self.control.extend(plain)
            }
            frame.mask.rotate_left(part.len() % 4);
            (frame.left, bytes) = (frame.left - part.len() as u64, rest);
            match (frame.left, frame.opcode) {
                (1.., _) => return,
                (_, PING) => {
                    put_header(replies, PONG, self.control.len());
                    replies.put_slice(&self.control);
                }
                (_, CLOSE) => {
                    put_close(replies, NORMAL);
                    self.is_closed = true;
                }
                _ => {}
            }
            self.control.clear();
            self.frame = None;
        }
    }

    /// Reads the header, if it is complete. `None`: the header is not valid.
    fn begin_frame(&mut self) -> Option<()> {
        let [first, second, rest @ ..] = &self.header[..] else { return Some(()) };
        let is_last = first & 0x80 != 0;
        let opcode = first & 0x7f;
        let short = second & 0x7f;
        let is_valid = match opcode {
            CONTINUATION => self.is_in_message,
            TEXT | BINARY => !self.is_in_message,
            CLOSE | PING | PONG => is_last && short < 126,
            _ => false,
        };
        if !is_valid || second & 0x80 == 0 {
            return None;
        }
        let left = match (short, rest.split_last_chunk::<4>()) {
            (0..126, Some(([], _))) => short.into(),
            (126, Some((&[high, low], _))) => u16::from_be_bytes([high, low]).into(),
            (127, Some((long, _))) if long.len() == 8 => u64::from_be_bytes(long.try_into().ok()?),
            _ => return Some(()),
        };
        self.frame = Some(Frame { opcode, left, mask: *rest.last_chunk()? });
        self.is_in_message = if opcode < CLOSE { !is_last } else { self.is_in_message };
        self.header.clear();
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use ringlog_fuzz::Target;

    use super::*;

    const REQUEST: &str = "GET /mqtt HTTP/1.1\r\nHost: localhost:1883\r\nupgrade: WebSocket\r\nConnection: Upgrade\r\n\
                           Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n";
    /// "Hello", from section 5.7 of the RFC.
    const HELLO: [u8; 11] = [0x81, 0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58];

    fn with(headers: &str) -> Result<Option<Upgrade>, String> {
        upgrade(format!("{REQUEST}{headers}\r\n").as_bytes(), &["mqtt"])
    }

    fn unpacked(bytes: &[u8], step: usize) -> (BytesMut, BytesMut) {
        let mut frames = Frames::default();
        let mut payload = BytesMut::new();
        let mut replies = BytesMut::new();
        bytes.chunks(step).for_each(|part| frames.unpack(part, &mut payload, &mut replies));
        (payload, replies)
    }

    #[test]
    fn a_request_gets_the_key_of_the_rfc_and_a_known_subprotocol() {
        let response = with("Sec-WebSocket-Protocol: chat, mqtt\r\n").unwrap().unwrap().response;
        assert!(response.contains(": s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"));
        assert!(with("Sec-WebSocket-Protocol: chat\r\n").unwrap_err().starts_with("HTTP/1.1 400"));
        assert!(upgrade(b"GET / HTTP/1.1\r\n\r\n", &[]).unwrap_err().starts_with("HTTP/1.1 426"));
        assert_eq!(upgrade(REQUEST.as_bytes(), &[]), Ok(None));
    }

    #[test]
    fn only_this_port_by_its_address_is_no_foreign_origin() {
        let is_foreign =
            |origin| with(&format!("Origin: {origin}\r\n")).unwrap().unwrap().foreign_origin.is_some();
        assert_eq!(
            ["http://localhost:1883", "http://localhost:8080", "null"].map(is_foreign),
            [false, true, true]
        );
        assert!(
            is_this_port("http://[::1]:1", "[::1]:1") && !is_this_port("http://a.example:1", "a.example:1")
        );
    }

    #[test]
    fn fragments_become_one_stream_and_control_frames_get_answers() {
        let frames =
            [&[0x02, 0x81, 0, 0, 0, 0, b'a', 0x89, 0x81, 1, 0, 0, 0, 8, 0x80, 0x80, 0, 0, 0, 0][..], &HELLO]
                .concat();
        assert_eq!(unpacked(&frames, 3), ("aHello".into(), [0x8a, 1, 9][..].into()));
        for wrong in [[0x82, 0x01], [0x80, 0x80], [0xc2, 0x80], [0x09, 0x80], [0x89, 0xfe]] {
            assert_eq!(unpacked(&wrong, 1).1[..], [0x88, 2, 0x03, 0xea], "{wrong:?}");
        }
    }

    #[test]
    fn fuzz_websocket_frames() {
        Target::new("websocket_frames").seeds([HELLO.repeat(3), vec![0x82, 0xfe, 0, 1, 1, 2, 3, 4, 5]]).run(
            |bytes| {
                assert_eq!(
                    unpacked(bytes, 1),
                    unpacked(bytes, usize::MAX),
                    "it does not matter how bytes arrive"
                );
                if unpacked(bytes, 7).1.is_empty() { Ok(()) } else { Err("it has a reply".to_owned()) }
            },
        );
    }

    #[test]
    fn fuzz_websocket_upgrade() {
        let target =
            Target::new("websocket_upgrade").seeds([format!("{REQUEST}Origin: http://[::1]:1\r\n\r\n")]);
        target.run(|bytes| {
            upgrade(bytes, &["mqtt"]).map(|found| assert!(found.is_none_or(|one| one.bytes <= bytes.len())))
        });
    }
}
