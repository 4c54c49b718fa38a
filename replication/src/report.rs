//! Requests between nodes about their disks and mirrors, and notifications about their leaders and readers.
//! `docs/wire.md` describes the packets.
//!
//! The packets are the payload of an [`ENVELOPE`](crate::backlog::ENVELOPE), and are sent from feature level
//! 6 on.

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::state::PartitionId;

/// The kind of the archive.
const REPORT: u8 = 7;

/// A request for a whole node.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum NodeRequest {
    /// The node's disk, and the size and the load of its replicas. The answer is a [`NodeUsage`].
    Usage,
    /// The progress of the node's mirrored partitions. The answer is JSON.
    Mirrors,
    /// Other nodes are about to lead these partitions, or all partitions if the list is empty. The receiver
    /// holds new batches back for a moment, and sends an empty answer when its earlier batches are committed.
    HandOver(Vec<PartitionId>),
    /// A step of a restore point, or another request about the object store. Request and answer are JSON. It
    /// needs feature level 8.
    Remote(String),
}

/// A request, its answer, or a notification without an answer.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum ReportPacket {
    /// A request, with a number that the answer repeats.
    Ask(u64, NodeRequest),
    /// The number of the request, and its answer.
    Answered(u64, Vec<u8>),
    /// Consumers read this partition at the sender, a follower. It wants each new high watermark at once.
    HasReaders(PartitionId),
}

/// The disk and the replicas of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct NodeUsage {
    /// The used and the free bytes of its disk, if they are known.
    pub disk: Option<(u64, u64)>,
    /// The replicas that are not empty.
    pub replicas: Vec<ReplicaUsage>,
}

/// The size and the load of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ReplicaUsage {
    /// The partition.
    pub partition: PartitionId,
    /// The size of the replica, in bytes.
    pub bytes: u64,
    /// The bytes a second that were committed while it was in sync.
    pub written: u64,
    /// The bytes a second that were read from it.
    pub read: u64,
}

impl NodeUsage {
    /// Encodes the answer.
    pub fn encode(&self) -> Vec<u8> {
        write(REPORT, self)
    }

    /// Decodes an answer.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(answer: &[u8]) -> Result<NodeUsage, DecodeError> {
        read(open(answer)?.1)
    }
}

impl ReportPacket {
    /// Encodes the payload.
    pub fn encode(&self) -> Vec<u8> {
        write(REPORT, self)
    }

    /// Decodes a payload. `None` if it is of another kind.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(payload: &[u8]) -> Result<Option<ReportPacket>, DecodeError> {
        match open(payload)? {
            (REPORT, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_of_each() -> [Vec<u8>; 6] {
        let partition = PartitionId { topic: 5, index: 6 };
        let replicas = vec![ReplicaUsage { partition, bytes: 1, written: 2, read: 3 }];
        let usage = NodeUsage { disk: Some((7, 8)), replicas }.encode();
        [
            ReportPacket::Ask(7, NodeRequest::Usage).encode(),
            ReportPacket::Ask(7, NodeRequest::Mirrors).encode(),
            ReportPacket::Ask(7, NodeRequest::HandOver(vec![partition])).encode(),
            ReportPacket::Answered(7, usage.clone()).encode(),
            ReportPacket::HasReaders(partition).encode(),
            usage,
        ]
    }

    /// Nodes of other releases read these bytes.
    #[test]
    fn the_bytes_of_reports_stay_the_same() {
        let bytes = one_of_each().concat();
        assert_eq!((bytes.len(), crc32c::crc32c(&bytes)), (238, 3_447_910_108));
    }

    /// Any input is refused, has another kind, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_report() {
        ringlog_fuzz::Target::new("report").seeds(one_of_each()).run(|bytes| {
            if let Ok(usage) = NodeUsage::decode(bytes) {
                assert_eq!(NodeUsage::decode(&usage.encode()), Ok(usage));
            }
            if let Some(packet) = ReportPacket::decode(bytes).map_err(|error| format!("{error:?}"))? {
                assert_eq!(ReportPacket::decode(&packet.encode()), Ok(Some(packet)));
            }
            Ok(())
        });
    }
}
