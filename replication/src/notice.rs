//! The messages between nodes about their health. `docs/wire.md` describes the packets.
//!
//! A notice is the payload of an [`ENVELOPE`](crate::backlog::ENVELOPE). Earlier releases ignore an envelope,
//! so a notice needs no feature level.

#![expect(missing_docs, reason = "rkyv makes a field without documentation for each enum")]

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::state::PartitionId;
use crate::messages::Attachment;
use crate::quorum::voter::{Epoch, NodeId, Offset};

/// The kind of the archive.
const NOTICE: u8 = 5;

/// The severity of a symptom, the mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub enum Severity {
    /// The symptom is only reported to the operator.
    Note,
    /// The node works, but the leadership of partitions does not move back to it.
    Weak,
    /// The node cannot do a part of its work, so the cluster is degraded.
    Fault,
    /// The node cannot serve clients, and leaves all its partitions to others.
    Down,
}

/// Something that is wrong with a node.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Symptom {
    /// How severe the symptom is.
    pub severity: Severity,
    /// A machine-readable name, such as `disk_hangs`. The cause is text, so that later releases can add more.
    pub cause: String,
    /// A human-readable message: what is wrong, and what to do.
    pub words: String,
}

/// A message between nodes about their health.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Notice {
    /// The symptoms of the sender. The leader of the metadata quorum also passes on those of other nodes.
    Symptoms {
        /// The node that has the symptoms.
        node: NodeId,
        /// All symptoms of that node.
        symptoms: Vec<Symptom>,
    },
    /// Sent before an answer that shortens the follower's log. The leader has been in sync since a leader
    /// epoch, without a restart. So records of that epoch or a later one that the leader lacks were never
    /// acknowledged.
    InSyncSince {
        /// The partition.
        partition: PartitionId,
        /// The attachment that is answered next.
        attachment: Attachment,
        /// The leader epoch.
        epoch: Epoch,
    },
    /// Tests whether large packets arrive.
    Probe {
        /// The answer has the same number.
        number: u64,
        /// Any bytes.
        padding: Vec<u8>,
    },
    /// The probe with this number has arrived.
    Probed(u64),
    /// Asks for the CRC of a batch of the metadata log.
    AskChecksum {
        /// The answer has the same number.
        number: u64,
        /// An offset in the batch.
        offset: Offset,
    },
    /// The answer to [`Notice::AskChecksum`].
    Checksum {
        /// The number of the request.
        number: u64,
        /// `None` if the log does not have the offset.
        crc: Option<u32>,
    },
}

impl Notice {
    /// Encodes the payload.
    pub fn encode(&self) -> Vec<u8> {
        write(NOTICE, self)
    }

    /// Decodes a payload. `None` if it is of another kind.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(payload: &[u8]) -> Result<Option<Notice>, DecodeError> {
        match open(payload)? {
            (NOTICE, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_of_each() -> [Notice; 6] {
        let (cause, words) = ("disk_hangs".to_owned(), "a write has not ended".to_owned());
        let (partition, attachment) =
            (PartitionId { topic: 5, index: 6 }, Attachment { incarnation: 2, number: 3 });
        [
            Notice::Symptoms { node: 1, symptoms: vec![Symptom { severity: Severity::Down, cause, words }] },
            Notice::InSyncSince { partition, attachment, epoch: 4 },
            Notice::Probe { number: 7, padding: vec![0; 9] },
            Notice::Probed(7),
            Notice::AskChecksum { number: 8, offset: 9 },
            Notice::Checksum { number: 8, crc: Some(10) },
        ]
    }

    /// Nodes of this release read these notices. A larger variant needs a kind of its own.
    #[test]
    fn the_layout_of_notices_never_changes() {
        let bytes: Vec<u8> = one_of_each().iter().flat_map(Notice::encode).collect();
        assert_eq!((bytes.len(), crc32c::crc32c(&bytes)), (267, 2_792_872_505));
    }

    /// Any input is refused, has another kind, or decodes to a notice that survives a round trip.
    #[test]
    fn fuzz_notice() {
        ringlog_fuzz::Target::new("notice").seeds(one_of_each().map(|seed| seed.encode())).run(|bytes| {
            if let Some(notice) = Notice::decode(bytes).map_err(|error| format!("{error:?}"))? {
                assert_eq!(Notice::decode(&notice.encode()), Ok(Some(notice)));
            }
            Ok(())
        });
    }
}
