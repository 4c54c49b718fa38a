//! A client that sends single frames over a plain socket, also frames that no correct client sends.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::batch::BatchBuilder;
use ringlog_protocol::messages::{Hello, Open, Opened};
use ringlog_protocol::{
    Body, ErrorCode, ErrorReply, Frame, FrameHeader, FrameReader, Kind, OwnedFrame, encode_with_payload,
    try_encode,
};

use super::helpers::PATIENCE;

/// What was received.
#[derive(Debug)]
pub enum Answer {
    /// A frame.
    Frame { header: FrameHeader, body: Bytes, payload: Bytes },
    /// The broker has closed the connection.
    Closed,
}

impl Answer {
    /// The error code. Fails the test if this is not an error.
    pub fn error(self) -> ErrorCode {
        match self {
            Answer::Frame { header, body, .. } if header.kind == Kind::Error => {
                let reply: ErrorReply =
                    Frame { header, body: &body, payload: &[] }.message().expect("a sound error");
                assert!(!reply.message.is_empty(), "an error without words");
                reply.error_code()
            }
            other => panic!("no error: {other:?}"),
        }
    }

    /// The message. Fails the test if this is not a frame of this kind.
    pub fn message<T: Body>(self, kind: Kind) -> T {
        match self {
            Answer::Frame { header, body, payload } if header.kind == kind => {
                Frame { header, body: &body, payload: &payload }.message().expect("a sound message")
            }
            other => panic!("not {kind:?}: {other:?}"),
        }
    }
}

/// A connection.
pub struct Wire {
    stream: TcpStream,
    received: FrameReader,
}

impl Wire {
    /// Connects without a handshake.
    pub fn connect(address: SocketAddr) -> Wire {
        let stream = TcpStream::connect(address).expect("the broker accepts");
        stream.set_read_timeout(Some(PATIENCE)).expect("a time-out can be set");
        stream.set_write_timeout(Some(PATIENCE)).expect("a time-out can be set");
        Wire { stream, received: FrameReader::default() }
    }

    /// Connects and does the handshake.
    pub fn greeted(address: SocketAddr) -> Wire {
        Wire::greeted_with(address, &Hello::new("test", None))
    }

    /// A connection whose handshake has used this `Hello`.
    pub fn greeted_with(address: SocketAddr, hello: &Hello) -> Wire {
        let mut wire = Wire::connect(address);
        wire.send(&try_encode(Kind::Hello, 0, 0, 0, hello).expect("a hello fits"));
        match wire.receive() {
            Answer::Frame { header, .. } if header.kind == Kind::Welcome => wire,
            other => panic!("no welcome: {other:?}"),
        }
    }

    /// Opens a partition and returns its handle.
    pub fn open(&mut self, topic: &str, partition: u32) -> u32 {
        let open = Open { topic: topic.to_owned(), partition };
        self.send(&try_encode(Kind::Open, 1, 0, 0, &open).expect("an open fits"));
        let answer = self.receive();
        let Answer::Frame { header, .. } = &answer else { panic!("closed") };
        let handle = header.handle;
        answer.message::<Opened>(Kind::Opened);
        handle
    }

    /// Sends a batch, valid or not, with ack level `disk`, and returns the reply.
    pub fn produce(&mut self, handle: u32, batch: &[u8]) -> Answer {
        const DISK: u8 = 2;
        let mut frame = encode_with_payload(Kind::Produce, 2, handle, DISK, &(), batch.len());
        frame.extend_from_slice(batch);
        self.send(&frame);
        self.receive()
    }

    /// Sends bytes. If the broker has already closed the connection, this is not an error, because its last
    /// reply can still be received.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Sends these bytes again and again until the socket is full, and closes it. Nothing is left unread, so
    /// the kernel continues to send, and does not reset the connection.
    pub fn fill_and_leave(mut self, bytes: &[u8]) {
        self.stream.set_write_timeout(Some(Duration::from_millis(300))).expect("a time-out can be set");
        while self.stream.write_all(bytes).is_ok() {}
        assert!(!self.has_ended(), "the broker waits");
    }

    /// Closes the sending side.
    pub fn finish(&mut self) {
        let _ = self.stream.shutdown(std::net::Shutdown::Write);
    }

    /// Whether the broker has closed the connection. Drops all data received until then.
    pub fn has_ended(&mut self) -> bool {
        self.stream.set_nonblocking(true).expect("a socket can be set");
        let mut chunk = [0; 1024];
        let ended = loop {
            match self.stream.read(&mut chunk) {
                Ok(0) => break true,
                Ok(_) => {}
                Err(error) => break error.kind() != ErrorKind::WouldBlock,
            }
        };
        self.stream.set_nonblocking(false).expect("a socket can be set");
        ended
    }

    /// The next frame, or the end of the connection.
    pub fn receive(&mut self) -> Answer {
        loop {
            let frame = self.received.pop().expect("the broker sends sound frames");
            if let Some(OwnedFrame { header, body, payload }) = frame {
                return Answer::Frame { header, body, payload };
            }
            let mut chunk = [0; 16 << 10];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Answer::Closed,
                Ok(count) => self.received.push(&chunk[..count]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Answer::Closed,
                Err(error) => panic!("neither an answer nor an end: {error}"),
            }
        }
    }
}

/// A valid batch with these values.
pub fn batch(values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    for value in values {
        builder.push(1, None, Some(value.as_bytes()), []).expect("a short record fits");
    }
    builder.finish_plain()
}
