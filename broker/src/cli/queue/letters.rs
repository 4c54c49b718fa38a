//! Reads the dead letters of a queue that no person has decided about.
//!
//! How far that is done in each partition is the start of a second queue, `NAME.redrive`, on the topic of the
//! dead letters. Unlike the offsets of a consumer group, it does not expire.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_broker_base::metadata::group_config::DEAD_LETTER_TOPIC;
use ringlog_client::{
    AdminError, Client, ConsumedRecord, Consumer, ErrorCode, OffsetReset, Position, block_on,
    block_on_timeout,
};
use ringlog_protocol::headers::{
    DEAD_DELIVERIES, DEAD_GROUP, DEAD_MESSAGE, DEAD_OFFSET, DEAD_PARTITION, DEAD_TOPIC, DEAD_TOPIC_ID,
};
use ringlog_reactor::escape::one_line;
use serde::Serialize;

use crate::cli::failure::Failure;
use crate::cli::misspelled::{self, MayLackTopic};

/// How long the next letter may take.
const READ_WITHIN: Duration = Duration::from_secs(30);

/// What a dead letter says about its record.
#[derive(Serialize)]
pub struct Letter {
    pub topic: String,
    pub partition: u32,
    pub offset: i64,
    pub deliveries: u32,
    pub reason: String,
    /// When it was stored, in Unix milliseconds.
    pub died_ms: i64,
    /// Its topic was deleted, so its offset may be that of another record now.
    #[serde(skip)]
    pub is_orphan: bool,
    #[serde(skip)]
    pub copy: ConsumedRecord,
}

impl Letter {
    /// `None` if the record is no dead letter of this group.
    fn of(copy: ConsumedRecord, group: &str) -> Option<Letter> {
        let text = |name| Some(String::from_utf8_lossy(copy.header(name)?).into_owned());
        text(DEAD_GROUP).filter(|own| own == group)?;
        Some(Letter {
            topic: text(DEAD_TOPIC)?,
            partition: text(DEAD_PARTITION)?.parse().ok()?,
            offset: text(DEAD_OFFSET)?.parse().ok()?,
            deliveries: text(DEAD_DELIVERIES)?.parse().ok()?,
            reason: text(DEAD_MESSAGE).unwrap_or_default(),
            died_ms: copy.timestamp_ms,
            is_orphan: false,
            copy,
        })
    }
}

/// The letters that were there at the start of the command, one partition after the other.
pub struct Letters<'a> {
    client: &'a Client,
    group: &'a str,
    /// The topic of the dead letters.
    topic: String,
    /// The first and the end offset of the partitions that are not read yet.
    left: BTreeMap<u32, (i64, i64)>,
    reading: Option<(Consumer, i64)>,
    read: std::vec::IntoIter<ConsumedRecord>,
    /// By partition: the offset after the last letter that is decided, if that is not stored yet.
    decided: BTreeMap<u32, i64>,
    /// The present ids of the topics that letters have named.
    topic_ids: BTreeMap<String, Option<String>>,
}

impl<'a> Letters<'a> {
    /// With `all`, also the letters that are decided.
    pub fn open(client: &'a Client, group: &'a str, all: bool) -> Result<Letters<'a>, Failure> {
        let admin = client.admin();
        let topic =
            block_on(admin.queue_settings(group))?.into_iter().find(|(key, _)| key == DEAD_LETTER_TOPIC);
        let Some((_, topic)) = topic.filter(|(_, topic)| !topic.is_empty()) else {
            let (name, hint) = (one_line(group), misspelled::hint_for_group(&admin, group));
            let advice =
                format!("; set one with `ringlog group alter {name} --set {DEAD_LETTER_TOPIC}=TOPIC`");
            return Err(Failure::said(format!(
                "`{name}` has no topic for dead letters{}",
                hint.unwrap_or(advice)
            )));
        };
        let decided = match block_on(admin.queue(&marker_of(group))) {
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnknownGroup => Vec::new(),
            found => found?,
        };
        let mut left = BTreeMap::new();
        for partition in block_on(admin.topic(&topic))?.partitions.iter().map(|info| info.partition) {
            let ends = block_on(admin.offsets(&topic, partition, Position::Begin))?;
            let first =
                match decided.iter().find(|one| !all && one.topic == topic && one.partition == partition) {
                    Some(one) if one.start < 0 => {
                        return Err(Failure::said(one.trouble.as_deref().unwrap_or_default()));
                    }
                    found => found.map_or(0, |one| one.start).max(ends.start_offset),
                };
            left.extend((first < ends.high_watermark).then_some((partition, (first, ends.high_watermark))));
        }
        let (read, decided, topic_ids) = Default::default();
        Ok(Letters { client, group, topic, left, reading: None, read, decided, topic_ids })
    }

    pub fn next(&mut self) -> Result<Option<Letter>, Failure> {
        loop {
            if let Some(letter) = self.read.find_map(|record| Letter::of(record, self.group)) {
                return Ok(Some(Letter { is_orphan: self.is_orphan(&letter)?, ..letter }));
            }
            let (mut consumer, end) = match self.reading.take() {
                Some(reading) => reading,
                None => {
                    let Some((partition, (first, end))) = self.left.pop_first() else { return Ok(None) };
                    let builder = self
                        .client
                        .consumer(&self.topic)
                        .partitions([partition])
                        .from(Position::Offset(first));
                    (
                        block_on(builder.offset_reset(OffsetReset::Earliest).build())
                            .map_err(Failure::said)?,
                        end,
                    )
                }
            };
            let silent = || Failure::said(format!("no dead letter arrived from `{}` in time", self.topic));
            let mut batch = block_on_timeout(READ_WITHIN, consumer.batches().next())
                .flatten()
                .ok_or_else(silent)?
                .map_err(Failure::said)?;
            batch.records.retain(|record| record.offset < end);
            self.read = batch.records.into_iter();
            self.reading = (batch.next_offset < end).then_some((consumer, end));
        }
    }

    fn is_orphan(&mut self, letter: &Letter) -> Result<bool, AdminError> {
        if !self.topic_ids.contains_key(&letter.topic) {
            let id = match block_on(self.client.admin().topic(&letter.topic)) {
                Err(error) if error.lacks_topic() => None,
                found => Some(found?.id.to_string()),
            };
            self.topic_ids.insert(letter.topic.clone(), id);
        }
        let is_other =
            |id: &String| letter.copy.header(DEAD_TOPIC_ID).is_some_and(|own| own != id.as_bytes());
        Ok(self.topic_ids[&letter.topic].as_ref().is_none_or(is_other))
    }

    /// A person has decided about this letter, and all before it in its partition.
    pub fn note_decided(&mut self, letter: &Letter) {
        self.decided.insert(letter.copy.partition, letter.copy.offset + 1);
    }

    /// Checks that decisions can be stored, before the first one is made.
    pub fn prepare(&self) -> Result<(), AdminError> {
        block_on(self.client.admin().create_queue(&marker_of(self.group), &self.topic, Position::Begin))
    }

    pub fn store_decisions(&mut self) -> Result<(), AdminError> {
        let starts = std::mem::take(&mut self.decided);
        block_on(self.client.admin().reset_queue(&marker_of(self.group), &self.topic, starts))
    }
}

fn marker_of(group: &str) -> String {
    format!("{group}.redrive")
}
