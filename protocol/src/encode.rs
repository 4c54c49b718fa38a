//! Encodes frames into one buffer, without copies.
//!
//! Record batches are not copied into the buffer. The encoder adds their size to the length in the header,
//! and the sender passes them to the same gather send as separate slices.

use bytes::BytesMut;
use rkyv::api::high::to_bytes_in;
use rkyv::api::serialize_using;
use rkyv::rancor::Error;

use crate::body::{Body, BodyWriter, FixedBody, fixed_body_bytes, padding};
use crate::errors::{ErrorCode, ErrorReply};
use crate::frame::{ALL_BODY, FrameHeader};
use crate::kind::Kind;
use crate::limits::{HEADER_BYTES, MAX_BODY_BYTES, WORD_BYTES};
use crate::messages::Jobs;

/// Why a message cannot be encoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The body is too large for its kind.
    #[error("a {kind:?} body of {body} bytes is over the limit of {limit} bytes")]
    BodyTooLarge {
        /// The frame's kind.
        kind: Kind,
        /// The size of the body.
        body: usize,
        /// The limit for this kind.
        limit: usize,
    },
    /// The serializer failed.
    #[error("cannot encode a {kind:?} body: {reason}")]
    Archive {
        /// The frame's kind.
        kind: Kind,
        /// The serializer's error.
        reason: String,
    },
}

/// Encodes a frame with a body of fixed size (`&()` for none) and no payload.
///
/// # Panics
/// If frames of this `kind` do not have a `T` as their body, which is a bug of the caller.
pub fn encode<T: FixedBody>(kind: Kind, request: u32, handle: u32, flags: u8, body: &T) -> BytesMut {
    encode_with_payload(kind, request, handle, flags, body, 0)
}

/// Encodes the header and the body of a frame. Its payload of `payload_len` bytes is sent after them, in
/// slices of its own.
///
/// # Panics
/// If frames of this `kind` do not have a `T` as their body, or the payload is too large. Both are bugs of
/// the caller.
pub fn encode_with_payload<T: FixedBody>(
    kind: Kind,
    request: u32,
    handle: u32,
    flags: u8,
    body: &T,
    payload_len: usize,
) -> BytesMut {
    let mut out = BytesMut::with_capacity(HEADER_BYTES + fixed_body_bytes::<T>());
    encode_into(&mut out, kind, request, handle, flags, body, payload_len);
    out
}

/// Like [`encode_with_payload`], but appends to a buffer that may already have other frames.
///
/// # Panics
/// Like [`encode_with_payload`].
// Callers pass a constant kind, so the compiler removes the checks after inlining.
#[inline(always)]
pub fn encode_into<T: FixedBody>(
    out: &mut BytesMut,
    kind: Kind,
    request: u32,
    handle: u32,
    flags: u8,
    body: &T,
    payload_len: usize,
) {
    assert!(T::KINDS.contains(&kind), "a {kind:?} frame does not carry {}", T::NAME);
    assert!(payload_len <= kind.max_payload_bytes(), "{payload_len} payload bytes in a {kind:?} frame");
    let body_len = fixed_body_bytes::<T>();
    let body_words = (body_len / WORD_BYTES) as u16;
    let length = (body_len + payload_len) as u32;
    out.extend_from_slice(&FrameHeader { length, kind, flags, body_words, request, handle }.encode());
    out.extend_from_slice(&[0; WORD_BYTES][..padding(size_of::<T::Archived>())]);
    // Every ack and every delivery is encoded here, so this path avoids the arena that the other bodies use.
    serialize_using::<_, Error>(body, &mut BodyWriter::new(out)).expect("a fixed body always fits its kind");
}

/// Encodes a frame with a body of any size and no payload.
///
/// # Errors
/// [`EncodeError::BodyTooLarge`] if the body is too large for its kind.
///
/// # Panics
/// If frames of this `kind` do not have a `T` as their body, which is a bug of the caller.
pub fn try_encode<T: Body>(
    kind: Kind,
    request: u32,
    handle: u32,
    flags: u8,
    body: &T,
) -> Result<BytesMut, EncodeError> {
    encode_any(kind, (request, handle, flags), body, 0)
}

/// Encodes the header and the body of a `Jobs`. Its payload of `payload_len` bytes is sent after them.
///
/// # Panics
/// If it has more than [`MAX_JOBS`](crate::limits::MAX_JOBS) ranges, or the payload is too large.
pub fn encode_jobs(worker: u32, jobs: &Jobs, payload_len: usize) -> BytesMut {
    assert!(payload_len <= Kind::Jobs.max_payload_bytes(), "{payload_len} payload bytes in a Jobs frame");
    encode_any(Kind::Jobs, (worker, 0, 0), jobs, payload_len).expect("the most ranges fit into a body")
}

fn encode_any<T: Body>(
    kind: Kind,
    (request, handle, flags): (u32, u32, u8),
    body: &T,
    payload_len: usize,
) -> Result<BytesMut, EncodeError> {
    assert!(T::KINDS.contains(&kind), "a {kind:?} frame does not carry {}", T::NAME);
    let mut archive = BytesMut::new();
    to_bytes_in::<_, Error>(body, BodyWriter::new(&mut archive))
        .map_err(|error| EncodeError::Archive { kind, reason: error.to_string() })?;
    let body_len = archive.len() + padding(archive.len());
    if body_len > kind.max_body_bytes() {
        return Err(EncodeError::BodyTooLarge { kind, body: body_len, limit: kind.max_body_bytes() });
    }
    let body_words = if body_len <= MAX_BODY_BYTES { (body_len / WORD_BYTES) as u16 } else { ALL_BODY };
    let header =
        FrameHeader { length: (body_len + payload_len) as u32, kind, flags, body_words, request, handle };
    let mut out = BytesMut::with_capacity(HEADER_BYTES + body_len);
    out.extend_from_slice(&header.encode());
    out.extend_from_slice(&[0; WORD_BYTES][..padding(archive.len())]);
    out.extend_from_slice(&archive);
    Ok(out)
}

/// Encodes an `Error` frame. `request` is the number of the failed request, the id of the subscription that
/// ends, or 0 for the whole connection.
pub fn encode_error(request: u32, handle: u32, code: ErrorCode, message: &str) -> BytesMut {
    let reply = ErrorReply::new(code, message);
    try_encode(Kind::Error, request, handle, 0, &reply).expect("an error's message is cut to its limit")
}
