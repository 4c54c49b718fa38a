//! The packet in which a leader describes the part of its log that is in an object store. `docs/wire.md`
//! describes the packet.
//!
//! The packet is the payload of an [`ENVELOPE`](crate::backlog::ENVELOPE), and is sent from feature level 8
//! on.

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::state::PartitionId;
use crate::quorum::voter::Epoch;

/// The kind of the archive.
const REMOTE: u8 = 9;

/// The remote part of a log. This crate does not interpret its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct RemotePacket {
    /// The log.
    pub partition: PartitionId,
    /// The epoch of the sender's leadership.
    pub leader_epoch: Epoch,
    /// The remote part, encoded as in a checkpoint.
    pub part: Vec<u8>,
    /// The producers with batches that only the object store has, encoded as in a checkpoint.
    pub producers: Vec<u8>,
}

impl RemotePacket {
    /// Encodes the payload.
    pub fn encode(&self) -> Vec<u8> {
        write(REMOTE, self)
    }

    /// Decodes a payload. `None` if it is of another kind.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(payload: &[u8]) -> Result<Option<RemotePacket>, DecodeError> {
        match open(payload)? {
            (REMOTE, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{NodeRequest, ReportPacket};

    fn example() -> Vec<u8> {
        let partition = PartitionId { topic: 5, index: 6 };
        RemotePacket { partition, leader_epoch: 7, part: vec![1, 2], producers: vec![3] }.encode()
    }

    /// Nodes of other releases read these bytes.
    #[test]
    fn the_bytes_of_packets_about_the_object_store_stay_the_same() {
        let bytes =
            [example(), ReportPacket::Ask(7, NodeRequest::Remote("\"report\"".to_owned())).encode()].concat();
        assert_eq!((bytes.len(), crc32c::crc32c(&bytes)), (57, 3_483_048_132));
    }

    /// Any input is refused, has another kind, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_remote_packet() {
        ringlog_fuzz::Target::new("remote_packet").seeds([example()]).run(|bytes| {
            if let Some(packet) = RemotePacket::decode(bytes).map_err(|error| format!("{error:?}"))? {
                assert_eq!(RemotePacket::decode(&packet.encode()), Ok(Some(packet)));
            }
            Ok(())
        });
    }
}
