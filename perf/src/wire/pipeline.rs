//! A closed loop on one blocking connection, with a fixed number of batches in flight. All batches that may
//! be sent go out in one write with several slices, without copying.

use std::io::IoSlice;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ringlog_protocol::Ack;
use ringlog_protocol::limits::HEADER_BYTES;

use super::connection::Connection;
use super::frames::{AckReader, produce_head};
use crate::failure::Failure;
use crate::stats::Latencies;

/// The most slices in one write. The kernel's limit is 1,024.
const MAX_WRITE: usize = 512;

/// When a measurement ends.
#[derive(Clone, Copy)]
pub enum Until {
    Count(usize),
    Elapsed(Duration),
}

pub struct Done {
    /// The time from before the write to the acknowledgement.
    pub latencies: Latencies,
    /// Acknowledged batches per second.
    pub per_second: f64,
}

pub struct Pipeline {
    /// The connection. It may be used while the loop does not run.
    pub connection: Connection,
    /// The handles of the partitions, which are used in turn.
    pub handles: Vec<u32>,
    pub batch: Bytes,
    pub ack: Ack,
    /// The number of batches in flight.
    pub depth: usize,
}

impl Pipeline {
    /// Runs the loop until the end, and until all acknowledgements have arrived.
    pub fn run(&mut self, until: Until) -> Result<Done, Failure> {
        let begun = Instant::now();
        // The number of a request is the number of its slot plus one. It is used again after the answer.
        let mut free: Vec<u32> = (1..=self.depth as u32).rev().collect();
        let mut started = vec![begun; self.depth];
        let mut acks = AckReader::default();
        let mut latencies = Latencies::default();
        let (mut sent, mut now) = (0, begun);
        loop {
            let wanted = match until {
                Until::Count(count) => count - sent,
                Until::Elapsed(limit) if now - begun < limit => usize::MAX,
                Until::Elapsed(_) => 0,
            };
            let sending = free.split_off(free.len() - free.len().min(wanted).min(MAX_WRITE));
            if sending.is_empty() && free.len() == self.depth {
                break;
            }
            if !sending.is_empty() {
                now = Instant::now();
                sending.iter().for_each(|slot| started[*slot as usize - 1] = now);
                self.send(&sending, sent)?;
                sent += sending.len();
            }
            let piece = self.connection.read_some()?;
            now = Instant::now();
            acks.take(piece, |slot| {
                latencies.record(now - started[slot as usize - 1]);
                free.push(slot);
            })?;
        }
        let per_second = latencies.count() as f64 / begun.elapsed().as_secs_f64();
        Ok(Done { latencies, per_second })
    }

    /// Sends one batch. Returns the time when it was sent. Take its acknowledgement before sending the next.
    pub fn publish_one(&mut self) -> Result<Instant, Failure> {
        let begun = Instant::now();
        self.send(&[1], 0)?;
        Ok(begun)
    }

    /// Waits for the acknowledgement of the batch sent by [`publish_one`](Pipeline::publish_one).
    pub fn take_ack(&mut self) -> Result<(), Failure> {
        let mut acks = AckReader::default();
        let mut acked = false;
        while !acked {
            acks.take(self.connection.read_some()?, |_| acked = true)?;
        }
        Ok(())
    }

    fn send(&mut self, slots: &[u32], already: usize) -> Result<(), Failure> {
        let heads: Vec<[u8; HEADER_BYTES]> = (already..)
            .zip(slots)
            .map(|(number, slot)| {
                let handle = self.handles[number % self.handles.len()];
                produce_head(*slot, handle, self.ack, self.batch.len())
            })
            .collect();
        let mut slices: Vec<IoSlice<'_>> =
            heads.iter().flat_map(|head| [IoSlice::new(head), IoSlice::new(&self.batch)]).collect();
        self.connection.write_slices(&mut slices)
    }
}
