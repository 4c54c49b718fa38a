//! A pack: blocks of record batches, and a footer with their index. A remote segment is a pack with the
//! blocks of one log, and a journal one with those of many.
//!
//! Invariant: each byte that is used is covered by a checksum, and each batch has the offsets that the index
//! names. Tested by `a_changed_byte_anywhere_in_a_pack_is_found`.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ringlog_protocol::batch::{BatchHeader, patch, split_batches};
use ringlog_reactor::marks::mutant;
use ringlog_storage::{AbortedTransaction, PartitionId};

use crate::bucket::Error;
use crate::limits::FOOTER_READ_BYTES;
use crate::objects::{Objects, aside};

/// The last four bytes: "RLPK".
const MAGIC: u32 = u32::from_le_bytes(*b"RLPK");
/// The version of this format. A pack with a later one is refused.
pub const FORMAT_VERSION: u32 = 1;
const BLOCK_ENTRY_BYTES: usize = 52;
const ABORTED_BYTES: usize = 24;
const TRAILER_BYTES: usize = 20;
/// A smaller block is copied on the shard's thread.
const SMALL_BYTES: usize = 16 << 10;

/// Consecutive batches of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The log.
    pub log: PartitionId,
    /// In a journal, the leadership that has written the block. In a segment, 0.
    pub writer: u64,
    /// The offsets of the block's batches.
    pub offsets: Range<i64>,
    /// The largest timestamp of the batches.
    pub newest_ms: i64,
    /// The byte range of the block in the pack.
    pub bytes: Range<u64>,
    pub(crate) crc: u32,
}

/// The index of a pack.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Footer {
    /// The blocks, in the order of the pack.
    pub blocks: Vec<Block>,
    /// In a segment, all aborted transactions with records in it, also those that end later.
    pub aborted: Arc<Vec<AbortedTransaction>>,
}

/// A batch, and its header.
pub type Batch = (BatchHeader, Bytes);

/// A pack that is being made.
#[derive(Default)]
pub struct Packer {
    content: Vec<Bytes>,
    blocks: Vec<Block>,
}

impl Packer {
    /// The bytes of the batches that were added.
    pub fn bytes(&self) -> usize {
        self.blocks.last().map_or(0, |last| last.bytes.end as usize)
    }

    /// The blocks that were added.
    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Adds a block. The batches are copied, so that an upload that hangs keeps no log memory.
    ///
    /// # Panics
    /// If there is no batch.
    pub async fn add(&mut self, log: PartitionId, writer: u64, batches: Vec<Bytes>) -> Result<(), Error> {
        let from = self.bytes() as u64;
        let length = batches.iter().map(Bytes::len).sum::<usize>();
        let copy = move || {
            let headers = Vec::from_iter(
                batches.iter().map(|batch| BatchHeader::parse(batch).expect("it is from a log")),
            );
            let offsets = headers[0].base_offset..headers[headers.len() - 1].next_offset();
            let newest_ms = headers.iter().map(|header| header.max_timestamp).fold(i64::MIN, i64::max);
            let content = Bytes::from(batches.concat());
            let bytes = from..from + length as u64;
            let crc = crc32c::crc32c(&content);
            (Block { log, writer, offsets, newest_ms, bytes, crc }, content)
        };
        let (block, content) = if length <= SMALL_BYTES { copy() } else { aside(copy).await? };
        self.blocks.push(block);
        self.content.push(content);
        Ok(())
    }

    /// The content of the object.
    pub async fn finish(self, aborted: Vec<AbortedTransaction>) -> Result<Vec<Bytes>, Error> {
        let Packer { mut content, blocks } = self;
        content.push(aside(|| Footer { blocks, aborted: Arc::new(aborted) }.encode()).await?);
        Ok(content)
    }
}

impl Footer {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        for block in &self.blocks {
            out.put_u64_le(block.log.topic);
            out.put_u32_le(block.log.partition);
            out.put_u32_le((block.bytes.end - block.bytes.start) as u32);
            out.put_u64_le(block.writer);
            [block.offsets.start, block.offsets.end, block.newest_ms]
                .iter()
                .for_each(|field| out.put_i64_le(*field));
            out.put_u32_le(block.crc);
        }
        for one in self.aborted.iter() {
            [one.producer, one.first_offset, one.marker].iter().for_each(|field| out.put_i64_le(*field));
        }
        [self.blocks.len() as u32, self.aborted.len() as u32, FORMAT_VERSION]
            .iter()
            .for_each(|field| out.put_u32_le(*field));
        out.put_u32_le(crc32c::crc32c(&out));
        out.put_u32_le(MAGIC);
        out.freeze()
    }

    /// The length of the footer of a pack that ends with these bytes.
    pub(crate) fn length(tail: &[u8]) -> Result<u64, String> {
        let mut trailer = &tail.last_chunk::<TRAILER_BYTES>().ok_or("it is cut short")?[..];
        let [blocks, aborted, version, _, magic] = std::array::from_fn(|_| trailer.get_u32_le());
        match (magic, version) {
            (MAGIC, FORMAT_VERSION) => Ok(u64::from(blocks) * BLOCK_ENTRY_BYTES as u64
                + u64::from(aborted) * ABORTED_BYTES as u64
                + TRAILER_BYTES as u64),
            (MAGIC, _) => {
                Err(format!("it has format version {version}, and this release knows {FORMAT_VERSION}"))
            }
            _ => Err("it is cut short, or not from Ringlog".to_owned()),
        }
    }

    /// Reads the footer from the last bytes of a pack whose size is given.
    pub(crate) fn decode(tail: &[u8], pack_bytes: u64) -> Result<Footer, String> {
        let length = Footer::length(tail)?;
        let footer =
            &tail[tail.len().checked_sub(length as usize).ok_or("its footer is longer than it")?..];
        let (mut rest, mut crc) = footer.split_at(footer.len() - 8);
        if crc32c::crc32c(rest) != crc.get_u32_le() && !mutant("footer-unchecked") {
            return Err("the checksum of its footer does not match".to_owned());
        }
        let mut counts = &rest[rest.len() - 12..];
        let mut position = 0;
        let block = |_| {
            let log = PartitionId { topic: rest.get_u64_le(), partition: rest.get_u32_le() };
            let bytes = position..position + u64::from(rest.get_u32_le());
            position = bytes.end;
            let writer = rest.get_u64_le();
            let offsets = rest.get_i64_le()..rest.get_i64_le();
            Block { log, writer, offsets, newest_ms: rest.get_i64_le(), bytes, crc: rest.get_u32_le() }
        };
        let blocks = Vec::from_iter((0..counts.get_u32_le()).map(block));
        let aborted = (0..counts.get_u32_le()).map(|_| {
            let [producer, first_offset, marker] = std::array::from_fn(|_| rest.get_i64_le());
            AbortedTransaction { producer, first_offset, marker, later_from: 0 }
        });
        let is_sane = blocks
            .iter()
            .all(|one| !one.bytes.is_empty() && (0..one.offsets.end).contains(&one.offsets.start));
        if is_sane && position + length == pack_bytes {
            Ok(Footer { blocks, aborted: Arc::new(aborted.collect()) })
        } else {
            Err("its index does not fit its size".to_owned())
        }
    }

    /// Reads the footer of a pack whose size is given.
    pub async fn read(objects: &Objects, name: &str, bytes: u64) -> Result<Footer, Error> {
        let damaged = |why| Error::Damaged(name.to_owned(), why);
        let last = async |count: u64| match bytes {
            0 => Ok(Bytes::new()),
            _ => objects.get_range(name, bytes.saturating_sub(count)..bytes).await,
        };
        let mut tail = last(FOOTER_READ_BYTES).await?;
        let length = Footer::length(&tail).map_err(damaged)?;
        if length > FOOTER_READ_BYTES && length <= bytes {
            tail = last(length).await?;
        }
        aside(move || Footer::decode(&tail, bytes)).await?.map_err(damaged)
    }
}

impl Block {
    /// Checks the content of this block, and splits it.
    pub(crate) fn batches(&self, content: &Bytes) -> Result<Vec<Batch>, String> {
        let damage =
            |what: &str| format!("{what} at the offsets {} to {}", self.offsets.start, self.offsets.end - 1);
        if crc32c::crc32c(content) != self.crc {
            return Err(damage("a checksum does not match"));
        }
        let mut batches = Vec::new();
        let mut next = self.offsets.start;
        for batch in split_batches(content) {
            let (header, bytes) = batch.map_err(|error| damage(&error.to_string()))?;
            // Compaction may have put one empty batch in the place of several while the block was made.
            if header.base_offset != next && !(header.record_count == 0 && header.base_offset < next) {
                return Err(damage("a batch has other offsets"));
            }
            next = header.next_offset();
            batches.push((header, content.slice_ref(bytes)));
        }
        if next == self.offsets.end { Ok(batches) } else { Err(damage("batches are missing")) }
    }
}

/// Reads some blocks of a pack with one request. The blocks must be in the order of the pack. Returns the
/// batches of each.
///
/// `hides_epochs`: the batches get the leader epoch -1, which means none. Kafka's clients compare epochs, and
/// those of another topic would make them treat their metadata as outdated.
pub async fn read_blocks(
    objects: &Objects,
    name: &str,
    blocks: Vec<Block>,
    hides_epochs: bool,
) -> Result<Vec<Vec<Batch>>, Error> {
    let Some((first, last)) = blocks.first().zip(blocks.last()) else { return Ok(Vec::new()) };
    let from = first.bytes.start;
    let content = objects.get_range(name, from..last.bytes.end).await?;
    let split = move || {
        let of = |block: &Block| {
            block.batches(
                &content.slice((block.bytes.start - from) as usize..(block.bytes.end - from) as usize),
            )
        };
        let mut all = blocks.iter().map(of).collect::<Result<Vec<_>, _>>()?;
        for (header, batch) in all.iter_mut().flatten().filter(|_| hides_epochs) {
            let mut copy = BytesMut::from(&batch[..]);
            patch(&mut copy, header.base_offset, -1);
            *batch = copy.freeze();
        }
        Ok(all)
    };
    aside(split).await?.map_err(|why| Error::Damaged(name.to_owned(), why))
}
