//! The journals: what the leaders had committed at each point, and was in no segment yet. Only a restore and
//! the check read them.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_storage::PartitionId;

use crate::bucket::{Error, Object};
use crate::limits::{MAX_PACK_BYTES, MAX_RANGE_BYTES};
use crate::names::{self, Name, PointName};
use crate::objects::Objects;
use crate::pack::{Block, Footer, Packer};
use crate::point::LogRow;

/// Writes the journals of one shard for one point. Their number does not grow with that of the partitions.
pub struct JournalWriter {
    objects: Rc<Objects>,
    /// The home, the number of the point, and a random number of the shard.
    name: (u64, u64, u64),
    written: usize,
    packer: Packer,
}

impl JournalWriter {
    /// A writer that writes no object unless it gets batches.
    pub fn new(objects: &Rc<Objects>, home: u64, point: u64, shard: u64) -> JournalWriter {
        JournalWriter {
            objects: Rc::clone(objects),
            name: (home, point, shard),
            written: 0,
            packer: Packer::default(),
        }
    }

    /// Adds the next batches of a log. `writer` names its leadership.
    pub async fn add(&mut self, log: PartitionId, writer: u64, batches: Vec<Bytes>) -> Result<(), Error> {
        self.packer.add(log, writer, batches).await?;
        if self.packer.bytes() >= MAX_PACK_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Writes what was added.
    pub async fn flush(&mut self) -> Result<(), Error> {
        if self.packer.bytes() == 0 {
            return Ok(());
        }
        let (home, point, shard) = self.name;
        let packer = std::mem::take(&mut self.packer);
        self.written += 1;
        self.objects
            .put(names::journal(home, point, shard, self.written), packer.finish(Vec::new()).await?)
            .await
    }
}

/// Finds the blocks that some logs need for a point, in the order of their offsets.
pub struct JournalWalk<'a> {
    objects: &'a Objects,
    folder: String,
    /// The journals that are left, the last one first.
    journals: Vec<Object>,
    /// For each log: its writer, the next offset that it needs, and its end.
    wanted: BTreeMap<PartitionId, (u64, i64, i64)>,
    /// The journals that could not be used. Other logs may not need them.
    pub damaged: Vec<Error>,
}

impl<'a> JournalWalk<'a> {
    /// Begins a walk for some logs of this point.
    pub async fn new<'r>(
        objects: &'a Objects,
        point: PointName,
        logs: impl Iterator<Item = (PartitionId, &'r LogRow)>,
    ) -> Result<JournalWalk<'a>, Error> {
        let logs = Vec::from_iter(logs.filter(|(_, row)| row.part.end < row.end));
        let folder = names::journals(point.home);
        let mut journals = match logs.iter().map(|(_, row)| row.first_point).min() {
            Some(first) => objects.list_all(&folder, &names::before_journals(point.home, first)).await?,
            None => Vec::new(),
        };
        journals.retain(
            |one| matches!(Name::parse(&one.name), Some(Name::Journal(_, number)) if number <= point.number),
        );
        journals.reverse();
        let wanted = logs.into_iter().map(|(id, row)| (id, (row.writer, row.part.end, row.end))).collect();
        Ok(JournalWalk { objects, folder, journals, wanted, damaged: Vec::new() })
    }

    /// The next journal, and its wanted blocks in groups for one request each.
    pub async fn next(&mut self) -> Result<Option<(String, Vec<Vec<Block>>)>, Error> {
        while let Some(journal) = self.journals.last().filter(|_| !self.wanted.is_empty()) {
            let footer = match Footer::read(self.objects, &journal.name, journal.bytes).await {
                Err(error @ Error::Unavailable(_)) => return Err(error),
                footer => footer.unwrap_or_else(|error| {
                    self.damaged.push(error);
                    Footer::default()
                }),
            };
            let name = self.journals.pop().expect("it was read").name;
            let mut groups: Vec<Vec<Block>> = Vec::new();
            for block in footer.blocks.into_iter().filter(|block| self.take(block)) {
                match groups
                    .last_mut()
                    .filter(|group| block.bytes.end - group[0].bytes.start <= MAX_RANGE_BYTES as u64)
                {
                    Some(group) => group.push(block),
                    None => groups.push(vec![block]),
                }
            }
            if !groups.is_empty() {
                return Ok(Some((name, groups)));
            }
        }
        Ok(None)
    }

    fn take(&mut self, block: &Block) -> bool {
        let is_next = |(writer, next, _): &&mut (u64, i64, i64)| {
            *writer == block.writer && block.offsets.contains(next)
        };
        let Some((_, next, end)) = self.wanted.get_mut(&block.log).filter(is_next) else { return false };
        *next = block.offsets.end;
        if next >= end {
            self.wanted.remove(&block.log);
        }
        true
    }

    /// After the last journal: the logs whose blocks were not all found.
    pub fn missing(&self) -> impl Iterator<Item = (PartitionId, Error)> + '_ {
        let error = |next: &i64, end: &i64| {
            Error::Missing(format!("the journal with the offsets {next} to {} in {}/", end - 1, self.folder))
        };
        self.wanted.iter().map(move |(id, (_, next, end))| (*id, error(next, end)))
    }
}
