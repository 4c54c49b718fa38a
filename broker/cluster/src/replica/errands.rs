//! Carries errands for queues to the shard that leads their partitions, and their results back.

use std::rc::Rc;

use ringlog_broker_base::cores::CoreMessage;
use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_reactor::{now, oneshot, spawn, timeout};
use ringlog_replication::backlog::ENVELOPE;
use ringlog_replication::errand::{Errand, ErrandPacket};
use ringlog_storage::PartitionId;

use super::replicas::Replicas;
use super::session::Session;

impl Replicas {
    /// Sends an errand to the leader of a partition, which is another node. `None`: there is no answer, so
    /// it may have been done or not.
    pub async fn send_errand(&self, partition: PartitionId, errand: Errand) -> Option<String> {
        let until = now() + DECIDED_WITHIN;
        let session = self.session_to_leader(partition).await?;
        session.outbox().wait_for_room().await;
        let (done, mut answer) = oneshot::channel();
        let open = self.errands.begin(done);
        send(&session, &ErrandPacket::Ask(open.number, errand));
        while now() < until && !session.has_ended() && self.leader_of(partition) == Some(session.peer.node) {
            if let Ok(answer) = timeout(PEER_RETRY_AFTER, &mut answer).await {
                return answer;
            }
        }
        None
    }

    /// Handles the payload of an envelope, if it is about an errand.
    pub(super) fn received_errand(&self, session: &Rc<Session>, payload: &[u8]) {
        match ErrandPacket::decode(payload) {
            Ok(Some(ErrandPacket::Ask(number, errand))) => {
                let (cores, session) = (self.cores.clone(), Rc::clone(session));
                let answer = async move {
                    let (done, results) = oneshot::channel();
                    cores.send(cores.own(), CoreMessage::Errand { errand, done }).await;
                    send(&session, &ErrandPacket::Answered(number, results.await.unwrap_or_default()));
                };
                spawn(answer).detach();
            }
            Ok(Some(ErrandPacket::Answered(number, results))) => self.errands.answered(number, results),
            Ok(None) | Err(_) => {}
        }
    }
}

fn send(session: &Session, packet: &ErrandPacket) {
    session.send_batches(&ENVELOPE, vec![packet.encode().into()]);
}
