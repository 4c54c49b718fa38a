//! Collects received bytes, and returns them frame by frame. It copies every byte once, so it is for tests
//! and tools that use the protocol without the client library.

use bytes::{Buf, Bytes, BytesMut};

use crate::frame::{Frame, FrameHeader, split_frame};
use crate::frame_error::FrameError;
use crate::limits::HEADER_BYTES;

/// The received bytes of one connection that were not returned yet.
#[derive(Debug, Default)]
pub struct FrameReader {
    received: BytesMut,
}

impl FrameReader {
    /// Adds the next bytes of the connection.
    pub fn push(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
    }

    /// Removes the first frame; `None` if it is incomplete.
    ///
    /// # Errors
    /// If its header is invalid. The start of the next frame is not known then.
    pub fn pop(&mut self) -> Result<Option<OwnedFrame>, FrameError> {
        let Some((Frame { header, .. }, _)) = split_frame(&self.received)? else { return Ok(None) };
        self.received.advance(HEADER_BYTES);
        let body = self.received.split_to(header.body_len()).freeze();
        let payload = self.received.split_to(header.payload_len()).freeze();
        Ok(Some(OwnedFrame { header, body, payload }))
    }
}

/// A [`Frame`] that owns its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnedFrame {
    /// The frame's header.
    pub header: FrameHeader,
    /// The frame's body.
    pub body: Bytes,
    /// The frame's record batches.
    pub payload: Bytes,
}

impl OwnedFrame {
    /// Borrows the frame, to decode its body.
    pub fn as_frame(&self) -> Frame<'_> {
        Frame { header: self.header, body: &self.body, payload: &self.payload }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Credit;
    use crate::{Kind, encode, encode_with_payload};

    #[test]
    fn frames_are_the_same_in_pieces_of_any_size() {
        let credit = encode(Kind::Credit, 1, 7, 0, &Credit { bytes: 9 });
        let produce = [&encode_with_payload(Kind::Produce, 2, 7, 0, &(), 5)[..], b"batch"].concat();
        let sent = [&credit[..], &produce, &credit];
        let (stream, expected) = (sent.concat(), sent.map(|bytes| split_frame(bytes).unwrap().unwrap().0));
        for size in 1..=stream.len() {
            let (mut reader, mut found) = (FrameReader::default(), Vec::new());
            for piece in stream.chunks(size) {
                reader.push(piece);
                found.extend(std::iter::from_fn(|| reader.pop().unwrap()));
            }
            assert!(found.iter().map(OwnedFrame::as_frame).eq(expected), "pieces of {size} bytes");
        }
    }

    #[test]
    fn an_invalid_header_is_refused_before_its_body_arrives() {
        let mut reader = FrameReader::default();
        reader.push(&[0xFF; HEADER_BYTES]);
        assert!(matches!(reader.pop(), Err(FrameError::TooLarge { .. })));
    }
}
