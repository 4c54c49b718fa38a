//! Sends requests of the native protocol, and prints the bytes of each one and of its answers. The script
//! `scripts/compat/make` compiles this with the protocol crate of the commit that makes a folder. So it
//! uses only what that of 27d4f5c has.

use std::error::Error;
use std::io::{Read, Write};
use std::net::TcpStream;

use ringlog_protocol::batch::{BatchBuilder, Header};
use ringlog_protocol::messages::{
    CreateTopic, DeleteTopic, Fetch, Hello, ListOffsets, MetadataRequest, Open, Position, Subscribe, Unsubscribe,
};
use ringlog_protocol::{Ack, Body, Kind, encode_with_payload, try_encode};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const HEADER_BYTES: usize = 16;

/// A connection to a broker.
pub struct Wire {
    stream: TcpStream,
    requests: u32,
}

impl Wire {
    pub fn connect() -> Result<Wire> {
        let broker = std::env::args().nth(1).ok_or("want the address of a broker")?;
        let mut wire = Wire { stream: TcpStream::connect(broker)?, requests: 0 };
        wire.ask(Kind::Hello, 0, &Hello::new("recorder", Some(0)), 1)?;
        Ok(wire)
    }

    /// Sends a request, and takes so many answers. Returns the handle in the first one.
    pub fn ask<T: Body>(&mut self, kind: Kind, handle: u32, body: &T, answers: usize) -> Result<u32> {
        let request = try_encode(kind, self.requests, handle, 0, body)?;
        self.exchange(&request, answers)
    }

    pub fn exchange(&mut self, request: &[u8], answers: usize) -> Result<u32> {
        self.requests += 1;
        self.stream.write_all(request)?;
        let answers = (0..answers).map(|_| self.receive()).collect::<Result<Vec<_>>>()?;
        let quoted: Vec<_> = answers.iter().map(|answer| format!("{:?}", hex(answer))).collect();
        println!(r#"{{"request":{:?},"answers":[{}]}}"#, hex(request), quoted.join(","));
        let handle = answers.first().map(|answer| [answer[12], answer[13], answer[14], answer[15]]);
        Ok(handle.map_or(0, u32::from_le_bytes))
    }

    fn receive(&mut self) -> Result<Vec<u8>> {
        let mut frame = vec![0; HEADER_BYTES];
        self.stream.read_exact(&mut frame)?;
        let length = u32::from_le_bytes([frame[0], frame[1], frame[2], frame[3]]) as usize;
        frame.resize(HEADER_BYTES + length, 0);
        self.stream.read_exact(&mut frame[HEADER_BYTES..])?;
        Ok(frame)
    }

    /// Opens a partition, and returns its handle.
    pub fn open(&mut self, topic: &str, partition: u32) -> Result<u32> {
        self.ask(Kind::Open, 0, &Open { topic: topic.to_owned(), partition }, 1)
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[allow(dead_code, reason = "`later_frames.rs` uses this file as a module")]
fn main() -> Result<()> {
    let mut wire = Wire::connect()?;
    wire.ask(Kind::Ping, 0, &(), 1)?;
    let name = "frames".to_owned();
    let config = vec![("retention.ms".to_owned(), "-1".to_owned())];
    wire.ask(Kind::CreateTopic, 0, &CreateTopic { name: name.clone(), partitions: 2, config }, 1)?;
    wire.ask(Kind::Metadata, 0, &MetadataRequest { topics: None }, 1)?;
    wire.ask(Kind::Metadata, 0, &MetadataRequest { topics: Some(vec![name.clone(), "missing".to_owned()]) }, 1)?;
    let handle = wire.open("frames", 0)?;
    for ack in [Ack::Disk, Ack::Memory] {
        let mut batch = BatchBuilder::new(4096);
        for value in ["a", "b"] {
            batch.push(7, Some(b"k"), Some(value.as_bytes()), [Header { key: b"h", value: Some(b"1") }])?;
        }
        let batch = batch.finish_plain();
        let request = wire.requests;
        let frame = encode_with_payload(Kind::Produce, request, handle, ack as u8, &(), batch.len());
        wire.exchange(&[&frame[..], &batch[..]].concat(), 1)?;
        // Readers see a record later than its acknowledgement in memory.
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    for at in [Position::Begin, Position::End, Position::Offset(1), Position::Time(7), Position::Time(8)] {
        wire.ask(Kind::ListOffsets, handle, &ListOffsets { at }, 1)?;
    }
    for offset in [0, 2, 99] {
        let fetch = Fetch { offset, max_bytes: 1 << 20, min_bytes: 1, max_wait_ms: 0 };
        wire.ask(Kind::Fetch, handle, &fetch, 1)?;
    }
    let subscription = wire.requests;
    wire.ask(Kind::Subscribe, handle, &Subscribe { from: Position::Begin, credit_bytes: 1 << 20 }, 2)?;
    wire.ask(Kind::Unsubscribe, handle, &Unsubscribe { subscription }, 1)?;
    wire.ask(Kind::Close, handle, &(), 1)?;
    wire.ask(Kind::ListOffsets, handle, &ListOffsets { at: Position::End }, 1)?;
    wire.open("frames", 9)?;
    wire.open("missing", 0)?;
    wire.ask(Kind::DeleteTopic, 0, &DeleteTopic { name }, 1)?;
    Ok(())
}
