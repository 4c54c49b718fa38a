//! Reads a lane again for the clients that are not live in it.
//!
//! A replay reads one chunk at a time, for all clients whose offsets are in that chunk. These clients are at
//! the same offset afterwards. So the clients that return after a restart need few passes together, not one
//! each.

use std::ops::Range;

use futures_util::FutureExt;
use ringlog_client::{ConsumeError, ConsumedRecord, Consumer};
use ringlog_reactor::{sleep, timeout, yield_now};

use crate::limits::RETRY_AFTER;
use crate::mqtt::feed::Feed;
use crate::mqtt::inbox::Place;
use crate::mqtt::limits::{REPLAY_BYTES, REPLAY_KEPT_FOR};
use crate::mqtt::log::Log;
use crate::state::Gateway;

/// All records in a range of offsets, and a reader that continues after them.
#[derive(Default)]
struct Chunk {
    offsets: Range<i64>,
    records: Vec<ConsumedRecord>,
    reader: Option<Consumer>,
}

/// Serves the clients that wait in a lane, forever.
pub async fn run(gateway: &Gateway, feed: &Feed, number: usize) {
    let lane = &feed.lanes[number];
    let mut chunk = Chunk::default();
    loop {
        let next = {
            // The offsets take turns, so that a long replay holds up no short one.
            let waiting = lane.waiting.borrow();
            waiting
                .range((chunk.offsets.end + 1, 0)..)
                .next()
                .or(waiting.first_key_value())
                .map(|((offset, _), _)| *offset)
        };
        match next {
            None if chunk.reader.is_none() => lane.has_waiting.notified().await,
            None => timeout(REPLAY_KEPT_FOR, lane.has_waiting.notified())
                .await
                .unwrap_or_else(|_| chunk = Chunk::default()),
            Some(offset)
                if chunk.offsets.contains(&offset)
                    || chunk.read(gateway, &lane.log, offset).await.is_some() =>
            {
                replay(feed, number, &chunk);
                yield_now().await;
            }
            Some(_) => sleep(RETRY_AFTER).await,
        }
    }
}

impl Chunk {
    /// Replaces this chunk by the one that begins at an offset. `None`: the read has failed.
    async fn read(&mut self, gateway: &Gateway, log: &Log, from: i64) -> Option<()> {
        let mut reader = match std::mem::take(self) {
            Chunk { offsets, reader: Some(reader), .. } if offsets.end == from => reader,
            _ => log.reader(gateway, from, REPLAY_BYTES).await.ok()?,
        };
        // If retention has removed all records, none comes.
        let first = timeout(REPLAY_KEPT_FOR, reader.batches().next()).await;
        let mut next = first.unwrap_or_default();
        let mut bytes = 0;
        self.offsets = from..reader.position(log.partition).filter(|_| next.is_none()).unwrap_or(from);
        while let Some(batch) = next {
            match batch {
                Ok(batch) => {
                    bytes += batch
                        .records
                        .iter()
                        .map(|record| 128 + record.value.as_ref().map_or(0, |value| value.len()))
                        .sum::<usize>();
                    self.offsets.end = batch.next_offset;
                    self.records.extend(batch.records);
                }
                Err(ConsumeError::BadBatch { last_offset: Some(last), .. }) => self.offsets.end = last + 1,
                Err(_) => break,
            }
            next = (bytes < REPLAY_BYTES).then(|| reader.batches().next().now_or_never()).flatten().flatten();
        }
        let missing = self.records.first().map_or(self.offsets.end, |first| first.offset) - from;
        if missing > 1 {
            tracing::info!(
                topic = log.topic,
                partition = log.partition,
                from,
                missing,
                "records were removed before a session of MQTT has read them"
            );
        }
        self.reader = Some(reader).filter(|_| !self.offsets.is_empty());
        self.reader.as_ref().map(drop)
    }
}

/// Passes the records of a chunk to the inboxes that wait in it, up to the offset that the live inboxes have
/// reached.
fn replay(feed: &Feed, number: usize, chunk: &Chunk) {
    let lane = &feed.lanes[number];
    let end = chunk.offsets.end.min(lane.log.next.get());
    let members = Vec::from_iter(
        lane.waiting.borrow_mut().extract_if((chunk.offsets.start, 0)..(chunk.offsets.end, 0), |_, _| true),
    );
    members.iter().for_each(|((from, _), inbox)| inbox.places[number].set(Place::Replaying(*from)));
    feed.replaying.set(members.len());
    let first = members.first().map_or(end, |((from, _), _)| *from);
    let records = chunk.records[chunk.records.partition_point(|record| record.offset < first)..].iter();
    records
        .take_while(|record| record.offset < end && feed.replaying.get() > 0)
        .for_each(|record| feed.pass(number, record, false));
    for (_, inbox) in members {
        if matches!(inbox.places[number].get(), Place::Replaying(_)) {
            feed.place(number, &inbox, end);
        }
    }
}
