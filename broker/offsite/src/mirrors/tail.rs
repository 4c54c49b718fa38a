//! The end of a copy's log, from which the copy continues.

use ringlog_broker_base::limits::FEED_BYTES;
use ringlog_protocol::batch::BatchHeader;
use ringlog_storage::{Partition, ReadError};

/// The end of a copy's log.
#[derive(Clone, Copy)]
pub struct Tail {
    pub end: i64,
    /// The last batch, if it has records.
    pub last: Option<BatchHeader>,
    /// While the log on the disk begins at 0: the offset up to which it has no record. Its start may move up
    /// to there.
    pub lead_in: Option<i64>,
    /// The end of the first batch after `lead_in`, if an earlier leader has copied it. The source may begin
    /// inside of that batch.
    pub first_end: i64,
}

impl Tail {
    /// Reads the tail. Only the last batch may come from the object store.
    pub async fn read(log: &Partition) -> Result<Tail, ReadError> {
        let end = log.log_end();
        let last = headers(log, end - 1, 1).await?.pop().filter(|last| last.record_count > 0);
        if log.local_start() > 0 {
            return Ok(Tail { end, last, lead_in: None, first_end: 0 });
        }
        let mut lead_in = 0;
        while let Some(empty) =
            headers(log, lead_in, FEED_BYTES).await?.iter().take_while(|one| one.record_count == 0).last()
        {
            lead_in = empty.next_offset();
        }
        let first_end = headers(log, lead_in, 1).await?.first().map_or(0, BatchHeader::next_offset);
        Ok(Tail { end, last, lead_in: Some(lead_in), first_end })
    }

    /// Whether no record was copied yet.
    pub fn is_blank(&self) -> bool {
        self.lead_in == Some(self.end)
    }
}

/// The headers of the batches from this offset on. There are none outside of the log.
async fn headers(log: &Partition, from: i64, bytes: usize) -> Result<Vec<BatchHeader>, ReadError> {
    let read = if log.is_remote(from) {
        log.read(from, bytes).await?
    } else if (log.start_offset()..log.log_end()).contains(&from) {
        log.read_for_replica(from, bytes).await?
    } else {
        return Ok(Vec::new());
    };
    Ok(Vec::from_iter(read.batches.iter().filter_map(|batch| BatchHeader::parse(batch).ok())))
}
