//! The packets that nodes send to each other, and their bytes. `docs/wire.md` describes them.
//!
//! ```text
//!  0      4         8
//!  | body | payload | body … | payload … |
//! ```
//! Both lengths are unsigned, little-endian, and do not include the first 8 bytes.

#![expect(missing_docs, reason = "rkyv makes a field without documentation for each enum")]

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::command::Refusal;
use crate::cluster::state::{Generation, PartitionId};
use crate::epochs::EpochStart;
use crate::messages::{Answer, Attachment, Ends, Log};
use crate::quorum::message::Message;
use crate::quorum::voter::{Epoch, NodeId, Offset, Voter};

/// The version of the packets. Two nodes must have the same.
pub const VERSION: u16 = 3;
/// Bytes of the two lengths.
pub const HEADER_BYTES: usize = 8;
/// The largest body: a command for a topic with the most partitions.
pub const MAX_BODY_BYTES: usize = 1 << 20;

/// The kind byte of a packet's archive. In a command, the same position has the command's kind.
const PACKET: u8 = 0;

/// The first packet of a connection. The receiver answers with [`Packet::Welcome`] or [`Packet::Refused`].
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Hello {
    /// [`VERSION`].
    pub version: u16,
    /// The id of the cluster.
    pub cluster: u128,
    /// The node that connects.
    pub from: Voter,
    /// The generation of the node that connects.
    pub generation: Generation,
    /// The node that the sender wants to reach.
    pub to: NodeId,
    /// The shard that the sender wants to reach.
    pub shard: u32,
}

/// The state of a follower's log.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct LogState {
    /// The first offset that may be read.
    pub start: Offset,
    /// The follower's own high watermark.
    pub high_watermark: Offset,
    /// The ends of the log.
    pub ends: Ends,
    /// The first offsets of its leader epochs.
    pub epochs: Vec<EpochStart>,
}

impl LogState {
    /// This state in the form that the state machines use.
    pub fn as_log(&self) -> Log<'_> {
        let LogState { start, high_watermark, ends, ref epochs } = *self;
        Log { start, high_watermark, ends, epochs }
    }
}

/// The result of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Decision {
    /// The command is committed and applied. Its entry has this offset.
    Applied(Offset),
    /// The command was refused, and has changed nothing.
    Refused(Refusal),
    /// The node does not lead the metadata quorum. Nothing was done.
    NotLeader,
    /// The node stopped leading before the command was committed. It may be applied later, or never.
    Unknown,
}

/// A request to the leader of a partition: about a transaction, or for the audit topic.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum TransactionRequest {
    /// Asks the coordinator of a transaction whether a producer may write to a partition.
    Join {
        /// The transactional id.
        id: String,
        /// Whether the coordinator adds the partition to the transaction.
        adds: bool,
        /// The producer.
        producer: i64,
        /// The producer's epoch.
        epoch: i16,
        /// The partition.
        partition: PartitionId,
    },
    /// Notifies the leader of a partition that a transaction has ended.
    End {
        /// The partition.
        partition: PartitionId,
        /// The producer.
        producer: i64,
        /// The producer's epoch from now on.
        epoch: i16,
        /// The partition with the log of the coordinator.
        coordinator: PartitionId,
        /// The leader epoch of that partition. A node that knows a later one refuses this: another
        /// coordinator may have ended the transaction, and the producer may have begun the next one.
        coordinator_epoch: i32,
        /// The records are committed, and not aborted.
        is_commit: bool,
    },
    /// Append a batch to the audit topic. Only in a cluster of feature level 2 or later.
    Audit {
        /// The batch.
        batch: Vec<u8>,
    },
}

/// What one node sends to another.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Packet {
    /// See [`Hello`].
    Hello(Hello),
    /// The connection is accepted.
    Welcome {
        /// The node that accepts it.
        from: Voter,
    },
    /// The connection is refused, and closed after this packet.
    Refused {
        /// The reason, and what to do.
        reason: String,
    },
    /// Sent by a node that has no cluster yet, and as the answer to it. It needs no `Hello`, and is the only
    /// packet of its connection in each direction.
    Handshake {
        /// The sender.
        from: Voter,
        /// The addresses of the cluster's initial nodes, in the order of their numbers.
        nodes: Vec<String>,
        /// The id of the cluster and its first voters, if the sender knows them.
        founding: Option<(u128, Vec<Voter>)>,
    },
    /// A heartbeat: shows that the sender is alive when it has nothing else to send.
    Beat {
        /// The epoch and the leader of the metadata quorum with its address, if the sender hears it. Nodes
        /// without a vote learn of the leader from this, and nodes that were offline learn its address.
        leader: Option<(Epoch, Voter, String)>,
    },
    /// A message of the metadata quorum.
    Quorum {
        /// The receiver. A node with another data directory ignores the message.
        to: Voter,
        /// The message.
        message: Message,
    },
    /// Asks the leader of the metadata quorum to append a command.
    Propose {
        /// The answer has the same number.
        number: u64,
        /// The command, encoded.
        command: Vec<u8>,
    },
    /// The answer to [`Packet::Propose`].
    Decided {
        /// The number of the proposal.
        number: u64,
        /// The result.
        decision: Decision,
    },
    /// Asks about a transaction.
    Ask {
        /// The answer has the same number.
        number: u64,
        /// The request.
        request: TransactionRequest,
    },
    /// The answer to [`Packet::Ask`].
    Answered {
        /// The number of the request.
        number: u64,
        /// Kafka's number of an error; 0 if there is none.
        error: i16,
    },
    /// A follower asks for the log of a partition.
    Attach {
        /// The partition.
        partition: PartitionId,
        /// Identifies the answer.
        attachment: Attachment,
        /// The leader epoch that the follower knows.
        leader_epoch: Epoch,
        /// The follower's log.
        log: LogState,
    },
    /// The leader's answer to [`Packet::Attach`].
    Attached {
        /// The partition.
        partition: PartitionId,
        /// The attachment.
        attachment: Attachment,
        /// The answer.
        answer: Answer,
    },
    /// The leader cannot continue an attachment. The follower attaches again.
    Detached {
        /// The partition.
        partition: PartitionId,
        /// The attachment.
        attachment: Attachment,
    },
    /// The next batches of a partition, as payload. Without batches it only reports the two offsets.
    Append {
        /// The partition.
        partition: PartitionId,
        /// The attachment.
        attachment: Attachment,
        /// The leader's high watermark.
        high_watermark: Offset,
        /// The start of the leader's log.
        start: Offset,
        /// Whether the follower must report as soon as the batches are in its memory, before they are on its
        /// disk.
        is_awaited: bool,
    },
    /// A follower reports its ends.
    Progress {
        /// The partition.
        partition: PartitionId,
        /// The attachment.
        attachment: Attachment,
        /// The follower's ends.
        ends: Ends,
    },
}

impl Packet {
    /// Encodes the packet with its header, for a payload of this length.
    pub fn encode(&self, payload_bytes: usize) -> Vec<u8> {
        with_header(&write(PACKET, self), payload_bytes)
    }

    /// Decodes a body.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(body: &[u8]) -> Result<Packet, DecodeError> {
        match open(body)? {
            (PACKET, archive) => read(archive),
            _ => Err(DecodeError::Malformed),
        }
    }
}

/// Adds the header to a body.
pub(crate) fn with_header(body: &[u8], payload_bytes: usize) -> Vec<u8> {
    let length = |bytes: usize| u32::try_from(bytes).expect("packets are short").to_le_bytes();
    [&length(body.len()), &length(payload_bytes), body].concat()
}

/// The lengths of body and payload.
///
/// # Errors
/// [`DecodeError::Malformed`] if one of them is larger than allowed.
pub fn lengths(header: [u8; HEADER_BYTES], max_payload: usize) -> Result<(usize, usize), DecodeError> {
    let [a, b, c, d, e, f, g, h] = header;
    let body = u32::from_le_bytes([a, b, c, d]) as usize;
    let payload = u32::from_le_bytes([e, f, g, h]) as usize;
    if body > MAX_BODY_BYTES || payload > max_payload {
        Err(DecodeError::Malformed)
    } else {
        Ok((body, payload))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_of_each() -> Vec<Packet> {
        let partition = PartitionId { topic: 7, index: 3 };
        let attachment = Attachment { incarnation: 5, number: 2 };
        let ends = Ends { log_end: 9, durable_end: 8 };
        let epochs = vec![EpochStart { epoch: 1, first_offset: 0 }];
        let log = LogState { start: 0, high_watermark: 4, ends, epochs };
        let from = Voter { node: 1, data: 9 };
        let hello = Hello { version: VERSION, cluster: 5, from, generation: 3, to: 2, shard: 1 };
        vec![
            Packet::Hello(hello),
            Packet::Handshake { from, nodes: vec!["a:1".to_owned()], founding: Some((5, vec![from])) },
            Packet::Beat { leader: Some((4, from, "a:1".to_owned())) },
            Packet::Quorum { to: from, message: Message::Leading { epoch: 4 } },
            Packet::Propose { number: 1, command: vec![1, 2, 3] },
            Packet::Decided { number: 1, decision: Decision::Refused(Refusal::TopicExists) },
            Packet::Ask {
                number: 3,
                request: TransactionRequest::Join {
                    id: "t".to_owned(),
                    adds: true,
                    producer: 7,
                    epoch: 1,
                    partition,
                },
            },
            Packet::Ask {
                number: 4,
                request: TransactionRequest::End {
                    partition,
                    producer: 7,
                    epoch: 1,
                    coordinator: PartitionId { topic: 9, index: 1 },
                    coordinator_epoch: 2,
                    is_commit: true,
                },
            },
            Packet::Answered { number: 4, error: 6 },
            Packet::Attach { partition, attachment, leader_epoch: 4, log },
            Packet::Attached { partition, attachment, answer: Answer::CutTo(7) },
            Packet::Append { partition, attachment, high_watermark: 4, start: 0, is_awaited: true },
            Packet::Progress { partition, attachment, ends },
        ]
    }

    #[test]
    fn what_is_encoded_is_decoded() {
        for packet in one_of_each() {
            let bytes = packet.encode(10);
            let header = bytes[..HEADER_BYTES].try_into().expect("8 bytes");
            assert_eq!(lengths(header, 10), Ok((bytes.len() - HEADER_BYTES, 10)));
            assert_eq!(lengths(header, 9), Err(DecodeError::Malformed));
            assert_eq!(Packet::decode(&bytes[HEADER_BYTES..]), Ok(packet));
        }
    }

    /// Nodes of commit ee1e531 read these packets. A new packet gets a kind of its own, as in `introduction`.
    #[test]
    fn the_layout_of_packets_never_changes() {
        let bytes: Vec<u8> = one_of_each().iter().flat_map(|packet| packet.encode(0)).collect();
        assert_eq!((bytes.len(), crc32c::crc32c(&bytes)), (1_122, 1_914_731_387));
    }

    /// Any input is refused, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_packet() {
        let bodies = one_of_each().into_iter().map(|packet| packet.encode(0).split_off(HEADER_BYTES));
        ringlog_fuzz::Target::new("packet").seeds(bodies).run(|bytes| {
            let packet = Packet::decode(bytes).map_err(|error| format!("{error:?}"))?;
            assert_eq!(Packet::decode(&packet.encode(0)[HEADER_BYTES..]), Ok(packet));
            Ok(())
        });
    }
}
