//! Checks that each acknowledged record is received once, in order and unchanged.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ringlog_client::{Acked, ConsumeError, ConsumedBatch, Consumer, block_on};

/// An acknowledged record that is not received within this time counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(30);

/// Compares the records that a separate thread receives with the acknowledged ones.
pub struct Reader {
    batches: Receiver<(Instant, Result<ConsumedBatch, ConsumeError>)>,
    /// The acknowledged records that are not received yet, by partition, in the order of offsets.
    expected: Vec<VecDeque<(i64, Bytes)>>,
}

impl Reader {
    /// Starts the thread. It ends with the subscription or with the demo.
    pub fn start(mut consumer: Consumer, partitions: usize) -> Reader {
        let (sender, batches) = channel();
        thread::spawn(move || {
            let mut incoming = consumer.batches();
            while let Some(batch) = block_on(incoming.next()) {
                if sender.send((Instant::now(), batch)).is_err() {
                    break;
                }
            }
        });
        Reader { batches, expected: vec![VecDeque::new(); partitions] }
    }

    pub fn expect(&mut self, acked: Acked, value: Bytes) {
        self.expected[acked.partition as usize].push_back((acked.offset, value));
    }

    /// Waits for all expected records. Returns when the last one was received.
    pub fn receive_all(&mut self) -> Result<Instant, String> {
        let mut last = Instant::now();
        while self.expected.iter().any(|records| !records.is_empty()) {
            let Ok((at, batch)) = self.batches.recv_timeout(LOST_AFTER) else {
                let missing: usize = self.expected.iter().map(VecDeque::len).sum();
                return Err(format!("{missing} acknowledged records were not received"));
            };
            last = at;
            let batch = batch.map_err(|error| format!("the subscription failed: {error}"))?;
            for record in &batch.records {
                self.check(batch.partition, record.offset, record.value.as_deref())?;
            }
        }
        Ok(last)
    }

    fn check(&mut self, partition: u32, offset: i64, value: Option<&[u8]>) -> Result<(), String> {
        match self.expected[partition as usize].pop_front() {
            Some((wanted, sent)) if wanted == offset && value == Some(&sent[..]) => Ok(()),
            Some((wanted, _)) => Err(format!(
                "partition {partition}: received offset {offset} instead of {wanted}, or changed bytes"
            )),
            None => Err(format!("partition {partition}: received offset {offset}, which was never sent")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(values: &[&'static str]) -> Reader {
        let records = (0..).zip(values).map(|(offset, value)| (offset, Bytes::from_static(value.as_bytes())));
        Reader { batches: channel().1, expected: vec![records.collect()] }
    }

    #[test]
    fn records_are_accepted_once_and_in_order() {
        let mut reader = reader(&["a", "b"]);
        assert!(reader.check(0, 0, Some(b"a")).is_ok() && reader.check(0, 1, Some(b"b")).is_ok());
        assert!(reader.receive_all().is_ok());
        assert!(reader.check(0, 2, Some(b"b")).is_err(), "it was never sent");
    }

    #[test]
    fn a_changed_byte_a_skipped_offset_and_a_lost_record_are_errors() {
        assert!(reader(&["a"]).check(0, 0, Some(b"b")).is_err());
        assert!(reader(&["a", "a"]).check(0, 1, Some(b"a")).is_err());
        assert!(reader(&["a"]).receive_all().is_err());
    }
}
