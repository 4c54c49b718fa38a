//! Reads the packets of other nodes from a socket.

use std::io;

use bytes::{Bytes, BytesMut};
use ringlog_broker_base::net::stream::Stream;
use ringlog_protocol::limits::{MAX_FRAME_BYTES, MAX_HANDSHAKE_BYTES};
use ringlog_replication::introduction::Opening;
use ringlog_replication::packet::{HEADER_BYTES, Packet, lengths};
use ringlog_replication::readiness::Readiness;

/// What another node sends after the start of a connection.
pub enum Received {
    /// A packet, and the record batches that follow it.
    Packet(Packet, Bytes),
    /// See [`Readiness`].
    Readiness(Readiness),
}

/// The packets of one connection.
pub struct PacketReader {
    stream: Stream,
    received: BytesMut,
}

impl PacketReader {
    /// Reads from this socket.
    pub fn new(stream: Stream) -> PacketReader {
        PacketReader { stream, received: BytesMut::new() }
    }

    /// The next packet. `None` at the end of the stream.
    ///
    /// # Errors
    /// The errors of recv(2), and `InvalidData` if the bytes are no packet.
    pub async fn next(&mut self) -> io::Result<Option<Received>> {
        loop {
            if let Some(packet) = self.split()? {
                return Ok(Some(packet));
            }
            let Some(bytes) = self.stream.recv().await? else { return Ok(None) };
            self.received.extend_from_slice(&bytes);
        }
    }

    fn split(&mut self) -> io::Result<Option<Received>> {
        let Some(header) = self.received.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let (body, payload) = lengths(*header, MAX_FRAME_BYTES).map_err(no_packet)?;
        let whole = HEADER_BYTES + body + payload;
        if self.received.len() < whole {
            self.received.reserve(whole - self.received.len());
            return Ok(None);
        }
        let mut bytes = self.received.split_to(whole).freeze();
        let payload = bytes.split_off(HEADER_BYTES + body);
        let body = &bytes[HEADER_BYTES..];
        let received = match Readiness::decode(body).map_err(no_packet)? {
            Some(readiness) => Received::Readiness(readiness),
            None => Received::Packet(Packet::decode(body).map_err(no_packet)?, payload),
        };
        Ok(Some(received))
    }
}

/// Reads the first packet of a connection and no byte after it, so that the socket can move to another core.
/// The sender is not checked yet, so the packet must be short.
///
/// # Errors
/// As [`PacketReader::next`].
pub async fn read_first(stream: &Stream) -> io::Result<Packet> {
    match read_opening(stream).await? {
        Opening::Packet(packet) => Ok(packet),
        other => Err(no_packet(other)),
    }
}

/// Reads all packets with which nodes introduce themselves, and no byte after them.
///
/// # Errors
/// As [`PacketReader::next`].
pub async fn read_opening(stream: &Stream) -> io::Result<Opening> {
    read_opening_up_to(stream, MAX_HANDSHAKE_BYTES).await
}

/// Reads one packet of at most `most` bytes, and no byte after it.
///
/// # Errors
/// As [`PacketReader::next`].
pub async fn read_opening_up_to(stream: &Stream, most: usize) -> io::Result<Opening> {
    let header = stream.read_exactly(HEADER_BYTES).await?;
    let header = *header.first_chunk::<HEADER_BYTES>().expect("it was read");
    let (body, _) = lengths(header, 0).map_err(no_packet)?;
    if body > most {
        return Err(no_packet("a first packet is shorter"));
    }
    Opening::decode(&stream.read_exactly(body).await?).map_err(no_packet)
}

fn no_packet(error: impl std::fmt::Debug) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("not a packet of another node: {error:?}"))
}
