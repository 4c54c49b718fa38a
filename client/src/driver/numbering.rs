//! Numbers the records of one producer in one partition. With them the broker recognises a batch that is sent
//! again.

use ringlog_protocol::batch::ProducerStamp;
use ringlog_protocol::producer_ids::random_producer_id;

use crate::platform::random_u64;

/// What the next batch is stamped with.
#[derive(Debug)]
pub(crate) struct Numbering(ProducerStamp);

impl Default for Numbering {
    /// Draws a new producer id.
    fn default() -> Self {
        Self(ProducerStamp { id: random_producer_id(random_u64()), epoch: 0, sequence: 0 })
    }
}

impl Numbering {
    /// Begins with this stamp, or with that of a new producer.
    pub fn from(first: Option<ProducerStamp>) -> Self {
        first.map_or_else(Self::default, Self)
    }

    /// The stamp of the next batch.
    pub fn next(&self) -> ProducerStamp {
        self.0
    }

    /// Counts the records of a batch that got the stamp.
    pub fn count(&mut self, records: u32) {
        self.0.sequence = self.0.sequence_after(records as i32);
    }

    /// Starts the next epoch, which counts from 0 again.
    pub fn begin_epoch(&mut self) {
        match self.0.epoch.checked_add(1) {
            Some(epoch) => self.0 = ProducerStamp { epoch, sequence: 0, ..self.0 },
            None => *self = Self::default(),
        }
    }
}
