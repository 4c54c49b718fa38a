//! The bytes that a client has sent, and that its protocol has not decoded yet.

use bytes::BytesMut;

use crate::websocket::Frames;

/// The received bytes of a connection. They move to another core with the connection.
#[derive(Default)]
pub struct Input {
    /// The protocol takes whole packets from the front.
    pub bytes: BytesMut,
    pub(crate) websocket: Option<Box<Frames>>,
}

impl Input {
    /// Adds received bytes. Returns the control frames that WebSocket sends in reply.
    pub(crate) fn add(&mut self, received: &[u8]) -> BytesMut {
        let mut replies = BytesMut::new();
        match &mut self.websocket {
            Some(frames) => frames.unpack(received, &mut self.bytes, &mut replies),
            None => self.bytes.extend_from_slice(received),
        }
        replies
    }

    /// Whether the WebSocket is closed.
    pub(crate) fn has_ended(&self) -> bool {
        self.websocket.as_ref().is_some_and(|frames| frames.is_closed)
    }
}
