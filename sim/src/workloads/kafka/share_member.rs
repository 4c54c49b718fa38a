//! A member of a share group, on the queue of the [`Crew`](crate::workloads::queues::Crew).

use std::time::Duration;

use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use ringlog_kafka::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::{
    GroupId, MetadataRequest, ShareAcknowledgeRequest, ShareFetchRequest, TopicName,
};
use ringlog_kafka::{Uuid, reply};
use ringlog_reactor::marks::reached;
use ringlog_reactor::sleep;

use super::client::{Ended, KafkaConnection};
use crate::context::Context;
use crate::history::{Event, Fate, Task};
use crate::random::Rng;

/// A session on one partition.
pub struct ShareMember<'a> {
    context: &'a Context,
    broker: KafkaConnection<'a>,
    group: GroupId,
    id: String,
    topic: Uuid,
    partition: u32,
    epoch: i32,
}

impl<'a> ShareMember<'a> {
    /// Connects to the leader of a partition, and works until an error.
    ///
    /// # Errors
    /// Always, in the end.
    pub async fn work(
        context: &'a Context,
        group: &str,
        (topic, partition): (&str, u32),
        rng: &mut Rng,
    ) -> Result<(), Ended> {
        let mut broker = KafkaConnection::to_leader(context, topic, partition).await?;
        let wanted = MetadataRequestTopic::default().with_name(Some(TopicName(reply::text(topic))));
        let known = broker.ask(12, &MetadataRequest::default().with_topics(Some(vec![wanted]))).await?;
        let (topic, id) = (known.topics.first().ok_or(Ended)?.topic_id, rng.within(0..1 << 60).to_string());
        let group = GroupId(reply::text(group));
        let mut member = ShareMember { context, broker, group, id, topic, partition, epoch: 0 };
        loop {
            for (offset, deliveries) in member.take(rng.within(1..5) as i32).await? {
                sleep(Duration::from_micros(rng.any_magnitude(1..50_000))).await;
                member.settle(offset, deliveries, Fate::any(rng)).await?;
            }
        }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }

    /// Fetches records. Returns their offsets, each with its delivery count.
    async fn take(&mut self, most: i32) -> Result<Vec<(i64, u32)>, Ended> {
        let partition = FetchPartition::default().with_partition_index(self.partition as i32);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(reply::text(&self.id)))
            .with_share_session_epoch(self.next_epoch())
            .with_max_wait_ms(500)
            .with_max_records(most)
            .with_topics(vec![
                FetchTopic::default().with_topic_id(self.topic).with_partitions(vec![partition]),
            ]);
        let reply = self.broker.ask(1, &request).await?;
        let partitions = reply.responses.iter().flat_map(|topic| &topic.partitions);
        if reply.error_code != 0 || partitions.clone().any(|one| one.error_code != 0) {
            return Err(Ended);
        }
        let mut taken = Vec::new();
        for range in partitions.flat_map(|one| &one.acquired_records) {
            for offset in range.first_offset..=range.last_offset {
                let record = (self.partition, offset);
                self.context.saw(Event::Task(Task::Delivered { record, early_ms: 0 }));
                taken.push((offset, range.delivery_count as u32));
            }
        }
        Ok(taken)
    }

    async fn settle(&mut self, offset: i64, deliveries: u32, fate: Fate) -> Result<(), Ended> {
        let kind = match fate {
            Fate::Acknowledged => 1,
            Fate::Retried => 2,
            Fate::Rejected => 3,
        };
        let batch = AcknowledgementBatch::default().with_first_offset(offset).with_last_offset(offset);
        let partition = AcknowledgePartition::default()
            .with_partition_index(self.partition as i32)
            .with_acknowledgement_batches(vec![batch.with_acknowledge_types(vec![kind])]);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(reply::text(&self.id)))
            .with_share_session_epoch(self.next_epoch())
            .with_topics(vec![
                AcknowledgeTopic::default().with_topic_id(self.topic).with_partitions(vec![partition]),
            ]);
        let record = (self.partition, offset);
        self.context.saw(Event::Task(Task::Settling { record, fate }));
        let reply = self.broker.ask(1, &request).await?;
        if reply.responses.first().and_then(|topic| topic.partitions.first()).ok_or(Ended)?.error_code == 0 {
            reached("outcome of a share group confirmed");
            self.context.saw(Event::Task(Task::Settled { record, fate, deliveries }));
        }
        Ok(())
    }
}
