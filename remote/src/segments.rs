//! Writes remote segments, and finds them by their names.

use std::ops::Range;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::wall_clock_ms;
use ringlog_storage::{AbortedTransaction, PartitionId, RemotePart};

use crate::bucket::Error;
use crate::limits::{MAX_RANGE_BYTES, NEAR_NAMES, PAGE_NAMES};
use crate::names::{Folder, Listed, SegmentName, segments_of};
use crate::objects::Objects;
use crate::pack::{Block, Footer, Packer};

/// A segment, and the offsets for which it counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The segment.
    pub segment: Listed<SegmentName>,
    /// The offsets for which the segment counts.
    pub offsets: Range<i64>,
}

impl Found {
    /// Reads the footer, and checks that it belongs to the name.
    pub async fn footer(&self, objects: &Objects) -> Result<Footer, Error> {
        let Listed { name, bytes, .. } = &self.segment;
        let footer = Footer::read(objects, &name.to_string(), *bytes).await?;
        let follow = |end: i64, block: &Block| {
            (block.log == name.folder.log && block.offsets.start <= end && end < block.offsets.end)
                .then_some(block.offsets.end)
        };
        if footer.blocks.iter().try_fold(name.offsets.start, follow) == Some(name.offsets.end) {
            Ok(footer)
        } else {
            Err(Error::Damaged(name.to_string(), "it has other records than its name says".to_owned()))
        }
    }

    /// The blocks with the offsets for which the segment counts, in groups for one request each.
    pub async fn ranges(&self, objects: &Objects) -> Result<Vec<Vec<Block>>, Error> {
        let mut blocks = self.footer(objects).await?.blocks;
        blocks
            .retain(|block| block.offsets.end > self.offsets.start && block.offsets.start < self.offsets.end);
        let range = |block: &Block| block.bytes.start / MAX_RANGE_BYTES as u64;
        Ok(blocks.chunk_by(|one, next| range(one) == range(next)).map(<[Block]>::to_vec).collect())
    }
}

/// Uploads the blocks of a log as a segment. Returns its name and its size.
///
/// # Panics
/// If there is no block.
pub async fn upload(
    objects: &Objects,
    folder: Folder,
    packer: Packer,
    aborted: Vec<AbortedTransaction>,
) -> Result<(SegmentName, u64), Error> {
    let blocks = packer.blocks();
    let offsets = blocks[0].offsets.start..blocks[blocks.len() - 1].offsets.end;
    let newest_ms = blocks.iter().map(|block| block.newest_ms).fold(0, i64::max);
    let name = SegmentName { folder, offsets, newest_ms, uploaded_ms: wall_clock_ms().max(0) };
    let content = packer.finish(aborted).await?;
    let bytes = content.iter().map(|chunk| chunk.len() as u64).sum();
    objects.put(name.to_string(), content).await.map(|()| (name, bytes))
}

/// The first segments of a branch that end after an offset, sorted by their ends.
pub async fn list(
    objects: &Objects,
    folder: Folder,
    offset: i64,
    most: usize,
) -> Result<Vec<Listed<SegmentName>>, Error> {
    Ok(segments_of(&objects.list(&folder.to_string(), &folder.before(offset), most).await?).collect())
}

/// For [`choose`]: the latest upload counts.
pub const LATEST: i64 = i64::MAX;
/// For [`choose`]: the earliest upload counts. That is right for restored offsets: the time of their point is
/// not kept, and compaction has removed the fewest records from that upload.
pub const EARLIEST: i64 = i64::MIN;

/// The segment for the first of these offsets. Segments overlap after a change of the leader, and have the
/// same records then. Only a node that was started from an old copy of its disk uploads others, so the later
/// upload counts. In a folder that may have two histories, it is the latest up to `until_ms`, or else the
/// next.
pub fn choose(
    listed: &[Listed<SegmentName>],
    Range { start, end }: Range<i64>,
    until_ms: i64,
) -> Option<Found> {
    let later = &listed[listed.partition_point(|one| one.name.offsets.end <= start)..];
    let is_mixed = later.first()?.name.folder.may_have_two_histories() && !mutant("copy-into-old-folder");
    let rank = |one: &Listed<SegmentName>| match one.name.uploaded_ms {
        ms if is_mixed && ms > until_ms => (false, -ms),
        ms => (true, ms),
    };
    // One segment of a compacted history can have the offsets of many others.
    let near = || later.iter().take(if is_mixed { PAGE_NAMES } else { NEAR_NAMES });
    let segment = near().filter(|one| one.name.offsets.start <= start).max_by_key(|one| rank(one))?;
    let better = near().filter(|one| rank(one) > rank(segment));
    let end = better.map(|one| one.name.offsets.start).fold(end.min(segment.name.offsets.end), i64::min);
    Some(Found { segment: segment.clone(), offsets: start..end })
}

/// The error for offsets of a branch that no segment has. `listed` begins after the first of them.
pub fn gap(folder: Folder, listed: &[Listed<SegmentName>], offsets: Range<i64>) -> (Error, i64) {
    let later = listed.iter().map(|one| one.name.offsets.start).filter(|base| *base > offsets.start);
    let end = later.fold(offsets.end, i64::min);
    (
        Error::Missing(format!("the segment of {folder} with the offsets {} to {}", offsets.start, end - 1)),
        end,
    )
}

/// Goes through the segments of a log in their order.
pub struct Walk<'a> {
    objects: &'a Objects,
    /// What is left of each branch, the last one first.
    spans: Vec<(Folder, Range<i64>)>,
    listed: Vec<Listed<SegmentName>>,
    restored_end: i64,
    /// See [`choose`].
    until_ms: i64,
}

impl<'a> Walk<'a> {
    /// Begins at the offset `from`, or at the start of the log.
    pub fn new(objects: &'a Objects, log: PartitionId, part: &RemotePart, from: i64) -> Walk<'a> {
        let spans = part
            .spans()
            .map(|(branch, offsets)| (Folder::of(branch, log), offsets.start.max(from)..offsets.end));
        let mut spans = Vec::from_iter(spans);
        spans.reverse();
        Walk { objects, spans, listed: Vec::new(), restored_end: part.restored_end, until_ms: LATEST }
    }

    /// Takes the segments that a point of this time has meant.
    pub fn as_of(self, until_ms: i64) -> Walk<'a> {
        Walk { until_ms, ..self }
    }

    /// The other segments with offsets of the last one, if its folder may have two histories.
    pub fn overlapping(&self, last: &Found) -> Vec<Listed<SegmentName>> {
        let overlaps = |one: &&Listed<SegmentName>| {
            let Range { start, end } = one.name.offsets;
            start < last.offsets.end && end > last.offsets.start && **one != last.segment
        };
        self.listed
            .iter()
            .filter(overlaps)
            .filter(|one| one.name.folder.may_have_two_histories())
            .cloned()
            .collect()
    }

    /// The next segment. After [`Error::Missing`], the walk continues after the gap.
    pub async fn next(&mut self) -> Result<Option<Found>, Error> {
        while self.spans.pop_if(|(_, offsets)| offsets.is_empty()).is_some() {
            self.listed.clear();
        }
        let Some((folder, offsets)) = self.spans.last_mut() else { return Ok(None) };
        let until_ms = if offsets.start < self.restored_end { EARLIEST } else { self.until_ms };
        let mut found = choose(&self.listed, offsets.clone(), until_ms);
        if found.is_none() {
            self.listed = list(self.objects, *folder, offsets.start, PAGE_NAMES).await?;
            found = choose(&self.listed, offsets.clone(), until_ms);
        }
        let Some(found) = found else {
            let (error, end) = gap(*folder, &self.listed, offsets.clone());
            offsets.start = end;
            return Err(error);
        };
        offsets.start = found.offsets.end;
        Ok(Some(found))
    }
}
