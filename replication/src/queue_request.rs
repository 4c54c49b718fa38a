//! Requests to the leader of a partition about its queues. `docs/wire.md` describes the packets.
//!
//! The packets are the payload of an [`ENVELOPE`](crate::backlog::ENVELOPE), and are sent from feature level
//! 3 on.

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};

/// The kind of the archive.
const QUEUE_REQUEST: u8 = 6;

/// Tasks for the queues of another shard. This crate does not interpret them.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct QueueRequest {
    /// What to do, as JSON.
    pub tasks: String,
    /// The batch to append, if that is the task.
    pub batch: Vec<u8>,
}

/// A request, or its result.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum QueuePacket {
    /// A request, with a number that the answer repeats.
    Ask(u64, QueueRequest),
    /// The answer: the request's number, and the results as JSON.
    Answered(u64, String),
}

impl QueuePacket {
    /// Encodes the payload.
    pub fn encode(&self) -> Vec<u8> {
        write(QUEUE_REQUEST, self)
    }

    /// Decodes a payload. `None` if it is of another kind.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(payload: &[u8]) -> Result<Option<QueuePacket>, DecodeError> {
        match open(payload)? {
            (QUEUE_REQUEST, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_of_each() -> [QueuePacket; 2] {
        [
            QueuePacket::Ask(7, QueueRequest { tasks: "{}".to_owned(), batch: vec![1, 2] }),
            QueuePacket::Answered(7, "[]".to_owned()),
        ]
    }

    /// Nodes of other releases read these bytes.
    #[test]
    fn the_bytes_of_queue_requests_stay_the_same() {
        let bytes: Vec<u8> = one_of_each().iter().flat_map(QueuePacket::encode).collect();
        assert_eq!((bytes.len(), crc32c::crc32c(&bytes)), (56, 3_208_855_646));
    }

    /// Any input is refused, has another kind, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_queue_request() {
        ringlog_fuzz::Target::new("queue_request").seeds(one_of_each().map(|seed| seed.encode())).run(
            |bytes| {
                if let Some(packet) = QueuePacket::decode(bytes).map_err(|error| format!("{error:?}"))? {
                    assert_eq!(QueuePacket::decode(&packet.encode()), Ok(Some(packet)));
                }
                Ok(())
            },
        );
    }
}
