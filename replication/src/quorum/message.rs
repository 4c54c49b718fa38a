//! The messages, events and actions of the state machine of a voter.

#![expect(missing_docs, reason = "rkyv makes a field without documentation for each enum")]

use rkyv::{Archive, Deserialize, Serialize};

use crate::quorum::voter::{Ballot, Epoch, LogEnd, Offset, Voter, Voters};

/// A message between voters. It may be lost, delayed or duplicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender in the next epoch. This changes no state. So a
    /// voter that was disconnected cannot depose a leader that the others hear (KIP-996).
    AskPreVote {
        /// The sender's epoch.
        epoch: Epoch,
        /// The end of the sender's log.
        log: LogEnd,
    },
    /// The answer to [`Message::AskPreVote`].
    PreVote {
        /// The epoch of the request.
        epoch: Epoch,
        /// Whether the sender would vote for the receiver.
        granted: bool,
    },
    /// Asks for a vote.
    AskVote {
        /// The epoch that the sender wants to lead.
        epoch: Epoch,
        /// The end of the sender's log.
        log: LogEnd,
    },
    /// The answer to [`Message::AskVote`].
    Vote {
        /// The epoch of the request.
        epoch: Epoch,
        /// Whether the sender has voted for the receiver.
        granted: bool,
    },
    /// The sender leads. It sends this at the start of its epoch and then at every
    /// [`BEAT_INTERVAL`](crate::quorum::election::BEAT_INTERVAL), but only to voters. Observers hear of the
    /// leader in another way, which counts as the same.
    Leading {
        /// The epoch in which the sender leads.
        epoch: Epoch,
    },
    /// The sender hears a leader, so there is no need for an election. This is also how a node that was
    /// disconnected, or is no longer a voter, finds the leader.
    Led {
        /// The leader's epoch.
        epoch: Epoch,
        /// The leader.
        leader: Voter,
    },
    /// The sender has stopped leading. The others need not wait for a time-out.
    Resigned {
        /// The epoch in which the sender led.
        epoch: Epoch,
    },
    /// The receiver's epoch is over.
    Outdated {
        /// The sender's epoch, which is later.
        epoch: Epoch,
    },
}

/// An event for a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Time has passed. Needed every 100 ms.
    Tick,
    /// A message was received.
    Received {
        /// The sender.
        from: Voter,
        /// The message.
        message: Message,
    },
    /// The ballot of [`Action::Persist`] is on stable storage.
    Persisted,
    /// The node's log has grown or was cut, or more of it is durable. A cut must be reported before anything
    /// is appended after it.
    LogChanged {
        /// The end of the log in memory.
        end: LogEnd,
        /// The offset after the last entry on stable storage.
        durable_end: Offset,
    },
    /// A snapshot has replaced the node's log, because the leader's log begins after its end. The snapshot is
    /// on stable storage.
    SnapshotInstalled {
        /// The end of the snapshot. Everything before it is committed.
        end: LogEnd,
        /// The voters in the snapshot.
        voters: Voters,
    },
    /// An entry with voters was appended to the node's log. They are valid from now on, committed or not.
    /// This event must come after the [`Event::LogChanged`] that includes the entry.
    VotersAppended {
        /// The entry's offset.
        offset: Offset,
        /// The new voters.
        voters: Voters,
    },
    /// A replica that follows this node has reported how much of the log it has on stable storage.
    Progress {
        /// The replica: a voter, or an observer.
        from: Voter,
        /// The epoch in which the replica is attached. Its log is a prefix of the leader's.
        epoch: Epoch,
        /// The offset after its last durable entry.
        durable_end: Offset,
    },
    /// The leader has reported its high watermark.
    HighWatermark(Offset),
    /// This node is about to stop, or its storage has failed, so another node should lead.
    Resign,
    /// The node's log is corrupt. When a ballot that records the loss is on stable storage, the log may be
    /// emptied, and the leader sends it again. Do not report the changes of a corrupt log.
    LogLost,
}

/// The role of a node for the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Neither lead nor follow: append nothing.
    Idle,
    /// Append entries. The first one names the leader, and nothing is committed before it.
    Lead {
        /// The epoch of all new entries.
        epoch: Epoch,
    },
    /// Attach to the leader.
    Follow {
        /// The leader's epoch.
        epoch: Epoch,
        /// The leader.
        leader: Voter,
    },
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Write the file `quorum`, and report [`Event::Persisted`] when it is on stable storage. At most one
    /// such action is pending.
    Persist(Ballot),
    /// Send a message.
    Send {
        /// The receiver. A node with another data id must ignore the message.
        to: Voter,
        /// The message.
        message: Message,
    },
    /// Change to this role.
    Become(Role),
}
