//! Watches the segment files on the broker's disk, to record what retention removes and what remains.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use ringlog_reactor::wall_clock_ms;
use ringlog_reactor_sim::SimDisk;

use crate::context::Context;
use crate::history::{Event, Place, Remaining, SegmentGone};

/// The segments of each partition: their start offsets and file sizes.
pub type Segments = BTreeMap<Place, BTreeMap<i64, u64>>;

/// The segments on a disk of this broker.
pub fn on(context: &Context, disk: &SimDisk) -> Segments {
    let mut segments = Segments::new();
    for (path, bytes) in disk.files() {
        if let Some((topic, partition, base)) = parse(&path) {
            segments.entry(context.place(topic, partition)).or_default().insert(base, bytes);
        }
    }
    segments
}

/// The start offsets of the logs on a disk, according to their segments.
pub fn remaining(context: &Context, disk: &SimDisk) -> Remaining {
    let begins =
        on(context, disk).into_iter().filter_map(|(place, segments)| Some((place, *segments.keys().next()?)));
    Remaining { node: context.node(), wall_ms: wall_clock_ms(), begins: begins.collect() }
}

/// Parses the path `…/topics/<name>@<id>/<partition>/<base offset>.log`, and returns the id, the partition
/// and the base offset.
fn parse(path: &Path) -> Option<(u64, u32, i64)> {
    // This runs for each file after each change of a directory, and splitting a `Path` is slow.
    let (folder, base) = path.to_str()?.strip_suffix(".log")?.rsplit_once('/')?;
    let (topic, partition) = folder.rsplit_once('/')?;
    Some((topic.rsplit_once('@')?.1.parse().ok()?, partition.parse().ok()?, base.parse().ok()?))
}

/// Records which segments are removed from the beginning of a log while the broker is up. With `clock_jumps`,
/// the broker's wall clock is unknown.
pub async fn watch(context: Rc<Context>, disk: SimDisk, clock_jumps: bool) {
    let mut before = on(&context, &disk);
    loop {
        disk.folders_changed(1).await;
        let now = on(&context, &disk);
        if context.is_broker_up() {
            for (place, old) in &before {
                let left = now.get(place).filter(|left| !left.is_empty());
                left.into_iter().for_each(|left| note_gone(&context, *place, old, left, clock_jumps));
            }
        }
        before = now;
    }
}

fn note_gone(
    context: &Context,
    place: Place,
    old: &BTreeMap<i64, u64>,
    left: &BTreeMap<i64, u64>,
    clock_jumps: bool,
) {
    let Some(first) = left.keys().next().copied() else { return };
    let mut bytes_left: u64 = left.values().sum();
    let mut next = first;
    // Segments that were removed together are recorded as removed one by one, oldest first.
    for (base, bytes) in old.range(..first).rev() {
        let wall_ms = (!clock_jumps).then(wall_clock_ms);
        context.saw(Event::SegmentGone(SegmentGone { place, base: *base, next, bytes_left, wall_ms }));
        (next, bytes_left) = (*base, bytes_left + bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_is_recognized_by_its_path() {
        let path = "/data/topics/a@b@7/3/00000000000000000120.log";
        assert_eq!(parse(Path::new(path)), Some((7, 3, 120)));
        for other in ["/data/topics/a@7/3/00000000000000000120.index", "/data/journal/1/shard-0/journal-0"] {
            assert_eq!(parse(Path::new(other)), None);
        }
    }
}
