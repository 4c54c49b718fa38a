//! Sends and answers requests about a whole node, such as the usage of its disk. Both sides are on shard 0.

use std::rc::Rc;

use ringlog_broker_base::cores::{CoreMessage, HOME_SHARD};
use ringlog_broker_base::limits::{HAND_OVER_CHECKED_EVERY, NODE_REQUEST_WITHIN};
use ringlog_reactor::{now, oneshot, sleep, spawn, timeout};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_replication::report::{NodeRequest, ReportPacket};

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::role::stored_id;
use super::session::Session;

impl Replicas {
    /// Asks a node, which may be this one. `None`: the node does not run or answer, or the feature level is
    /// too low.
    pub async fn send_node_request(&self, node: NodeId, request: NodeRequest) -> Option<Vec<u8>> {
        if self.cluster().level < levels::SITES || !self.cluster().is_active(node) {
            return None;
        }
        if node == self.identity.me.node {
            return timeout(NODE_REQUEST_WITHIN, self.answer_here(request)).await.ok()?;
        }
        let deadline = now() + NODE_REQUEST_WITHIN;
        let session = timeout(NODE_REQUEST_WITHIN, self.wait_for_session_with(node)).await.ok()?;
        match self.requests.ask(&session, Request::Node(request), deadline, &|| false).await {
            Some(Response::Node(answer)) => Some(answer),
            _ => None,
        }
    }

    async fn wait_for_session_with(&self, node: NodeId) -> Rc<Session> {
        self.need_session(node, METADATA_PARTITION);
        loop {
            match self.session_with(node) {
                Some(session) => return session,
                None => sleep(10 * HAND_OVER_CHECKED_EVERY).await,
            }
        }
    }

    async fn answer_here(&self, request: NodeRequest) -> Option<Vec<u8>> {
        let (done, answer) = oneshot::channel();
        self.cores.send(HOME_SHARD, CoreMessage::NodeRequest { request, done }).await;
        answer.await
    }

    /// Handles the payload of an envelope, if it is a [`ReportPacket`].
    pub(super) fn received_report(self: &Rc<Self>, session: &Rc<Session>, payload: &[u8]) {
        match ReportPacket::decode(payload) {
            Ok(Some(ReportPacket::Ask(number, request))) => {
                let this = Rc::clone(self);
                let session = Rc::clone(session);
                let answer = async move {
                    if let Some(answer) = this.answer_here(request).await {
                        session.send_envelope(ReportPacket::Answered(number, answer).encode());
                    }
                };
                spawn(answer).detach();
            }
            Ok(Some(ReportPacket::Answered(number, answer))) => {
                self.requests.complete(session, number, Response::Node(answer));
            }
            Ok(Some(ReportPacket::HasReaders(id))) => self.follower_has_readers(session, stored_id(id)),
            Ok(None) | Err(_) => {}
        }
    }
}
