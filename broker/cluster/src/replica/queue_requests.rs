//! Carries requests for queues to the shard that leads their partitions, and their results back.

use std::rc::Rc;

use ringlog_broker_base::cores::CoreMessage;
use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_reactor::{now, oneshot, spawn, timeout};
use ringlog_replication::backlog::ENVELOPE;
use ringlog_replication::queue_request::{QueuePacket, QueueRequest};
use ringlog_storage::PartitionId;

use super::replicas::Replicas;
use super::session::Session;

impl Replicas {
    /// Sends a request to the leader of a partition, which is another node. `None`: there is no answer, so
    /// it may have been done or not.
    pub async fn send_queue_request(&self, partition: PartitionId, request: QueueRequest) -> Option<String> {
        let until = now() + DECIDED_WITHIN;
        let session = self.session_to_leader(partition).await?;
        session.outbox().wait_for_room().await;
        let (done, mut answer) = oneshot::channel();
        let open = self.queue_requests.begin(done);
        send(&session, &QueuePacket::Ask(open.number, request));
        while now() < until && !session.has_ended() && self.leader_of(partition) == Some(session.peer.node) {
            if let Ok(answer) = timeout(PEER_RETRY_AFTER, &mut answer).await {
                return answer;
            }
        }
        None
    }

    /// Handles the payload of an envelope, if it is about a request.
    pub(super) fn received_queue_packet(&self, session: &Rc<Session>, payload: &[u8]) {
        match QueuePacket::decode(payload) {
            Ok(Some(QueuePacket::Ask(number, request))) => {
                let (cores, session) = (self.cores.clone(), Rc::clone(session));
                let answer = async move {
                    let (done, results) = oneshot::channel();
                    cores.send(cores.own(), CoreMessage::QueueRequest { request, done }).await;
                    send(&session, &QueuePacket::Answered(number, results.await.unwrap_or_default()));
                };
                spawn(answer).detach();
            }
            Ok(Some(QueuePacket::Answered(number, results))) => self.queue_requests.answered(number, results),
            Ok(None) | Err(_) => {}
        }
    }
}

fn send(session: &Session, packet: &QueuePacket) {
    session.send_batches(&ENVELOPE, vec![packet.encode().into()]);
}
