//! The records with which a coordinator stores its consumer groups, in Kafka's formats. So tools that read
//! Kafka's topic `__consumer_offsets` can read ours.

use bytes::{Buf, BufMut};
use uuid::Uuid;

use crate::fields::*;

/// An offset that a group has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed<Text = String> {
    /// The id of the topic. Offsets of a deleted topic are not valid in a new one with its name.
    pub topic: Uuid,
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch of the last record before `offset`; -1 if it is not known.
    pub leader_epoch: i32,
    /// The text that the client stores with the offset.
    pub metadata: Text,
    /// When the offset was committed, in Unix milliseconds.
    pub committed_ms: i64,
}

impl Committed<&str> {
    /// Copies the metadata, so that the offset borrows nothing.
    pub fn into_owned(self) -> Committed {
        let Committed { topic, offset, leader_epoch, metadata, committed_ms } = self;
        Committed { topic, offset, leader_epoch, metadata: metadata.to_owned(), committed_ms }
    }
}

/// As [`Entry::Offset`] with a value, in borrowed memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetEntry<'a> {
    /// The group.
    pub group: &'a str,
    /// The topic.
    pub topic: &'a str,
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub value: Committed<&'a str>,
}

impl<'a> OffsetEntry<'a> {
    /// Replaces the contents of `key` and `value` with those of the record.
    pub fn encode(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) {
        key.clear();
        value.clear();
        key.put_i16(OFFSET_KEY);
        put_place(key, self.group, self.topic, self.partition);
        put_offset(value, &self.value);
    }

    /// Reads what [`OffsetEntry::encode`] has written.
    pub fn decode(key: &'a [u8], value: &'a [u8]) -> Option<OffsetEntry<'a>> {
        let (group, topic, partition) = decode_place(key.strip_prefix(&OFFSET_KEY.to_be_bytes())?)?;
        Some(OffsetEntry { group, topic, partition, value: decode_offset(value)? })
    }
}

/// A generation of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Generation {
    /// The kind of the members, for example `consumer`.
    pub protocol_type: String,
    /// The generation's number.
    pub number: i32,
    /// The name of the assignor that the group uses.
    pub protocol: Option<String>,
    /// The member that assigns the partitions.
    pub leader: Option<String>,
    /// When the generation began, in Unix milliseconds.
    pub changed_ms: i64,
    /// The members.
    pub members: Vec<StoredMember>,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMember {
    /// The member's id.
    pub id: String,
    /// The name that the member keeps over restarts, if it has one.
    pub instance: Option<String>,
    /// The client id of the member.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// How long the member may take to join again, in milliseconds.
    pub rebalance_ms: i32,
    /// The session timeout: how long the member may send no heartbeat, in milliseconds.
    pub session_ms: i32,
    /// The member's subscription, in the format of its protocol.
    pub subscription: Vec<u8>,
    /// The member's partitions, in the format of its protocol.
    pub assignment: Vec<u8>,
}

/// A record of the group log. A record without a value (a tombstone) deletes the earlier one with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A committed offset.
    Offset {
        /// The group.
        group: String,
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The offset.
        value: Option<Committed>,
    },
    /// An offset that a transaction commits when it ends.
    Pending {
        /// The producer of the transaction.
        producer: i64,
        /// The group.
        group: String,
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The offset.
        value: Option<Committed>,
    },
    /// A group whose members assign the partitions.
    Group {
        /// The group.
        group: String,
        /// The group's last generation.
        value: Option<Generation>,
    },
    /// A group whose partitions the broker assigns (KIP-848).
    Epoch {
        /// The group.
        group: String,
        /// The group's epoch.
        value: Option<i32>,
    },
    /// A member of a group whose partitions the broker assigns.
    Member {
        /// The group.
        group: String,
        /// The member's id.
        member: String,
        /// The member's subscription and settings.
        value: Option<MemberInfo>,
    },
    /// The partitions of a member of a group whose partitions the broker assigns.
    Partitions {
        /// The group.
        group: String,
        /// The member's id.
        member: String,
        /// The partitions.
        value: Option<MemberPartitions>,
    },
}

impl Entry {
    /// A committed offset for a partition of a topic.
    pub fn offset(group: &str, (topic, partition): &(String, i32), value: Option<Committed>) -> Entry {
        Entry::Offset { group: group.to_owned(), topic: topic.clone(), partition: *partition, value }
    }

    /// An offset that a transaction of this producer commits when it ends.
    pub fn pending(
        group: &str,
        (producer, topic, partition): &(i64, String, i32),
        value: Option<Committed>,
    ) -> Entry {
        let (group, topic) = (group.to_owned(), topic.clone());
        Entry::Pending { producer: *producer, group, topic, partition: *partition, value }
    }

    /// The group.
    pub fn group(&self) -> &str {
        match self {
            Entry::Offset { group, .. }
            | Entry::Pending { group, .. }
            | Entry::Group { group, .. }
            | Entry::Epoch { group, .. }
            | Entry::Member { group, .. }
            | Entry::Partitions { group, .. } => group,
        }
    }
}

/// What is known of a member whose partitions the broker assigns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberInfo {
    /// The name that the member keeps over restarts, if it has one.
    pub instance: Option<String>,
    /// The member's rack, if it has stated one.
    pub rack: Option<String>,
    /// The client id of the member.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// The names of the topics that the member wants.
    pub topics: Vec<String>,
    /// The member also wants the topics whose names match this regular expression.
    pub pattern: Option<String>,
    /// How long the member may take to give partitions back, in milliseconds.
    pub rebalance_ms: i32,
    /// The name of the assignor that the member asks for.
    pub assignor: Option<String>,
    /// Set if the member uses the classic protocol. It has no `assignor` then.
    pub classic: Option<ClassicInfo>,
}

/// What is known of a member with the classic protocol in a group whose partitions the broker assigns.
///
/// This information is stored as the member's assignor, as in `classic,45000,range`. Kafka has a tagged field
/// for it, but version 0.2 could not read the group then. That version ignores an assignor that it does not
/// know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicInfo {
    /// The session timeout: how long the member may send no heartbeat, in milliseconds.
    pub session_ms: i32,
    /// The names of the member's assignors, the best one first.
    pub protocols: Vec<String>,
}

impl ClassicInfo {
    /// Leaves out the names of assignors that contain a comma, because they cannot be stored.
    pub fn new<'a>(session_ms: i32, protocols: impl Iterator<Item = &'a str>) -> ClassicInfo {
        ClassicInfo {
            session_ms,
            protocols: protocols.filter(|name| !name.contains(',')).map(str::to_owned).collect(),
        }
    }

    fn as_assignor(&self) -> String {
        format!("classic,{},{}", self.session_ms, self.protocols.join(","))
    }

    fn of_assignor(text: &str) -> Option<ClassicInfo> {
        let (session_ms, protocols) = text.strip_prefix("classic,")?.split_once(',')?;
        Some(ClassicInfo::new(session_ms.parse().ok()?, protocols.split(',')))
    }
}

/// Partitions, by the id of their topic.
pub type PartitionsByTopic = Vec<(Uuid, Vec<i32>)>;

/// The partitions of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberPartitions {
    /// The member's epoch.
    pub epoch: i32,
    /// The member's previous epoch.
    pub previous_epoch: i32,
    /// The partitions that the member may read.
    pub assigned: PartitionsByTopic,
    /// The partitions that the member has to give back.
    pub revoking: PartitionsByTopic,
}

const OFFSET_KEY: i16 = 1;
const GROUP_KEY: i16 = 2;
const EPOCH_KEY: i16 = 3;
const MEMBER_KEY: i16 = 5;
const PARTITIONS_KEY: i16 = 8;
/// The key version of a pending offset. Kafka has no such records: it writes pending offsets as parts of the
/// transaction.
const PENDING_KEY: i16 = 1000;
/// The only version of the records of groups whose partitions the broker assigns.
const FIRST_VERSION: i16 = 0;
/// The last version whose lengths are not compact.
const GENERATION_VERSION: i16 = 3;
/// The first version with the id of the topic, which is a tagged field.
const OFFSET_VERSION: i16 = 4;
const TOPIC_TAG: u8 = 0;

impl Entry {
    /// The key and the value of the record.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let mut key = Vec::new();
        match self {
            Entry::Offset { group, topic, partition, value } => {
                key.put_i16(OFFSET_KEY);
                put_place(&mut key, group, topic, *partition);
                (key, value.as_ref().map(encode_offset))
            }
            Entry::Pending { producer, group, topic, partition, value } => {
                key.put_i16(PENDING_KEY);
                key.put_i64(*producer);
                put_place(&mut key, group, topic, *partition);
                (key, value.as_ref().map(encode_offset))
            }
            Entry::Group { group, value } => {
                key.put_i16(GROUP_KEY);
                put_string(&mut key, group);
                (key, value.as_ref().map(encode_generation))
            }
            Entry::Epoch { group, value } => {
                key.put_i16(EPOCH_KEY);
                put_string(&mut key, group);
                (key, value.map(encode_epoch))
            }
            Entry::Member { group, member, value } => {
                put_member_key(&mut key, MEMBER_KEY, group, member);
                (key, value.as_ref().map(encode_member))
            }
            Entry::Partitions { group, member, value } => {
                put_member_key(&mut key, PARTITIONS_KEY, group, member);
                (key, value.as_ref().map(encode_partitions))
            }
        }
    }

    /// Reads a record. `None` if it is of another kind, or invalid.
    pub fn decode(mut key: &[u8], value: Option<&[u8]>) -> Option<Entry> {
        let offset = || value.map_or(Some(None), |value| Some(Some(decode_offset(value)?.into_owned())));
        match key.try_get_i16().ok()? {
            // Version 0 has the same fields.
            0 | OFFSET_KEY => {
                let (group, topic, partition) = decode_place(key)?;
                let (group, topic) = (group.to_owned(), topic.to_owned());
                Some(Entry::Offset { group, topic, partition, value: offset()? })
            }
            PENDING_KEY => {
                let producer = key.try_get_i64().ok()?;
                let (group, topic, partition) = decode_place(key)?;
                let (group, topic) = (group.to_owned(), topic.to_owned());
                Some(Entry::Pending { producer, group, topic, partition, value: offset()? })
            }
            GROUP_KEY => {
                let group = string(&mut key)?;
                let value = value.map(|value| decode_generation(value).ok_or(())).transpose().ok()?;
                Some(Entry::Group { group, value })
            }
            EPOCH_KEY => {
                let group = string(&mut key)?;
                let value = value.map(|value| decode_epoch(value).ok_or(())).transpose().ok()?;
                Some(Entry::Epoch { group, value })
            }
            MEMBER_KEY => {
                let (group, member) = (string(&mut key)?, string(&mut key)?);
                let value = value.map(|value| decode_member(value).ok_or(())).transpose().ok()?;
                Some(Entry::Member { group, member, value })
            }
            PARTITIONS_KEY => {
                let (group, member) = (string(&mut key)?, string(&mut key)?);
                let value = value.map(|value| decode_partitions(value).ok_or(())).transpose().ok()?;
                Some(Entry::Partitions { group, member, value })
            }
            _ => None,
        }
    }
}

fn put_place(key: &mut Vec<u8>, group: &str, topic: &str, partition: i32) {
    put_string(key, group);
    put_string(key, topic);
    key.put_i32(partition);
}

fn decode_place(mut key: &[u8]) -> Option<(&str, &str, i32)> {
    Some((optional_str(&mut key)??, optional_str(&mut key)??, key.try_get_i32().ok()?))
}

fn encode_offset(committed: &Committed) -> Vec<u8> {
    let mut value = Vec::new();
    put_offset(&mut value, committed);
    value
}

fn put_offset(value: &mut Vec<u8>, committed: &Committed<impl AsRef<str>>) {
    value.put_i16(OFFSET_VERSION);
    value.put_i64(committed.offset);
    value.put_i32(committed.leader_epoch);
    put_compact(value, Some(committed.metadata.as_ref()));
    value.put_i64(committed.committed_ms);
    // One tagged field, and the length of its value.
    value.put_slice(&[1, TOPIC_TAG, 16]);
    value.put_slice(committed.topic.as_bytes());
}

fn decode_offset(mut value: &[u8]) -> Option<Committed<&str>> {
    let value = &mut value;
    if value.try_get_i16().ok()? != OFFSET_VERSION {
        return None;
    }
    let (offset, leader_epoch) = (value.try_get_i64().ok()?, value.try_get_i32().ok()?);
    let metadata = compact_str(value)??;
    let committed_ms = value.try_get_i64().ok()?;
    let [1, TOPIC_TAG, 16] = take(value, 3)? else { return None };
    let topic = Uuid::from_slice(take(value, 16)?).ok()?;
    Some(Committed { topic, offset, leader_epoch, metadata, committed_ms })
}

fn encode_generation(generation: &Generation) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(GENERATION_VERSION);
    put_string(&mut value, &generation.protocol_type);
    value.put_i32(generation.number);
    put_optional(&mut value, generation.protocol.as_deref());
    put_optional(&mut value, generation.leader.as_deref());
    value.put_i64(generation.changed_ms);
    value.put_i32(generation.members.len() as i32);
    for member in &generation.members {
        put_string(&mut value, &member.id);
        put_optional(&mut value, member.instance.as_deref());
        put_string(&mut value, &member.client);
        put_string(&mut value, &member.host);
        value.put_i32(member.rebalance_ms);
        value.put_i32(member.session_ms);
        put_bytes(&mut value, &member.subscription);
        put_bytes(&mut value, &member.assignment);
    }
    value
}

fn decode_generation(mut value: &[u8]) -> Option<Generation> {
    let value = &mut value;
    if value.try_get_i16().ok()? != GENERATION_VERSION {
        return None;
    }
    let mut generation = Generation {
        protocol_type: string(value)?,
        number: value.try_get_i32().ok()?,
        protocol: optional(value)?,
        leader: optional(value)?,
        changed_ms: value.try_get_i64().ok()?,
        members: Vec::new(),
    };
    for _ in 0..value.try_get_i32().ok()? {
        generation.members.push(StoredMember {
            id: string(value)?,
            instance: optional(value)?,
            client: string(value)?,
            host: string(value)?,
            rebalance_ms: value.try_get_i32().ok()?,
            session_ms: value.try_get_i32().ok()?,
            subscription: bytes(value)?,
            assignment: bytes(value)?,
        });
    }
    Some(generation)
}

fn put_member_key(to: &mut Vec<u8>, kind: i16, group: &str, member: &str) {
    to.put_i16(kind);
    put_string(to, group);
    put_string(to, member);
}

fn encode_epoch(epoch: i32) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(FIRST_VERSION);
    value.put_i32(epoch);
    value.put_u8(NO_TAGS);
    value
}

fn decode_epoch(mut value: &[u8]) -> Option<i32> {
    let version = value.try_get_i16().ok()?;
    let epoch = value.try_get_i32().ok()?;
    (version == FIRST_VERSION && value == [NO_TAGS]).then_some(epoch)
}

fn encode_member(member: &MemberInfo) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(FIRST_VERSION);
    put_compact(&mut value, member.instance.as_deref());
    put_compact(&mut value, member.rack.as_deref());
    put_compact(&mut value, Some(&member.client));
    put_compact(&mut value, Some(&member.host));
    put_varint(&mut value, member.topics.len() + 1);
    member.topics.iter().for_each(|topic| put_compact(&mut value, Some(topic)));
    put_compact(&mut value, member.pattern.as_deref());
    value.put_i32(member.rebalance_ms);
    let classic = member.classic.as_ref().map(ClassicInfo::as_assignor);
    put_compact(&mut value, classic.as_ref().or(member.assignor.as_ref()).map(String::as_str));
    value.put_u8(NO_TAGS);
    value
}

fn decode_member(mut value: &[u8]) -> Option<MemberInfo> {
    let value = &mut value;
    if value.try_get_i16().ok()? != FIRST_VERSION {
        return None;
    }
    let mut member = MemberInfo {
        instance: compact(value)?,
        rack: compact(value)?,
        client: compact(value)??,
        host: compact(value)??,
        topics: (1..varint(value)?).map(|_| compact(value)?).collect::<Option<_>>()?,
        pattern: compact(value)?,
        rebalance_ms: value.try_get_i32().ok()?,
        assignor: compact(value)?,
        classic: None,
    };
    member.classic = member.assignor.as_deref().and_then(ClassicInfo::of_assignor);
    member.assignor.take_if(|_| member.classic.is_some());
    (*value == [NO_TAGS]).then_some(member)
}

/// The states of a member: `UNREVOKED` while it has partitions that it must give back, otherwise `STABLE`.
const UNREVOKED: i8 = 1;
const STABLE: i8 = 0;

fn encode_partitions(partitions: &MemberPartitions) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(FIRST_VERSION);
    value.put_i32(partitions.epoch);
    value.put_i32(partitions.previous_epoch);
    value.put_i8(if partitions.revoking.is_empty() { STABLE } else { UNREVOKED });
    for topics in [&partitions.assigned, &partitions.revoking] {
        put_varint(&mut value, topics.len() + 1);
        for (topic, numbers) in topics {
            value.put_slice(topic.as_bytes());
            put_varint(&mut value, numbers.len() + 1);
            numbers.iter().for_each(|number| value.put_i32(*number));
            value.put_u8(NO_TAGS);
        }
    }
    value.put_u8(NO_TAGS);
    value
}

fn decode_partitions(mut value: &[u8]) -> Option<MemberPartitions> {
    let value = &mut value;
    if value.try_get_i16().ok()? != FIRST_VERSION {
        return None;
    }
    let (epoch, previous_epoch) = (value.try_get_i32().ok()?, value.try_get_i32().ok()?);
    value.try_get_i8().ok()?;
    let partitions =
        MemberPartitions { epoch, previous_epoch, assigned: by_topic(value)?, revoking: by_topic(value)? };
    (*value == [NO_TAGS]).then_some(partitions)
}

fn by_topic(from: &mut &[u8]) -> Option<PartitionsByTopic> {
    let topics = (1..varint(from)?).map(|_| {
        let topic = Uuid::from_slice(take(from, 16)?).ok()?;
        let numbers = (1..varint(from)?).map(|_| from.try_get_i32().ok()).collect::<Option<_>>()?;
        (take(from, 1)? == [NO_TAGS]).then_some((topic, numbers))
    });
    topics.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    pub fn entries() -> Vec<Entry> {
        let (topic, metadata) = (Uuid::from_u128(5), "a note".to_owned());
        let committed = Committed { topic, offset: 7, leader_epoch: 2, metadata, committed_ms: 99 };
        let member = StoredMember {
            id: "c-1".to_owned(),
            instance: Some("i".to_owned()),
            client: "c".to_owned(),
            host: "/10.0.0.1".to_owned(),
            rebalance_ms: 60_000,
            session_ms: 10_000,
            subscription: vec![1, 2],
            assignment: vec![3],
        };
        let generation = Generation {
            protocol_type: "consumer".to_owned(),
            number: 3,
            protocol: Some("range".to_owned()),
            leader: None,
            changed_ms: 5,
            members: vec![member.clone(), StoredMember { instance: None, ..member }],
        };
        let (group, topic) = ("g".to_owned(), "orders".to_owned());
        let offset =
            |value| Entry::Offset { group: group.clone(), topic: topic.clone(), partition: 4, value };
        let pending = |value| Entry::Pending {
            producer: 9,
            group: group.clone(),
            topic: topic.clone(),
            partition: 4,
            value,
        };
        let of_group = |value| Entry::Group { group: group.clone(), value };
        let info = MemberInfo {
            instance: None,
            rack: Some("r".to_owned()),
            client: "c".to_owned(),
            host: "/10.0.0.1".to_owned(),
            topics: vec!["orders".to_owned(), "refunds".to_owned()],
            pattern: Some("o.*".to_owned()),
            rebalance_ms: 60_000,
            assignor: None,
            classic: Some(ClassicInfo::new(45_000, ["range", "a,b", "sticky"].into_iter())),
        };
        let partitions = MemberPartitions {
            epoch: 4,
            previous_epoch: 3,
            assigned: vec![(Uuid::from_u128(5), vec![0, 2]), (Uuid::from_u128(6), vec![1])],
            revoking: vec![],
        };
        let id = "m".to_owned();
        let member = |value| Entry::Member { group: group.clone(), member: id.clone(), value };
        let of_member = |value| Entry::Partitions { group: group.clone(), member: id.clone(), value };
        vec![
            offset(Some(committed.clone())),
            pending(Some(committed)),
            pending(None),
            offset(None),
            of_group(Some(generation)),
            of_group(None),
            Entry::Epoch { group: group.clone(), value: Some(4) },
            member(Some(info)),
            member(None),
            of_member(Some(partitions)),
        ]
    }

    #[test]
    fn every_entry_is_read_as_it_was_written() {
        for entry in entries() {
            let (key, value) = entry.encode();
            assert_eq!(Entry::decode(&key, value.as_deref()), Some(entry));
            for end in 0..key.len() {
                assert_eq!(Entry::decode(&key[..end], None), None);
            }
            for end in 0..value.as_ref().map_or(0, Vec::len) {
                assert_eq!(Entry::decode(&key, value.as_deref().map(|value| &value[..end])), None);
            }
        }
    }
}
