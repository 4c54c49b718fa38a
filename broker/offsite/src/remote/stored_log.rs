//! Finds what the store has of one log, and reads its batches from the segments and the journals.

use std::ops::Range;

use ringlog_remote::bucket::Error;
use ringlog_remote::homes;
use ringlog_remote::journals::JournalWalk;
use ringlog_remote::names::PointName;
use ringlog_remote::objects::Objects;
use ringlog_remote::pack::{Batch, Block, read_blocks};
use ringlog_remote::point::{LogRow, Point};
use ringlog_remote::segments::Walk;
use ringlog_storage::{PartitionId, RemotePart};

use super::registry::Link;

/// The most points that are read to find the row of a partition.
const SEARCHED_POINTS: usize = 10;

/// A log, as a restore point has it.
pub struct StoredLog {
    pub id: PartitionId,
    pub point: PointName,
    /// The epoch of the leader that has written the row.
    pub epoch: i32,
    pub row: LogRow,
    /// The segments of the row, and those of [`StoredLog::add_later_segments`].
    pub part: RemotePart,
}

/// The logs of a partition, that of its records first, at the newest point that has a row of a leader before
/// this epoch. Empty if there is no such point.
pub async fn find(link: &Link, id: PartitionId, before_epoch: i32) -> Result<Vec<StoredLog>, Error> {
    let all = link.definition.borrow().homes();
    let points = homes::points(&link.objects, &all).await?;
    if points.is_empty() {
        // A directory that is not mounted looks empty.
        homes::find(&link.objects, all[0]).await?;
    }
    let mut damage = None;
    for listed in points.iter().rev().take(SEARCHED_POINTS) {
        let point = match Point::read(&link.objects, listed).await {
            Err(error @ Error::Damaged(..)) => {
                damage = Some(error);
                continue;
            }
            read => read?,
        };
        let Some(row) = point.row(id.records()).filter(|row| row.epoch < before_epoch) else { continue };
        let stored = |(id, log): (PartitionId, &LogRow)| StoredLog {
            id,
            point: listed.name,
            epoch: row.epoch,
            row: log.clone(),
            part: log.part.clone(),
        };
        return Ok(row.logs().map(stored).collect());
    }
    damage.map_or(Ok(Vec::new()), Err)
}

impl StoredLog {
    /// The offset after the last record.
    pub fn end(&self) -> i64 {
        self.row.end.max(self.part.end)
    }

    /// Adds the segments that were uploaded after the point. Local retention may have left no other copy.
    pub async fn add_later_segments(&mut self, objects: &Objects) -> Result<(), Error> {
        let endless = RemotePart { end: i64::MAX, ..self.part.clone() };
        let mut walk = Walk::new(objects, self.id, &endless, self.part.end);
        loop {
            let found = match walk.next().await {
                Ok(Some(found)) => found,
                Ok(None) | Err(Error::Missing(_)) => return Ok(()),
                Err(error) => return Err(error),
            };
            self.part.end = found.offsets.end;
            self.part.bytes += found.segment.bytes;
            self.part.oldest_ms = self.part.oldest_ms.min(found.segment.name.retention_ms());
        }
    }

    /// Begins to read the batches that have some of these offsets.
    pub fn batches<'a>(&'a self, objects: &'a Objects, offsets: Range<i64>) -> Batches<'a> {
        let segments = Walk::new(objects, self.id, &self.part, offsets.start);
        Batches {
            objects,
            log: self,
            offsets,
            segments,
            journals: None,
            name: String::new(),
            reads: Vec::new(),
            end: 0,
        }
    }
}

/// Reads the batches of a log in their order.
pub struct Batches<'a> {
    objects: &'a Objects,
    log: &'a StoredLog,
    /// The offsets that are left.
    offsets: Range<i64>,
    segments: Walk<'a>,
    journals: Option<JournalWalk<'a>>,
    /// The object that is being read.
    name: String,
    /// The blocks that are left of that object, in groups for one request each, the last group first.
    reads: Vec<Vec<Block>>,
    /// That object counts for the offsets before this one.
    end: i64,
}

impl Batches<'_> {
    /// The batches of one request to the store. Empty after the last batch.
    pub async fn read(&mut self) -> Result<Vec<Batch>, Error> {
        while !self.offsets.is_empty() {
            let Some(mut blocks) = self.reads.pop() else {
                self.open_next().await?;
                self.reads.reverse();
                continue;
            };
            let wanted = self.offsets.start..self.offsets.end.min(self.end);
            let is_wanted = |from: i64, end: i64| from < wanted.end && end > wanted.start;
            blocks.retain(|block| is_wanted(block.offsets.start, block.offsets.end));
            let mut batches = read_blocks(self.objects, &self.name, blocks, false).await?.concat();
            batches.retain(|(header, _)| is_wanted(header.base_offset, header.next_offset()));
            if let Some((last, _)) = batches.last() {
                self.offsets.start = last.next_offset();
                return Ok(batches);
            }
        }
        Ok(Vec::new())
    }

    /// Goes to the next segment, or after the last one to the next journal.
    async fn open_next(&mut self) -> Result<(), Error> {
        if let Some(found) = self.segments.next().await? {
            self.reads = found.ranges(self.objects).await?;
            self.name = found.segment.name.to_string();
            self.end = found.offsets.end;
            return Ok(());
        }
        let StoredLog { id, point, row, .. } = self.log;
        let journals = match &mut self.journals {
            Some(journals) => journals,
            none => none.insert(JournalWalk::new(self.objects, *point, std::iter::once((*id, row))).await?),
        };
        let Some((name, groups)) = journals.next().await? else {
            let unknown = || Error::Missing(format!("offset {}", self.offsets.start));
            return Err(journals.missing().next().map_or_else(unknown, |(_, error)| error));
        };
        self.name = name;
        self.reads = groups;
        self.end = row.end;
        Ok(())
    }
}
