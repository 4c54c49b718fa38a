//! Kafka's four codecs for the records section of a batch.
//!
//! Decompression is safe for hostile input: the output is bounded, and memory grows with the real output, not
//! with the length that the input claims. A check ([`check_compressed`]) keeps no output.
//!
//! Snappy is written in the format of xerial's snappy-java, as by Kafka's clients: a magic, two version
//! numbers, and blocks that each begin with a big-endian length. A section without that magic is read as one
//! raw block, as librdkafka and Sarama may write it.

use std::borrow::Cow;
use std::cell::Cell;
use std::io::{self, Read, Write};

use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use thiserror::Error;
use zstd::zstd_safe::DCtx;

use crate::batch::walk::{Source, Walk};
use crate::batch::{BatchHeader, Compression, RecordIter, RecordsError, Walked, records_section};

/// Why a section could not be compressed or decompressed.
#[derive(Debug, Error)]
pub enum CodecError {
    /// The codec failed. The section is corrupt, or has another format than the batch states.
    #[error("{codec}: {source}", codec = codec.name())]
    Codec {
        /// The codec.
        codec: Compression,
        /// The codec's error.
        source: io::Error,
    },
    /// The output is over the limit.
    #[error("the batch unpacks to more than {0} bytes")]
    TooLarge(usize),
}

const XERIAL_MAGIC: [u8; 8] = *b"\x82SNAPPY\0";
/// The version of the writer, and the oldest version that can read the data. Both are 1, big-endian.
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];
/// The block size of snappy-java.
const XERIAL_BLOCK_BYTES: usize = 32 << 10;
/// The largest window that zstd's decoder accepts by default (`ZSTD_WINDOWLOG_LIMIT_DEFAULT`). The decoder
/// reserves the window before it has any content, but uses only as much memory as there is content.
const ZSTD_WINDOW_LOG_MAX: u32 = 27;
/// A thread keeps a context of zstd up to this size. A context of the default level has a window of 2 MiB.
const KEPT_ZSTD_BYTES: usize = 4 << 20;
/// The window of the default level.
const QUICK_ZSTD_WINDOW_LOG: u32 = 21;
const LZ4_MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
/// The place of a frame's flags in lz4's format, and the flag for blocks that do not depend on each other.
const LZ4_FLAGS_AT: usize = 4;
const LZ4_INDEPENDENT: u8 = 0x20;
/// The byte after the flags, for blocks of at most 64 KiB.
const LZ4_SMALL_BLOCKS: u8 = 0x40;
/// How many bytes a check decompresses at a time.
const CHECK_STEP_BYTES: usize = 32 << 10;

/// Compresses a records section.
pub fn compress(codec: Compression, section: &[u8]) -> Result<Vec<u8>, CodecError> {
    let packed = match codec {
        Compression::None => Ok(section.to_vec()),
        Compression::Gzip => gzip(section),
        Compression::Snappy => xerial(section),
        Compression::Lz4 => lz4(section),
        // 0 stands for zstd's default level.
        Compression::Zstd => zstd::bulk::compress(section, 0),
    };
    packed.map_err(|source| CodecError::Codec { codec, source })
}

/// Decompresses a records section of at most `limit` bytes.
pub fn decompress(codec: Compression, packed: &[u8], limit: usize) -> Result<Vec<u8>, CodecError> {
    let failed = |source| CodecError::Codec { codec, source };
    let (mut out, mut context) = (Vec::new(), ZstdContext(None));
    let mut reader = reader(codec, packed, (limit, ZSTD_WINDOW_LOG_MAX), &mut context).map_err(failed)?;
    reader
        .by_ref()
        .take(limit as u64 + 1)
        .read_to_end(&mut out)
        .map_err(|source| too_large(&source, limit).unwrap_or_else(|| failed(source)))?;
    if out.len() > limit {
        return Err(CodecError::TooLarge(limit));
    }
    Ok(out)
}

/// Finds the first record of a batch with this timestamp or a later one. Returns its offset and its
/// timestamp. Records before the offset `from` do not count. `limit` is the most bytes that the batch may
/// have after decompression.
///
/// # Errors
/// If the batch cannot be read.
pub fn first_since(
    batch: &[u8],
    from: i64,
    time_ms: i64,
    limit: usize,
) -> Result<Option<(i64, i64)>, String> {
    let header = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
    let mut section = Cow::Borrowed(records_section(batch));
    match header.compression() {
        Some(Compression::None) => {}
        Some(codec) => {
            let unpacked = decompress(codec, &section, limit).map_err(|error| error.to_string())?;
            section = Cow::Owned(unpacked);
        }
        None => return Err(format!("unknown compression in attributes {:#06x}", header.attributes)),
    }
    for record in RecordIter::new(&header, &section) {
        let record = record.map_err(|error| error.to_string())?;
        let (offset, timestamp_ms) = (record.offset(&header), record.timestamp_ms(&header));
        if offset >= from && timestamp_ms >= time_ms {
            return Ok(Some((offset, timestamp_ms)));
        }
    }
    Ok(None)
}

/// Checks a compressed records section, like [`check_records`](crate::batch::check_records). The codec must
/// accept all of it, Kafka's clients too, and the output must be at most `limit` bytes.
pub fn check_compressed(
    header: &BatchHeader,
    codec: Compression,
    packed: &[u8],
    limit: usize,
) -> Result<Walked, RecordsError> {
    check_within(header, codec, packed, (limit, ZSTD_WINDOW_LOG_MAX)).map(|(walked, _)| walked)
}

/// As [`check_compressed`], in a time that grows only with `packed` and `limit`, and with little memory. Also
/// returns how many bytes it has decompressed. `None`: the section is not valid, or needs the full check.
pub fn check_quickly(
    header: &BatchHeader,
    codec: Compression,
    packed: &[u8],
    limit: usize,
) -> (Option<Walked>, usize) {
    let is_quick = match codec {
        Compression::Snappy | Compression::Zstd => true,
        // The lz4 decoder fills memory for a whole block, and decompresses all of it at once.
        Compression::Lz4 => {
            packed.starts_with(&LZ4_MAGIC) && packed.get(LZ4_FLAGS_AT + 1) == Some(&LZ4_SMALL_BLOCKS)
        }
        Compression::None | Compression::Gzip => false,
    };
    if !is_quick {
        return (None, 0);
    }
    let checked = check_within(header, codec, packed, (limit, QUICK_ZSTD_WINDOW_LOG));
    checked.map_or((None, limit), |(walked, bytes)| (Some(walked), bytes))
}

/// Checks compressed records within the limits. Also returns their decompressed size.
fn check_within(
    header: &BatchHeader,
    codec: Compression,
    packed: &[u8],
    (limit, window_log): (usize, u32),
) -> Result<(Walked, usize), RecordsError> {
    // Kafka's Java reader accepts only independent blocks. With linked blocks, it would stop at this batch
    // forever.
    if codec == Compression::Lz4 && packed.get(LZ4_FLAGS_AT).is_some_and(|flags| flags & LZ4_INDEPENDENT == 0)
    {
        return Err(RecordsError::Packed("lz4: the blocks must not depend on each other".to_owned()));
    }
    let mut context = ZstdContext(None);
    let reader = reader(codec, packed, (limit, window_log), &mut context)
        .map_err(|error| RecordsError::Packed(error.to_string()))?;
    let mut source = Unpacking::new(reader, limit);
    let walked = Walk::new(header, usize::MAX).run(&mut source);
    match source.failure {
        Some(error) => Err(match too_large(&error, limit) {
            Some(_) => RecordsError::TooLarge(limit),
            None => RecordsError::Packed(CodecError::Codec { codec, source: error }.to_string()),
        }),
        None => Ok((walked?.expect("a walk with any number of steps comes to its end"), limit - source.left)),
    }
}

fn reader<'a>(
    codec: Compression,
    packed: &'a [u8],
    (limit, window_log): (usize, u32),
    context: &'a mut ZstdContext,
) -> io::Result<Box<dyn Read + 'a>> {
    Ok(match codec {
        Compression::None => Box::new(packed),
        Compression::Gzip => Box::new(MultiGzDecoder::new(packed)),
        Compression::Snappy => Box::new(Snappy::new(packed, limit)?),
        Compression::Lz4 => Box::new(FrameDecoder::new(packed)),
        Compression::Zstd => {
            let mut decoder = zstd::stream::read::Decoder::with_context(packed, context.get());
            decoder.window_log_max(window_log)?;
            Box::new(decoder)
        }
    })
}

/// Borrows the thread's zstd context. Creating a context asks the CPU for its features. In a virtual machine,
/// that takes a third of the time to decompress 64 KiB.
struct ZstdContext(Option<DCtx<'static>>);

thread_local! {
    static KEPT_ZSTD: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

impl ZstdContext {
    fn get(&mut self) -> &mut DCtx<'static> {
        self.0.get_or_insert_with(|| KEPT_ZSTD.take().unwrap_or_default())
    }
}

impl Drop for ZstdContext {
    fn drop(&mut self) {
        if let Some(context) = self.0.take().filter(|context| context.sizeof() <= KEPT_ZSTD_BYTES) {
            KEPT_ZSTD.set(Some(context));
        }
    }
}

/// The output of a codec, one step at a time.
struct Unpacking<'a> {
    reader: Box<dyn Read + 'a>,
    step: Vec<u8>,
    /// The index in `step` of the next byte.
    at: usize,
    end: usize,
    /// How many more bytes the output may have.
    left: usize,
    failure: Option<io::Error>,
}

impl<'a> Unpacking<'a> {
    fn new(reader: Box<dyn Read + 'a>, limit: usize) -> Unpacking<'a> {
        Unpacking { reader, step: vec![0; CHECK_STEP_BYTES], at: 0, end: 0, left: limit, failure: None }
    }

    #[cold]
    fn refill(&mut self) -> Option<()> {
        if self.failure.is_some() {
            return None;
        }
        match self.reader.read(&mut self.step) {
            Ok(0) => return None,
            Ok(read) if read > self.left => self.failure = Some(over_limit()),
            Ok(read) => {
                (self.at, self.end) = (0, read);
                self.left -= read;
                return Some(());
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return self.refill(),
            Err(error) => self.failure = Some(error),
        }
        None
    }
}

impl Source for Unpacking<'_> {
    #[inline(always)]
    fn byte(&mut self) -> Option<u8> {
        if self.at == self.end {
            self.refill()?;
        }
        self.at += 1;
        Some(self.step[self.at - 1])
    }

    fn skip(&mut self, mut bytes: usize) -> Option<()> {
        if bytes > self.end - self.at + self.left {
            // The length alone shows that the output is too large.
            self.failure.get_or_insert_with(over_limit);
            return None;
        }
        while bytes > self.end - self.at {
            bytes -= self.end - self.at;
            self.at = self.end;
            self.refill()?;
        }
        self.at += bytes;
        Some(())
    }
}

/// Marks an output over the limit, among the errors of a reader.
#[derive(Debug, Error)]
#[error("more output than is taken")]
struct OverLimit;

fn over_limit() -> io::Error {
    io::Error::other(OverLimit)
}

fn too_large(error: &io::Error, limit: usize) -> Option<CodecError> {
    error.get_ref().is_some_and(|inner| inner.is::<OverLimit>()).then_some(CodecError::TooLarge(limit))
}

fn gzip(section: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(section)?;
    encoder.finish()
}

fn lz4(section: &[u8]) -> io::Result<Vec<u8>> {
    // The blocks are independent, because Kafka's Java reader accepts no others.
    let info = FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(section)?;
    encoder.finish().map_err(io::Error::other)
}

fn xerial(section: &[u8]) -> io::Result<Vec<u8>> {
    let mut out = Vec::with_capacity(section.len() / 2 + 32);
    out.extend_from_slice(&XERIAL_MAGIC);
    out.extend_from_slice(&XERIAL_VERSIONS);
    let mut encoder = snap::raw::Encoder::new();
    for block in section.chunks(XERIAL_BLOCK_BYTES) {
        let packed = encoder.compress_vec(block).map_err(io::Error::other)?;
        out.extend_from_slice(&(packed.len() as u32).to_be_bytes());
        out.extend_from_slice(&packed);
    }
    Ok(out)
}

/// Decompresses snappy, one block at a time.
struct Snappy<'a> {
    rest: &'a [u8],
    framed: bool,
    block: Vec<u8>,
    at: usize,
    /// How many more bytes the output may have.
    left: usize,
}

impl<'a> Snappy<'a> {
    fn new(packed: &'a [u8], limit: usize) -> io::Result<Snappy<'a>> {
        let (rest, framed) = match packed.strip_prefix(&XERIAL_MAGIC) {
            Some(framed) => (framed.get(XERIAL_VERSIONS.len()..).ok_or_else(cut_short)?, true),
            None if packed.is_empty() => return Err(cut_short()),
            None => (packed, false),
        };
        Ok(Snappy { rest, framed, block: Vec::new(), at: 0, left: limit })
    }

    fn next_block(&mut self) -> io::Result<&'a [u8]> {
        if !self.framed {
            return Ok(std::mem::take(&mut self.rest));
        }
        let (length, behind) = self.rest.split_first_chunk::<4>().ok_or_else(cut_short)?;
        let length = u32::from_be_bytes(*length) as usize;
        let block = behind.get(..length).ok_or_else(cut_short)?;
        self.rest = &behind[length..];
        Ok(block)
    }

    fn unpack(&mut self, block: &[u8]) -> io::Result<()> {
        let length = snap::raw::decompress_len(block).map_err(io::Error::other)?;
        self.left = self.left.checked_sub(length).ok_or_else(over_limit)?;
        // In snappy, two bytes of input make at most 64 bytes of output. If a block claims more, no memory is
        // allocated for it.
        if length > block.len().saturating_mul(64) {
            return Err(cut_short());
        }
        self.block.resize(length, 0);
        let unpacked =
            snap::raw::Decoder::new().decompress(block, &mut self.block).map_err(io::Error::other)?;
        self.block.truncate(unpacked);
        self.at = 0;
        Ok(())
    }
}

impl Read for Snappy<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.at == self.block.len() {
            if self.rest.is_empty() {
                return Ok(0);
            }
            let block = self.next_block()?;
            self.unpack(block)?;
        }
        let given = out.len().min(self.block.len() - self.at);
        out[..given].copy_from_slice(&self.block[self.at..self.at + given]);
        self.at += given;
        Ok(given)
    }
}

fn cut_short() -> io::Error {
    io::ErrorKind::UnexpectedEof.into()
}

#[cfg(test)]
mod tests {
    use ringlog_fuzz::Target;

    use super::*;
    use crate::batch::{BatchBuilder, RecordFault, RecordIter, check_for_produce, records_section};
    use crate::limits::MAX_DECOMPRESSED_BYTES;

    const CODECS: [Compression; 4] =
        [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

    fn text(bytes: usize) -> Vec<u8> {
        b"the quick brown fox jumps over the lazy dog; ".iter().copied().cycle().take(bytes).collect()
    }

    fn unpack(codec: Compression, packed: &[u8]) -> Result<Vec<u8>, CodecError> {
        decompress(codec, packed, MAX_DECOMPRESSED_BYTES)
    }

    fn xorshift(state: &mut u64) -> u64 {
        *state ^= *state << 13;
        *state ^= *state >> 7;
        *state ^= *state << 17;
        *state
    }

    #[test]
    fn every_codec_gives_back_what_it_took() {
        for codec in CODECS {
            for bytes in [0, 1, 100, 32 << 10, (32 << 10) + 1, 300_000] {
                let packed = compress(codec, &text(bytes)).expect("packs");
                assert_eq!(unpack(codec, &packed).expect("unpacks"), text(bytes), "{codec:?} {bytes}");
            }
        }
    }

    #[test]
    fn an_unfinished_section_does_not_change_the_next_one() {
        let packed = compress(Compression::Zstd, &text(300_000)).expect("packs");
        assert!(decompress(Compression::Zstd, &packed, 1_000).is_err());
        assert!(unpack(Compression::Zstd, &packed[..packed.len() / 2]).is_err());
        assert_eq!(unpack(Compression::Zstd, &packed).expect("unpacks"), text(300_000));
    }

    #[test]
    fn snappy_has_kafkas_framing() {
        let packed = compress(Compression::Snappy, &text(40_000)).expect("packs");
        assert_eq!(packed[..16], *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01");
        let first = u32::from_be_bytes([packed[16], packed[17], packed[18], packed[19]]) as usize;
        assert_eq!(snap::raw::decompress_len(&packed[20..20 + first]).expect("a block"), XERIAL_BLOCK_BYTES);
    }

    #[test]
    fn a_raw_snappy_block_is_read_too() {
        let raw = snap::raw::Encoder::new().compress_vec(&text(1000)).expect("packs");
        assert_eq!(unpack(Compression::Snappy, &raw).expect("unpacks"), text(1000));
    }

    #[test]
    fn what_unpacks_to_more_than_the_bound_is_refused() {
        let bomb = vec![0; MAX_DECOMPRESSED_BYTES + 1];
        for codec in CODECS {
            let packed = compress(codec, &bomb).expect("packs");
            assert!(unpack(codec, &packed).is_err(), "{codec:?}");
        }
    }

    #[test]
    fn a_claimed_length_alone_makes_no_memory() {
        // The snappy header of 63 MiB of output, without any data.
        assert!(unpack(Compression::Snappy, &[0x80, 0x80, 0x80, 0x1f]).is_err());
    }

    #[test]
    fn damaged_sections_never_panic() {
        let mut seed = 0x5EED;
        for codec in CODECS {
            let valid = compress(codec, &text(2000)).expect("packs");
            for _ in 0..5_000 {
                let mut damaged = valid.clone();
                for _ in 0..=xorshift(&mut seed) % 3 {
                    let at = xorshift(&mut seed) as usize % damaged.len();
                    damaged[at] = xorshift(&mut seed) as u8;
                }
                damaged.truncate(xorshift(&mut seed) as usize % (damaged.len() + 1));
                let _ = unpack(codec, &damaged);
            }
        }
    }

    /// The header and the records section of a batch with this many records.
    fn records(records: usize) -> (BatchHeader, Vec<u8>) {
        let mut builder = BatchBuilder::new(1 << 20);
        for _ in 0..records {
            builder.push(7, Some(b"key"), Some(b"value"), []).expect("it fits");
        }
        let batch = builder.finish_plain();
        (check_for_produce(&batch).expect("a good header"), records_section(&batch).to_vec())
    }

    #[test]
    fn a_compressed_batch_passes_if_its_records_do() {
        for codec in CODECS {
            // The last count needs more than one step.
            for count in [1, 3, 20_000] {
                let (header, section) = records(count);
                let packed = compress(codec, &section).expect("packs");
                let walked = check_compressed(&header, codec, &packed, section.len());
                assert_eq!(
                    walked,
                    Ok(Walked { earliest_ms: Some(7), lacks_key: false, has_largest: true }),
                    "{codec:?} {count}"
                );
                let over = check_compressed(&header, codec, &packed, section.len() - 1);
                assert_eq!(over, Err(RecordsError::TooLarge(section.len() - 1)), "{codec:?} {count}");
            }
        }
    }

    #[test]
    fn compressed_records_are_counted_and_looked_into() {
        for codec in CODECS {
            let (mut header, section) = records(3);
            let check = |header: &BatchHeader, section: &[u8]| {
                check_compressed(header, codec, &compress(codec, section).expect("packs"), 1 << 20)
            };
            let cut = check(&header, &section[..section.len() - 1]);
            let fault = RecordFault::Headers;
            assert_eq!(cut, Err(RecordsError::Record { index: 2, count: 3, fault }), "{codec:?}");
            let more = check(&header, &[&section[..], &[0]].concat());
            assert_eq!(more, Err(RecordsError::Trailing(3)), "{codec:?}");
            (header.record_count, header.last_offset_delta) = (4, 3);
            let missing = check(&header, &section);
            assert_eq!(missing, Err(RecordsError::Missing { found: 3, count: 4 }), "{codec:?}");
        }
    }

    #[test]
    fn what_no_codec_made_is_refused() {
        for codec in CODECS {
            let (header, section) = records(1);
            for garbage in [&b"this is no gzip"[..], b"", &section] {
                let checked = check_compressed(&header, codec, garbage, 1 << 20);
                assert!(checked.is_err(), "{codec:?} {garbage:?}");
            }
            let packed = compress(codec, &section).expect("packs");
            let cut = check_compressed(&header, codec, &packed[..packed.len() / 2], 1 << 20);
            assert!(cut.is_err(), "{codec:?}");
        }
    }

    /// Some JavaScript packages write lz4 frames with linked blocks.
    #[test]
    fn lz4_blocks_that_kafkas_clients_cannot_read_are_refused() {
        let (header, section) = records(3);
        for (mode, is_good) in [(BlockMode::Independent, true), (BlockMode::Linked, false)] {
            let mut encoder = FrameEncoder::with_frame_info(FrameInfo::new().block_mode(mode), Vec::new());
            encoder.write_all(&section).expect("packs");
            let packed = encoder.finish().expect("packs");
            let checked = check_compressed(&header, Compression::Lz4, &packed, MAX_DECOMPRESSED_BYTES);
            assert_eq!(checked.is_ok(), is_good, "{mode:?}");
        }
    }

    #[test]
    fn more_records_than_a_reader_has_memory_for_are_refused() {
        let (header, section) = records(1);
        let many = 1 + crate::limits::MAX_UNPACKED_BYTES as i32 / crate::limits::UNPACKED_RECORD_BYTES as i32;
        let header = BatchHeader { record_count: many, last_offset_delta: many - 1, ..header };
        let mut records = Vec::new();
        for delta in 0..many {
            let mut content = bytes::BytesMut::from(&[0, 0][..]);
            crate::batch::varint::put_i32(&mut content, delta);
            content.extend_from_slice(&[1, 1, 0]);
            records.push(content.len() as u8 * 2);
            records.extend_from_slice(&content);
        }
        assert!(records.len() < MAX_DECOMPRESSED_BYTES && section.len() < 100);
        let packed = compress(Compression::Zstd, &records).expect("packs");
        let checked = check_compressed(&header, Compression::Zstd, &packed, MAX_DECOMPRESSED_BYTES);
        assert_eq!(checked, Err(RecordsError::TooMany));
    }

    #[test]
    fn a_zstd_window_of_zstds_own_limit_is_read() {
        let section = text(1 << 20);
        let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).expect("an encoder");
        encoder.long_distance_matching(true).expect("a setting");
        encoder.window_log(27).expect("a setting");
        encoder.write_all(&section).expect("packs");
        let packed = encoder.finish().expect("packs");
        assert_eq!(unpack(Compression::Zstd, &packed).expect("unpacks"), section);
    }

    #[test]
    fn fuzz_packed() {
        /// The limit is small, so that each case is fast.
        const LIMIT: usize = 1 << 16;
        for codec in CODECS {
            let (header, section) = records(40);
            let packed = compress(codec, &section).expect("packs");
            // Every input that passes the check must also decompress as a whole, and the other way round. An
            // lz4 frame may use blocks of 8 MiB.
            Target::new("packed").seeds([packed]).allowing(20 << 20, 0).rounds(2_000).run(|packed| {
                let checked = check_compressed(&header, codec, packed, LIMIT);
                let read = decompress(codec, packed, LIMIT).is_ok_and(|section| {
                    let mut records = RecordIter::new(&header, &section);
                    records.all(|record| {
                        record.is_ok_and(|record| record.timestamp_ms(&header) <= header.max_timestamp)
                    })
                });
                assert_eq!(checked.is_ok(), read, "{codec:?}: {checked:?}");
                checked.map(drop).map_err(|error| error.to_string())
            });
        }
    }
}
