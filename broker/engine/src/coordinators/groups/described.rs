//! What people and tools see of a group.

use bytes::Bytes;

/// A group in a list.
#[derive(Clone, Debug)]
pub struct Listed {
    pub name: String,
    /// Kafka's name for what the group does now.
    pub state: &'static str,
    /// The kind of its members, for example `consumer`.
    pub protocol_type: String,
    /// Kafka's name for the group's protocol.
    pub kind: &'static str,
}

/// A group.
#[derive(Clone, Debug)]
pub struct Described {
    /// Kafka's name for what the group does now.
    pub state: &'static str,
    /// The group's members assign the partitions, and not the broker.
    pub is_classic: bool,
    /// The kind of the members, for example `consumer`.
    pub protocol_type: String,
    /// How partitions are assigned.
    pub assignor: String,
    /// The group's generation or epoch.
    pub epoch: i32,
    pub members: Vec<DescribedMember>,
}

/// A member of a group.
#[derive(Clone, Debug, Default)]
pub struct DescribedMember {
    pub id: String,
    /// The name that the member keeps over restarts.
    pub instance: Option<String>,
    /// The client's name for itself.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// Where the member runs, if it says so.
    pub rack: Option<String>,
    /// The member speaks the classic protocol.
    pub is_classic: bool,
    /// In a classic group: what the member wants, and its partitions, in the format of its protocol.
    pub classic: (Bytes, Bytes),
    /// Otherwise: the member's epoch, and the names and the pattern of the topics that it wants.
    pub epoch: i32,
    /// See `epoch`.
    pub topics: Vec<String>,
    /// See `epoch`.
    pub pattern: Option<String>,
    /// The member's partitions, by the name of the topic.
    pub partitions: Vec<(String, Vec<i32>)>,
    /// The partitions that the member will have, if they differ from its present ones.
    pub target: Vec<(String, Vec<i32>)>,
}
