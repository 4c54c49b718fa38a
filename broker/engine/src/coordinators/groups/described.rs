//! The description of a group, for operators and tools.

use bytes::Bytes;

/// A group in a list.
#[derive(Clone, Debug)]
pub struct Listed {
    pub name: String,
    /// Kafka's name for the group's current state.
    pub state: &'static str,
    /// The kind of its members, for example `consumer`.
    pub protocol_type: String,
    /// Kafka's name for the group's protocol.
    pub kind: &'static str,
}

/// The description of a group.
#[derive(Clone, Debug)]
pub struct Described {
    /// Kafka's name for the group's current state.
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
    /// The instance id of a static member, which it keeps over restarts.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// The member's rack, if it has reported one.
    pub rack: Option<String>,
    /// The member speaks the classic protocol.
    pub is_classic: bool,
    /// In a classic group: the member's subscription and its partitions, in the format of its protocol.
    pub classic: (Bytes, Bytes),
    /// In a group whose partitions the broker assigns: the member's epoch.
    pub epoch: i32,
    /// In a group whose partitions the broker assigns: the topics that the member subscribes to by name.
    pub topics: Vec<String>,
    /// In a group whose partitions the broker assigns: the pattern that the member subscribes to.
    pub pattern: Option<String>,
    /// The member's partitions, by the name of the topic.
    pub partitions: Vec<(String, Vec<i32>)>,
    /// The partitions that the member will have, if they differ from its present ones.
    pub target: Vec<(String, Vec<i32>)>,
}
