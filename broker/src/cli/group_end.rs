//! `consume --group --until-end`: finds out when a group has read what its topic had at the start.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use std::time::Duration;

use ringlog_broker_http::describe::position::Place;
use ringlog_client::{AdminError, Client, ConsumedRecord, Position, block_on_timeout};
use ringlog_reactor::cold::ColdCollect;

use super::consume::{ConsumeArgs, patience};

/// How long a check of the group and the log may hold up the next record.
const LOOK_WITHIN: Duration = Duration::from_secs(2);

/// The offsets that a group has still to read.
pub struct GroupEnd<'a> {
    client: &'a Client,
    args: &'a ConsumeArgs,
    group: &'a str,
    open: BTreeMap<u32, Range<i64>>,
    /// The offsets of the group at the start.
    committed: BTreeMap<(String, u32), i64>,
    /// Whether this member has read a record of an unfinished partition since the last check.
    has_advanced: bool,
}

impl<'a> GroupEnd<'a> {
    /// Looks up where the group continues in each partition, and where the partition ends now.
    pub async fn fetch(
        client: &'a Client,
        args: &'a ConsumeArgs,
        group: &'a str,
    ) -> Result<Self, AdminError> {
        let admin = client.admin();
        let partitions = admin.topic(&args.topic).await?.partitions.iter().map(|one| one.partition).collect();
        let committed = admin.group(group).await?.offsets;
        let mut open = BTreeMap::new();
        for (partition, at) in args.from.find_all(&admin, &args.topic, partitions, patience(args)).await? {
            let start = match committed.get(&(args.topic.clone(), partition)).copied().unwrap_or(at.offset) {
                offset if (at.start_offset..=at.high_watermark).contains(&offset) => offset,
                _ if args.from == Place::At(Position::End) => at.high_watermark,
                _ => at.start_offset,
            };
            open.extend((start < at.high_watermark).then_some((partition, start..at.high_watermark)));
        }
        Ok(GroupEnd { client, args, group, open, committed, has_advanced: false })
    }

    /// Whether nothing is left.
    pub fn is_reached(&self) -> bool {
        self.open.is_empty()
    }

    /// Notes a record that this member has printed.
    pub fn pass(&mut self, record: &ConsumedRecord) {
        self.has_advanced |= self.open.contains_key(&record.partition);
        self.advance(record.partition, record.offset + 1);
    }

    /// If this member makes no progress, finds out whether other members have, or whether the rest has no
    /// records. After a failure, the next call tries again.
    pub fn look(&mut self) {
        if !mem::take(&mut self.has_advanced) {
            block_on_timeout(LOOK_WITHIN, async {
                self.pass_committed().await?;
                self.pass_gaps().await
            });
        }
    }

    async fn pass_committed(&mut self) -> Option<()> {
        for ((topic, partition), offset) in self.client.admin().group(self.group).await.ok()?.offsets {
            // An offset from before the start may be after the end of the log, and the group goes back then.
            if topic == self.args.topic && self.committed.get(&(topic, partition)) != Some(&offset) {
                self.advance(partition, offset);
            }
        }
        (!self.is_reached()).then_some(())
    }

    /// Skips offsets that a group never receives: markers, and records that were aborted or compacted.
    async fn pass_gaps(&mut self) -> Option<()> {
        let mut unknown: BTreeSet<u32> = self.open.keys().copied().collect_cold();
        let starts = self.open.iter().map(|(partition, range)| (*partition, range.start));
        let reader = self.client.consumer(&self.args.topic).partitions(unknown.clone()).from_offsets(starts);
        let reader = if self.args.committed { reader.read_committed() } else { reader };
        let mut reader = reader.build().await.ok()?;
        while !unknown.is_empty() {
            let batch = reader.batches().next().await?.ok()?;
            if unknown.contains(&batch.partition) {
                let first = batch.records.first().map(|record| record.offset);
                self.advance(batch.partition, first.unwrap_or(batch.next_offset));
                if first.is_some() || !self.open.contains_key(&batch.partition) {
                    unknown.remove(&batch.partition);
                }
            }
        }
        Some(())
    }

    fn advance(&mut self, partition: u32, next: i64) {
        let Some(range) = self.open.get_mut(&partition) else { return };
        range.start = range.start.max(next);
        if range.is_empty() {
            self.open.remove(&partition);
        }
    }
}
