//! Log memory: chunks of aligned memory for the frames of the journal, and the memory of direct writes.
//!
//! Invariants:
//! - Frames have the same layout in memory and in the journal. Each one is contiguous, and begins and ends at
//!   a block boundary. So a commit is one write without a copy.
//! - `bytes <= limit`, except for a single chunk larger than the limit next to the open one, and for entries
//!   that the journal keeps room for.
//! - With the same exceptions, [`MAX_UNFLUSHED_BYTES`] limits the chunks from the oldest unflushed one on.
//! - The chunks with a partition's entries have increasing numbers, in the order of the entries. So the open
//!   chunk gets a new number when memory is added whose entries are before its next ones.
//! - Only the oldest chunk is evicted, and only when all its entries are in segments or their partitions are
//!   deleted. Entries that are not in a segment stay in memory.

use std::collections::VecDeque;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use ringlog_reactor::marks::reached;

use crate::limits::{CHUNK_BYTES, MAX_UNFLUSHED_BYTES};
use crate::partition::{ChunkId, Partition, RECOVERED_CHUNK};

struct Chunk {
    id: ChunkId,
    bytes: u64,
    /// The partitions with entries in this chunk.
    partitions: Vec<Rc<Partition>>,
}

impl Chunk {
    fn is_flushed(&self) -> bool {
        self.partitions.iter().all(|partition| partition.has_flushed_chunk(self.id))
    }
}

pub(crate) struct LogMemory {
    /// The oldest chunks, which are known to be flushed, and their total size. They are kept only for
    /// readers.
    cached: VecDeque<Chunk>,
    cached_bytes: u64,
    /// The newer chunks. All chunks are sorted by their numbers.
    chunks: VecDeque<Chunk>,
    /// The chunk for new frames. Its number is larger than all others.
    open: Option<Chunk>,
    /// The free part of the open chunk, and the bytes that were written there and not taken.
    spare: BytesMut,
    next_id: ChunkId,
    bytes: u64,
    limit: u64,
    /// The largest amount by which `bytes` has exceeded the limit. See [`LogMemory::exceed`].
    excess: u64,
    /// Bytes of chunks opened since the last call of [`LogMemory::take_growth`].
    growth: u64,
}

/// No chunk could be opened, because too many entries are unflushed.
pub(crate) struct MemoryFull;

impl LogMemory {
    pub(crate) fn new(limit: u64) -> LogMemory {
        LogMemory {
            cached: VecDeque::new(),
            cached_bytes: 0,
            chunks: VecDeque::new(),
            open: None,
            spare: BytesMut::new(),
            next_id: 1,
            bytes: 0,
            limit,
            excess: 0,
            growth: 0,
        }
    }

    pub(crate) fn raise_limit(&mut self, limit: u64) {
        self.limit = self.limit.max(limit);
    }

    /// The free bytes of the open chunk.
    pub(crate) fn spare(&self) -> usize {
        self.spare.capacity() - self.spare.len()
    }

    /// Opens a chunk with room for `need` bytes, and evicts old ones if the limit requires it. Returns how
    /// many were evicted.
    pub(crate) fn open_chunk(&mut self, need: usize) -> Result<u64, MemoryFull> {
        debug_assert!(self.spare.is_empty(), "written bytes were taken");
        let bytes = need.max(CHUNK_BYTES) as u64;
        let was_open = self.open.as_ref().map(|open| open.id);
        self.chunks.extend(self.open.take());
        let evicted = self.evict_for(bytes);
        if evicted.is_err() {
            // The eviction stopped at a chunk with unflushed entries, so the last chunk is still there.
            self.open = self.chunks.pop_back_if(|last| Some(last.id) == was_open);
            return evicted;
        }
        self.spare = ringlog_reactor::aligned(bytes as usize);
        self.open = Some(self.new_chunk(bytes));
        self.growth += bytes;
        self.check_bound();
        evicted
    }

    /// Opens a chunk of `need` bytes although too many entries are unflushed.
    pub(crate) fn exceed(&mut self, need: usize) {
        reached("log memory exceeds its limit for the metadata");
        self.chunks.extend(self.open.take());
        self.spare = ringlog_reactor::aligned(need);
        self.open = Some(self.new_chunk(need as u64));
        self.excess = self.excess.max(self.bytes.saturating_sub(self.limit));
    }

    /// Counts the entries that recovery has left in memory. Call it before any chunk is opened.
    pub(crate) fn add_recovered(&mut self, partitions: Vec<Rc<Partition>>) {
        let bytes = partitions.iter().map(|partition| partition.unflushed_bytes() as u64).sum();
        self.chunks.push_back(Chunk { id: RECOVERED_CHUNK, bytes, partitions });
        (self.bytes, self.excess) = (bytes, bytes.saturating_sub(self.limit));
    }

    /// Asserts that log memory is within its limit. Only a single chunk besides the open one may exceed the
    /// limit.
    fn check_bound(&self) {
        assert!(
            self.bytes <= self.limit + self.excess || self.chunks.len() <= 1,
            "log memory keeps to its bound"
        );
    }

    /// Adds `bytes` bytes of memory for the next entries of one partition. Returns its chunk number, and how
    /// many chunks were evicted.
    pub(crate) fn add_chunk(
        &mut self,
        partition: &Rc<Partition>,
        bytes: usize,
    ) -> Result<(ChunkId, u64), MemoryFull> {
        let evicted = self.evict_for(bytes as u64)?;
        let mut chunk = self.new_chunk(bytes as u64);
        chunk.partitions.push(Rc::clone(partition));
        let id = chunk.id;
        self.chunks.push_back(chunk);
        if let Some(open) = &mut self.open {
            open.id = self.next_id;
            self.next_id += 1;
        }
        self.check_bound();
        Ok((id, evicted))
    }

    /// Removes the chunk that was added last, because no entry was written to it.
    pub(crate) fn remove_last_chunk(&mut self, id: ChunkId) {
        let last = self.chunks.pop_back().expect("it was added just now");
        assert_eq!(last.id, id, "it was added just now");
        self.forget(last.bytes);
    }

    fn forget(&mut self, bytes: u64) {
        self.bytes = self.bytes.checked_sub(bytes).expect("the chunks have what was counted");
    }

    fn new_chunk(&mut self, bytes: u64) -> Chunk {
        let id = self.next_id;
        self.next_id += 1;
        self.bytes += bytes;
        Chunk { id, bytes, partitions: Vec::new() }
    }

    /// Evicts as many of the oldest chunks as `more` bytes need. Returns how many.
    fn evict_for(&mut self, more: u64) -> Result<u64, MemoryFull> {
        let most_unflushed = self.limit.min(MAX_UNFLUSHED_BYTES);
        while !self.chunks.is_empty() && self.bytes - self.cached_bytes + more > most_unflushed {
            let flushed = self.chunks.pop_front_if(|oldest| oldest.is_flushed()).ok_or(MemoryFull)?;
            self.cached_bytes += flushed.bytes;
            self.cached.push_back(flushed);
        }
        let mut evicted = 0;
        while let Some(oldest) = self.cached.pop_front_if(|_| self.bytes + more > self.limit) {
            reached("log memory evicted");
            assert!(oldest.is_flushed(), "an entry that is in a segment stays there");
            oldest.partitions.iter().for_each(|partition| partition.evict_chunk(oldest.id));
            self.cached_bytes -= oldest.bytes;
            self.forget(oldest.bytes);
            evicted += 1;
        }
        Ok(evicted)
    }

    /// Records that `partition` has an entry in the open chunk.
    pub(crate) fn track(&mut self, partition: &Rc<Partition>) -> ChunkId {
        let open = self.open.as_mut().expect("an entry is in an open chunk");
        if partition.swap_last_chunk(open.id) != open.id {
            open.partitions.push(Rc::clone(partition));
        }
        open.id
    }

    /// The end of the open chunk, to write the next bytes there.
    pub(crate) fn tail(&mut self) -> &mut BytesMut {
        &mut self.spare
    }

    /// Takes the first `bytes` of the written bytes.
    pub(crate) fn take_front(&mut self, bytes: usize) -> BytesMut {
        self.spare.split_to(bytes)
    }

    /// Takes all written bytes.
    pub(crate) fn take_written(&mut self) -> Bytes {
        self.spare.split().freeze()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Bytes of chunks opened since the last call.
    pub(crate) fn take_growth(&mut self) -> u64 {
        std::mem::take(&mut self.growth)
    }

    /// Whether the chunks opened since the last `take_growth` have more than half of what may be unflushed.
    pub(crate) fn has_grown_by_half(&self) -> bool {
        self.growth > self.limit.min(MAX_UNFLUSHED_BYTES) / 2
    }
}
