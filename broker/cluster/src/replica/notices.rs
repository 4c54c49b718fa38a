//! Sends and receives the health reports of nodes.

use std::rc::Rc;

use ringlog_broker_base::limits::{PROBE_BYTES, PROBED_WITHIN};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::now;
use ringlog_replication::notice::Notice;
use ringlog_replication::quorum::voter::NodeId;

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::role::{Role, stored_id};
use super::session::Session;

impl Replicas {
    /// The notices that go to a node with each heartbeat. All nodes have sessions with the voters, so only
    /// those without a vote need the leader of the quorum to learn about each other.
    pub(super) fn symptoms_for(&self, to: NodeId) -> Vec<Notice> {
        let (me, Some(log)) = (self.identity.me.node, self.metadata_log()) else { return Vec::new() };
        let leads = log.leader().is_some_and(|(_, leader)| leader.node == me);
        let is_for_it = |node: &NodeId| {
            *node == me || leads && !log.voters().iter().any(|voter| [*node, to].contains(voter))
        };
        let all =
            self.health.all().into_iter().filter(|(node, _)| is_for_it(node) && !mutant("notices-unknown"));
        all.map(|(node, symptoms)| Notice::Symptoms { node, symptoms }).collect()
    }

    /// Handles the payload of an envelope, if it is a notice.
    pub(super) fn received_notice(&self, session: &Rc<Session>, payload: &[u8]) {
        match Notice::decode(payload) {
            // Another process may have been started with the number of a running node.
            Ok(Some(Notice::Symptoms { node, symptoms })) if !self.is_taken(session.peer) => {
                self.health.hear(node, symptoms);
            }
            Ok(Some(Notice::InSyncSince { partition, attachment, epoch })) => {
                if let Some(replica) = self.roles.replica(stored_id(partition))
                    && let Role::Follows(follows) = &mut *replica.role.borrow_mut()
                {
                    follows.leader_in_sync_since = Some((attachment.number, epoch));
                }
            }
            Ok(Some(Notice::Probe { number, .. })) => session.notify(&Notice::Probed(number)),
            Ok(Some(Notice::Probed(number))) => self.requests.complete(session, number, Response::Probe),
            Ok(Some(Notice::AskChecksum { number, offset })) => self.send_checksum(session, number, offset),
            Ok(Some(Notice::Checksum { number, crc })) => {
                self.requests.complete(session, number, Response::Checksum(crc));
            }
            Ok(Some(Notice::Symptoms { .. }) | None) | Err(_) => {}
        }
    }

    /// Whether a large packet reaches a node in time, in the session that carries its batches. If the packet
    /// is lost, that session is blocked until it is opened again.
    pub async fn reaches(&self, node: NodeId) -> bool {
        let is_for_batches = |session: &&Rc<Session>| {
            session.peer.node == node && !session.cursors.borrow().contains_key(&METADATA_PARTITION)
        };
        let Some(session) = self.sessions.inbound().iter().rfind(is_for_batches).cloned() else {
            return false;
        };
        self.probe(&session, PROBE_BYTES).await
    }

    /// Whether a probe of `bytes` bytes is answered in time. The other node has then handled all earlier
    /// packets of the session.
    pub(super) async fn probe(&self, session: &Rc<Session>, bytes: usize) -> bool {
        let deadline = now() + PROBED_WITHIN;
        self.requests.ask(session, Request::Probe { bytes }, deadline, &|| false).await.is_some()
    }
}
