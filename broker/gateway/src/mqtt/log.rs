//! Follows one partition, and keeps the offset that it has reached.

use std::cell::Cell;

use ringlog_client::{ConsumeError, ConsumedRecord, Consumer, OffsetReset, Position};
use ringlog_reactor::{Notify, sleep, yield_now};

use crate::limits::RETRY_AFTER;
use crate::refusal::{Cause, Refusal};
use crate::state::Gateway;

pub struct Log {
    pub topic: String,
    pub topic_id: u64,
    pub partition: u32,
    /// The offset after the last record that was handled.
    pub next: Cell<i64>,
    advanced: Notify,
}

impl Log {
    pub fn new(topic: &str, topic_id: u64, partition: u32) -> Log {
        Log { topic: topic.to_owned(), topic_id, partition, next: Cell::new(0), advanced: Notify::new() }
    }

    /// The offset after the last record that is stored now.
    pub async fn end(&self, gateway: &Gateway) -> Result<i64, Refusal> {
        let end = gateway.client().await?.admin().offsets(&self.topic, self.partition, Position::End).await;
        end.map(|end| end.offset).map_err(|error| Cause::Unavailable.because(error))
    }

    /// Waits until the records before this offset are handled.
    pub async fn reaches(&self, offset: i64) {
        while self.next.get() < offset {
            self.advanced.notified().await;
        }
    }

    /// Waits for the next change of [`Log::next`].
    pub fn advanced(&self) -> impl Future<Output = ()> + use<> {
        self.advanced.notified()
    }

    /// Waits until all records are handled that are stored now.
    pub async fn catch_up(&self, gateway: &Gateway) -> Result<(), Refusal> {
        self.reaches(self.end(gateway).await?).await;
        Ok(())
    }

    /// Reads from an offset on, or from the first record after it that retention has left.
    pub async fn reader(
        &self,
        gateway: &Gateway,
        from: i64,
        prefetch_bytes: usize,
    ) -> Result<Consumer, Refusal> {
        let builder = gateway
            .client()
            .await?
            .consumer(&self.topic)
            .topic_id(self.topic_id)
            .partitions([self.partition]);
        let builder = builder
            .from(Position::Offset(from))
            .offset_reset(OffsetReset::Earliest)
            .prefetch_bytes(prefetch_bytes);
        builder.skip_unreadable(true).build().await.map_err(|error| Cause::Unavailable.because(error))
    }

    /// Handles all records from [`Log::next`] on, forever.
    pub async fn follow(&self, gateway: &Gateway, mut handle: impl FnMut(&ConsumedRecord)) {
        loop {
            if let Ok(mut reader) = self.reader(gateway, self.next.get(), 1 << 20).await {
                while let Some(batch) = reader.batches().next().await {
                    match batch {
                        Ok(batch) => {
                            batch.records.iter().for_each(&mut handle);
                            self.next.set(batch.next_offset);
                        }
                        Err(error) => self.skip(gateway, &error).await,
                    }
                    self.advanced.notify_all();
                    // The clients get their turn, so that their inboxes have room again.
                    yield_now().await;
                }
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Skips the records that cannot be read.
    async fn skip(&self, gateway: &Gateway, error: &ConsumeError) {
        tracing::warn!(topic = self.topic, %error, "messages for MQTT's clients cannot be read");
        match error {
            ConsumeError::BadBatch { last_offset: Some(last), .. } => self.next.set(last + 1),
            ConsumeError::Truncated { .. } => {
                _ = self.end(gateway).await.map(|end| self.next.set(end.min(self.next.get())))
            }
            _ => sleep(20 * RETRY_AFTER).await,
        }
    }
}
