//! The end offset and the timestamps of the records that a reader has not read yet.

use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::{boxed, timeout};

use super::Partition;
use crate::limits::REMOTE_END_WITHIN;

impl Partition {
    /// The offset after the last record that a reader gets. This is the high watermark minus the transaction
    /// markers directly before it: a reader that waited for a marker would wait forever. If the log cannot be
    /// read, the result is the high watermark. The object store is not read, so a marker that is only there
    /// counts as a record.
    #[boxed]
    pub async fn local_records_end(&self) -> i64 {
        self.records_end_from(self.local_start()).await
    }

    /// As [`Partition::local_records_end`], but also reads from the object store, if the store answers in
    /// time.
    #[boxed]
    pub async fn records_end(&self) -> i64 {
        let local_end = self.local_records_end().await;
        if !self.is_remote(local_end - 1) {
            return local_end;
        }
        timeout(REMOTE_END_WITHIN, self.records_end_from(self.start_offset())).await.unwrap_or(local_end)
    }

    /// Searches backwards from the high watermark to `start` for the end of the last batch with records.
    async fn records_end_from(&self, start: i64) -> i64 {
        /// The size of one read: enough for several transaction markers.
        const READ_BYTES: usize = 16 << 10;
        let end = self.high_watermark();
        let (mut upper, mut step) = (end, 1);
        while upper > start {
            let from = (upper - step).max(start);
            let (mut at, mut last) = (from, None);
            while at < upper {
                let Ok(read) = self.read(at, READ_BYTES).await else { return end };
                let headers = read.batches.iter().filter_map(|batch| BatchHeader::parse(batch).ok());
                let with_records = headers.filter(|header| !header.is_control() && header.record_count > 0);
                last = with_records.map(|header| header.next_offset()).last().or(last);
                if read.next_offset <= at {
                    break;
                }
                at = read.next_offset;
            }
            if let Some(last) = last {
                return last.min(end);
            }
            (upper, step) = (from, step * 2);
        }
        start
    }

    /// The largest timestamp in the first batch with records from `offset` on. `None` if there is none, or
    /// the log cannot be read. The object store is not read: for a remote offset, the result is the newest
    /// timestamp of the remote records.
    #[boxed]
    pub async fn time_at(&self, mut offset: i64) -> Option<i64> {
        let remote_ms = self.remote_part().map(|part| part.newest_ms).filter(|ms| (0..i64::MAX).contains(ms));
        if self.is_remote(offset) && remote_ms.is_some() {
            return remote_ms;
        }
        offset = offset.max(self.local_start());
        loop {
            let read = self.read(offset, 1).await.ok()?;
            let header = BatchHeader::parse(read.batches.first()?).ok()?;
            if !header.is_control() && header.record_count > 0 {
                return Some(header.max_timestamp).filter(|time| *time >= 0);
            }
            offset = read.next_offset;
        }
    }
}
