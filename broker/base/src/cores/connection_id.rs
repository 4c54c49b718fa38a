//! The name of a client on all cores.

/// Identifies a client's connection on all cores: the core that has the socket, and a number on that core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId {
    /// The shard that has the socket.
    pub home: u32,
    /// The connection's number on that shard, which is never used again.
    pub number: u64,
    /// The version of the native protocol that the client speaks; 0 if it speaks another protocol.
    pub version: u16,
}
