//! Requests to the leader of a partition for the lag of consumer groups. `docs/wire.md` describes the
//! packets.
//!
//! The packets are the payload of an answer to request 0, which no node sends. Earlier releases ignore such
//! an answer, so the packets need no feature level. The lag is then unknown for the partitions that a node of
//! an earlier release leads.

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::state::PartitionId;
use crate::packet::Packet;
use crate::quorum::voter::Offset;

/// The kind of the archive.
const BACKLOG: u8 = 4;
/// The packet whose payload is a [`BacklogPacket`].
pub const ENVELOPE: Packet = Packet::Answered { number: 0, error: 0 };

/// What a reader has left to read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Backlog {
    /// The next offset that the reader reads.
    pub next: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// The high watermark when `end` was found.
    pub high_watermark: Offset,
    /// The timestamp of the record at `next`, in Unix milliseconds.
    pub oldest_ms: Option<i64>,
}

/// A committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Reader {
    /// The partition.
    pub partition: PartitionId,
    /// The offset.
    pub offset: Offset,
    /// The last answer for this reader. The leader reuses the parts that are still valid, to avoid disk
    /// reads.
    pub known: Option<Backlog>,
}

/// A request or an answer about the lag of consumer groups.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum BacklogPacket {
    /// A request: its number, and readers of partitions that the receiving shard leads.
    Ask(u64, Vec<Reader>),
    /// The answer: the request's number, and a backlog for each reader whose partition that shard leads.
    Answered(u64, Vec<Option<Backlog>>),
}

impl BacklogPacket {
    /// Encodes the payload.
    pub fn encode(&self) -> Vec<u8> {
        write(BACKLOG, self)
    }

    /// Decodes a payload. `None` if it is of another kind, from a later release.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(payload: &[u8]) -> Result<Option<BacklogPacket>, DecodeError> {
        match open(payload)? {
            (BACKLOG, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Any input is refused, has another kind, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_backlog() {
        let known = Some(Backlog { next: 1, end: 2, high_watermark: 3, oldest_ms: Some(4) });
        let reader = Reader { partition: PartitionId { topic: 5, index: 6 }, offset: 1, known };
        let seeds = [BacklogPacket::Ask(7, vec![reader]), BacklogPacket::Answered(7, vec![known, None])];
        for seed in &seeds {
            assert_eq!(BacklogPacket::decode(&seed.encode()).unwrap().as_ref(), Some(seed));
        }
        ringlog_fuzz::Target::new("backlog").seeds(seeds.map(|seed| seed.encode())).run(|bytes| {
            if let Some(packet) = BacklogPacket::decode(bytes).map_err(|error| format!("{error:?}"))? {
                assert_eq!(BacklogPacket::decode(&packet.encode()), Ok(Some(packet)));
            }
            Ok(())
        });
    }
}
