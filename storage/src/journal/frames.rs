//! The frames of a journal: the open frame, the frames that wait to be written, and the last durable frame.
//!
//! Invariants:
//! - Sequences are consecutive, and begin at 1 in every generation. The durable frame is before all queued
//!   frames, and those are before the open frame.
//! - Entries are appended only to the open frame. A sealed frame is never changed.
//! - An open frame has at least one entry or record, except between `make_room` and `append_batch` or
//!   `append_encoded`.
//! - At most `MAX_COMMITS_IN_FLIGHT` frames are written at the same time. The header of a frame says how many
//!   frames before it may not be durable. Frames become durable in their order, in whatever order the writes
//!   end.

use std::collections::VecDeque;
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_protocol::batch::{BatchError, BatchHeader};

use crate::CommitSeq;
use crate::config::TopicAck;
use crate::format::envelope::{ENVELOPE_BYTES, EntryKind};
use crate::format::frame::{self, Chain};
use crate::format::identity::JournalIdentity;
use crate::journal::entry;
use crate::journal::files::JournalFiles;
use crate::journal::memory::{LogMemory, MemoryFull};
use crate::limits::{
    BLOCK_BYTES, CHUNK_BYTES, DEFERRED_COMMIT_BYTES, FRAME_OVERHEAD, MAX_COMMITS_IN_FLIGHT,
    MAX_QUEUED_FRAMES, round_up,
};
use crate::partition::{ChunkId, Partition};
use crate::types::PartitionId;

/// A partition with entries in a frame, and the offset after the last of them.
pub(crate) struct PartitionEnd {
    pub(crate) partition: Rc<Partition>,
    pub(crate) end: i64,
}

/// A frame that is ready to be written.
pub(crate) struct SealedFrame {
    pub(crate) sequence: CommitSeq,
    /// Slices that follow each other in memory. Together they are whole blocks.
    pub(crate) pieces: Vec<Bytes>,
    pub(crate) bytes: usize,
    /// Another frame was still being written when the write of this frame began.
    pub(crate) overlaps: bool,
    partitions: Vec<PartitionEnd>,
}

struct OpenFrame {
    sequence: u64,
    /// The memory for the frame's header. It is split off with the first entry, and filled in when the frame
    /// is sealed.
    header: BytesMut,
    /// The slices of the frame. The first one is reserved for the header.
    pieces: Vec<Bytes>,
    bytes: usize,
    chain: Chain,
    partitions: Vec<PartitionEnd>,
    /// The largest length of this frame for which the journal files have space.
    most_bytes: usize,
    /// A client waits until the frame is durable.
    commit_requested: bool,
}

impl OpenFrame {
    fn is_due(&self) -> bool {
        self.commit_requested || self.bytes >= DEFERRED_COMMIT_BYTES
    }
}

/// A frame that is being written.
struct Writing {
    partitions: Vec<PartitionEnd>,
    written: bool,
}

pub(crate) struct Journal {
    identity: JournalIdentity,
    memory: LogMemory,
    open: Option<OpenFrame>,
    sealed: VecDeque<SealedFrame>,
    /// The frames after the durable one that are being written, in order.
    writing: VecDeque<Writing>,
    /// The sequence of the last durable frame.
    durable: u64,
    /// The sequence of the next frame.
    next: u64,
    max_frame_bytes: usize,
    kept_room: KeptRoom,
}

/// The room at the end of the journal that only some logs use.
#[derive(Clone, Copy, Default)]
struct KeptRoom {
    /// The log that may use all of this room, and the bytes that only this log may use.
    first: Option<(PartitionId, usize)>,
    /// Further bytes that only state logs and the log in `first` may use.
    for_states: usize,
}

impl KeptRoom {
    /// The bytes of the kept room that `log` must not use.
    fn closed_to(self, log: PartitionId) -> usize {
        match self.first {
            Some((first, _)) if first == log => 0,
            first => {
                first.map_or(0, |(_, bytes)| bytes) + if !log.is_state_log() { self.for_states } else { 0 }
            }
        }
    }
}

/// The result of an append to the journal.
pub(crate) struct AppendedEntry {
    pub(crate) entry: Bytes,
    pub(crate) chunk: ChunkId,
    pub(crate) sequence: CommitSeq,
    /// The frame was empty before, or a commit is due now, so the commit task must be notified.
    pub(crate) wakes_committer: bool,
}

/// Why there is no room for an entry.
pub(crate) enum NoRoom {
    /// Log memory is full of unflushed entries.
    Memory,
    /// Too many frames wait to be written.
    Queue,
    /// The journal files have no space for another frame.
    Files,
}

impl Journal {
    pub(crate) fn new(identity: JournalIdentity, tail_bytes: u64, max_frame_bytes: usize) -> Journal {
        Journal {
            identity,
            memory: LogMemory::new(tail_bytes),
            open: None,
            sealed: VecDeque::new(),
            writing: VecDeque::with_capacity(MAX_COMMITS_IN_FLIGHT),
            durable: 0,
            next: 1,
            max_frame_bytes,
            kept_room: KeptRoom::default(),
        }
    }

    /// Continues the sequence after frame `last` of an earlier start. Those frames are on stable storage.
    pub(crate) fn resume_after(&mut self, last: CommitSeq) {
        assert_eq!(self.next, 1, "no frame was opened yet");
        (self.durable, self.next) = (last.0, last.0 + 1);
    }

    /// Keeps `bytes` bytes at the end of the journal for one partition, or for all state logs. A frame must
    /// fit into a file beside them.
    pub(crate) fn keep_room(&mut self, partition: PartitionId, bytes: usize, file_bytes: usize) {
        match partition.is_state_log() {
            true => self.kept_room.for_states = bytes,
            false => self.kept_room.first = Some((partition, bytes)),
        }
        let kept = self.kept_room.first.map_or(0, |(_, bytes)| bytes) + self.kept_room.for_states;
        self.max_frame_bytes = self.max_frame_bytes.min(file_bytes - BLOCK_BYTES - kept);
    }

    /// Whether the journal keeps room for this partition.
    pub(crate) fn keeps_room_for(&self, partition: PartitionId) -> bool {
        self.kept_room.first.is_some_and(|(first, _)| first == partition)
            || partition.is_state_log() && self.kept_room.for_states > 0
    }

    pub(crate) fn identity(&self) -> JournalIdentity {
        self.identity
    }

    pub(crate) fn memory(&mut self) -> &mut LogMemory {
        &mut self.memory
    }

    pub(crate) fn durable(&self) -> CommitSeq {
        CommitSeq(self.durable)
    }

    /// The last frame with entries.
    pub(crate) fn newest(&self) -> CommitSeq {
        CommitSeq(self.next - 1)
    }

    /// Whether all entries are durable.
    pub(crate) fn is_idle(&self) -> bool {
        self.durable + 1 == self.next
    }

    /// The longest batch that fits into a frame of this journal.
    pub(crate) fn max_batch_bytes(&self) -> usize {
        self.max_frame_bytes - FRAME_OVERHEAD - ENVELOPE_BYTES
    }

    /// Makes room for `need` bytes of a partition in an open frame. Returns how many chunks of log memory
    /// were evicted for it.
    #[inline]
    pub(crate) fn make_room(
        &mut self,
        partition: PartitionId,
        need: usize,
        files: &JournalFiles,
    ) -> Result<u64, NoRoom> {
        let kept = self.kept_room.closed_to(partition);
        if self.open.as_ref().is_some_and(|open| self.fits(open, need, kept)) {
            return Ok(0);
        }
        if self.sealed.len() >= MAX_QUEUED_FRAMES {
            return Err(NoRoom::Queue);
        }
        self.seal();
        let (frame, mut evicted) = (round_up(FRAME_OVERHEAD + need), 0);
        let most_bytes = files.room_after(self.sealed.iter().map(|frame| frame.bytes));
        if frame + kept > most_bytes {
            return Err(NoRoom::Files);
        }
        if frame > self.memory.spare() {
            let opened = match self.memory.open_chunk(frame) {
                Err(MemoryFull) if self.keeps_room_for(partition) => {
                    self.memory.exceed(frame);
                    Ok(0)
                }
                opened => opened,
            };
            evicted = opened.map_err(|MemoryFull| NoRoom::Memory)?;
        }
        self.open_frame(most_bytes);
        Ok(evicted)
    }

    /// Whether `need` more bytes fit into the open frame, its chunk and its file, and leave `kept` bytes of
    /// the file.
    #[inline]
    fn fits(&self, open: &OpenFrame, need: usize, kept: usize) -> bool {
        let grown = round_up(open.bytes + need + frame::END_BYTES);
        let limit = self.max_frame_bytes.min(CHUNK_BYTES);
        grown <= limit && grown + kept <= open.most_bytes && grown - open.bytes <= self.memory.spare()
    }

    fn open_frame(&mut self, most_bytes: usize) {
        let sequence = self.next;
        self.next += 1;
        self.memory.tail().put_bytes(0, frame::HEADER_BYTES);
        self.open = Some(OpenFrame {
            sequence,
            header: BytesMut::new(),
            bytes: frame::HEADER_BYTES,
            pieces: Vec::new(),
            chain: self.identity.chain(sequence),
            partitions: Vec::new(),
            most_bytes,
            commit_requested: false,
        });
    }

    /// Copies a batch into the open frame, with its final base offset and leader epoch, and checks its CRC in
    /// the same pass. If the CRC is wrong, the journal is unchanged. Call [`Journal::make_room`] first.
    #[inline]
    pub(crate) fn append_batch(
        &mut self,
        partition: &Rc<Partition>,
        batch: &[u8],
        header: &BatchHeader,
    ) -> Result<AppendedEntry, BatchError> {
        self.assert_room(ENVELOPE_BYTES + batch.len());
        let envelope_crc =
            match entry::copy_in(self.memory.tail(), partition.id(), EntryKind::Journaled, batch, header) {
                Ok(crc) => crc,
                Err(error) => {
                    self.close_if_empty();
                    return Err(error);
                }
            };
        let (entry, first, was_due) = self.add_to_frame(envelope_crc);
        let chunk = self.memory.track(partition);
        let open = self.open.as_mut().expect("room was made in an open frame");
        track(open, partition, header.next_offset());
        open.commit_requested |= partition.config().ack == TopicAck::Disk;
        let wakes_committer = first || open.is_due() != was_due;
        Ok(AppendedEntry { entry, chunk, sequence: CommitSeq(open.sequence), wakes_committer })
    }

    /// Copies an encoded entry or record with this checksum into the open frame. When the frame is committed,
    /// the partition is durable up to `end`. Call [`Journal::make_room`] first.
    pub(crate) fn append_encoded(&mut self, partition: &Rc<Partition>, bytes: &[u8], crc: u32, end: i64) {
        self.assert_room(bytes.len());
        self.memory.tail().put_slice(bytes);
        self.add_to_frame(crc);
        let open = self.open.as_mut().expect("room was made in an open frame");
        track(open, partition, end);
        open.commit_requested = true;
    }

    fn assert_room(&mut self, need: usize) {
        assert!(need + frame::END_BYTES <= self.memory.spare(), "room was made for the entry");
    }

    /// Adds the bytes that were written last to the open frame. Returns these bytes, whether they are the
    /// first item of the frame, and whether a commit was already due.
    fn add_to_frame(&mut self, crc: u32) -> (Bytes, bool, bool) {
        let open = self.open.as_mut().expect("room was made in an open frame");
        let first = open.pieces.is_empty();
        if first {
            open.header = self.memory.take_front(frame::HEADER_BYTES);
            open.pieces.push(Bytes::new());
        }
        let piece = self.memory.take_written();
        open.chain = open.chain.with(crc);
        let was_due = open.is_due();
        open.bytes += piece.len();
        open.pieces.push(piece.clone());
        (piece, first, was_due)
    }

    /// Requests a commit of the open frame. False if there is none, or if its commit was due already.
    pub(crate) fn request_commit(&mut self) -> bool {
        let deferred = self.open.as_mut().filter(|open| !open.is_due());
        deferred.map(|open| open.commit_requested = true).is_some()
    }

    /// Whether the open frame has entries, but its commit is not due.
    pub(crate) fn is_deferred(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.is_due())
    }

    /// Removes the open frame if it has no entries, because its first entry was refused.
    fn close_if_empty(&mut self) {
        if self.open.take_if(|open| open.pieces.is_empty()).is_some() {
            self.memory.tail().clear();
            self.next -= 1;
        }
    }

    /// Seals the open frame, if there is one, and queues it.
    fn seal(&mut self) {
        let Some(mut open) = self.open.take() else { return };
        let length = open.bytes + frame::END_BYTES;
        let end = self.identity.end_marker(open.sequence, length as u32, open.chain);
        let bytes = round_up(length);
        let tail = self.memory.tail();
        tail.put_slice(&end);
        tail.put_bytes(0, bytes - length);
        open.pieces.push(self.memory.take_written());
        let OpenFrame { sequence, mut header, mut pieces, partitions, .. } = open;
        assert!(pieces.len() > 2, "a frame has an entry or a record between its header and its end");
        assert!(self.durable < sequence, "a durable frame is not sealed again");
        let last = self.sealed.back().map(|last| last.sequence.0);
        assert!(last.is_none_or(|last| last + 1 == sequence), "sequences are consecutive");
        let window = (sequence - 1 - self.durable).min(MAX_COMMITS_IN_FLIGHT as u64 - 1);
        header.copy_from_slice(&self.identity.header(sequence, window as u32));
        pieces[0] = header.freeze();
        self.sealed.push_back(SealedFrame {
            sequence: CommitSeq(sequence),
            pieces,
            bytes,
            overlaps: false,
            partitions,
        });
    }

    /// The next frame to write. If none is queued and a commit is due, the open frame is sealed first. `None`
    /// if the largest number of frames is being written.
    pub(crate) fn next_frame(&mut self) -> Option<SealedFrame> {
        if self.writing.len() >= MAX_COMMITS_IN_FLIGHT {
            return None;
        }
        if self.sealed.is_empty() && self.open.as_ref().is_some_and(OpenFrame::is_due) {
            self.seal();
        }
        let mut frame = self.sealed.pop_front()?;
        let before = self.durable + self.writing.len() as u64;
        assert_eq!(frame.sequence.0, before + 1, "frames are written in their order");
        frame.overlaps = !self.writing.is_empty();
        self.writing.push_back(Writing { partitions: std::mem::take(&mut frame.partitions), written: false });
        Some(frame)
    }

    /// Records that a frame is on stable storage.
    pub(crate) fn written(&mut self, sequence: CommitSeq) {
        let index = (sequence.0 - self.durable - 1) as usize;
        self.writing[index].written = true;
    }

    /// Moves the durable end by one frame, if that frame is on stable storage. Returns the partitions in it.
    pub(crate) fn advance_durable(&mut self) -> Option<Vec<PartitionEnd>> {
        let done = self.writing.pop_front_if(|next| next.written)?;
        self.durable += 1;
        Some(done.partitions)
    }
}

/// Records that the partition is durable up to `end` as soon as the frame is durable. The partition stores
/// its position in the frame's list, so that no search is needed.
fn track(open: &mut OpenFrame, partition: &Rc<Partition>, end: i64) {
    let (sequence, slot) = partition.frame_slot();
    if sequence == open.sequence {
        open.partitions[slot].end = end;
        return;
    }
    partition.set_frame_slot(open.sequence, open.partitions.len());
    open.partitions.push(PartitionEnd { partition: Rc::clone(partition), end });
}
