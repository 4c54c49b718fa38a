//! The state of each partition before the replay, from the checkpoints and the folders.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::BytesMut;
use ringlog_protocol::TopicName;
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::fs::{self, DirEntry, File, Kind, OpenOptions};
use ringlog_reactor::marks::{mutant, reached};

use super::journals::Journals;
use super::plan::Plan;
use super::summary::{Damage, RecoverySummary};
use crate::config::{PartitionSpec, StoreConfig};
use crate::error::{RecoveryError, SYNCING, StoreError};
use crate::files::descriptors::Descriptors;
use crate::files::folders::{list, refuse_missing};
use crate::files::layout;
use crate::files::parallel::in_parallel;
use crate::files::reading::{is_of_the_medium, open_file, retried};
use crate::flush::partition_folders;
use crate::format::FormatError;
use crate::format::checkpoint::PartitionPoint;
use crate::format::cut::CutRecord;
use crate::format::identity::ActiveSegment;
use crate::format::index::Index;
use crate::format::segment::{self, SegmentHeader};
use crate::limits::{BLOCK_BYTES, SYNCS_IN_FLIGHT};
use crate::partition::producers::Producers;
use crate::partition::{Partition, Shared};
use crate::segment::{WalkError, WalkedEntry};
use crate::types::PartitionId;

/// The state of one partition before the replay.
pub(crate) struct PartitionState {
    pub(crate) spec: PartitionSpec,
    /// How far the segments are synced, according to the checkpoint and later segment commit records.
    pub(crate) point: PartitionPoint,
    /// How far the segments are synced, according to the checkpoint alone.
    checkpointed: PartitionPoint,
    /// No readable checkpoint names the partition, and one checkpoint is lost.
    is_lost: bool,
    /// The index of the journal whose checkpoint names the partition.
    pub(crate) journal: Option<usize>,
    /// The reason for its quarantine, if there is corruption.
    pub(crate) damage: Option<String>,
    /// An earlier start has quarantined the partition.
    pub(super) was_quarantined: bool,
    /// The quarantine of an earlier start ends now.
    pub(super) is_whole_again: bool,
    pub(crate) dir: PathBuf,
    /// All segments in the folder, sorted.
    pub(super) found: Vec<FoundSegment>,
    pub(crate) sealed: Vec<(i64, u64)>,
    /// Segments that neither the checkpoint nor a segment commit record names.
    pub(crate) unknown: Vec<i64>,
    /// Files that earlier recoveries have put aside.
    aside: Vec<PathBuf>,
    /// The base offsets of all index files.
    indexed: Vec<i64>,
    /// Folders of the partition that were put aside, now or at an earlier start.
    aside_dirs: Vec<PathBuf>,
    /// The journal was closed by an orderly shutdown, so the checkpoint is complete.
    orderly: bool,
    /// The log was cut, and no later segment commit record names a segment. So the next segment may not exist
    /// yet.
    pub(super) is_cut: bool,
}

/// A segment file in its folder.
#[derive(Clone, Copy)]
pub(super) struct FoundSegment {
    pub(super) base_offset: i64,
    /// The bytes of its whole blocks. An incomplete last block counts as missing.
    pub(super) bytes: u64,
    pub(super) kind: Kind,
    /// The segment was removed before, but a crash has brought it back.
    is_removed: bool,
}

pub(crate) type PartitionStates = BTreeMap<PartitionId, PartitionState>;

/// The state of every partition, from the checkpoints.
pub(crate) fn known(
    config: &StoreConfig,
    specs: Vec<PartitionSpec>,
    journals: &Journals,
    summary: &mut RecoverySummary,
) -> Result<PartitionStates, RecoveryError> {
    let known = known_points(journals);
    let mut states = PartitionStates::new();
    for spec in specs {
        TopicName::check(&spec.topic_name).map_err(StoreError::from)?;
        let id = spec.id;
        let point = known.get(&id).map_or_else(|| PartitionPoint::new(id), |(_, point)| (*point).clone());
        let mut state = PartitionState {
            dir: layout::partition_dir(&config.data_dir, &spec.topic_name, spec.id),
            spec,
            checkpointed: point.clone(),
            point,
            journal: known.get(&id).map(|(journal, _)| *journal),
            is_lost: false,
            damage: None,
            was_quarantined: false,
            is_whole_again: false,
            found: Vec::new(),
            sealed: Vec::new(),
            unknown: Vec::new(),
            aside: Vec::new(),
            indexed: Vec::new(),
            aside_dirs: Vec::new(),
            orderly: false,
            is_cut: false,
        };
        let journal = state.journal.and_then(|journal| journals.journals.get(journal));
        state.orderly = journal.is_some_and(|journal| journal.checkpoint.clean) && !journals.checkpoint_lost;

        if state.journal.is_none() && journals.checkpoint_lost {
            state.is_lost = true;
            let reason =
                "no readable checkpoint says how far it is synced; the valid part of its segments is served";
            state.damaged(state.dir.clone(), reason, summary);
        }
        states.insert(id, state);
    }
    Ok(states)
}

/// Compares the partitions' folders with what is known of their segments. After an orderly shutdown, the
/// checkpoint says which partitions have no segment. Their folders are read only if `thorough` is set.
pub(crate) async fn inspect(
    config: &StoreConfig,
    states: &mut PartitionStates,
    plan: &Plan,
    shared: &Shared,
    summary: &mut RecoverySummary,
    thorough: bool,
) -> Result<(), RecoveryError> {
    let may_have_files = |state: &PartitionState| thorough || state.point.active.is_some() || !state.orderly;
    let folders = Folders::list(config, states.values().filter(|state| may_have_files(state))).await?;
    for state in states.values_mut().filter(|state| may_have_files(state)) {
        let has_files = folders.has(state.spec.id) && state.look(summary).await?;
        if !has_files
            && state.point.next_offset == 0
            && plan.ends.get(&state.spec.id).is_none_or(|end| *end == 0)
        {
            // If the creation of a partition is rolled back, its empty segment is removed, although a
            // checkpoint may already name it.
            state.point.active = None;
        }
        if !has_files && state.point.active.is_some() && !state.was_quarantined {
            refuse_missing(&config.data_dir, &state.dir).await?;
        }
        state.aside_dirs.extend(folders.aside_of(state.spec.id));
    }
    // The offline check needs no write access.
    let options = OpenOptions::new().read(true).write(!thorough);
    let mut checked = check_active_segments(states, shared, options).await?;
    for (id, state) in states {
        if state.is_lost {
            state.take_from_segments(shared).await;
            let start = state.found.first().map_or(0, |first| first.base_offset);
            (state.point.start_offset, state.point.high_watermark) = (start, start);
            continue;
        }
        let end = plan.ends.get(id).copied().unwrap_or(state.point.next_offset);
        state.check(checked.remove(id), end, summary)?;
        state.check_marked(end, shared, summary).await?;
        state.find_lost_end(end, shared, summary).await?;
        state.check_last_part(end, shared, summary).await?;
        if state.is_quarantined() && end > state.point.next_offset {
            // A start does not replay the journal for a quarantined partition, so its log lacks the end.
            state.point.lacks_end = true;
            summary.journal_damaged = true;
        }
    }
    Ok(())
}

/// The folders of partitions. Each topic's folder is listed once for all its partitions.
#[derive(Default)]
struct Folders {
    there: BTreeSet<PartitionId>,
    aside: BTreeMap<PartitionId, Vec<PathBuf>>,
}

impl Folders {
    async fn list(
        config: &StoreConfig,
        states: impl Iterator<Item = &PartitionState>,
    ) -> Result<Folders, RecoveryError> {
        let mut folders = Folders::default();
        let states: Vec<_> = states.collect();
        let topics: BTreeMap<u64, PathBuf> = states
            .iter()
            .map(|state| (state.spec.id.topic, &state.spec.topic_name))
            .map(|(topic, name)| (topic, layout::topic_dir(&config.data_dir, name, topic)))
            .collect_cold();
        for (topic, dir) in topics {
            for (path, entry) in list(&dir).await? {
                let id_of = |label| PartitionId::with_label(topic, label);
                if let Some(id) = id_of(&entry.name) {
                    folders.there.insert(id);
                } else if let Some(id) = layout::unsynced_dir_of(&entry.name).and_then(id_of) {
                    folders.aside.entry(id).or_default().push(path);
                }
            }
        }
        Ok(folders)
    }

    fn has(&self, id: PartitionId) -> bool {
        self.there.contains(&id)
    }

    fn aside_of(&self, id: PartitionId) -> impl Iterator<Item = PathBuf> + '_ {
        self.aside.get(&id).into_iter().flatten().cloned()
    }
}

/// Why an active segment cannot be used.
enum Unusable {
    Damaged(String),
    Unread(io::Error),
    Format(FormatError),
}

type Checked = Result<(), Unusable>;

/// Checks the active segments that the checkpoints or segment commit records name, several at a time.
async fn check_active_segments(
    states: &PartitionStates,
    shared: &Shared,
    options: OpenOptions,
) -> Result<BTreeMap<PartitionId, Checked>, RecoveryError> {
    let named = states.values().filter_map(|state| {
        let active = state.point.active?;
        Some((state.spec.id, active, layout::segment_file(&state.dir, active.base_offset)))
    });
    let named: Vec<_> = named.collect();
    let checked: Rc<RefCell<BTreeMap<_, _>>> = Rc::default();
    in_parallel(SYNCS_IN_FLIGHT, named.iter(), |(id, active, path)| {
        let (checked, descriptors) = (Rc::clone(&checked), Rc::clone(&shared.descriptors));
        async move {
            let found = check_active(&descriptors, id, (&path, &options), active).await;
            checked.borrow_mut().insert(id, found);
            Ok(())
        }
    })
    .await?;
    Ok(checked.take())
}

async fn check_active(
    descriptors: &Rc<Descriptors>,
    id: PartitionId,
    (path, options): (&Path, &OpenOptions),
    active: ActiveSegment,
) -> Checked {
    let read = descriptors.with_one(|| retried(|| read_front(path, options)));
    let (len, header) = read.await.map_err(Unusable::Unread)?;
    if len < active.bytes {
        return Err(Unusable::Damaged(format!("it has {len} bytes, but {} were synced", active.bytes)));
    }
    match SegmentHeader::decode(&header) {
        Ok(header) if (header.id, header.base_offset) == (id, active.base_offset) => Ok(()),
        Ok(_) => Err(Unusable::Damaged("it belongs to another segment".to_owned())),
        Err(error @ FormatError::Version { .. }) => Err(Unusable::Format(error)),
        Err(error) => Err(Unusable::Damaged(error.to_string())),
    }
}

fn known_points(journals: &Journals) -> BTreeMap<PartitionId, (usize, &PartitionPoint)> {
    let all = journals.journals.iter().enumerate();
    let points =
        all.flat_map(|(at, journal)| journal.checkpoint.partitions.iter().map(move |point| (at, point)));
    points.map(|(at, point)| (point.id, (at, point))).collect_cold()
}

impl PartitionState {
    /// Reports corruption, and quarantines the partition.
    pub(crate) fn damaged(
        &mut self,
        path: PathBuf,
        reason: impl Into<String>,
        summary: &mut RecoverySummary,
    ) {
        self.damaged_at(path, 0, reason.into(), summary);
    }

    /// Reports corruption at a position in the file, and quarantines the partition.
    pub(crate) fn damaged_at(
        &mut self,
        path: PathBuf,
        offset: u64,
        reason: String,
        summary: &mut RecoverySummary,
    ) {
        summary.damage.push(Damage { path, offset, partition: Some(self.spec.id), reason: reason.clone() });
        self.damage.get_or_insert(reason);
    }

    /// Whether no file of the partition may be changed.
    pub(crate) fn is_quarantined(&self) -> bool {
        self.damage.is_some() || self.point.quarantined
    }

    /// Whether the checkpoint or a segment commit record names the segment at `base_offset`.
    pub(crate) fn knows(&self, base_offset: i64) -> bool {
        let active = self.point.active.map(|active| active.base_offset);
        active == Some(base_offset) || self.sealed.iter().any(|(base, _)| *base == base_offset)
    }

    /// Lists the folder. Returns false if it is empty, missing, or a dangling link.
    async fn look(&mut self, summary: &mut RecoverySummary) -> Result<bool, RecoveryError> {
        let entries = match fs::read_dir(&self.dir).await {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            Err(error) => {
                let reason = StoreError::unreadable("listing", &self.dir, error)?;
                self.damaged(self.dir.clone(), reason, summary);
                return Ok(true);
            }
        };
        let has_files = !entries.is_empty();
        for DirEntry { name, len, kind } in entries {
            self.indexed.extend(layout::index_base(&name));
            match layout::segment_base(&name) {
                Some(base_offset) => {
                    let bytes = len - len % BLOCK_BYTES as u64;
                    let is_removed = kind == Kind::File && len == 0;
                    self.found.push(FoundSegment { base_offset, bytes, kind, is_removed });
                }
                None if layout::is_unsynced_file(&name) => self.aside.push(self.dir.join(name)),
                None => {}
            }
        }
        self.found.sort_cold_by_key(|found| found.base_offset);
        self.sort_found();
        Ok(has_files)
    }

    /// Handles a file of the partition that could not be read. `end` is the end of the log with all entries
    /// of the journals.
    ///
    /// After a media error, only this partition is quarantined, and the start continues. A start does not
    /// replay entries of a quarantined partition. So this is allowed only if the journals have no entries
    /// after its segments, or if other replicas have them too.
    pub(super) fn unreadable(
        &mut self,
        path: PathBuf,
        error: io::Error,
        end: i64,
        summary: &mut RecoverySummary,
    ) -> Result<(), RecoveryError> {
        let has_all = end == self.point.next_offset || self.spec.config.is_replicated;
        let reason = match is_of_the_medium(&error) && has_all || self.was_quarantined {
            true => format!("it cannot be read: {error}"),
            false => StoreError::unreadable("reading", &path, error)?,
        };
        self.damaged(path, reason, summary);
        Ok(())
    }

    /// Applies a cut record of the journal. All entries that the cut keeps are already in segments.
    pub(super) fn cut(&mut self, cut: &CutRecord) {
        let to = cut.end;
        for point in [&mut self.point, &mut self.checkpointed] {
            if cut.is_reset {
                let remote = point.remote.take();
                *point = PartitionPoint { start_offset: to, next_offset: to, ..PartitionPoint::new(cut.id) };
                point.high_watermark = to;
                point.remote = remote;
            }
            point.high_watermark = point.high_watermark.min(to);
            point.epochs.cut(to);
            point.producers.iter_mut().for_each(|(_, state)| state.cut(to));
            point.transactions.cut(to);
        }
        if self.checkpointed.next_offset > to {
            (self.checkpointed.next_offset, self.checkpointed.active) = (to, None);
        }
        (self.point.next_offset, self.point.active, self.is_cut) = (to, None, true);
    }

    /// Separates the known sealed segments from the unknown ones.
    pub(super) fn sort_found(&mut self) {
        let active = self.point.active.map(|active| active.base_offset);
        let sealed_end = active.or(self.is_cut.then_some(self.point.next_offset));
        let is_sealed = |found: &&FoundSegment| {
            sealed_end.is_some_and(|end| found.base_offset < end) && !found.is_removed
        };
        let is_unknown = |found: &&FoundSegment| !is_sealed(found) && Some(found.base_offset) != active;
        let (sealed, unknown) = (self.found.iter().filter(is_sealed), self.found.iter().filter(is_unknown));
        self.sealed = sealed.map(|found| (found.base_offset, found.bytes)).collect();
        self.unknown = unknown.map(|found| found.base_offset).collect();
    }

    /// The segment file at `base_offset`.
    pub(super) fn found(&self, base_offset: i64) -> Option<&FoundSegment> {
        self.found.iter().find(|found| found.base_offset == base_offset)
    }

    /// Checks that the folder has the segments that the checkpoint or the last segment commit record names.
    fn check(
        &mut self,
        checked: Option<Checked>,
        end: i64,
        summary: &mut RecoverySummary,
    ) -> Result<(), RecoveryError> {
        let active = self.point.active.map_or(self.point.next_offset, |active| active.base_offset);
        let path = layout::segment_file(&self.dir, active);
        match checked.unwrap_or(Ok(())) {
            Ok(()) => {}
            Err(Unusable::Damaged(reason)) => self.damaged(path, reason, summary),
            Err(Unusable::Unread(error)) => self.unreadable(path, error, end, summary)?,
            Err(Unusable::Format(error)) => return Err(RecoveryError::Format { path, error }),
        }
        let first = self.sealed.first().map_or(active, |(base, _)| *base);
        if first > self.point.start_offset {
            let reason = format!("segments begin at offset {first}, the log at {}", self.point.start_offset);
            self.damaged(self.dir.clone(), reason, summary);
        }
        Ok(())
    }

    /// Reads the part of the segments that only segment commit records cover, and gets its leader epochs,
    /// producers and transactions.
    async fn check_marked(
        &mut self,
        end: i64,
        shared: &Shared,
        summary: &mut RecoverySummary,
    ) -> Result<(), RecoveryError> {
        if self.is_quarantined() || self.point.next_offset == self.checkpointed.next_offset {
            return Ok(());
        }
        let (id, now_ms) = (self.spec.id, shared.agenda.wall_ms());
        let mut producers = Producers::of(id, std::mem::take(&mut self.point.producers));
        let mut epochs = std::mem::take(&mut self.point.epochs);
        let mut transactions = std::mem::take(&mut self.point.transactions);
        let mut see = |WalkedEntry { header, marker, .. }: &WalkedEntry| {
            epochs.add_batch(header.leader_epoch, header.base_offset);
            producers.remember(id, header, now_ms);
            if header.is_transactional() {
                transactions.note(header, *marker);
            }
        };
        let from = self.checkpointed.clone();
        let checked = self.check_after(&from, &mut see, end, shared, summary).await;
        self.point.producers = producers.of_partition(id, i64::MAX).collect();
        (self.point.epochs, self.point.transactions) = (epochs, transactions);
        checked
    }

    /// Reads the segments after `from`. Calls `see` for each entry.
    pub(super) async fn check_after(
        &mut self,
        from: &PartitionPoint,
        see: &mut dyn FnMut(&WalkedEntry),
        end: i64,
        shared: &Shared,
        summary: &mut RecoverySummary,
    ) -> Result<(), RecoveryError> {
        let partition = Partition::read_only(self.spec.clone(), &self.point, &self.sealed, shared.clone());
        match partition.check_from(from, see).await {
            Ok(()) => Ok(()),
            Err((path, WalkError::Io(error))) => self.unreadable(path, error, end, summary),
            Err((path, WalkError::Damaged { position, reason, .. })) => {
                self.damaged_at(path, position, reason, summary);
                Ok(())
            }
        }
    }

    /// Cuts the active segment at its synced end. Later bytes were never acknowledged, or are also in the
    /// journal. A later start must not read them as new data.
    async fn cut_leftover(&self, active: ActiveSegment) -> Result<(), StoreError> {
        if self.found(active.base_offset).is_none_or(|found| found.bytes <= active.bytes) {
            return Ok(());
        }
        reached("leftover cut");
        let path = layout::segment_file(&self.dir, active.base_offset);
        let file = File::open(&path, &OpenOptions::new().write(true)).await;
        let file = file.map_err(StoreError::io("opening", &path))?;
        file.truncate(active.bytes).await.map_err(StoreError::io("truncating", &path))?;
        file.sync_all().await.map_err(StoreError::io(SYNCING, &path))
    }

    /// Removes the index of the active segment if it covers more than the synced bytes. New entries may have
    /// other positions.
    async fn remove_stale_index(&self, base_offset: i64, synced: u64) -> Result<bool, StoreError> {
        if !self.indexed.contains(&base_offset) {
            return Ok(false);
        }
        let path = layout::index_file(&self.dir, base_offset);
        let Ok(bytes) = fs::read(&path).await else { return Ok(false) };
        let fits = Index::decode(&bytes).is_ok_and(|index| index.covered_bytes <= synced);
        if fits {
            return Ok(false);
        }
        reached("stale index removed");
        fs::remove_file(&path).await.map_err(StoreError::io("removing", &path))?;
        Ok(true)
    }
}

/// Renames unknown segments of partitions without corruption. They can contain anything, but their
/// acknowledged entries are also in the journal. Returns all files that are put aside; they are removed when
/// the new generation is active.
pub(crate) async fn put_aside(states: &PartitionStates) -> Result<Vec<PathBuf>, RecoveryError> {
    let mut aside = Vec::new();
    let may_change = |state: &&PartitionState| !state.is_quarantined();
    for state in states.values().filter(may_change) {
        aside.extend(state.aside_dirs.iter().cloned());
        // The rename of a folder is not synced. The files that a cut has left must not come back.
        if state.point.active.is_none() && !state.is_cut {
            // The partition gets a new folder with its first segment, so this one is put aside.
            if !(state.unknown.is_empty() && state.aside.is_empty()) {
                reached("segment put aside");
                aside.push(partition_folders::put_aside(&state.dir).await?);
            }
            continue;
        }
        aside.extend(state.aside.iter().cloned());
        let mut changed = false;
        if let Some(active) = state.point.active.filter(|_| !state.orderly) {
            changed |= state.remove_stale_index(active.base_offset, active.bytes).await?;
            state.cut_leftover(active).await?;
        }
        for base in &state.unknown {
            aside.push(partition_folders::put_segment_aside(&state.dir, *base).await?);
            state.remove_stale_index(*base, 0).await?;
            changed = true;
        }
        if changed {
            fs::sync_dir(&state.dir).await.map_err(StoreError::io(SYNCING, &state.dir))?;
        }
    }
    Ok(aside)
}

/// Removes the segments below the start offset from the partitions, and returns their files. The checkpoint
/// has that offset already, but the files were not deleted before the last stop.
pub(crate) fn take_below_start(states: &mut PartitionStates) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for state in states.values_mut().filter(|state| !state.is_quarantined()) {
        let Some(active) = state.point.active else { continue };
        let ends = state.sealed.iter().skip(1).map(|(base, _)| *base).chain([active.base_offset]);
        // Without a sealed segment there is no end to compare.
        let ends = ends.take(state.sealed.len());
        let below = ends.take_while(|end| *end <= state.checkpointed.start_offset).count();
        for (base, _) in state.sealed.drain(..below) {
            files.extend([layout::segment_file(&state.dir, base), layout::index_file(&state.dir, base)]);
        }
    }
    files
}

/// The length of a file, and the bytes of a segment's header.
pub(super) async fn read_front(path: &Path, options: &OpenOptions) -> io::Result<(u64, BytesMut)> {
    let file = open_file(path, options).await?;
    let header = BytesMut::with_capacity(segment::HEADER_BYTES);
    Ok((file.len().await?, file.read_at(header, 0, segment::HEADER_BYTES).await?))
}

/// Creates the partitions from their states.
pub(crate) fn open(states: PartitionStates, shared: &Shared) -> BTreeMap<PartitionId, Rc<Partition>> {
    let mut partitions = BTreeMap::new();
    for (id, state) in states {
        let partition = Partition::new(state.spec, &state.point, &state.sealed, shared.clone());
        if !mutant("producers-forgotten") {
            shared.producers.borrow_mut().restore(id, state.point.producers);
        }
        if let Some(reason) = state.damage {
            partition.quarantine_for_good(&reason, state.point.lacks_end);
        }
        partitions.insert(id, Rc::new(partition));
    }
    partitions
}
