//! Asks other nodes about transactions, and answers them.
//!
//! A request goes to the shard that owns a partition, on the node that leads it. That shard handles it like a
//! message from a core of its own node.

use std::rc::Rc;

use ringlog_broker_base::cores::CoreMessage;
use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_reactor::{now, oneshot, sleep, spawn};
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::packet::{Packet, TransactionRequest};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::PartitionId;

use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::role::cluster_id;
use super::session::Session;

/// Kafka's error code: another node leads the partition.
pub const NOT_LEADER: i16 = 6;
/// Kafka's error code: another coordinator has replaced the one that asks.
pub const FENCED_COORDINATOR: i16 = 52;

impl Replicas {
    /// The node that leads a partition.
    pub fn leader_of(&self, id: PartitionId) -> Option<NodeId> {
        self.cluster.borrow().partitions.get(&cluster_id(id)).and_then(|partition| partition.leader)
    }

    /// Waits for a session with the leader of a partition, which is another node.
    pub(super) async fn session_to_leader(&self, partition: PartitionId) -> Option<Rc<Session>> {
        let until = now() + DECIDED_WITHIN;
        loop {
            // This node may be elected while it waits.
            let leader = self.leader_of(partition).filter(|leader| *leader != self.identity.me.node)?;
            self.need_session(leader, partition);
            match self.session_to(leader, partition) {
                None if now() <= until => sleep(PEER_RETRY_AFTER).await,
                session => return session,
            }
        }
    }

    /// Asks the leader of a partition, which is another node.
    ///
    /// # Errors
    /// The number of the leader's error, or [`NOT_LEADER`] if there is no answer.
    pub async fn send_transaction_request(
        &self,
        partition: PartitionId,
        request: TransactionRequest,
    ) -> Result<(), i16> {
        let deadline = now() + DECIDED_WITHIN;
        let session = self.session_to_leader(partition).await.ok_or(NOT_LEADER)?;
        let gives_up = || session.has_ended();
        match self.requests.ask(&session, Request::Transaction(request), deadline, &gives_up).await {
            Some(Response::Transaction(0)) => Ok(()),
            Some(Response::Transaction(error)) => Err(error),
            _ => Err(NOT_LEADER),
        }
    }

    /// Passes the request of another node to this shard's core, and sends the answer.
    pub(super) fn answer_transaction_request(
        &self,
        session: &Rc<Session>,
        number: u64,
        request: TransactionRequest,
    ) {
        let cores = self.cores.clone();
        let session = Rc::clone(session);
        let refusal = refusal_of(&request, &self.cluster.borrow());
        spawn(async move {
            let error = match refusal {
                Some(error) => error,
                None => {
                    let (done, answer) = oneshot::channel();
                    cores.send(cores.own(), CoreMessage::TransactionRequest { request, done }).await;
                    answer.await.unwrap_or(NOT_LEADER)
                }
            };
            session.send(&Packet::Answered { number, error });
        })
        .detach();
    }
}

/// A coordinator that another one has replaced must not end a transaction: its producer may have begun the
/// next one.
fn refusal_of(request: &TransactionRequest, cluster: &Cluster) -> Option<i16> {
    let TransactionRequest::End { coordinator, coordinator_epoch, .. } = request else { return None };
    let log = cluster.partitions.get(coordinator)?;
    (log.leader_epoch > *coordinator_epoch).then_some(FENCED_COORDINATOR)
}

#[cfg(test)]
mod tests {
    use ringlog_replication::cluster::state::{Partition, PartitionId};

    use super::*;

    #[test]
    fn a_replaced_coordinator_ends_no_transaction() {
        let (partition, coordinator) =
            (PartitionId { topic: 1, index: 0 }, PartitionId { topic: 2, index: 7 });
        let mut cluster = Cluster::default();
        cluster.partitions.insert(coordinator, Partition { leader_epoch: 5, ..Partition::default() });
        let refusal = |coordinator_epoch| {
            let (producer, epoch, is_commit) = (7, 1, true);
            let end = TransactionRequest::End {
                partition,
                producer,
                epoch,
                coordinator,
                coordinator_epoch,
                is_commit,
            };
            refusal_of(&end, &cluster)
        };
        assert_eq!(refusal(4), Some(FENCED_COORDINATOR));
        // This node may not know a new coordinator yet.
        assert_eq!((refusal(5), refusal(6)), (None, None));
    }
}
