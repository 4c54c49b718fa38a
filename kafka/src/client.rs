//! The client's side of the protocol, for tests and simulations: requests to bytes, and bytes to replies.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};

use crate::request::LENGTH_BYTES;

/// A request with its length and its header.
///
/// # Panics
/// If the version does not have a field that is set.
pub fn request<R: Request>(version: i16, correlation: i32, body: &R) -> Bytes {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation);
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, R::header_version(version)).expect("a valid header");
    body.encode(&mut frame, version).expect("the version has all fields that are set");
    let length = (frame.len() - LENGTH_BYTES) as i32;
    frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    frame.freeze()
}

/// Bytes from a broker.
#[derive(Debug, Default)]
pub struct Replies {
    received: BytesMut,
}

impl Replies {
    /// Adds received bytes.
    pub fn add(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
    }

    /// The next reply without its length, as soon as it is complete.
    pub fn next_frame(&mut self) -> Option<Bytes> {
        let length = self.received.first_chunk().map(|length| i32::from_be_bytes(*length) as usize);
        let length = length.filter(|length| self.received.len() - LENGTH_BYTES >= *length)?;
        self.received.advance(LENGTH_BYTES);
        Some(self.received.split_to(length).freeze())
    }

    /// The next reply with its correlation id, as soon as it is complete. It answers a request of this type
    /// and version.
    ///
    /// # Errors
    /// If it is invalid, or longer than its fields.
    pub fn next<R: Request>(&mut self, version: i16) -> Result<Option<(i32, R::Response)>, String> {
        let Some(mut reply) = self.next_frame() else { return Ok(None) };
        let invalid = |error: anyhow::Error| error.to_string();
        let header = ResponseHeader::decode(&mut reply, R::Response::header_version(version));
        let correlation = header.map_err(invalid)?.correlation_id;
        let body = R::Response::decode(&mut reply, version).map_err(invalid)?;
        match reply.len() {
            0 => Ok(Some((correlation, body))),
            left => Err(format!("version {version}: {left} bytes are left")),
        }
    }
}
