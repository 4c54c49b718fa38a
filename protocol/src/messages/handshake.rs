//! The first frame from each side.

use rkyv::{Archive, Deserialize, Serialize};

use crate::{PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, VALIDATE_VERSION};

/// The start of every `Hello`. It shows that the peer is a Ringlog client.
pub const HELLO_MAGIC: [u8; 8] = *b"RINGLOG\0";

/// The client's first frame. The client sends nothing more before `Welcome`, because its socket may move to
/// another core.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Hello {
    /// [`HELLO_MAGIC`].
    pub magic: [u8; 8],
    /// The oldest protocol version that the client supports.
    pub version_min: u16,
    /// The newest protocol version that the client supports.
    pub version_max: u16,
    /// The client's name, for the broker's logs.
    pub client: String,
    /// The shard for this connection; `None` for any.
    pub shard: Option<u32>,
    /// From version 3 on, `Some` means that authentication follows the `Welcome`. The bytes have no meaning
    /// yet.
    pub credentials: Option<Vec<u8>>,
}

impl Hello {
    /// A `Hello` with the versions up to [`PROTOCOL_VERSION`], and without credentials.
    pub fn new(client: impl Into<String>, shard: Option<u32>) -> Hello {
        Hello {
            magic: HELLO_MAGIC,
            version_min: 2,
            version_max: PROTOCOL_VERSION,
            client: client.into(),
            shard,
            credentials: None,
        }
    }

    /// The protocol version for this client: the newest one that both support, if there is one.
    pub fn agree_version(&self) -> Option<u16> {
        let version = self.version_max.min(VALIDATE_VERSION);
        (version >= self.version_min.max(PROTOCOL_VERSION_MIN)).then_some(version)
    }
}

/// The reply to `Hello`, from the core that serves the connection.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Welcome {
    /// The protocol version of all later frames.
    pub version: u16,
    /// The broker's software version, for display.
    pub broker: String,
    /// The broker's number in its cluster.
    pub node: u32,
    /// The shard that serves this connection.
    pub shard: u32,
    /// How many shards the broker has.
    pub shards: u32,
    /// The largest frame that the broker accepts, in bytes, with its header.
    pub max_frame_bytes: u32,
    /// The largest record batch that any topic can accept, in bytes.
    pub max_batch_bytes: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speaking(version_min: u16, version_max: u16) -> Option<u16> {
        Hello { version_min, version_max, ..Hello::new("test", None) }.agree_version()
    }

    #[test]
    fn the_newest_version_in_common_is_agreed() {
        assert_eq!(speaking(1, 1), Some(1));
        assert_eq!(speaking(2, 2), Some(2));
        assert_eq!(speaking(2, 3), Some(3));
        assert_eq!(speaking(0, 10), Some(10));
        assert_eq!(speaking(0, 12), Some(11));
    }

    #[test]
    fn without_a_version_in_common_there_is_no_agreement() {
        assert_eq!(speaking(12, 13), None);
        assert_eq!(speaking(0, 0), None);
        assert_eq!(speaking(9, 1), None);
    }
}
