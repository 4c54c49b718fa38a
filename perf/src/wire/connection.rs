//! A blocking connection to a broker, which can create topics and open partitions.

use std::io::{IoSlice, Read, Write};
use std::net::SocketAddr;

use ringlog_protocol::messages::{
    Authenticate, Authenticated, CreateTopic, CreateTopicReply, DeleteTopic, Hello, Open, Opened, Welcome,
};
use ringlog_protocol::{Ack, Body, FrameHeader, FrameReader, Kind, try_encode};

use super::frames::take_reply;
use super::socket::connect;
use super::tls::TlsClient;
use crate::failure::Failure;

const READ_BYTES: usize = 64 << 10;

/// A socket, with or without TLS.
trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

pub struct Connection {
    stream: Box<dyn Stream>,
    received: FrameReader,
    chunk: Vec<u8>,
    request: u32,
}

impl Connection {
    /// Connects, and does the handshake.
    pub fn open(address: SocketAddr) -> Result<Connection, Failure> {
        Connection::on(Box::new(connect(address)?), None)
    }

    /// Connects over TLS.
    pub fn open_tls(address: SocketAddr, tls: &TlsClient) -> Result<Connection, Failure> {
        Connection::on(Box::new(tls.connect(address)?), None)
    }

    /// Connects over TLS, and announces authentication.
    pub fn for_login(address: SocketAddr, tls: &TlsClient) -> Result<Connection, Failure> {
        Connection::on(Box::new(tls.connect(address)?), Some(Vec::new()))
    }

    fn on(stream: Box<dyn Stream>, credentials: Option<Vec<u8>>) -> Result<Connection, Failure> {
        // These request numbers must differ from those that a pipeline gives to its batches.
        let request = 1 << 30;
        let mut connection =
            Connection { stream, received: FrameReader::default(), chunk: vec![0; READ_BYTES], request };
        connection.ask::<_, Welcome>(
            Kind::Hello,
            0,
            &Hello { credentials, ..Hello::new("ringlog-perf", None) },
        )?;
        Ok(connection)
    }

    /// Authenticates with SASL PLAIN.
    pub fn log_in(&mut self, user: &str, password: &str) -> Result<(), Failure> {
        self.ask::<_, Authenticated>(Kind::Authenticate, 0, &plain(user, password)).map(drop)
    }

    /// Sends the credentials with SASL PLAIN, and does not wait for the answer.
    pub fn begin_login(&mut self, user: &str, password: &str) -> Result<(), Failure> {
        self.send(Kind::Authenticate, 0, &plain(user, password)).map(drop)
    }

    /// Creates a topic with this ack level.
    pub fn create_topic(&mut self, name: &str, partitions: u32, ack: Ack) -> Result<(), Failure> {
        let config = vec![("ack".to_string(), ack.name().to_string())];
        let create = CreateTopic { name: name.to_string(), partitions, config };
        self.ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create)?;
        Ok(())
    }

    pub fn delete_topic(&mut self, name: &str) -> Result<(), Failure> {
        self.ask::<_, ()>(Kind::DeleteTopic, 0, &DeleteTopic { name: name.to_string() })?;
        Ok(())
    }

    /// Opens a partition and returns its handle.
    pub fn open_partition(&mut self, topic: &str, partition: u32) -> Result<u32, Failure> {
        let open = Open { topic: topic.to_string(), partition };
        Ok(self.ask::<_, Opened>(Kind::Open, 0, &open)?.0.handle)
    }

    /// Sends a request and waits for the reply.
    pub fn ask<Q: Body, A: Body>(
        &mut self,
        kind: Kind,
        handle: u32,
        body: &Q,
    ) -> Result<(FrameHeader, A), Failure> {
        let request = self.send(kind, handle, body)?;
        loop {
            if let Some(reply) = take_reply::<A>(&mut self.received)? {
                if reply.0.request != request {
                    return Err(format!("a reply to request {} instead of {request}", reply.0.request).into());
                }
                return Ok(reply);
            }
            let read = self.read()?;
            self.received.push(&self.chunk[..read]);
        }
    }

    /// Sends a request, and returns its number.
    pub fn send<Q: Body>(&mut self, kind: Kind, handle: u32, body: &Q) -> Result<u32, Failure> {
        self.request += 1;
        let frame = try_encode(kind, self.request, handle, 0, body)?;
        self.stream.write_all(&frame)?;
        Ok(self.request)
    }

    pub fn write_slices(&mut self, mut slices: &mut [IoSlice<'_>]) -> Result<(), Failure> {
        while !slices.is_empty() {
            let written = self.stream.write_vectored(slices)?;
            IoSlice::advance_slices(&mut slices, written);
        }
        Ok(())
    }

    /// Reads at least one byte.
    pub fn read_some(&mut self) -> Result<&[u8], Failure> {
        let read = self.read()?;
        Ok(&self.chunk[..read])
    }

    /// Sets the size of the read buffer.
    pub fn set_read_bytes(&mut self, bytes: usize) {
        self.chunk.resize(bytes, 0);
    }

    fn read(&mut self) -> Result<usize, Failure> {
        match self.stream.read(&mut self.chunk)? {
            0 => Err("the broker closed the connection".into()),
            read => Ok(read),
        }
    }
}

fn plain(user: &str, password: &str) -> Authenticate {
    Authenticate { mechanism: "PLAIN".to_owned(), token: format!("\0{user}\0{password}").into_bytes() }
}
