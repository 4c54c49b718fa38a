//! Replies: the length, the header, and the body of one kind and version.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;

use crate::kinds::ReplyBody;
use crate::request::{LENGTH_BYTES, RequestError};

/// Encodes a reply with its length and its header.
///
/// # Errors
/// [`RequestError::Reply`] if a string is too long for this version.
pub fn encode(version: i16, correlation: i32, body: &dyn ReplyBody) -> Result<Bytes, RequestError> {
    let not_encodable = |error: anyhow::Error| RequestError::Reply(error.to_string());
    let mut frame = BytesMut::with_capacity(16 + body.length(version).map_err(not_encodable)?);
    frame.put_i32(0);
    put_header(&mut frame, correlation, body.is_header_flexible(version));
    body.write(&mut frame, version).map_err(not_encodable)?;
    let length = (frame.len() - LENGTH_BYTES) as i32;
    frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(frame.freeze())
}

/// A string for a reply.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Appends the header of a reply. A flexible header ends with an empty list of tagged fields.
pub(crate) fn put_header(frame: &mut BytesMut, correlation: i32, is_flexible: bool) {
    frame.put_i32(correlation);
    if is_flexible {
        frame.put_u8(0);
    }
}
