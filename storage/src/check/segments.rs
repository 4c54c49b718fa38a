//! Reads every segment of every partition completely, and compares it with its index.

use std::io::ErrorKind;
use std::path::Path;

use ringlog_reactor::fs;

use super::report::{CheckProgress, CheckReport, CheckedPartition, Finding, Weight};
use crate::files::layout;
use crate::format::index::Index;
use crate::limits::{BLOCK_BYTES, round_up_position};
use crate::partition::{Partition, Shared};
use crate::recovery::{PartitionState, Survey};
use crate::segment::{Segment, WalkError, WalkedEntry};

const BLOCK: u64 = BLOCK_BYTES as u64;

const REFUSES_READS: &str = "a start does not look here; who reads these offsets is refused, and then the partition takes no appends \
     until the next start";
const REBUILDS: &str = "it is a cache: it is built again when it is needed";

/// Reads the segments of all partitions.
pub(super) async fn look(
    survey: &Survey,
    shared: &Shared,
    report: &mut CheckReport,
    progress: &mut dyn FnMut(CheckProgress),
) {
    let mut partitions = Vec::new();
    for state in survey.states.values() {
        let spec = state.spec.clone();
        let partition = Partition::read_only(spec, &state.point, &state.sealed, shared.clone());
        partitions.push((state, partition));
    }
    let all = partitions.iter().flat_map(|(_, partition)| partition.segments());
    let mut done = CheckProgress { bytes: 0, of_bytes: all.map(|segment| segment.written()).sum() };
    for (state, partition) in partitions {
        // A start does not replay the journal for a quarantined partition.
        let end = match state.is_quarantined() {
            true => state.point.next_offset,
            false => survey.plan.ends.get(&state.spec.id).copied().unwrap_or(state.point.next_offset),
        };
        let mut checked = CheckedPartition {
            id: state.spec.id,
            start_offset: state.point.start_offset,
            end_offset: end,
            segments: 0,
            records: (end - state.point.next_offset).unsigned_abs(),
            bytes: 0,
            quarantined: state.is_quarantined(),
        };
        for segment in partition.segments() {
            look_at(state, &segment, &mut checked, report).await;
            done.bytes += segment.written();
            progress(done);
        }
        report.partitions.push(checked);
    }
}

async fn look_at(
    state: &PartitionState,
    segment: &Segment,
    checked: &mut CheckedPartition,
    report: &mut CheckReport,
) {
    if segment.end_offset() <= state.point.start_offset {
        let what = "a segment below the start offset";
        report.note(segment.path(), what, "it is not read; retention removes it in its next round");
        return;
    }
    checked.segments += 1;
    checked.bytes += segment.written();
    let index_path = layout::index_file(&state.dir, segment.base_offset());
    let index = read_index(&index_path, state, segment, report).await;
    let mut look = Look { state, segment, index: index.map(IndexLook::new), checked, report };
    let end = look.walk().await;
    let wrong = look.index.and_then(|index| index.finish(segment.end_offset()));
    if let Some(what) = wrong {
        note_index(report, &index_path, &what);
    }
    let sealed = state.point.active.is_none_or(|active| active.base_offset != segment.base_offset());
    if sealed && end.is_some_and(|end| round_up_position(end) < segment.written()) {
        report.note(segment.path(), "bytes after the segment's last entry", "they are ignored");
    }
}

/// The index file, if it belongs to this segment.
async fn read_index(
    path: &Path,
    state: &PartitionState,
    segment: &Segment,
    report: &mut CheckReport,
) -> Option<Index> {
    let bytes = match fs::read(path).await {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        Err(error) => {
            note_index(report, path, &format!("it cannot be read: {error}"));
            return None;
        }
    };
    let wrong = match Index::decode(&bytes) {
        Err(error) => format!("a damaged index: {error}"),
        Ok(index) if index.segment_base != segment.base_offset() => "an index of another segment".to_owned(),
        // The index can cover more bytes than the checkpoint or the segment commit record if a write was in
        // progress when the process ended.
        Ok(index) if index.covered_bytes > segment.written() => {
            "an index that covers more than is synced".to_owned()
        }
        Ok(index) => return Some(index),
    };
    let active = state.point.active.is_some_and(|active| active.base_offset == segment.base_offset());
    match active {
        true => report.note(path.to_path_buf(), wrong, "a start removes it: it is a cache"),
        false => note_index(report, path, &wrong),
    }
    None
}

fn note_index(report: &mut CheckReport, path: &Path, what: &str) {
    report.note(path.to_path_buf(), what, REBUILDS);
}

/// The state of the check of one segment.
struct Look<'a> {
    state: &'a PartitionState,
    segment: &'a Segment,
    index: Option<IndexLook>,
    checked: &'a mut CheckedPartition,
    report: &'a mut CheckReport,
}

impl Look<'_> {
    /// Reads the segment. After corruption it continues at the next position that the index knows. Returns
    /// the end of the last entry, if there was no corruption.
    async fn walk(&mut self) -> Option<u64> {
        let (mut position, mut offset) = (BLOCK, self.segment.base_offset());
        let mut whole = true;
        loop {
            let mut unsound = Vec::new();
            let (index, records) = (&mut self.index, &mut self.checked.records);
            let start = self.state.point.start_offset;
            let mut see = |entry: &WalkedEntry| {
                if let Some(index) = index {
                    index.see(entry);
                }
                match entry.damage() {
                    None if entry.header.base_offset >= start => {
                        *records += entry.header.record_count.unsigned_abs() as u64
                    }
                    None => {}
                    Some(damage) => unsound.push((damage, entry.header.next_offset())),
                }
            };
            let walked = self.segment.walk(position, offset, &mut see).await;
            for (damage, next) in unsound {
                self.report_damage(damage, next);
                whole = false;
            }
            let damage = match walked {
                Ok(end) => return whole.then_some(end),
                Err(damage) => damage,
            };
            whole = false;
            let next = self.index.as_mut().and_then(|index| index.next_after(&damage));
            self.report_damage(damage, next.map_or(self.segment.end_offset(), |(_, offset)| offset));
            (position, offset) = next?;
        }
    }

    /// Reports corruption. A reader can continue at offset `until`.
    fn report_damage(&mut self, damage: WalkError, until: i64) {
        let path = self.segment.path();
        let (position, offset, reason) = match damage {
            WalkError::Io(error) => (0, self.segment.base_offset(), format!("it cannot be read: {error}")),
            WalkError::Damaged { position, offset, reason } => (position, offset, reason),
        };
        // The survey may have reported the same position.
        if let Some(reported) = self.report.at(&path, position) {
            reported.offsets = Some(offset..until);
            return;
        }
        self.report.findings.push(Finding {
            weight: Weight::OnRead,
            path,
            offset: position,
            partition: Some(self.checked.id),
            offsets: Some(offset..until),
            what: reason,
            outcome: REFUSES_READS.to_owned(),
        });
    }
}

/// Compares an index with the entries of its segment.
struct IndexLook {
    index: Index,
    /// The index entry to compare next.
    next: usize,
    max_timestamp: i64,
    /// Some entries were skipped, so the largest timestamp is not known.
    skipped: bool,
    /// The end of the index was already compared with the segment.
    ended: bool,
    wrong: Option<String>,
}

impl IndexLook {
    fn new(index: Index) -> IndexLook {
        IndexLook { index, next: 0, max_timestamp: i64::MIN, skipped: false, ended: false, wrong: None }
    }

    fn see(&mut self, entry: &WalkedEntry) {
        if !self.ended && entry.position >= self.index.covered_bytes {
            self.end(entry.header.base_offset);
        }
        if let Some(next) =
            self.index.entries.get(self.next).filter(|next| u64::from(next.position) <= entry.position)
        {
            let relative = entry.header.base_offset - self.index.segment_base;
            let agrees = u64::from(next.position) == entry.position
                && i64::from(next.relative_offset) == relative
                && (self.skipped || next.timestamp_before == self.max_timestamp);
            if !agrees {
                let what = format!("an index with a wrong entry for byte {}", next.position);
                self.wrong.get_or_insert(what);
            }
            self.next += 1;
        }
        self.max_timestamp = self.max_timestamp.max(entry.header.max_timestamp);
    }

    /// Compares the end of the index, before the entry at `offset`.
    fn end(&mut self, offset: i64) {
        self.ended = true;
        let agrees = self.index.next_offset == offset
            && (self.skipped || self.index.max_timestamp == self.max_timestamp);
        if !agrees {
            self.wrong.get_or_insert_with(|| "an index with a wrong end".to_owned());
        }
    }

    /// The first indexed position after the corruption. Readers continue there too.
    fn next_after(&mut self, damage: &WalkError) -> Option<(u64, i64)> {
        // If the header is wrong, nothing in the file is read.
        let WalkError::Damaged { position: position @ 1.., offset, .. } = damage else { return None };
        self.skipped = true;
        let offset_of = |relative: u32| self.index.segment_base + i64::from(relative);
        let known = |entry: &crate::format::index::IndexEntry| {
            u64::from(entry.position) > *position && offset_of(entry.relative_offset) > *offset
        };
        let entries = &self.index.entries;
        self.next = entries.iter().position(known).unwrap_or(entries.len());
        // After the last index entry, a reader continues at the end of the index.
        let end = (self.index.covered_bytes, self.index.next_offset);
        let found = entries
            .get(self.next)
            .map_or(end, |entry| (entry.position.into(), offset_of(entry.relative_offset)));
        (found.0 > *position && found.1 > *offset).then_some(found)
    }

    /// Returns what is wrong with the index, if anything. Call it when the segment was read to its end.
    fn finish(mut self, end_offset: i64) -> Option<String> {
        if !self.ended && !self.skipped {
            self.end(end_offset);
        }
        self.wrong
    }
}
