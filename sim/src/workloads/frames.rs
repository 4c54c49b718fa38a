//! A connection without the client library, which reads single frames.

use std::io::{Error, ErrorKind};
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use ringlog_protocol::frame_len;
use ringlog_reactor::net::TcpStream;

/// A connection without the client library, which reads single frames.
pub struct Frames {
    stream: TcpStream,
    /// Received bytes that were not returned yet.
    input: BytesMut,
}

impl Frames {
    /// Uses a stream from which nothing was read yet.
    pub fn over(stream: TcpStream) -> Frames {
        Frames { stream, input: BytesMut::new() }
    }

    /// Connects to a broker.
    pub async fn connect(address: SocketAddr) -> std::io::Result<Frames> {
        Ok(Frames::over(TcpStream::connect(address).await?))
    }

    /// Sends one frame, and returns the next one that arrives.
    pub async fn ask(&mut self, frame: BytesMut) -> std::io::Result<Bytes> {
        self.stream.send(vec![frame.freeze()]).await?;
        self.next().await
    }

    /// Returns the next frame, with its header.
    pub async fn next(&mut self) -> std::io::Result<Bytes> {
        loop {
            let length = frame_len(&self.input).map_err(Error::other)?;
            if let Some(length) = length.filter(|length| *length <= self.input.len()) {
                return Ok(self.input.split_to(length).freeze());
            }
            let more = self.stream.recv().await?.ok_or(ErrorKind::UnexpectedEof)?;
            self.input.extend_from_slice(&more);
        }
    }
}
