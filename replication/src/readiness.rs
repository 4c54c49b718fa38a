//! The regular report between nodes about their feature levels. `docs/wire.md` describes the packet. Only
//! nodes that know level 2 get it.

use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::levels::Level;
use crate::packet::with_header;

/// The kind of the archive.
const READINESS: u8 = 3;

/// An operator's decision (`cluster upgrade --hold`) that the feature level must not rise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Archive, Serialize, Deserialize)]
pub struct Hold {
    /// Counts the operator's decisions. All nodes adopt the one with the highest number.
    pub number: u64,
    /// Whether the feature level must not rise.
    pub is_on: bool,
}

/// The report about feature levels that nodes send to each other regularly.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Readiness {
    /// The version of the sender's software, for display.
    pub software: String,
    /// The newest feature level that the sender knows.
    pub newest: Level,
    /// The feature level that is stored in the sender's data directory. An earlier release refuses that
    /// directory.
    pub stored: Level,
    /// Set by the leader of the metadata quorum: the feature level that each node must store next.
    pub wanted: Level,
    /// See [`Hold`].
    pub hold: Hold,
}

impl Readiness {
    /// Encodes the packet with its header.
    pub fn encode(&self) -> Vec<u8> {
        with_header(&write(READINESS, self), 0)
    }

    /// Decodes a body. `None` if it is a packet of another kind.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(body: &[u8]) -> Result<Option<Readiness>, DecodeError> {
        match open(body)? {
            (READINESS, archive) => read(archive).map(Some),
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::HEADER_BYTES;

    fn example() -> Readiness {
        let hold = Hold { number: 3, is_on: true };
        Readiness { software: "0.2.0 (0123456789ab)".to_owned(), newest: 2, stored: 1, wanted: 2, hold }
    }

    #[test]
    fn what_is_encoded_is_decoded() {
        let bytes = example().encode();
        assert_eq!(Readiness::decode(&bytes[HEADER_BYTES..]), Ok(Some(example())));
    }

    /// Any input is refused, has another kind, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_readiness() {
        let seed = example().encode().split_off(HEADER_BYTES);
        ringlog_fuzz::Target::new("readiness").seeds([seed]).run(|bytes| {
            let known = Readiness::decode(bytes).map_err(|error| format!("{error:?}"))?;
            if let Some(known) = known {
                assert_eq!(Readiness::decode(&known.encode()[HEADER_BYTES..]), Ok(Some(known)));
            }
            Ok(())
        });
    }
}
