//! Gives followers the remote part of their leader's log.
//!
//! Invariant: a follower has the remote part before it learns a start on the disk that depends on it, and
//! has stored it before it resets its log there. Otherwise it could lead later, and take the records in the
//! object store for deleted. Tested by `a_new_replica_copies_only_the_local_tail_and_can_lead`.

use std::rc::Rc;

use ringlog_reactor::spawn;
use ringlog_replication::remote::RemotePacket;
use ringlog_storage::Partition;
use ringlog_storage::format::remote;

use super::replicas::Replicas;
use super::role::{Role, packet_id, stored_id};
use super::session::Session;

/// Sends the remote part of a log, if it has one. `is_first`: the follower may not know the producers yet.
#[cold]
pub(super) fn send(session: &Session, log: &Partition, is_first: bool) {
    let Some(known) = log.remote_part() else { return };
    let mut part = Vec::new();
    remote::encode_into(&mut part, &known);
    let has_producers = is_first || log.config().is_restoring;
    let producers =
        if has_producers { log.encode_producers(log.local_start(), |_| true) } else { Vec::new() };
    let packet =
        RemotePacket { partition: packet_id(log.id()), leader_epoch: log.leader_epoch(), part, producers };
    session.send_envelope(packet.encode());
}

impl Replicas {
    /// The start or the remote part of a log that this node leads has changed.
    pub fn announce(&self, log: &Partition) {
        if let Some(replica) = self.roles.replica(log.id())
            && let Role::Leads(leads) = &*replica.role.borrow()
        {
            leads.sessions.iter().for_each(|session| session.enqueue(log.id()));
        }
    }

    /// Handles the payload of an envelope, if it is a remote part.
    pub(super) fn received_remote_part(&self, session: &Rc<Session>, payload: &[u8]) {
        let Ok(Some(packet)) = RemotePacket::decode(payload) else { return };
        let Some(replica) = self.roles.replica(stored_id(packet.partition)) else { return };
        let is_from_leader = matches!(&*replica.role.borrow(), Role::Follows(follows)
            if (follows.leader, follows.follower.leader_epoch()) == (session.peer.node, packet.leader_epoch));
        if is_from_leader && let Ok(part) = remote::take(&mut &packet.part[..]) {
            replica.partition.follow_remote_part(part);
            replica.partition.learn_producers(&packet.producers);
            if self.store.has_urgent_remote_parts() {
                // After an error, the next batch causes another attempt.
                let store = self.store.clone();
                spawn(async move { drop(store.store_remote_parts().await) }).detach();
            }
        }
    }
}
