//! Finds out what readers have left to read, here or on the node that leads their partition.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::limits::{BACKLOGS_WITHIN, MAX_BACKLOGS};
use ringlog_reactor::{boxed, now, spawn, timeout};
use ringlog_replication::backlog::{Backlog, BacklogPacket, Reader};
use ringlog_storage::Partition;

use super::replicas::Replicas;
use super::requests::{Request, Response};
use super::role::stored_id;
use super::session::Session;
use super::turn::Turn;

/// The backlog of a reader in a partition that this node leads.
pub async fn measure(partition: &Partition, Reader { offset, known, .. }: Reader) -> Backlog {
    let next = offset.max(partition.start_offset());
    let high_watermark = partition.high_watermark();
    if next >= high_watermark {
        return Backlog { next, end: next, high_watermark, oldest_ms: None };
    }
    let end = match known.filter(|known| known.high_watermark == high_watermark) {
        Some(known) => known.end,
        // Reads only local records: an outage of the object store would delay the lag of all groups.
        None => partition.local_records_end().await,
    };
    let oldest_ms = match known.filter(|known| known.next == next).and_then(|known| known.oldest_ms) {
        None if next < end => partition.time_at(next).await,
        known => known,
    };
    Backlog { next, end: end.max(next), high_watermark, oldest_ms }
}

impl Replicas {
    /// The backlogs of these readers, in their order. `None` where the leader does not answer.
    #[boxed]
    pub async fn backlogs(self: &Rc<Self>, readers: &[Reader]) -> Vec<Option<Backlog>> {
        let mut by_leader: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (place, reader) in readers.iter().enumerate() {
            let id = stored_id(reader.partition);
            let leader = self.leader_of(id).and_then(|node| Some((node, self.shard_of(node, id)?)));
            leader.into_iter().for_each(|leader| by_leader.entry(leader).or_default().push(place));
        }
        let mut all = vec![None; readers.len()];
        for ((node, _), places) in by_leader {
            let asked: Vec<Reader> = places.iter().map(|place| readers[*place]).collect();
            let found = if node == self.identity.me.node {
                Some(self.backlogs_here(asked).await)
            } else {
                self.ask_backlogs(asked).await
            };
            places.into_iter().zip(found.unwrap_or_default()).for_each(|(place, found)| all[place] = found);
        }
        all
    }

    async fn backlogs_here(self: &Rc<Self>, readers: Vec<Reader>) -> Vec<Option<Backlog>> {
        let mut all = Vec::new();
        let mut turn = Turn::default();
        for reader in readers.into_iter().take(MAX_BACKLOGS) {
            all.push(match self.led(stored_id(reader.partition)) {
                Some(partition) if self.knows_the_end(&partition) => Some(measure(&partition, reader).await),
                _ => None,
            });
            turn.step().await;
        }
        all
    }

    /// Asks another node for backlogs. One shard there must lead the partitions of all readers.
    async fn ask_backlogs(&self, readers: Vec<Reader>) -> Option<Vec<Option<Backlog>>> {
        let deadline = now() + BACKLOGS_WITHIN;
        let partition = stored_id(readers.first()?.partition);
        let session = timeout(BACKLOGS_WITHIN, self.session_to_leader(partition)).await.ok()??;
        match self.requests.ask(&session, Request::Backlogs(readers), deadline, &|| false).await {
            Some(Response::Backlogs(all)) => Some(all),
            _ => None,
        }
    }

    /// Handles the payload of an envelope, if it is a [`BacklogPacket`].
    pub(super) fn received_backlogs(self: &Rc<Self>, session: &Rc<Session>, payload: &[u8]) {
        match BacklogPacket::decode(payload) {
            Ok(Some(BacklogPacket::Ask(number, readers))) => {
                let this = Rc::clone(self);
                let session = Rc::clone(session);
                let answer = async move {
                    let all = this.backlogs_here(readers).await;
                    session.send_envelope(BacklogPacket::Answered(number, all).encode());
                };
                spawn(answer).detach();
            }
            Ok(Some(BacklogPacket::Answered(number, all))) => {
                self.requests.complete(session, number, Response::Backlogs(all));
            }
            Ok(None) | Err(_) => {}
        }
    }
}
