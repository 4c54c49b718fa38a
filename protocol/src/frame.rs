//! The 16-byte frame header, and how a stream of bytes is cut into frames.
//!
//! ```text
//!  0      4     5      6           8         12        16
//!  | length | kind | flags | body_words | request | handle | body … | payload … |
//! ```
//! Invariants of every [`Frame`] handed out: the whole frame is there; `body` is as long as the header says;
//! body and payload are within the bounds of the frame's kind. Tested by `fuzz_frames`.

use crate::body::Body;
use crate::frame_error::FrameError;
use crate::kind::Kind;
use crate::limits::{HEADER_BYTES, MAX_FRAME_BYTES, WORD_BYTES};

/// The value of `body_words` in a frame without payload whose body has more words than the field can count.
pub const ALL_BODY: u16 = u16::MAX;

const LENGTH: usize = 0;
const KIND: usize = 4;
const FLAGS: usize = 5;
const BODY_WORDS: usize = 6;
const REQUEST: usize = 8;
const HANDLE: usize = 12;

/// In the flags of a `Produce`, besides the ack level: the batch is appended only if the log ends at its base
/// offset.
pub const AT_BASE_OFFSET: u8 = 0x80;

/// In the flags of a `Subscribe`: deliver only records that are committed or belong to no transaction.
pub const COMMITTED: u8 = 0x01;

/// In the flags of a `Work`: the worker is exclusive. It is refused if the queue has a consumer, and later
/// consumers are refused.
pub const SOLE: u8 = 0x01;

/// In the flags of a `Work`: the worker does not count as a consumer of the queue. In the flags of a
/// `Settle`: the worker stops being a consumer, and gets no further records.
pub const GUEST: u8 = 0x02;

/// In the flags of a `CreateTopic`, `AlterTopic`, `DeleteTopic` or `Access`: the broker checks the request,
/// and changes nothing. A broker before [`VALIDATE_VERSION`](crate::VALIDATE_VERSION) refuses the frame.
pub const VALIDATE_ONLY: u8 = 0x01;

/// The header of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// Bytes after the header: body and payload.
    pub length: u32,
    /// What the frame is.
    pub kind: Kind,
    /// The [`Ack`](crate::Ack) level in a `Produce`, and the constants of this module.
    pub flags: u8,
    /// Length of the body in words of 8 bytes, or [`ALL_BODY`].
    pub body_words: u16,
    /// The number that the client gave the request. Its reply has the same number. The id of a subscription
    /// is the number of its request.
    pub request: u32,
    /// The handle of the partition, from `Opened`; zero if there is none.
    pub handle: u32,
}

impl FrameHeader {
    /// Encodes the header.
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut out = [0; HEADER_BYTES];
        out[LENGTH..LENGTH + 4].copy_from_slice(&self.length.to_le_bytes());
        out[KIND] = self.kind as u8;
        out[FLAGS] = self.flags;
        out[BODY_WORDS..BODY_WORDS + 2].copy_from_slice(&self.body_words.to_le_bytes());
        out[REQUEST..REQUEST + 4].copy_from_slice(&self.request.to_le_bytes());
        out[HANDLE..HANDLE + 4].copy_from_slice(&self.handle.to_le_bytes());
        out
    }

    /// Decodes and checks a header: its kind exists, and its lengths are within the limits of that kind.
    #[inline]
    pub fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<FrameHeader, FrameError> {
        let length = u32_at(bytes, LENGTH);
        if length as usize > MAX_FRAME_BYTES - HEADER_BYTES {
            return Err(FrameError::TooLarge { length });
        }
        let kind = Kind::from_u8(bytes[KIND]).ok_or(FrameError::UnknownKind { kind: bytes[KIND] })?;
        let header = FrameHeader {
            length,
            kind,
            flags: bytes[FLAGS],
            body_words: u16::from_le_bytes([bytes[BODY_WORDS], bytes[BODY_WORDS + 1]]),
            request: u32_at(bytes, REQUEST),
            handle: u32_at(bytes, HANDLE),
        };
        header.check_lengths()?;
        if header.flags != 0
            && !matches!(kind, Kind::Produce | Kind::Subscribe | Kind::Work | Kind::Settle)
            && !header.is_validation()
        {
            return Err(FrameError::UnknownFlags { kind, flags: header.flags });
        }
        Ok(header)
    }

    /// Whether the request is only to be validated: see [`VALIDATE_ONLY`].
    #[inline]
    pub fn is_validation(&self) -> bool {
        self.flags == VALIDATE_ONLY
            && matches!(self.kind, Kind::CreateTopic | Kind::AlterTopic | Kind::DeleteTopic | Kind::Access)
    }

    /// Bytes of the whole frame, header included.
    pub fn frame_len(&self) -> usize {
        HEADER_BYTES + self.length as usize
    }

    /// Size of the body, with padding.
    pub fn body_len(&self) -> usize {
        match self.body_words {
            ALL_BODY => self.length as usize,
            words => usize::from(words) * WORD_BYTES,
        }
    }

    /// Bytes of the payload.
    pub fn payload_len(&self) -> usize {
        self.length as usize - self.body_len()
    }

    /// The frame with this header. `bytes` must begin with the whole frame.
    ///
    /// # Panics
    /// If there are too few bytes.
    pub fn frame<'a>(&self, bytes: &'a [u8]) -> Frame<'a> {
        let (body, payload) = bytes[HEADER_BYTES..self.frame_len()].split_at(self.body_len());
        Frame { header: *self, body, payload }
    }

    fn check_lengths(&self) -> Result<(), FrameError> {
        let (kind, length, body) = (self.kind, self.length, self.body_len());
        if body > length as usize {
            return Err(FrameError::BodyLongerThanFrame { kind, body, length });
        }
        if !body.is_multiple_of(WORD_BYTES) {
            return Err(FrameError::BodyNotWhole { kind, body });
        }
        if body > kind.max_body_bytes() {
            return Err(FrameError::BodyTooLarge { kind, body, limit: kind.max_body_bytes() });
        }
        let payload = self.payload_len();
        if payload > kind.max_payload_bytes() {
            return Err(FrameError::PayloadTooLarge { kind, payload, limit: kind.max_payload_bytes() });
        }
        Ok(())
    }
}

fn u32_at(bytes: &[u8; HEADER_BYTES], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// One whole frame, borrowed from the received bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The frame's header.
    pub header: FrameHeader,
    /// The frame's body: padding, then one archive, whose root is at the end.
    pub body: &'a [u8],
    /// Consecutive record batches; empty for most kinds.
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Decodes and validates the body.
    ///
    /// # Errors
    /// [`FrameError::WrongKind`] if frames of this kind do not have a `T` as their body. [`FrameError::Body`]
    /// if the body is invalid.
    #[inline]
    pub fn message<T: Body>(&self) -> Result<T, FrameError> {
        crate::body::to_owned::<T>(self.header.kind, self.access::<T>()?)
    }

    /// Validates the body and returns it without a copy, for frequent requests. Errors like
    /// [`Frame::message`].
    pub fn access<T: Body>(&self) -> Result<&'a T::Archived, FrameError> {
        crate::body::access::<T>(self.header.kind, self.body)
    }
}

/// The length of the frame at the start of `buf`, with its header; `None` if the header is incomplete. A
/// receiver calls this before it allocates memory for the frame, so that an invalid header is found first.
pub fn frame_len(buf: &[u8]) -> Result<Option<usize>, FrameError> {
    match buf.first_chunk::<HEADER_BYTES>() {
        None => Ok(None),
        Some(header) => Ok(Some(FrameHeader::decode(header)?.frame_len())),
    }
}

/// Splits off the first frame, and returns it with its length; `None` if it is incomplete.
pub fn split_frame(buf: &[u8]) -> Result<Option<(Frame<'_>, usize)>, FrameError> {
    let Some((header, rest)) = buf.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let header = FrameHeader::decode(header)?;
    let is_whole = rest.len() >= header.length as usize;
    Ok(is_whole.then(|| (header.frame(buf), header.frame_len())))
}
