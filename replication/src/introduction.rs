//! How two nodes introduce themselves at the start of a connection. `docs/wire.md` describes it.
//!
//! Each packet here has an archive of its own. An archive is read from its end, so earlier versions ignore
//! what later ones write in front of it. A node writes the newest feature level that it knows in that
//! position.
//!
//! # Invariant
//! A data directory whose history lacks the newest start that the cluster has accepted is an old copy. It has
//! forgotten votes and records, so it takes part in nothing.
//!
//! Tested by `an_old_copy_lacks_the_newest_accepted_start` and
//! `an_old_copy_of_a_disk_is_refused_each_time_and_elects_no_one`.

use rkyv::with::Skip;
use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, open, read, write};
use crate::cluster::state::{Generation, NodeInfo};
use crate::levels::{self, Level};
use crate::packet::{Packet, with_header};
use crate::quorum::voter::Voter;

/// The version in the [`Hello`](crate::packet::Hello) of a node that sends an [`Introduction`] after it. A
/// node of the first release with clusters refuses that version, and gets a `Hello` with the older version.
pub const INTRODUCED: u16 = 4;
/// The most starts of a history. There are several only if a node has stopped repeatedly before the cluster
/// could answer it.
pub const MAX_STARTS: usize = 64;

/// The kinds of the archives. [`Packet`] has kind 0.
const INTRODUCTION: u8 = 1;
const RECEPTION: u8 = 2;
const INNER_CLIENT: u8 = 7;
const CONSOLE_REQUEST: u8 = 8;
/// The marker of the fields in front of an archive. No archive begins with these bytes: an archive begins
/// with text, or with the number of a start.
const IN_FRONT: [u8; 8] = [0xff; 8];

/// One start of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Start {
    /// The number of the start.
    pub generation: Generation,
    /// A random number. The starts of two copies of a directory have the same `generation`. 0 if it is
    /// unknown: nodes of the first release with clusters do not send it.
    pub id: u64,
}

impl Start {
    /// The start with which a node has registered.
    pub fn of(info: &NodeInfo) -> Start {
        Start { generation: info.generation, id: info.start_id }
    }

    /// Whether both are the same start, as far as it is known.
    pub fn is(self, other: Start) -> bool {
        self.generation == other.generation && (self.id == other.id || self.id == 0 || other.id == 0)
    }
}

/// The starts of a data directory that its cluster may have accepted: the last one that was certainly
/// accepted, all later ones that asked to be accepted, and the present one.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct History {
    /// The cluster has accepted one of the earlier starts.
    pub was_accepted: bool,
    /// The starts, the present one last.
    pub starts: Vec<Start>,
}

impl History {
    /// The history of a directory of which only the present start is known.
    pub fn unknown(present: Start) -> History {
        History { was_accepted: false, starts: vec![present] }
    }

    /// The history of a node that does not report its starts.
    pub fn silent() -> History {
        History::unknown(Start { generation: Generation::MAX, id: 0 })
    }

    /// The present start.
    ///
    /// # Panics
    /// If the history is empty.
    pub fn present(&self) -> Start {
        *self.starts.last().expect("a history has the present start")
    }

    /// Whether the directory has forgotten a start that the cluster has accepted.
    pub fn lacks(&self, accepted: Start) -> bool {
        let oldest = self.starts.first().expect("a history has the present start");
        accepted.generation >= oldest.generation && !self.starts.iter().any(|start| start.is(accepted))
    }
}

/// Describes the node that opens a connection. It follows the node's `Hello`.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Introduction {
    /// The newest feature level that the sender knows.
    #[rkyv(with = Skip)]
    pub newest: Level,
    /// The version of the sender's software.
    pub software: String,
    /// Where other nodes reach the sender.
    pub address: String,
    /// The starts of the sender.
    pub history: History,
}

/// Why a connection is refused.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Denial {
    /// The other node must not try again: its data directory can never belong to the cluster.
    pub is_final: bool,
    /// The reason, and what to do.
    pub reason: String,
}

/// The answer to an [`Introduction`].
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Reception {
    /// The newest feature level that the sender knows.
    #[rkyv(with = Skip)]
    pub newest: Level,
    /// The node that answers.
    pub from: Voter,
    /// The starts of the sender.
    pub history: History,
    /// `None`: the connection is accepted.
    pub denial: Option<Denial>,
}

/// Instead of an [`Introduction`]: the connection belongs to an inner client of the sender, which acts for a
/// user. After [`Packet::Welcome`], the connection uses the protocol of Ringlog's clients.
#[derive(Clone, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct InnerClient {
    /// The name of the user.
    pub user: String,
    /// The groups that the user's token names.
    pub groups: Vec<String>,
    /// The token does not name all groups.
    pub has_unknown_groups: bool,
    /// `none`, `certificate`, or the name of a SASL mechanism.
    pub proof: String,
    /// The IP address of the user.
    pub address: String,
    /// Whether the user's connection is encrypted.
    pub has_tls: bool,
}

/// The first packets of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opening {
    /// A packet of any other kind.
    Packet(Packet),
    /// See [`Introduction`].
    Introduction(Introduction),
    /// See [`Reception`].
    Reception(Reception),
    /// A client that acts for a user.
    InnerClient(InnerClient),
    /// Asks for the figures of the console, as JSON. After [`Packet::Welcome`] they follow as JSON too, after
    /// their length as a u32.
    ConsoleRequest(String),
}

impl Opening {
    /// Encodes the packet with its header.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Opening::Packet(packet) => packet.encode(0),
            Opening::Introduction(known) => with_level(known.newest, &write(INTRODUCTION, known)),
            Opening::Reception(known) => with_level(known.newest, &write(RECEPTION, known)),
            Opening::InnerClient(client) => with_header(&write(INNER_CLIENT, client), 0),
            Opening::ConsoleRequest(request) => with_header(&write(CONSOLE_REQUEST, request), 0),
        }
    }

    /// Decodes a body.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(body: &[u8]) -> Result<Opening, DecodeError> {
        let is_number = |start: &Start| start.generation.to_le_bytes() != IN_FRONT;
        let has_starts = |History { starts, .. }: &History| {
            (1..=MAX_STARTS).contains(&starts.len()) && starts.iter().all(is_number)
        };
        match open(body)? {
            (INTRODUCTION, rest) => {
                let (newest, archive) = split_level(rest)?;
                let introduction = Introduction { newest, ..read(archive)? };
                Some(introduction).filter(|known| has_starts(&known.history)).map(Opening::Introduction)
            }
            (RECEPTION, rest) => {
                let (newest, archive) = split_level(rest)?;
                let reception = Reception { newest, ..read(archive)? };
                Some(reception).filter(|known| has_starts(&known.history)).map(Opening::Reception)
            }
            (INNER_CLIENT, archive) => return read(archive).map(Opening::InnerClient),
            (CONSOLE_REQUEST, archive) => return read(archive).map(Opening::ConsoleRequest),
            _ => return Packet::decode(body).map(Opening::Packet),
        }
        .ok_or(DecodeError::Malformed)
    }
}

/// Puts the sender's newest feature level in front of an archive. Nodes of feature level 1 do not send it.
fn with_level(newest: Level, body: &[u8]) -> Vec<u8> {
    let (kind, archive) = body.split_at(2);
    match newest {
        ..=levels::FIRST => with_header(body, 0),
        _ => with_header(&[kind, &IN_FRONT, &[newest], archive].concat(), 0),
    }
}

/// Returns the newest level of the sender, and the rest with the archive at its end.
fn split_level(rest: &[u8]) -> Result<(Level, &[u8]), DecodeError> {
    match rest.strip_prefix(&IN_FRONT) {
        None => Ok((levels::FIRST, rest)),
        Some([newest, archive @ ..]) if *newest > levels::FIRST => Ok((*newest, archive)),
        Some(_) => Err(DecodeError::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packet::HEADER_BYTES;

    fn start(generation: Generation, id: u64) -> Start {
        Start { generation, id }
    }

    #[test]
    fn an_old_copy_lacks_the_newest_accepted_start() {
        // The last accepted start was the third. The fourth asked, and its answer is unknown.
        let history = History { was_accepted: true, starts: vec![start(3, 30), start(4, 40), start(5, 50)] };
        for accepted in [start(1, 10), start(2, 99), start(3, 30), start(4, 40), start(5, 50), start(5, 0)] {
            assert!(!history.lacks(accepted), "{accepted:?}");
        }
        // Since the copy was made, the original has started as often as the copy, or more often.
        for accepted in [start(4, 41), start(5, 51), start(6, 60)] {
            assert!(history.lacks(accepted), "{accepted:?}");
        }
    }

    fn one_of_each() -> Vec<Opening> {
        let from = Voter { node: 1, data: 9 };
        let history = History { was_accepted: true, starts: vec![start(3, 30), start(4, 40)] };
        let denial = Some(Denial { is_final: true, reason: "old".to_owned() });
        vec![
            Opening::Packet(Packet::Welcome { from }),
            Opening::Introduction(Introduction {
                newest: 2,
                software: "0.1.0".to_owned(),
                address: "a:1".to_owned(),
                history: history.clone(),
            }),
            Opening::Reception(Reception { newest: 1, from, history: history.clone(), denial }),
            Opening::Reception(Reception { newest: 7, from, history, denial: None }),
            Opening::ConsoleRequest("\"present\"".to_owned()),
            Opening::InnerClient(InnerClient {
                user: "alice".to_owned(),
                groups: vec!["billing".to_owned()],
                has_unknown_groups: false,
                proof: "PLAIN".to_owned(),
                address: "192.0.2.1".to_owned(),
                has_tls: true,
            }),
        ]
    }

    #[test]
    fn what_is_encoded_is_decoded() {
        for opening in one_of_each() {
            assert_eq!(Opening::decode(&opening.encode()[HEADER_BYTES..]), Ok(opening));
        }
        let history = History { was_accepted: false, starts: Vec::new() };
        let empty = Reception { newest: 1, from: Voter { node: 1, data: 9 }, history, denial: None };
        let encoded = Opening::Reception(empty).encode();
        assert_eq!(Opening::decode(&encoded[HEADER_BYTES..]), Err(DecodeError::Malformed));
    }

    /// Nodes of level 1 read an archive from its end, with all bytes in front of it.
    #[test]
    fn earlier_nodes_read_what_later_ones_introduce() {
        for opening in one_of_each() {
            let body = opening.encode().split_off(HEADER_BYTES);
            let (_, rest) = open(&body).unwrap();
            match opening {
                Opening::Introduction(known) => {
                    assert_eq!(read(rest), Ok(Introduction { newest: 0, ..known }));
                }
                Opening::Reception(known) => assert_eq!(read(rest), Ok(Reception { newest: 0, ..known })),
                Opening::Packet(_) | Opening::InnerClient(_) | Opening::ConsoleRequest(_) => {}
            }
        }
    }

    /// Any input is refused, or decodes to a packet that survives a round trip.
    #[test]
    fn fuzz_opening() {
        let bodies = one_of_each().into_iter().map(|opening| opening.encode().split_off(HEADER_BYTES));
        ringlog_fuzz::Target::new("opening").seeds(bodies).run(|bytes| {
            let opening = Opening::decode(bytes).map_err(|error| format!("{error:?}"))?;
            assert_eq!(Opening::decode(&opening.encode()[HEADER_BYTES..]), Ok(opening));
            Ok(())
        });
    }
}
