//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The measurements of `ringlog demo`. They are a crate of their own because a quick build does not optimize
//! the command line, and the demo would then measure its own loops.
//!
//! There are two phases. At full speed the queues are full, so this phase measures throughput, and its
//! latencies would mostly be waiting time. Then records are sent one at a time to an idle broker, which
//! measures latency. In both phases, every received record is compared with the one that was acknowledged.
#![forbid(unsafe_code)]

mod reader;

use std::time::{Duration, Instant};

use bytes::Bytes;
use ringlog_client::{Consumer, Delivery, Producer, Record, block_on};

use crate::reader::Reader;

/// How long records are sent one at a time.
const SINGLES_FOR: Duration = Duration::from_secs(1);
/// After this many bytes, the demo waits until everything is received, so that it needs no memory for the
/// whole input.
const ROUND_BYTES: usize = 256 << 20;

/// Returns the next line of the input, `None` at its end, or the message of an error.
pub type NextLine<'a> = dyn FnMut() -> Result<Option<Bytes>, String> + 'a;

/// What was sent at full speed.
#[derive(Clone, Copy, Default)]
pub struct Throughput {
    /// The number of records.
    pub records: u64,
    /// The bytes of their values.
    pub bytes: usize,
    /// The time from the first send to the last ack.
    pub acked_after: Duration,
    /// The time from the first send until the last record was received.
    pub received_after: Duration,
}

/// The times of the records that were sent one at a time.
#[derive(Default)]
pub struct Latencies {
    /// The time from each send to its ack.
    pub acks: Vec<Duration>,
    /// The time from each send until the subscriber had the record.
    pub deliveries: Vec<Duration>,
}

/// Sends records to a topic, and checks what its subscriber receives. An error is a message for the user.
pub struct Sender {
    producer: Producer,
    reader: Reader,
}

impl Sender {
    /// The topic must be empty, and `consumer` must read all its partitions.
    pub fn new(producer: Producer, consumer: Consumer) -> Sender {
        let reader = Reader::start(consumer, producer.partitions() as usize);
        Sender { producer, reader }
    }

    /// Sends the whole input at full speed.
    pub fn at_full_speed(&mut self, next_line: &mut NextLine<'_>) -> Result<Throughput, String> {
        let mut sum = Throughput::default();
        while self.add_round(next_line, &mut sum)? {}
        Ok(sum)
    }

    /// Sends a part of the input. Returns false if nothing is left.
    fn add_round(&mut self, next_line: &mut NextLine<'_>, sum: &mut Throughput) -> Result<bool, String> {
        let begin = Instant::now();
        let mut sent = Vec::new();
        let mut bytes = 0;
        while bytes < ROUND_BYTES
            && let Some(line) = next_line()?
        {
            bytes += line.len() + size_of::<Bytes>();
            sum.bytes += line.len();
            sent.push((self.send(line.clone())?, line));
        }
        if sent.is_empty() {
            return Ok(false);
        }
        sum.records += sent.len() as u64;
        for (delivery, line) in sent {
            self.reader.expect(delivery.wait().map_err(not_acked)?, line);
        }
        sum.acked_after += begin.elapsed();
        sum.received_after += self.reader.receive_all()?.saturating_duration_since(begin);
        Ok(true)
    }

    /// Sends lines for a second, each when the one before it was received.
    pub fn one_at_a_time(&mut self, lines: &mut dyn Iterator<Item = Bytes>) -> Result<Latencies, String> {
        let mut latencies = Latencies::default();
        let first_at = Instant::now();
        for line in lines.take_while(|_| first_at.elapsed() < SINGLES_FOR) {
            let begin = Instant::now();
            let acked = self.send(line.clone())?.wait().map_err(not_acked)?;
            latencies.acks.push(begin.elapsed());
            self.reader.expect(acked, line);
            latencies.deliveries.push(self.reader.receive_all()?.saturating_duration_since(begin));
        }
        Ok(latencies)
    }

    fn send(&self, line: Bytes) -> Result<Delivery, String> {
        block_on(self.producer.send(Record::new(line))).map_err(|error| error.to_string())
    }
}

fn not_acked(error: impl std::fmt::Display) -> String {
    format!("a record was not acknowledged: {error}")
}
