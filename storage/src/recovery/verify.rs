//! The first pass over the journals: finds the complete frames, the end of each partition's log, and the
//! partitions that may be incomplete. It writes nothing.

use super::journals::{FrameAt, Journals, OldJournal};
use super::partition_state::{PartitionState, PartitionStates};
use super::plan::{FollowedCut, FrameEntry, FrameItem, Plan, TornTail, read_frame};
use super::summary::{Damage, RecoverySummary};
use crate::error::RecoveryError;
use crate::format::checkpoint::PartitionPoint;
use crate::format::cut::CutRecord;
use crate::format::entry::Entry;
use crate::format::frame::FrameError;
use crate::format::segment_commit::SegmentCommit;
use crate::types::PartitionId;

use bytes::Bytes;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// What is known about the end of a partition's log.
struct Tracked {
    end: i64,
    /// A part of the journal is unreadable, and no later entry has proven yet that this partition is
    /// complete.
    suspect: bool,
    /// The last known frame with a cut record of the partition. Everything that was kept from before it is in
    /// segments.
    last_cut: u64,
    /// An unreadable part of the journal may have had a cut record.
    may_be_cut: bool,
}

impl Tracked {
    fn of(point: &PartitionPoint) -> Tracked {
        Tracked { end: point.next_offset, suspect: false, last_cut: point.last_cut, may_be_cut: false }
    }

    /// Records that no entry is missing before the last one that was read. If a cut record may be lost, that
    /// is not certain: later entries can directly follow those that the cut has removed.
    fn clear(&mut self) {
        self.suspect &= self.may_be_cut;
    }
}

struct Verifier<'a> {
    states: &'a mut PartitionStates,
    tracked: BTreeMap<PartitionId, Tracked>,
    /// The first corruption of each partition in the current journal. A later cut record clears it, because
    /// everything that the cut has kept is in segments.
    wrong: BTreeMap<PartitionId, Wrong>,
    followed_cuts: BTreeMap<PartitionId, Vec<FollowedCut>>,
    foreign: BTreeSet<PartitionId>,
    summary: &'a mut RecoverySummary,
}

struct Wrong {
    path: PathBuf,
    offset: u64,
    reason: String,
}

/// Verifies all journals, and records corruption in the states of the partitions.
pub(super) async fn verify(
    journals: &Journals,
    states: &mut PartitionStates,
    summary: &mut RecoverySummary,
) -> Result<Plan, RecoveryError> {
    // This includes the partitions of other shards, because every shard must find the same corruption.
    let known = journals.journals.iter().flat_map(|journal| &journal.checkpoint.partitions);
    let own = states.values().map(|state| &state.point);
    let mut tracked: BTreeMap<_, _> =
        known.chain(own).map(|point| (point.id, Tracked::of(point))).collect_cold();
    for state in states.values().filter(|state| state.spec.config.is_replicated) {
        tracked.entry(state.spec.id).and_modify(|tracked| tracked.may_be_cut = true);
    }
    let mut verifier = Verifier {
        states,
        tracked,
        wrong: Default::default(),
        followed_cuts: Default::default(),
        foreign: Default::default(),
        summary,
    };
    let (mut frames, mut torn) = (Vec::new(), Vec::new());
    for (number, journal) in journals.journals.iter().enumerate() {
        frames.push(verifier.journal(number, journal, &mut torn).await?);
    }
    let ends = verifier.tracked.iter().map(|(id, tracked)| (*id, tracked.end)).collect_cold();
    let cuts = verifier.tracked.iter().map(|(id, tracked)| (*id, tracked.last_cut)).collect_cold();
    Ok(Plan { frames, torn, ends, cuts, followed_cuts: verifier.followed_cuts, foreign: verifier.foreign })
}

impl Verifier<'_> {
    async fn journal(
        &mut self,
        number: usize,
        journal: &OldJournal,
        torn: &mut Vec<TornTail>,
    ) -> Result<Vec<FrameAt>, RecoveryError> {
        let proven = journal.frames.iter().map(|frame| frame.shows_durable).max().unwrap_or(0);
        let mut expected = journal.checkpoint.journal_from;
        let mut reader = FrameReader { journal, loaded: None };
        let mut whole = Vec::new();
        for states in journal.frames.chunk_by(|one, next| one.sequence == next.sequence) {
            let (frame, items) = reader.read(states).await?;
            if frame.sequence > expected && expected <= proven {
                let reason = format!("frames {expected} to {} are missing before it", frame.sequence - 1);
                self.add_unreadable_part(number, journal, &frame, &reason);
            }
            let follows = frame.sequence <= expected.max(proven + 1);
            if !follows {
                reached("frame survived without the one before it");
            }
            match items {
                Ok(items) if follows && items.iter().all(FrameItem::is_sound) => {
                    self.accept(journal, &frame, &items);
                    whole.push(frame);
                }
                // Neither this frame nor any later one was acknowledged.
                _ if frame.sequence > proven || mutant("cut-mid-log") => {
                    reached("torn tail cut");
                    let bytes = torn_bytes(&reader.bytes(&frame).await?);
                    self.summary.torn_tail_bytes += bytes;
                    let FrameAt { sequence, offset, .. } = frame;
                    torn.push(TornTail { path: journal.files[frame.file].clone(), offset, sequence, bytes });
                    if !mutant("torn-tail-skipped") {
                        break;
                    }
                }
                Ok(items) => {
                    self.accept(journal, &frame, &items);
                    self.summary.journal_damaged = true;
                    whole.push(frame);
                }
                Err(error) => self.add_unreadable_part(number, journal, &frame, &error.to_string()),
            }
            expected = frame.sequence + 1;
        }
        self.report_damage();
        if journal.is_cut {
            self.suspect_all(number);
        }
        self.quarantine_suspects(journal);
        Ok(whole)
    }

    /// Updates the end of each partition's log with the entries of a complete frame.
    fn accept(&mut self, journal: &OldJournal, frame: &FrameAt, items: &[FrameItem]) {
        for item in items {
            if !self.tracked.contains_key(&item.id()) {
                self.foreign.insert(item.id());
            }
            let FrameEntry { at, entry, sound } = match item {
                FrameItem::Entry(entry) => entry,
                FrameItem::SegmentCommit(commit) => {
                    self.follow_segment_commit(frame, commit);
                    continue;
                }
                FrameItem::Cut(cut) => {
                    self.follow_cut(frame, cut);
                    continue;
                }
            };
            let is_own = self.states.contains_key(&entry.id());
            if !is_own && !sound {
                self.report_damaged_batch(journal, frame, *at, entry);
            }
            let tracked = self.tracked.get_mut(&entry.id());
            let Some(tracked) = tracked.filter(|tracked| frame.sequence >= tracked.last_cut) else {
                continue;
            };
            let (base, next) = (entry.header.base_offset, entry.header.next_offset());
            let end = tracked.end;
            let wrong = if next <= end {
                None
            } else if !sound {
                Some(format!("the batch at offset {base} is damaged"))
            } else if base > end {
                Some(format!("offsets {end} to {} are missing", base - 1))
            } else if base < end {
                Some(format!("the batch at offset {base} overlaps the log, which ends at {end}"))
            } else {
                tracked.end = next;
                None
            };
            match wrong {
                None => {
                    tracked.clear();
                    if is_own && !sound {
                        self.report_damaged_batch(journal, frame, *at, entry);
                    }
                }
                Some(reason) => self.damaged(entry.id(), journal, frame, *at as u64, reason),
            }
        }
    }

    /// Reports a corrupt batch that quarantines no partition of this shard. Such a batch is also in a
    /// segment, or belongs to a deleted topic or another shard.
    fn report_damaged_batch(&mut self, journal: &OldJournal, frame: &FrameAt, at: usize, entry: &Entry) {
        let path = journal.files[frame.file].clone();
        let reason = format!("the batch at offset {} of {} is damaged", entry.header.base_offset, entry.id());
        let offset = frame.offset + at as u64;
        Journals::note(self.summary, Damage { path, offset, partition: None, reason });
    }

    /// Follows a segment commit record: the segments have everything below its offset. An older checkpoint
    /// can name less.
    fn follow_segment_commit(&mut self, frame: &FrameAt, commit: &SegmentCommit) {
        let tracked = self.tracked.get_mut(&commit.id);
        let Some(tracked) = tracked.filter(|tracked| frame.sequence >= tracked.last_cut) else { return };
        tracked.clear();
        if commit.next_offset <= tracked.end || mutant("segment-commits-ignored") {
            return;
        }
        reached("segment commit followed");
        tracked.end = commit.next_offset;
        let state = self.states.get_mut(&commit.id);
        let is_sound =
            |state: &&mut PartitionState| !state.is_quarantined() && !self.wrong.contains_key(&commit.id);
        if let Some(state) = state.filter(is_sound) {
            state.point.next_offset = commit.next_offset;
            state.point.active = Some(commit.segment);
            state.is_cut = false;
            self.summary.segment_commits += 1;
        }
    }

    /// Follows a cut record: the log ended there, and the segments have everything that was kept.
    fn follow_cut(&mut self, frame: &FrameAt, cut: &CutRecord) {
        let tracked = self.tracked.get_mut(&cut.id);
        let Some(tracked) = tracked.filter(|tracked| frame.sequence > tracked.last_cut) else { return };
        reached("cut followed");
        self.wrong.remove(&cut.id);
        let followed = FollowedCut { previous: tracked.last_cut, end: cut.end };
        self.followed_cuts.entry(cut.id).or_default().push(followed);
        (tracked.end, tracked.last_cut, tracked.suspect) = (cut.end, frame.sequence, false);
        if let Some(state) = self.states.get_mut(&cut.id) {
            state.cut(cut);
        }
    }

    fn damaged(&mut self, id: PartitionId, journal: &OldJournal, frame: &FrameAt, at: u64, reason: String) {
        // Only the first corruption of a partition is reported, because the others can follow from it.
        let path = journal.files[frame.file].clone();
        self.wrong.entry(id).or_insert(Wrong { path, offset: frame.offset + at, reason });
    }

    /// Reports the corruption of partitions in a journal, and quarantines them.
    fn report_damage(&mut self) {
        for (id, Wrong { path, offset, reason }) in std::mem::take(&mut self.wrong) {
            self.summary.journal_damaged = true;
            if let Some(state) = self.states.get_mut(&id).filter(|state| state.damage.is_none()) {
                state.damaged_at(path, offset, reason, self.summary);
            }
        }
    }

    /// Handles an unreadable part of the journal. It can have entries of any partition.
    fn add_unreadable_part(&mut self, number: usize, journal: &OldJournal, frame: &FrameAt, reason: &str) {
        reached("hole in the journal");
        let damage = Damage {
            path: journal.files[frame.file].clone(),
            offset: frame.offset,
            partition: None,
            reason: format!("frame {}: {reason}", frame.sequence),
        };
        Journals::note(self.summary, damage);
        self.suspect_all(number);
    }

    /// Marks all partitions that may have had entries in the lost part of the journal.
    fn suspect_all(&mut self, number: usize) {
        let may_be_there = |state: &&PartitionState| state.journal.is_none_or(|journal| journal == number);
        for state in self.states.values().filter(may_be_there) {
            let tracked = self.tracked.get_mut(&state.spec.id).expect("every partition is tracked");
            tracked.suspect = true;
        }
    }

    fn quarantine_suspects(&mut self, journal: &OldJournal) {
        let suspects = self.tracked.iter_mut().filter(|(_, tracked)| tracked.suspect);
        for (id, tracked) in suspects {
            tracked.suspect = false;
            let state = self.states.get_mut(id).expect("only a known partition is suspected");
            if state.damage.is_none() {
                let reason =
                    "part of the journal is unreadable, and no later entry proves that the log is complete";
                state.damaged(journal.dir.clone(), reason, self.summary);
            }
        }
    }
}

/// Reads frames from the files of one journal. It keeps the last file in memory.
struct FrameReader<'a> {
    journal: &'a OldJournal,
    loaded: Option<(usize, Bytes)>,
}

impl FrameReader<'_> {
    /// Reads the frame that begins at one of these positions. A misdirected write can create a second header.
    /// Then the complete frame is used.
    async fn read(
        &mut self,
        states: &[FrameAt],
    ) -> Result<(FrameAt, Result<Vec<FrameItem>, FrameError>), RecoveryError> {
        let mut best = self.read_at(&states[0]).await?;
        let mut state = states[0];
        for other in &states[1..] {
            if soundness(&best) == Soundness::Sound {
                break;
            }
            let read = self.read_at(other).await?;
            if soundness(&read) > soundness(&best) {
                (state, best) = (*other, read);
            }
        }
        Ok((state, best))
    }

    async fn read_at(
        &mut self,
        frame: &FrameAt,
    ) -> Result<Result<Vec<FrameItem>, FrameError>, RecoveryError> {
        let bytes = self.bytes(frame).await?;
        Ok(read_frame(self.journal.checkpoint.journal, &bytes, frame.sequence))
    }

    /// The bytes from the beginning of the frame to the end of the file.
    async fn bytes(&mut self, frame: &FrameAt) -> Result<Bytes, RecoveryError> {
        let image = match self.loaded.take_if(|(file, _)| *file == frame.file) {
            Some((_, image)) => image,
            None => self.journal.load(frame.file).await?.freeze(),
        };
        self.loaded = Some((frame.file, image.clone()));
        Ok(image.slice(image.len().min(frame.offset as usize)..))
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Soundness {
    NotWhole,
    Unsound,
    Sound,
}

fn soundness(read: &Result<Vec<FrameItem>, FrameError>) -> Soundness {
    match read {
        Err(_) => Soundness::NotWhole,
        Ok(items) if items.iter().all(FrameItem::is_sound) => Soundness::Sound,
        Ok(_) => Soundness::Unsound,
    }
}

/// About how many bytes of an incomplete frame were written: up to its last byte that is not zero, within the
/// largest size of a frame.
fn torn_bytes(bytes: &[u8]) -> u64 {
    let most = &bytes[..bytes.len().min(crate::limits::MAX_FRAME_BYTES)];
    most.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)
}
