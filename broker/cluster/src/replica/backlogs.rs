//! Finds out what readers have left to read, here or on the node that leads their partition.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::limits::{BACKLOGS_WITHIN, MAX_BACKLOGS};
use ringlog_reactor::{boxed, oneshot, spawn, timeout};
use ringlog_replication::backlog::{Backlog, BacklogPacket, ENVELOPE, Reader};
use ringlog_storage::Partition;

use super::replicas::Replicas;
use super::role::stored_id;
use super::session::Session;
use super::turn::Turn;

/// The backlog of a reader in a partition that this node leads.
pub async fn measure(partition: &Partition, Reader { offset, known, .. }: Reader) -> Backlog {
    let (next, high_watermark) = (offset.max(partition.start_offset()), partition.high_watermark());
    if next >= high_watermark {
        return Backlog { next, end: next, high_watermark, oldest_ms: None };
    }
    let end = match known.filter(|known| known.high_watermark == high_watermark) {
        Some(known) => known.end,
        // An outage of the object store would hold up the lag of all groups.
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
            let found = match node == self.identity.me.node {
                true => Some(self.backlogs_here(asked).await),
                false => timeout(BACKLOGS_WITHIN, self.ask_backlogs(asked)).await.ok().flatten(),
            };
            places.into_iter().zip(found.unwrap_or_default()).for_each(|(place, found)| all[place] = found);
        }
        all
    }

    async fn backlogs_here(self: &Rc<Self>, readers: Vec<Reader>) -> Vec<Option<Backlog>> {
        let (mut all, mut turn) = (Vec::new(), Turn::default());
        for reader in readers.into_iter().take(MAX_BACKLOGS) {
            all.push(match self.led(stored_id(reader.partition)) {
                Some(partition) if self.knows_the_end(&partition) => Some(measure(&partition, reader).await),
                _ => None,
            });
            turn.step().await;
        }
        all
    }

    /// All readers have partitions of the same shard on another node.
    async fn ask_backlogs(&self, readers: Vec<Reader>) -> Option<Vec<Option<Backlog>>> {
        let session = self.session_to_leader(stored_id(readers.first()?.partition)).await?;
        let (done, answer) = oneshot::channel();
        let open = self.backlog_questions.begin(done);
        send(&session, &BacklogPacket::Ask(open.number, readers));
        answer.await
    }

    /// Handles the payload of an [`ENVELOPE`].
    pub(super) fn received_backlogs(self: &Rc<Self>, session: &Rc<Session>, payload: &[u8]) {
        match BacklogPacket::decode(payload) {
            Ok(Some(BacklogPacket::Ask(number, readers))) => {
                let (this, session) = (Rc::clone(self), Rc::clone(session));
                let answer =
                    async move { BacklogPacket::Answered(number, this.backlogs_here(readers).await) };
                spawn(async move { send(&session, &answer.await) }).detach();
            }
            Ok(Some(BacklogPacket::Answered(number, all))) => self.backlog_questions.answered(number, all),
            Ok(None) | Err(_) => {}
        }
    }
}

fn send(session: &Session, packet: &BacklogPacket) {
    session.send_batches(&ENVELOPE, vec![packet.encode().into()]);
}
