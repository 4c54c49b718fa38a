//! A producer whose records wait in the broker until they are due.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ringlog_protocol::batch::Compression;
use ringlog_protocol::headers::DELIVER_AT;

use super::delivery::Delivery;
use super::{Producer, ProducerBuilder};
use crate::error::{CloseError, FlushError, OpenError, SendError};
use crate::limits::SCHEDULED_BATCH_BYTES;
use crate::platform::wall_clock_ms;
use crate::record::Record;

impl ProducerBuilder {
    /// Creates a producer of records for a later time, with these settings. It has no name and no
    /// compression, and its batches have 16 KiB by default.
    ///
    /// ```no_run
    /// # use ringlog_client::Record;
    /// # async fn example(client: ringlog_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let reminders = client.producer("mails").build_scheduler().await?;
    /// let tomorrow = std::time::Duration::from_secs(24 * 60 * 60);
    /// reminders.send_after(Record::new("ann@example.com"), tomorrow).await?.await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Cancel safety
    /// Cancel safe: nothing is left of the producer.
    pub async fn build_scheduler(mut self) -> Result<Scheduler, OpenError> {
        let is_compressed = self.settings.compression != Compression::None;
        if let Some(setting) = self.name.as_ref().map(|_| "name").or(is_compressed.then_some("compression")) {
            return Err(OpenError::BadSetting {
                setting,
                reason: "cannot be used for scheduled records".into(),
            });
        }
        self.settings.is_scheduled = true;
        self.batch_bytes.get_or_insert(SCHEDULED_BATCH_BYTES);
        self.build().await.map(Scheduler)
    }
}

/// Sends records that appear in their topic at a later time, once, for all its readers; from
/// [`ProducerBuilder::build_scheduler`]. An acknowledged record is as safe as any other. It gets its offset
/// when it is due.
#[derive(Clone, Debug)]
pub struct Scheduler(Producer);

impl Scheduler {
    /// As [`Producer::send`]. The record appears when the broker's clock has reached `due`.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent.
    pub async fn send_at(&self, record: Record, due: SystemTime) -> Result<Delivery, SendError> {
        self.send(record, 0, due.duration_since(UNIX_EPOCH).unwrap_or_default()).await
    }

    /// As [`Scheduler::send_at`], for a time from now on.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent.
    pub async fn send_after(&self, record: Record, delay: Duration) -> Result<Delivery, SendError> {
        self.send(record, wall_clock_ms(), delay).await
    }

    async fn send(&self, mut record: Record, from_ms: i64, later: Duration) -> Result<Delivery, SendError> {
        let later_ms = i64::try_from(later.as_nanos().div_ceil(1_000_000)).unwrap_or(i64::MAX);
        record.headers.retain(|header| header.name != DELIVER_AT);
        self.0.send(record.header(DELIVER_AT, from_ms.saturating_add(later_ms).to_string())).await
    }

    /// As [`Producer::flush_checked`].
    ///
    /// # Cancel safety
    /// Cancel safe: the next flush or the close reports the failures.
    pub async fn flush_checked(&self) -> Result<(), FlushError> {
        self.0.flush_checked().await
    }

    /// As [`Producer::close`].
    ///
    /// # Cancel safety
    /// If the future is dropped, its records are still sent for a few seconds or until the deadline.
    pub async fn close(self, deadline: Duration) -> Result<(), CloseError> {
        self.0.close(deadline).await
    }

    /// A producer whose records bring their due time themselves: Unix milliseconds as decimal digits, in
    /// their last header `deliver-at`. A record without that is due at once.
    pub fn into_producer(self) -> Producer {
        self.0
    }
}
