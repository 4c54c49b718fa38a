//! The frames of STOMP, in both directions: bytes in, values out.
//!
//! ```text
//! COMMAND
//! name:value
//!
//! body^@
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use memchr::{memchr, memchr_iter};

use crate::limits::MAX_MESSAGE_BYTES;
use crate::stomp::limits::MAX_HEAD_BYTES;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    V1_0,
    V1_1,
    V1_2,
}

impl Version {
    pub const ALL: [(Version, &str); 3] =
        [(Version::V1_0, "1.0"), (Version::V1_1, "1.1"), (Version::V1_2, "1.2")];

    /// The characters that have an escape, each with the letter after the backslash.
    fn escapes(self) -> &'static [(char, char)] {
        let all = &[('\n', 'n'), (':', 'c'), ('\\', '\\'), ('\r', 'r')];
        &all[..[0, 3, 4][self as usize]]
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    pub command: String,
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

impl Frame {
    pub fn new<'a>(command: &str, headers: impl IntoIterator<Item = (&'a str, &'a str)>) -> Frame {
        let headers = headers.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Frame { command: command.to_owned(), headers, body: Bytes::new() }
    }

    /// The value of a header. If the header is repeated, the first one counts.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// A header that is `true` or `false`, in any case: Python writes `False`.
    pub fn flag(&self, name: &str) -> Option<bool> {
        self.get(name)?.trim().to_ascii_lowercase().parse().ok()
    }

    /// An estimate of the memory that the frame takes.
    pub fn bytes(&self) -> usize {
        self.body.len()
            + self.headers.iter().map(|(name, value)| name.len() + value.len() + 48).sum::<usize>()
            + 128
    }

    /// Encodes the frame. A header that the version cannot express is left out: it would end the frame, or
    /// add headers.
    pub fn encode(&self, version: Version) -> BytesMut {
        let mut to = BytesMut::with_capacity(self.bytes());
        to.put_slice(self.command.as_bytes());
        let escapes = escapes_of(&self.command, version);
        let is_possible = |text: &str, also: char| {
            !text.contains('\0') && (!escapes.is_empty() || !text.contains(['\n', '\r', also]))
        };
        for (name, value) in self
            .headers
            .iter()
            .filter(|(name, value)| !name.is_empty() && is_possible(name, ':') && is_possible(value, '\n'))
        {
            for (before, text) in [(b'\n', name), (b':', value)] {
                to.put_u8(before);
                for letter in text.chars() {
                    match escapes.iter().find(|(plain, _)| *plain == letter) {
                        Some((_, escaped)) => to.put_slice(&[b'\\', *escaped as u8]),
                        None => to.put_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
                    }
                }
            }
        }
        to.put_slice(b"\n\n");
        to.put_slice(&self.body);
        to.put_u8(0);
        to
    }
}

/// The frames that negotiate the version have no escapes.
fn escapes_of(command: &str, version: Version) -> &'static [(char, char)] {
    if ["CONNECT", "STOMP", "CONNECTED"].contains(&command) { &[] } else { version.escapes() }
}

/// Takes frames from a stream. Each byte is scanned once, however the stream is split.
#[derive(Default)]
pub struct Decoder {
    /// The frame whose body is next, and its `content-length`.
    head: Option<(Frame, Option<usize>)>,
    /// The end of the head or of the body is not in the first `searched` bytes.
    searched: usize,
}

impl Decoder {
    /// The most bytes that the stream needs for the next frame.
    pub fn whole(&self) -> usize {
        self.head.as_ref().map_or(MAX_HEAD_BYTES, |(_, length)| length.unwrap_or(MAX_MESSAGE_BYTES)) + 1
    }

    /// Takes a frame from the front of `bytes`, if it is complete. The error says why the bytes are not a
    /// frame.
    pub fn take(&mut self, bytes: &mut BytesMut, version: Version) -> Result<Option<Frame>, String> {
        if self.head.is_none() {
            self.head = self.take_head(bytes, version)?;
        }
        let Some((_, length)) = &self.head else { return Ok(None) };
        let end = length.or_else(|| memchr(0, &bytes[self.searched..]).map(|at| self.searched + at));
        if end.unwrap_or(bytes.len()) > MAX_MESSAGE_BYTES {
            return Err(format!("a body has at most {MAX_MESSAGE_BYTES} bytes"));
        }
        let Some(end) = end.filter(|end| *end < bytes.len()) else {
            self.searched = bytes.len();
            return Ok(None);
        };
        if bytes[end] != 0 {
            return Err(
                "a body does not end where its content-length says; that counts bytes, not characters"
                    .to_owned(),
            );
        }
        self.searched = 0;
        let body = bytes.split_to(end + 1).freeze().slice(..end);
        Ok(self.head.take().map(|(frame, _)| Frame { body, ..frame }))
    }

    fn take_head(
        &mut self,
        bytes: &mut BytesMut,
        version: Version,
    ) -> Result<Option<(Frame, Option<usize>)>, String> {
        // Skips heartbeats.
        bytes.advance(bytes.iter().take_while(|byte| b"\r\n".contains(byte)).count());
        let ends_head = |at: &usize| bytes[..*at].ends_with(b"\n") || bytes[..*at].ends_with(b"\n\r");
        let end = memchr_iter(b'\n', &bytes[self.searched..]).map(|at| self.searched + at).find(ends_head);
        if end.unwrap_or(bytes.len()) > MAX_HEAD_BYTES {
            return Err(format!("the headers of a frame have at most {MAX_HEAD_BYTES} bytes"));
        }
        if bytes.first().is_some_and(|first| !first.is_ascii_alphabetic()) {
            return Err("a frame does not begin with a command".to_owned());
        }
        self.searched = if end.is_some() { 0 } else { bytes.len() };
        let Some(head) = end.map(|end| bytes.split_to(end + 1)) else { return Ok(None) };
        let text = str::from_utf8(&head).ok().filter(|text| !text.contains('\0'));
        let mut lines =
            text.ok_or("the headers of a frame are not UTF-8, or lack the empty line after them")?.lines();
        let command = lines.next().unwrap_or_default().trim().to_owned();
        let escapes = escapes_of(&command, version);
        let header = |line: &str| {
            let (name, value) = line.split_once(':').ok_or("a header has no colon")?;
            // Only version 1.0 allows spaces around names and values. Spaces in a password are kept.
            let is_padded = version == Version::V1_0 && name != "passcode";
            let (name, value) = if is_padded { (name.trim(), value.trim()) } else { (name, value) };
            Ok((unescaped(name, escapes)?, unescaped(value, escapes)?))
        };
        let headers = lines.filter(|line| !line.is_empty()).map(header).collect::<Result<_, String>>()?;
        let frame = Frame { command, headers, body: Bytes::new() };
        let length = frame
            .get("content-length")
            .map(|text| text.trim().parse().map_err(|_| "content-length is no number"));
        Ok(Some((frame, length.transpose()?)))
    }
}

fn unescaped(text: &str, escapes: &[(char, char)]) -> Result<String, String> {
    let mut letters = text.chars();
    let mut plain = String::with_capacity(text.len());
    while let Some(letter) = letters.next() {
        plain.push(if letter == '\\' && !escapes.is_empty() {
            let next = letters.next();
            escapes
                .iter()
                .find(|(_, escaped)| Some(*escaped) == next)
                .ok_or(r"a header has an unknown escape; write a backslash as \\")?
                .0
        } else {
            letter
        });
    }
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use ringlog_fuzz::Target;

    use super::Version::*;
    use super::*;

    const STREAM: &[u8] =
        b"\n\r\nSEND\r\na\\c:1\\n\\\\\r\na\\c:2\r\ncontent-length:3\r\n\r\nx\0y\0\nACK\nid:\n\n\0";

    fn frames(bytes: &[u8], step: usize, version: Version) -> Result<Vec<Frame>, String> {
        let mut decoder = Decoder::default();
        let mut input = BytesMut::new();
        let mut all = Vec::new();
        for part in bytes.chunks(step) {
            input.extend_from_slice(part);
            while let Some(frame) = decoder.take(&mut input, version)? {
                all.push(frame);
            }
        }
        Ok(all)
    }

    #[test]
    fn frames_have_escapes_heartbeats_and_bodies_with_zeros() {
        let [send, ack] = frames(STREAM, 1, V1_2).unwrap().try_into().unwrap();
        assert_eq!(
            (send.get("a:"), &send.body[..], ack),
            (Some("1\n\\"), &b"x\0y"[..], Frame::new("ACK", [("id", "")]))
        );
        assert_eq!(frames(&send.encode(V1_1), 9, V1_1).unwrap(), [send]);
    }

    #[test]
    fn version_1_0_and_connect_have_no_escapes() {
        assert_eq!(frames(b"SEND\na: b\\t:c\n\n\0", 1, V1_0).unwrap()[0].get("a"), Some("b\\t:c"));
        assert_eq!(
            frames(b"CONNECT\npasscode: \\t\n\n\0", 1, V1_2).unwrap()[0].get("passcode"),
            Some(" \\t")
        );
        assert_eq!(
            Frame::new("MESSAGE", [("a", "1\nb:2"), ("c", "d:e")]).encode(V1_0),
            "MESSAGE\nc:d:e\n\n\0"
        );
    }

    #[test]
    fn a_wrong_frame_is_refused_with_its_cause() {
        let long = format!("SEND\n{}", "a:b\n".repeat(20_000));
        for (bytes, expected) in [
            ("SEND\na:\\t\n\n\0", "escape"),
            ("SEND\na\n\n\0", "colon"),
            ("SEND\ncontent-length:1\n\n\u{e4}\0", "counts bytes"),
            ("SEND\ncontent-length:99999999\n\n", "a body has at most"),
            ("\x16\x03\x01", "command"),
            (&long, "headers of a frame have at most"),
        ] {
            assert!(frames(bytes.as_bytes(), 100, V1_2).unwrap_err().contains(expected), "{expected}");
        }
    }

    #[test]
    fn fuzz_stomp_frames() {
        Target::new("stomp_frames").seeds([STREAM]).allowing(64 << 10, 400).run(|bytes| {
            let _ = frames(bytes, 3, V1_0);
            let whole = frames(bytes, usize::MAX, V1_2)?;
            assert_eq!(frames(bytes, 1, V1_2).as_ref(), Ok(&whole), "it does not matter how bytes arrive");
            Ok(())
        });
    }
}
