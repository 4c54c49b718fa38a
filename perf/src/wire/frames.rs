//! Encodes the requests of the clients, and decodes the replies.

use bytes::Bytes;
use ringlog_protocol::batch::{BatchBuilder, Compression};
use ringlog_protocol::codec::compress;
use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::messages::ErrorReply;
use ringlog_protocol::{Ack, Body, Frame, FrameHeader, FrameReader, Kind, split_frame};
use ringlog_reactor::{Random, wall_clock_ms};

use crate::failure::Failure;

/// Bytes of one record.
pub const RECORD_BYTES: usize = 1024;
/// The largest batch that a topic takes by default.
const LARGE_BATCH_BYTES: usize = 1 << 20;

/// A batch with this many records. It has the present time, because retention would remove an old batch.
pub fn batch_of(records: usize) -> Result<Bytes, Failure> {
    let mut builder = BatchBuilder::new(LARGE_BATCH_BYTES);
    let now_ms = wall_clock_ms();
    for _ in 0..records {
        builder.push(now_ms, None, Some(&[0x42; RECORD_BYTES]), [])?;
    }
    Ok(builder.finish_plain())
}

/// A batch with as many records as fit into `bytes`.
pub fn large_batch(bytes: usize) -> Result<Bytes, Failure> {
    // Each record of this size has less than 16 more bytes in the batch.
    batch_of((bytes / (RECORD_BYTES + 16)).max(1))
}

/// A batch of 64 records that look like log lines, and shrink to about a third.
pub fn compressed_batch(codec: Compression) -> Result<Bytes, Failure> {
    let (mut builder, random) = (BatchBuilder::new(LARGE_BATCH_BYTES), Random::new(1));
    for _ in 0..64 {
        let mut line = String::new();
        while line.len() < RECORD_BYTES {
            let (user, price) = (random.next() % 100_000, random.next() % 10_000);
            line += &format!(
                r#"{{"event":"order","user":{user},"price":{price},"id":"{:x}"}}"#,
                random.next() >> 24
            );
        }
        builder.push(wall_clock_ms(), None, Some(&line.as_bytes()[..RECORD_BYTES]), [])?;
    }
    Ok(builder.finish(codec, |section| compress(codec, section))?)
}

/// The header of a `Produce` frame, which has no body.
pub fn produce_head(request: u32, handle: u32, ack: Ack, batch: usize) -> [u8; HEADER_BYTES] {
    let length = batch as u32;
    FrameHeader { length, kind: Kind::Produce, flags: ack.flags(), body_words: 0, request, handle }.encode()
}

/// Returns an error if the broker has refused a request.
pub fn accepted(frame: &Frame<'_>) -> Result<(), Failure> {
    if frame.header.kind == Kind::Error {
        return Err(
            format!("the broker refused the request: {}", frame.message::<ErrorReply>()?.message).into()
        );
    }
    Ok(())
}

/// Removes the first reply from the received bytes, if it is complete.
pub fn take_reply<A: Body>(received: &mut FrameReader) -> Result<Option<(FrameHeader, A)>, Failure> {
    let Some(reply) = received.pop()? else { return Ok(None) };
    accepted(&reply.as_frame())?;
    Ok(Some((reply.header, reply.as_frame().message()?)))
}

/// Calls `each` with the request number of every acknowledgement in `received`. Returns their size in bytes.
pub fn each_ack(received: &[u8], mut each: impl FnMut(u32)) -> Result<usize, Failure> {
    let mut used = 0;
    while let Some((frame, length)) = split_frame(&received[used..])? {
        accepted(&frame)?;
        if frame.header.kind == Kind::Produced {
            each(frame.header.request);
        }
        used += length;
    }
    Ok(used)
}

/// Reads acknowledgements from data that arrives in pieces. An incomplete frame is kept until the next piece
/// arrives.
#[derive(Default)]
pub struct AckReader {
    rest: Vec<u8>,
}

impl AckReader {
    /// Handles the next piece.
    pub fn take(&mut self, piece: &[u8], each: impl FnMut(u32)) -> Result<(), Failure> {
        if self.rest.is_empty() {
            let used = each_ack(piece, each)?;
            self.rest.extend_from_slice(&piece[used..]);
        } else {
            self.rest.extend_from_slice(piece);
            let used = each_ack(&self.rest, each)?;
            self.rest.drain(..used);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::encode;
    use ringlog_protocol::messages::Produced;

    use super::*;

    #[test]
    fn acks_are_found_however_they_are_cut() {
        let mut stream = Vec::new();
        for request in 1..=3 {
            let body = Produced { base_offset: 0, start_offset: 0 };
            stream.extend_from_slice(&encode(Kind::Produced, request, 0, 0, &body));
        }
        for cut in 0..stream.len() {
            let (mut reader, mut found) = (AckReader::default(), Vec::new());
            reader.take(&stream[..cut], |request| found.push(request)).unwrap();
            reader.take(&stream[cut..], |request| found.push(request)).unwrap();
            assert_eq!(found, [1, 2, 3], "cut at {cut}");
        }
    }

    #[test]
    fn a_large_batch_fits_its_bound() {
        let batch = large_batch(LARGE_BATCH_BYTES).unwrap();
        assert!(batch.len() <= LARGE_BATCH_BYTES && batch.len() > LARGE_BATCH_BYTES * 9 / 10);
    }
}
