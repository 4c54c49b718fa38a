//! The census reads all records of every topic, as a new consumer from the beginning.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{
    AdminError, Client, ConsumeError, ErrorCode, OffsetInfo, OpenError, Position, TopicInfo,
};
use ringlog_reactor::{Instant, now, timeout};
use ringlog_reactor_sim::SimDisk;

use super::admin::list;
use super::consumer::failed;
use crate::context::{ANSWERED_WITHIN, Context};
use crate::history::{Census, Event};
use crate::record;
use crate::segments;

/// The result of a census.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    /// All records were read.
    All,
    /// The broker ended or did not reply. Contains the reason.
    Not(&'static str),
}

/// Reads all topics of the broker that `client` is connected to. `disk` is that broker's disk. `copy` is as
/// in [`Census`].
pub async fn take(context: &Rc<Context>, client: &Client, disk: &SimDisk, copy: u32) -> Counted {
    let Some(topics) = list(context, client, copy).await else {
        return Counted::Not("the topics were not listed");
    };
    for topic in topics {
        let counted = take_topic(context, client, disk, &topic, copy).await;
        if counted != Counted::All {
            return counted;
        }
    }
    Counted::All
}

async fn take_topic(
    context: &Rc<Context>,
    client: &Client,
    disk: &SimDisk,
    topic: &TopicInfo,
    copy: u32,
) -> Counted {
    let begun = now();
    let mut before = BTreeMap::new();
    let mut damaged = Vec::new();
    for partition in topic.partitions.iter().map(|info| info.partition) {
        match ends(context, client, topic, partition).await {
            Ok(info) => drop(before.insert(partition, info)),
            Err(Some(ErrorCode::Quarantined)) => damaged.push(partition),
            Err(Some(ErrorCode::UnknownTopic)) => return Counted::All,
            Err(_) => return Counted::Not("an offset was not returned"),
        }
    }
    let mut reading = Reading { context, topic, disk, begun, copy, before, damaged, found: BTreeMap::new() };
    if let Some(why) = reading.read(client).await {
        return Counted::Not(why);
    }
    reading.write_down(client).await
}

/// The start and the end of a partition, or the error code of the refusal.
async fn ends(
    context: &Context,
    client: &Client,
    topic: &TopicInfo,
    partition: u32,
) -> Result<OffsetInfo, Option<ErrorCode>> {
    let admin = client.admin();
    let asked = admin.offsets(&topic.name, partition, Position::End);
    match context.in_time("looking up an offset", asked).await {
        Some(Ok(info)) if info.topic_id == topic.id => Ok(info),
        // Another topic has this name now.
        Some(Ok(_) | Err(AdminError::TopicRecreated { .. })) => Err(Some(ErrorCode::UnknownTopic)),
        Some(Err(AdminError::Refused(refusal))) => Err(Some(refusal.code)),
        Some(Err(AdminError::UnknownTopic { .. })) => Err(Some(ErrorCode::UnknownTopic)),
        _ => Err(None),
    }
}

struct Reading<'a> {
    context: &'a Rc<Context>,
    topic: &'a TopicInfo,
    /// The disk of the broker.
    disk: &'a SimDisk,
    begun: Instant,
    copy: u32,
    /// The offsets of each partition before the reading.
    before: BTreeMap<u32, OffsetInfo>,
    /// Partitions that the broker reports as corrupt.
    damaged: Vec<u32>,
    found: BTreeMap<u32, Vec<(i64, record::Stamp)>>,
}

impl Reading<'_> {
    /// Reads every partition to its end. Returns the reason if that is not possible.
    async fn read(&mut self, client: &Client) -> Option<&'static str> {
        let mut open: BTreeMap<u32, i64> = self.unread();
        let mut tries = 0;
        while !open.is_empty() {
            tries += 1;
            if tries > 5 {
                return Some("the consumer failed too often");
            }
            let offsets = open.clone();
            let builder = client
                .consumer(&self.topic.name)
                .topic_id(self.topic.id)
                .from(Position::Begin)
                .partitions(offsets.keys().copied());
            let built = self.context.in_time("building a consumer", builder.build()).await;
            let mut consumer = match built {
                Some(Ok(consumer)) => consumer,
                // The topic was deleted after it was listed. The next request for its offsets shows this.
                Some(Err(OpenError::UnknownTopic { .. } | OpenError::TopicRecreated { .. })) => return None,
                _ => return Some("no consumer could be built"),
            };
            while !open.is_empty() {
                match timeout(ANSWERED_WITHIN, consumer.next()).await {
                    Ok(Some(Ok(record))) => {
                        let place = self.context.place(self.topic.id, record.partition);
                        let Some(stamp) = record.value.as_deref().and_then(record::decode) else {
                            let what = "the value was changed".into();
                            self.context.saw(Event::Garbage { place, offset: record.offset, what });
                            return None;
                        };
                        let Some(end) = open.get(&record.partition) else { continue };
                        if record.offset < *end {
                            self.found.entry(record.partition).or_default().push((record.offset, stamp));
                        }
                        if record.offset + 1 >= *end {
                            open.remove(&record.partition);
                        }
                    }
                    Ok(Some(Err(error))) => self.skip(&error, &mut open),
                    Ok(None) => break,
                    Err(_) => {
                        let left: Vec<u32> = open.keys().copied().collect();
                        let what = format!(
                            "reading topic {} from the beginning: no record of partitions {left:?} arrived within {ANSWERED_WITHIN:?}",
                            self.topic.id
                        );
                        self.context.saw(Event::Late(what));
                        return Some("reading took too long");
                    }
                }
            }
        }
        None
    }

    fn unread(&self) -> BTreeMap<u32, i64> {
        let with_records = self.before.iter().filter(|(_, info)| info.start_offset < info.high_watermark);
        with_records.map(|(partition, info)| (*partition, info.high_watermark)).collect()
    }

    /// Handles an error of a partition. If retention has removed the next record, the consumer begins again.
    /// If the partition is corrupt, the rest of it is not read.
    fn skip(&mut self, error: &ConsumeError, open: &mut BTreeMap<u32, i64>) {
        failed(self.context, self.context.place(self.topic.id, 0).topic, error);
        match error {
            ConsumeError::OffsetOutOfRange { partition, .. } | ConsumeError::Truncated { partition, .. } => {
                drop(self.found.remove(partition))
            }
            ConsumeError::Refused { partition, refusal } => {
                if refusal.code == ErrorCode::Quarantined {
                    self.damaged.push(*partition);
                    open.remove(partition);
                }
            }
            ConsumeError::Gone { .. } | ConsumeError::TopicRecreated { .. } => open.clear(),
            ConsumeError::BadBatch { partition, .. } => drop(open.remove(partition)),
            ConsumeError::Closed => {}
        }
    }

    async fn write_down(mut self, client: &Client) -> Counted {
        for (partition, before) in std::mem::take(&mut self.before) {
            let place = self.context.place(self.topic.id, partition);
            let segments =
                || segments::on(self.context, self.disk).remove(&place).unwrap_or_default().into_keys();
            let mut known: Vec<i64> = segments().collect();
            // Retention may have removed segments during the reading.
            let start = match ends(self.context, client, self.topic, partition).await {
                Ok(after) => after.start_offset,
                Err(Some(ErrorCode::UnknownTopic)) => return Counted::All,
                Err(_) => return Counted::Not("an offset was not returned"),
            };
            let mut records = self.found.remove(&partition).unwrap_or_default();
            records.retain(|(offset, _)| *offset >= start);
            known.extend(segments());
            self.context.saw(Event::Census(Census {
                copy: self.copy,
                place,
                begun: self.begun.as_nanos(),
                start,
                end: before.high_watermark.max(start),
                segments: known,
                records,
                damaged: self.damaged.contains(&partition) || self.context.is_quarantined(place),
            }));
        }
        Counted::All
    }
}

/// Waits until all records that were acknowledged in memory are committed.
pub async fn settle() {
    ringlog_reactor::sleep(Duration::from_secs(3)).await;
}
