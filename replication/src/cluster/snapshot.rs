//! Encodes and decodes the whole state. `docs/on_disk.md` describes the bytes. Such a snapshot is an entry of
//! the metadata log like any other, and replaces all earlier ones.
//!
//! From level 2 on, a snapshot has sections with a number and a length, so a later level can add some.
//!
//! A partition with three replicas takes 35 bytes, so 100,000 partitions take 3 MB.

use std::collections::BTreeSet;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::mutant;
use rkyv::{Archive, Deserialize, Serialize};

use crate::cluster::codec::{DecodeError, archive_of, open_entry, read, write};
use crate::cluster::first_format::FirstNode;
use crate::cluster::groups::{Group, Logs};
use crate::cluster::state::{Cluster, Node, Partition, PartitionId, Topic, TopicId};
use crate::levels::{self, Level, QUEUES, SECTIONS};
use crate::quorum::voter::{Epoch, NodeId, Voter};

/// The kind of this entry.
const SNAPSHOT: u8 = 0;

const LEADER: u8 = 1;
const IN_SYNC: u8 = 2;
const ELIGIBLE: u8 = 4;
const ADDING: u8 = 8;
const REMOVING: u8 = 16;

// The numbers of the sections.
const NODES: u8 = 1;
const TOPICS: u8 = 2;
const VOTERS: u8 = 3;
const COUNTERS: u8 = 4;
const ACCESS: u8 = 5;
const GROUPS: u8 = 6;
const LOGS: u8 = 7;
const SETTINGS: u8 = 8;

/// The number of a section, and the length of its archive.
const SECTION_HEADER_BYTES: usize = 5;

/// A topic with its partitions, in order from 0.
type StoredTopic = (TopicId, Topic, Vec<StoredPartition>);

/// The snapshot of a cluster of level 1.
#[derive(Archive, Serialize, Deserialize)]
struct FirstSnapshot {
    nodes: Vec<(NodeId, FirstNode)>,
    topics: Vec<StoredTopic>,
    voters: Vec<Voter>,
    last_topic_id: TopicId,
    next_producer_id: u64,
}

/// One partition.
#[derive(Archive, Serialize, Deserialize)]
struct StoredPartition {
    leader_epoch: Epoch,
    unclean_epoch: Epoch,
    partition_epoch: u32,
    /// Each replica with its flags.
    replicas: Vec<(NodeId, u8)>,
}

impl Cluster {
    /// Encodes this state, for a cluster of its level.
    pub fn encode(&self) -> Vec<u8> {
        let partitions = |topic| self.partitions_of(topic).map(|(_, partition)| stored(partition)).collect();
        let topics = self.topics.iter().map(|(id, topic)| (*id, topic.clone(), partitions(*id)));
        let topics: Vec<StoredTopic> = topics.collect();
        let voters: Vec<Voter> = self.voters.iter().collect();
        let nodes = self.nodes.clone().into_iter();
        let Cluster { level, last_topic_id, next_producer_id, .. } = *self;
        if level < SECTIONS {
            let nodes = nodes.map(|(id, node)| (id, node.into())).collect();
            return write(
                SNAPSHOT,
                &FirstSnapshot { nodes, topics, voters, last_topic_id, next_producer_id },
            );
        }
        let mut bytes = vec![level, SNAPSHOT];
        put_section(&mut bytes, NODES, &archive_of(&nodes.collect::<Vec<_>>()));
        put_section(&mut bytes, TOPICS, &archive_of(&topics));
        put_section(&mut bytes, VOTERS, &archive_of(&voters));
        put_section(&mut bytes, COUNTERS, &archive_of(&(last_topic_id, next_producer_id)));
        if !self.access.is_empty() && !mutant("snapshot-without-access") {
            put_section(&mut bytes, ACCESS, &archive_of(&Vec::from_iter(self.access.clone())));
        }
        if !self.groups.is_empty() {
            let groups = self.groups.iter().map(|(name, group)| (name.to_string(), Group::clone(group)));
            put_section(&mut bytes, GROUPS, &archive_of(&Vec::from_iter(groups)));
        }
        if !self.logs.is_empty() {
            put_section(&mut bytes, LOGS, &archive_of(&Vec::from_iter(self.logs.clone())));
        }
        if !self.settings.0.is_empty() {
            put_section(&mut bytes, SETTINGS, &archive_of(&Vec::from_iter(self.settings.0.clone())));
        }
        bytes
    }

    /// Decodes a state.
    ///
    /// # Errors
    /// See [`DecodeError`].
    pub fn decode(bytes: &[u8]) -> Result<Cluster, DecodeError> {
        match open_entry(bytes)? {
            (levels::FIRST, SNAPSHOT, archive) => {
                let first: FirstSnapshot = read(archive)?;
                let mut cluster = Cluster {
                    nodes: first.nodes.into_iter().map(|(id, node)| (id, node.into())).collect_cold(),
                    voters: first.voters.into_iter().collect(),
                    last_topic_id: first.last_topic_id,
                    next_producer_id: first.next_producer_id,
                    ..Cluster::default()
                };
                cluster.add_stored(first.topics);
                Ok(cluster)
            }
            (level, SNAPSHOT, sections) => Cluster::decode_sections(level, sections),
            _ => Err(DecodeError::Malformed),
        }
    }

    /// A section that is missing is empty. One that is not known belongs to a later level.
    fn decode_sections(level: Level, mut rest: &[u8]) -> Result<Cluster, DecodeError> {
        let mut cluster = Cluster { level, ..Cluster::default() };
        while !rest.is_empty() {
            let (number, archive);
            (number, archive, rest) = next_section(rest).ok_or(DecodeError::Malformed)?;
            match number {
                NODES => cluster.nodes = read::<Vec<(NodeId, Node)>>(archive)?.into_iter().collect_cold(),
                TOPICS => cluster.add_stored(read(archive)?),
                VOTERS => cluster.voters = read::<Vec<Voter>>(archive)?.into_iter().collect(),
                ACCESS => cluster.access = read::<Vec<(String, String)>>(archive)?.into_iter().collect_cold(),
                GROUPS if level >= QUEUES => {
                    let groups = read::<Vec<(String, Group)>>(archive)?.into_iter();
                    cluster.groups = groups.map(|(name, group)| (name.into(), group.into())).collect_cold();
                }
                LOGS if level >= QUEUES => {
                    cluster.logs = read::<Vec<(TopicId, Logs)>>(archive)?.into_iter().collect_cold();
                }
                SETTINGS if level >= levels::SETTINGS => {
                    cluster.settings.0 = read::<Vec<(String, String)>>(archive)?.into_iter().collect_cold();
                }
                COUNTERS => (cluster.last_topic_id, cluster.next_producer_id) = read(archive)?,
                _ => return Err(DecodeError::Malformed),
            }
        }
        Ok(cluster)
    }

    fn add_stored(&mut self, topics: Vec<StoredTopic>) {
        for (id, topic, partitions) in topics {
            self.topics.insert(id, topic);
            for (index, partition) in (0..).zip(&partitions) {
                self.partitions.insert(PartitionId { topic: id, index }, loaded(partition));
            }
        }
    }
}

fn put_section(to: &mut Vec<u8>, number: u8, archive: &[u8]) {
    let length = u32::try_from(archive.len()).expect("a snapshot is one batch");
    to.push(number);
    to.extend_from_slice(&length.to_le_bytes());
    to.extend_from_slice(archive);
}

/// The number and the archive of the first section, and what follows it.
fn next_section(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let ([number, length @ ..], rest) = bytes.split_first_chunk::<SECTION_HEADER_BYTES>()?;
    let (archive, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((*number, archive, rest))
}

fn stored(partition: &Partition) -> StoredPartition {
    let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    let replicas = partition.replicas.iter().map(|node| {
        let bits = bit(partition.leader == Some(*node), LEADER)
            | bit(partition.isr.contains(node), IN_SYNC)
            | bit(partition.elr.contains(node), ELIGIBLE)
            | bit(partition.adding.contains(node), ADDING)
            | bit(partition.removing.contains(node), REMOVING);
        (*node, bits)
    });
    StoredPartition {
        leader_epoch: partition.leader_epoch,
        unclean_epoch: partition.unclean_epoch,
        partition_epoch: partition.partition_epoch,
        replicas: replicas.collect(),
    }
}

fn loaded(stored: &StoredPartition) -> Partition {
    let with =
        |bit: u8| stored.replicas.iter().filter(move |(_, bits)| bits & bit != 0).map(|(node, _)| *node);
    let set = |bit: u8| with(bit).collect::<BTreeSet<NodeId>>();
    Partition {
        replicas: stored.replicas.iter().map(|(node, _)| *node).collect(),
        adding: set(ADDING),
        removing: set(REMOVING),
        leader: with(LEADER).next(),
        leader_epoch: stored.leader_epoch,
        unclean_epoch: stored.unclean_epoch,
        partition_epoch: stored.partition_epoch,
        isr: set(IN_SYNC),
        elr: set(ELIGIBLE),
    }
}
