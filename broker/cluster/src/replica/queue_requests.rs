//! Carries requests for queues to the shard that leads their partitions, and their results back.

use std::rc::Rc;

use ringlog_broker_base::cores::CoreMessage;
use ringlog_broker_base::limits::DECIDED_WITHIN;
use ringlog_reactor::{now, oneshot, spawn};
use ringlog_replication::queue_request::{QueuePacket, QueueRequest};
use ringlog_storage::PartitionId;

use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::session::Session;

impl Replicas {
    /// Sends a request to the leader of a partition, which is another node. `None`: there is no answer, so
    /// the tasks may have been done or not.
    pub async fn send_queue_request(&self, partition: PartitionId, request: QueueRequest) -> Option<String> {
        let deadline = now() + DECIDED_WITHIN;
        let session = self.session_to_leader(partition).await?;
        session.outbox().wait_for_room().await;
        let gives_up = || session.has_ended() || self.leader_of(partition) != Some(session.peer.node);
        match self.requests.ask(&session, Request::Queue(request), deadline, &gives_up).await {
            Some(Response::Queue(results)) => Some(results),
            _ => None,
        }
    }

    /// Handles the payload of an envelope, if it is a [`QueuePacket`].
    pub(super) fn received_queue_packet(&self, session: &Rc<Session>, payload: &[u8]) {
        match QueuePacket::decode(payload) {
            Ok(Some(QueuePacket::Ask(number, request))) => {
                let cores = self.cores.clone();
                let session = Rc::clone(session);
                let answer = async move {
                    let (done, results) = oneshot::channel();
                    cores.send(cores.own(), CoreMessage::QueueRequest { request, done }).await;
                    let results = results.await.unwrap_or_default();
                    session.send_envelope(QueuePacket::Answered(number, results).encode());
                };
                spawn(answer).detach();
            }
            Ok(Some(QueuePacket::Answered(number, results))) => {
                self.requests.complete(session, number, Response::Queue(results));
            }
            Ok(None) | Err(_) => {}
        }
    }
}
