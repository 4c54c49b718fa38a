//! A client for tests that sends and receives single frames. It uses the reactor, so it also works in the
//! simulation.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::ops::Deref;

use bytes::Bytes;
use ringlog_protocol::messages::{ErrorReply, Hello, Produced, Welcome};
use ringlog_protocol::{
    Ack, Body, ErrorCode, FrameHeader, FrameReader, Kind, OwnedFrame, encode_with_payload, try_encode,
};
use ringlog_reactor::net::TcpStream;

/// A frame from the broker. The test fails if it is not of the expected kind.
pub struct Received(OwnedFrame);

impl Deref for Received {
    type Target = OwnedFrame;

    fn deref(&self) -> &OwnedFrame {
        &self.0
    }
}

impl Received {
    pub fn message<T: Body>(&self) -> T {
        assert_ne!(self.header.kind, Kind::Error, "the broker said {:?}", self.error());
        self.as_frame().message().expect("the broker sends sound frames")
    }

    pub fn error(&self) -> ErrorReply {
        self.as_frame().message().expect("an error")
    }
}

pub struct WireClient {
    stream: TcpStream,
    received: FrameReader,
    /// Pushes that were received before an awaited reply.
    pushed: VecDeque<Received>,
    next_request: u32,
}

impl WireClient {
    pub async fn connect(address: SocketAddr, shard: Option<u32>) -> WireClient {
        WireClient::introduce(address, Hello::new("test", shard)).await.expect("the broker takes us in")
    }

    /// Connects to a broker. `None` if no broker answers.
    pub async fn try_connect(address: SocketAddr) -> Option<WireClient> {
        let stream = TcpStream::connect(address).await.ok()?;
        WireClient::introduce_on(stream, Hello::new("test", None)).await.ok()
    }

    pub async fn introduce(address: SocketAddr, hello: Hello) -> Result<WireClient, ErrorCode> {
        let stream = TcpStream::connect(address).await.expect("the broker listens");
        WireClient::introduce_on(stream, hello).await
    }

    pub async fn introduce_on(stream: TcpStream, hello: Hello) -> Result<WireClient, ErrorCode> {
        let frame = try_encode(Kind::Hello, 0, 0, 0, &hello).expect("a hello is short").freeze();
        stream.send(vec![frame]).await.expect("the broker reads");
        let mut received = FrameReader::default();
        let answer = receive(&stream, &mut received).await;
        if answer.header.kind == Kind::Error {
            return Err(answer.error().error_code());
        }
        answer.message::<Welcome>();
        Ok(WireClient { stream, received, pushed: VecDeque::new(), next_request: 1 })
    }

    /// Returns the reply, or the error of the broker.
    pub async fn try_ask<Q: Body, A: Body>(
        &mut self,
        kind: Kind,
        handle: u32,
        body: &Q,
    ) -> Result<(FrameHeader, A), ErrorReply> {
        let request = self.tell(kind, handle, body).await;
        self.reply(request).await
    }

    pub async fn ask<Q: Body, A: Body>(&mut self, kind: Kind, handle: u32, body: &Q) -> (FrameHeader, A) {
        self.try_ask(kind, handle, body).await.expect("the broker accepts the request")
    }

    /// Sends bytes unchanged.
    pub async fn send_raw(&self, bytes: Bytes) -> std::io::Result<()> {
        self.stream.send(vec![bytes]).await
    }

    /// Closes both directions.
    pub fn shutdown(&self) {
        self.stream.shutdown();
    }

    /// Reads until the broker closes the connection, and returns the number of bytes.
    pub async fn read_to_end(&mut self) -> usize {
        let mut bytes = 0;
        while let Ok(Some(more)) = self.stream.recv().await {
            bytes += more.len();
        }
        bytes
    }

    /// Sends a request without waiting for the reply.
    pub async fn tell<Q: Body>(&mut self, kind: Kind, handle: u32, body: &Q) -> u32 {
        let request = self.take_request();
        let frame = try_encode(kind, request, handle, 0, body).expect("a request fits").freeze();
        self.stream.send(vec![frame]).await.expect("the broker reads");
        request
    }

    /// Sends a batch without waiting for the reply.
    pub async fn tell_batch(&mut self, handle: u32, ack: Ack, batch: Bytes) -> u32 {
        let request = self.take_request();
        let head = encode_with_payload(Kind::Produce, request, handle, ack.flags(), &(), batch.len());
        self.stream.send(vec![head.freeze(), batch]).await.expect("the broker reads");
        request
    }

    /// Sends a batch, and returns the reply or the error.
    pub async fn try_send_batch(&mut self, handle: u32, batch: Bytes) -> Result<Produced, ErrorReply> {
        let request = self.tell_batch(handle, Ack::Disk, batch).await;
        Ok(self.reply(request).await?.1)
    }

    pub async fn send_batch<A: Body>(&mut self, handle: u32, ack: Ack, batch: Bytes) -> (FrameHeader, A) {
        let request = self.tell_batch(handle, ack, batch).await;
        self.reply(request).await.expect("the broker accepts the batch")
    }

    /// The next push.
    pub async fn next_frame(&mut self) -> Received {
        match self.pushed.pop_front() {
            Some(frame) => frame,
            None => receive(&self.stream, &mut self.received).await,
        }
    }

    async fn reply<A: Body>(&mut self, request: u32) -> Result<(FrameHeader, A), ErrorReply> {
        loop {
            let frame = receive(&self.stream, &mut self.received).await;
            if frame.header.request != request || frame.header.kind == Kind::Delivery {
                self.pushed.push_back(frame);
            } else if frame.header.kind == Kind::Error {
                return Err(frame.error());
            } else {
                return Ok((frame.header, frame.message()));
            }
        }
    }

    fn take_request(&mut self) -> u32 {
        self.next_request += 1;
        self.next_request
    }
}

async fn receive(stream: &TcpStream, received: &mut FrameReader) -> Received {
    loop {
        if let Some(frame) = received.pop().expect("the broker sends sound frames") {
            return Received(frame);
        }
        received.push(&stream.recv().await.expect("the connection holds").expect("the broker stays"));
    }
}
