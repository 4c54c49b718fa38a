//! Opens consumers without a group.
//!
//! Invariant: when a consumer is returned, none of its partitions still starts at "the end". That would be
//! looked up later, and the records until then would be skipped. Tested by
//! `a_consumer_gets_every_record_that_is_acknowledged_after_its_build`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_protocol::messages::{Position, TopicMetadata};

use super::pool::Pool;
use super::subscription::Source;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::{Inbox, QueueId, Queues};
use crate::consumer::plan::ConsumerPlan;
use crate::error::OpenError;
use crate::limits::{NEXT_LEADER_WITHIN, UNKNOWN_END_COVERS};
use crate::platform::cold::ColdCollect;
use crate::platform::marks::reached;
use crate::platform::wall_clock_ms;

/// What the driver keeps of a consumer, or of a member of a group.
pub(super) struct ConsumerEntry {
    pub inbox: Arc<Inbox>,
    /// For a consumer of all partitions of a topic: the first one that does not exist yet.
    pub next: Option<Source>,
}

impl ConsumerEntry {
    /// Reads added partitions from their beginning: the consumer existed before their first record.
    pub fn read_more(&mut self, pool: &Arc<Pool>, topic: &TopicMetadata) {
        let Some(next) = self.next.as_mut().filter(|next| next.topic_id == topic.id) else { return };
        while (next.name.partition as usize) < topic.partitions.len()
            && !self.inbox.with(|queues| queues.has_ended())
        {
            next.clone().read(pool, Some(Position::Begin));
            next.name.partition += 1;
        }
    }
}

impl Drop for ConsumerEntry {
    fn drop(&mut self) {
        self.inbox.with(Queues::abandon);
    }
}

/// A consumer whose topic and partitions exist.
pub(super) struct Checked {
    /// The source of the topic's first partition that does not exist yet.
    source: Source,
    starts: Vec<(u32, Position)>,
    reads_all: bool,
}

impl Checked {
    /// Looks up the topic.
    pub async fn of(pool: &Arc<Pool>, topic: Arc<str>, plan: ConsumerPlan) -> Result<Checked, OpenError> {
        let known = pool.fresh_topic(&topic).await?;
        if plan.topic_id.is_some_and(|wanted| wanted != known.id) {
            return Err(OpenError::TopicRecreated { topic });
        }
        let (there, reads_all) = (known.partitions.len() as u32, plan.partitions.is_none());
        let wanted = plan.partitions.unwrap_or_else(|| (0..there).collect());
        let offsets: BTreeMap<u32, i64> = plan.offsets.into_iter().collect_cold();
        if let Some(&partition) = wanted.iter().chain(offsets.keys()).find(|partition| **partition >= there) {
            return Err(OpenError::UnknownPartition { topic, partition, partitions: there });
        }
        let start =
            |partition| (partition, offsets.get(&partition).map_or(plan.from, |at| Position::Offset(*at)));
        let (inbox, name) = (Inbox::new(plan.reading), TopicPartition::new(topic, there));
        let source = Source { inbox, name, topic_id: known.id, reset: plan.reset };
        Ok(Checked { source, starts: wanted.into_iter().map(start).collect(), reads_all })
    }

    pub fn entry(&self) -> ConsumerEntry {
        let next = self.reads_all.then(|| self.source.clone());
        ConsumerEntry { inbox: Arc::clone(&self.source.inbox), next }
    }

    /// Subscribes to the partitions, and waits until their starts are fixed. Returns the id of the topic.
    pub async fn start(self, pool: &Arc<Pool>) -> u64 {
        let Source { inbox, name: TopicPartition { topic, .. }, topic_id, .. } = &self.source;
        let read = |(partition, from)| {
            let name = TopicPartition::new(Arc::clone(topic), partition);
            (partition, Source { name, ..self.source.clone() }.read(pool, Some(from)))
        };
        let queues: Vec<(u32, QueueId)> = self.starts.iter().copied().map(read).collect();
        let earlier = Position::Time(wall_clock_ms() - UNKNOWN_END_COVERS.as_millis() as i64);
        let awaits_end = |id| inbox.with(|queues| queues.awaits_end(id));
        let located = async {
            for (_, id) in &queues {
                while let changed = inbox.changed.notified()
                    && awaits_end(*id)
                {
                    changed.await;
                }
            }
        };
        let _ = pool.runtime.timeout(NEXT_LEADER_WITHIN, located).await;
        for (partition, id) in queues.iter().filter(|(_, id)| awaits_end(*id)) {
            reached("end of a partition not known");
            tracing::warn!(%topic, partition, "no broker names the end of the partition, so the consumer starts at the records of the last {UNKNOWN_END_COVERS:?}");
            inbox.with(|queues| queues.seek(*id, earlier));
        }
        *topic_id
    }
}
