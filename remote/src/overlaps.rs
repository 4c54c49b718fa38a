//! Finds the folders that have two histories of a log.
//!
//! An earlier release uploaded a log into its old folder again when its copy was switched off and on,
//! possibly after compaction had changed it. Other segments overlap too, after a change of the leader, but
//! have the same batches.

use std::ops::Range;

use crate::bucket::Error;
use crate::names::{Listed, SegmentName};
use crate::objects::Objects;
use crate::pack::read_blocks;
use crate::segments::Found;

/// Compares a segment with those that overlap it. Returns the offsets at which one has other batches.
pub async fn find_difference(
    objects: &Objects,
    found: &Found,
    overlapping: Vec<Listed<SegmentName>>,
) -> Result<Option<Range<i64>>, Error> {
    for other in overlapping {
        let offsets =
            found.offsets.start.max(other.name.offsets.start)..found.offsets.end.min(other.name.offsets.end);
        let [one, other] =
            [found.segment.clone(), other].map(|segment| Found { segment, offsets: offsets.clone() });
        if batches_of(objects, &one).await? != batches_of(objects, &other).await? {
            return Ok(Some(offsets));
        }
    }
    Ok(None)
}

/// The first offset and the checksum of each batch that has records.
async fn batches_of(objects: &Objects, found: &Found) -> Result<Vec<(i64, u32)>, Error> {
    let mut all = Vec::new();
    for blocks in found.ranges(objects).await? {
        let read = read_blocks(objects, &found.segment.name.to_string(), blocks, false).await?;
        let headers = read.iter().flatten().map(|(header, _)| header);
        let wanted =
            headers.filter(|header| header.record_count > 0 && found.offsets.contains(&header.base_offset));
        all.extend(wanted.map(|header| (header.base_offset, header.crc)));
    }
    Ok(all)
}
