//! Encodes and decodes the commands of the metadata log. `docs/on_disk.md` describes the bytes.
//!
//! An entry stays in the log for years, and later versions have to read it. So each kind of command has its
//! own archive. One archive for the whole enum would be as large as the largest kind, and a new kind would
//! change the layout of the existing ones.
//!
//! The first byte is the feature level that a node needs to read the entry: see [`levels`]. So a kind can get
//! another layout at a later level, and the earlier one is still read.

use ringlog_reactor::cold::ColdCollect;
use rkyv::api::high::{HighDeserializer, HighSerializer, HighValidator};
use rkyv::bytecheck::CheckBytes;
use rkyv::rancor::Error;
use rkyv::ser::allocator::ArenaHandle;
use rkyv::util::AlignedVec;
use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::command::{AccessChanges, Command};
use crate::cluster::first_format::FirstInfo;
use crate::cluster::groups::Group;
use crate::cluster::state::Cluster;
use crate::levels::{self, GATEWAYS, Level, QUEUES, SECTIONS, SETTINGS};
use crate::quorum::voter::Voter;

/// The format of packets.
const FORMAT: u8 = 1;

/// Why an entry cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// A newer version wrote the entry. This node needs that version, and must not skip the entry.
    Newer {
        /// The level of the entry.
        level: Level,
    },
    /// The entry is corrupt: no version writes such bytes.
    Malformed,
}

/// Encodes a command for a cluster of this feature level.
pub fn encode(command: &Command, level: Level) -> Vec<u8> {
    match command.clone() {
        Command::Snapshot(cluster) => cluster.encode(),
        Command::Register { node, info, stopped_in_order, damaged } => {
            let damaged = Vec::from_iter(damaged);
            match level {
                ..SECTIONS => write(1, &(node, FirstInfo::from(info), stopped_in_order, damaged)),
                _ => write_for(SECTIONS, 1, &(node, info, stopped_in_order, damaged)),
            }
        }
        Command::Fence { node, generation } => write(2, &(node, generation)),
        Command::Unfence { node, generation } => write(3, &(node, generation)),
        Command::Leave { node } => write(4, &node),
        Command::Drain { node, on } => write(5, &(node, on)),
        Command::CreateTopic { name, settings, replicas } => write(6, &(name, settings, replicas)),
        Command::DeleteTopic { topic } => write(7, &topic),
        Command::AlterTopic { topic, seen, settings } => write(8, &(topic, seen, settings)),
        Command::AlterIsr { partition, leader_epoch, partition_epoch, members } => {
            write(9, &(partition, leader_epoch, partition_epoch, members))
        }
        Command::ElectPreferred { partition } => write(10, &partition),
        Command::ElectUnclean { partition, leader } => write(11, &(partition, leader)),
        Command::Reassign { partition, replicas } => write(12, &(partition, replicas)),
        Command::ReplicaDamaged { partition, node, generation } => write(13, &(partition, node, generation)),
        Command::AllocateProducerIds { node, generation } => write(14, &(node, generation)),
        Command::Voters(voters) => write(15, &Vec::<Voter>::from_iter(voters.iter())),
        Command::Leader { node } => write(16, &node),
        Command::DiskFull { node, generation, is_full } => write(17, &(node, generation, is_full)),
        Command::GrowTopic { topic, present, replicas } => write(18, &(topic, present, replicas)),
        Command::SetLevel(level) => write_for(level, 19, &level),
        Command::ChangeAccess(changes) => write_for(SECTIONS, 20, &changes.0),
        Command::ChangeGroup { name, seen, group } => {
            write_for(QUEUES, 21, &(name.to_string(), Group::clone(&seen), Group::clone(&group)))
        }
        Command::AddLogs { topic, logs } => write_for(QUEUES, 22, &(topic, logs)),
        Command::ChangeSettings(changes) => write_for(SETTINGS, 23, &changes),
        Command::ReplaceSettings { seen, changes } => write_for(GATEWAYS, 24, &(seen, changes)),
    }
}

/// Decodes a command.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode(bytes: &[u8]) -> Result<Command, DecodeError> {
    let (level, kind, archive) = open_entry(bytes)?;
    if level > levels::FIRST {
        return decode_later(bytes, level, kind, archive);
    }
    Ok(match kind {
        0 => Command::Snapshot(Box::new(Cluster::decode(bytes)?)),
        1 => {
            let (node, info, stopped_in_order, damaged) = read::<(_, FirstInfo, _, Vec<_>)>(archive)?;
            let damaged = damaged.into_iter().collect_cold();
            Command::Register { node, info: info.into(), stopped_in_order, damaged }
        }
        2 => read(archive).map(|(node, generation)| Command::Fence { node, generation })?,
        3 => read(archive).map(|(node, generation)| Command::Unfence { node, generation })?,
        4 => read(archive).map(|node| Command::Leave { node })?,
        5 => read(archive).map(|(node, on)| Command::Drain { node, on })?,
        6 => {
            let (name, settings, replicas) = read(archive)?;
            Command::CreateTopic { name, settings, replicas }
        }
        7 => read(archive).map(|topic| Command::DeleteTopic { topic })?,
        8 => read(archive).map(|(topic, seen, settings)| Command::AlterTopic { topic, seen, settings })?,
        9 => {
            let (partition, leader_epoch, partition_epoch, members) = read(archive)?;
            Command::AlterIsr { partition, leader_epoch, partition_epoch, members }
        }
        10 => read(archive).map(|partition| Command::ElectPreferred { partition })?,
        11 => read(archive).map(|(partition, leader)| Command::ElectUnclean { partition, leader })?,
        12 => read(archive).map(|(partition, replicas)| Command::Reassign { partition, replicas })?,
        13 => {
            let (partition, node, generation) = read(archive)?;
            Command::ReplicaDamaged { partition, node, generation }
        }
        14 => read(archive).map(|(node, generation)| Command::AllocateProducerIds { node, generation })?,
        15 => Command::Voters(read::<Vec<Voter>>(archive)?.into_iter().collect()),
        16 => read(archive).map(|node| Command::Leader { node })?,
        17 => {
            let (node, generation, is_full) = read(archive)?;
            Command::DiskFull { node, generation, is_full }
        }
        18 => {
            let (topic, present, replicas) = read(archive)?;
            Command::GrowTopic { topic, present, replicas }
        }
        _ => return Err(DecodeError::Malformed),
    })
}

/// Whether an entry is a snapshot of a level that this release knows. A snapshot may take long to decode.
pub fn is_snapshot(bytes: &[u8]) -> bool {
    matches!(open_entry(bytes), Ok((_, 0, _)))
}

/// Decodes the kinds that are new at a later level, or have another layout there.
fn decode_later(bytes: &[u8], level: Level, kind: u8, archive: &[u8]) -> Result<Command, DecodeError> {
    match (level, kind) {
        (_, 0) => Ok(Command::Snapshot(Box::new(Cluster::decode(bytes)?))),
        (SECTIONS, 1) => {
            let (node, info, stopped_in_order, damaged) = read::<(_, _, _, Vec<_>)>(archive)?;
            let damaged = damaged.into_iter().collect_cold();
            Ok(Command::Register { node, info, stopped_in_order, damaged })
        }
        (SECTIONS, 20) => Ok(Command::ChangeAccess(AccessChanges(read(archive)?))),
        (QUEUES, 21) => {
            let (name, seen, group) = read::<(String, Group, Group)>(archive)?;
            Ok(Command::ChangeGroup { name: name.into(), seen: seen.into(), group: group.into() })
        }
        (QUEUES, 22) => read(archive).map(|(topic, logs)| Command::AddLogs { topic, logs }),
        (SETTINGS, 23) => read(archive).map(Command::ChangeSettings),
        (GATEWAYS, 24) => read(archive).map(|(seen, changes)| Command::ReplaceSettings { seen, changes }),
        (_, 19) if read::<Level>(archive)? == level => Ok(Command::SetLevel(level)),
        _ => Err(DecodeError::Malformed),
    }
}

/// Writes the format, the kind and then the archive.
pub(crate) fn write<T>(kind: u8, value: &T) -> Vec<u8>
where
    T: for<'a> Serialize<HighSerializer<AlignedVec, ArenaHandle<'a>, Error>>,
{
    write_for(FORMAT, kind, value)
}

/// Writes an entry that a node can read from this level on.
pub(super) fn write_for<T>(level: Level, kind: u8, value: &T) -> Vec<u8>
where
    T: for<'a> Serialize<HighSerializer<AlignedVec, ArenaHandle<'a>, Error>>,
{
    [&[level, kind], &archive_of(value)[..]].concat()
}

pub(super) fn archive_of<T>(value: &T) -> AlignedVec
where
    T: for<'a> Serialize<HighSerializer<AlignedVec, ArenaHandle<'a>, Error>>,
{
    rkyv::to_bytes::<Error>(value).expect("values in memory have an archive")
}

/// Returns the level and the kind of an entry, and the archive that follows them.
pub(super) fn open_entry(bytes: &[u8]) -> Result<(Level, u8, &[u8]), DecodeError> {
    match bytes {
        [level, ..] if *level > levels::newest() => Err(DecodeError::Newer { level: *level }),
        [level, kind, archive @ ..] if *level >= levels::FIRST => Ok((*level, *kind, archive)),
        _ => Err(DecodeError::Malformed),
    }
}

/// Returns the kind of a packet, and the archive that follows it.
pub(crate) fn open(bytes: &[u8]) -> Result<(u8, &[u8]), DecodeError> {
    match bytes {
        [level, ..] if *level > FORMAT => Err(DecodeError::Newer { level: *level }),
        [FORMAT, kind, archive @ ..] => Ok((*kind, archive)),
        _ => Err(DecodeError::Malformed),
    }
}

pub(crate) fn read<T>(archive: &[u8]) -> Result<T, DecodeError>
where
    T: Archive,
    T::Archived: for<'a> CheckBytes<HighValidator<'a, Error>> + Deserialize<T, HighDeserializer<Error>>,
{
    // In debug builds, rkyv asserts that the root fits before it validates the archive.
    if archive.len() < size_of::<T::Archived>() {
        return Err(DecodeError::Malformed);
    }
    rkyv::from_bytes::<T, Error>(archive).map_err(|_| DecodeError::Malformed)
}
