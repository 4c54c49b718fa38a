//! What members of a consumer group do with Kafka's protocol, whichever way they get their partitions: they
//! find the coordinator, look up offsets, and commit higher offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_kafka::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlog_kafka::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use ringlog_kafka::messages::{
    GroupId, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use ringlog_kafka::{Code, reply};
use ringlog_reactor::{marks, now, sleep};

use super::client::{CoordinatorOf, Ended, KafkaConnection};
use crate::context::Context;
use crate::history::{Event, Place};
use crate::random::Rng;

/// The version of the requests about offsets.
pub const VERSION: i16 = 9;

/// A connection to the coordinator, and the partitions of a member.
pub struct GroupClient<'a> {
    context: &'a Context,
    /// The connection.
    pub connection: KafkaConnection<'a>,
    group: &'static str,
    /// The names of the topics, by their ids.
    pub topics: BTreeMap<u64, String>,
    /// The next offset of each partition that the member has.
    pub owned: BTreeMap<Place, i64>,
}

impl<'a> GroupClient<'a> {
    /// Connects to the coordinator of a group, for all topics that there are now.
    ///
    /// # Errors
    /// If there are no topics, or no broker knows the coordinator.
    pub async fn connect(context: &'a Context, group: &'static str) -> Result<GroupClient<'a>, Ended> {
        let topics: BTreeMap<u64, String> =
            context.topics().iter().map(|topic| (topic.made.id, topic.made.name.clone())).collect();
        if topics.is_empty() {
            return Err(Ended);
        }
        let connection = KafkaConnection::to_coordinator(context, CoordinatorOf::Group(group)).await?;
        Ok(GroupClient { context, connection, group, topics, owned: BTreeMap::new() })
    }

    /// The group.
    pub fn id(&self) -> GroupId {
        GroupId(reply::text(self.group))
    }

    /// Takes these partitions from now on, and fetches the group's offsets for the new ones.
    ///
    /// # Errors
    /// If the offsets cannot be fetched.
    pub async fn own(&mut self, given: &[Place]) -> Result<(), Ended> {
        self.owned.retain(|place, _| given.contains(place));
        for place in given {
            if !self.owned.contains_key(place) {
                marks::reached("partition given to a member of a group");
                let offset = self.committed(*place).await?;
                self.owned.insert(*place, offset);
            }
        }
        Ok(())
    }

    async fn committed(&mut self, place: Place) -> Result<i64, Ended> {
        let begun = now().as_nanos();
        let ask = offset_request(self.group, &self.topics[&place.topic], place.partition);
        let (error, offset) = offset_in(&self.connection.ask(VERSION, &ask).await?).ok_or(Ended)?;
        if error != 0 {
            return Err(Ended);
        }
        self.saw(place, offset, begun);
        Ok(offset)
    }

    /// Commits a higher offset in one of the member's partitions. Returns the broker's refusal, if there is
    /// one.
    ///
    /// # Errors
    /// If there is no answer.
    pub async fn advance(&mut self, rng: &mut Rng, member: (&str, i32)) -> Result<Option<Code>, Ended> {
        let owned: Vec<Place> = self.owned.keys().copied().collect();
        match owned.is_empty() {
            true => Ok(None),
            false => self.advance_in(*rng.pick(&owned), rng, member).await,
        }
    }

    /// Commits a higher offset in this partition, as this member.
    ///
    /// # Errors
    /// If there is no answer.
    pub async fn advance_in(
        &mut self,
        place: Place,
        rng: &mut Rng,
        member: (&str, i32),
    ) -> Result<Option<Code>, Ended> {
        let (offset, begun) = (self.owned[&place] + rng.within(0..9) as i64, now().as_nanos());
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(place.partition as i32)
            .with_committed_offset(offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(self.name(place)).with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default()
            .with_group_id(self.id())
            .with_member_id(reply::text(member.0))
            .with_generation_id_or_member_epoch(member.1)
            .with_topics(vec![topic]);
        let done = self.connection.ask(VERSION, &commit).await?;
        let error = done.topics.first().and_then(|topic| topic.partitions.first()).ok_or(Ended)?.error_code;
        let refused = Code::try_from_code(error);
        if refused.is_none() {
            marks::reached("offset committed");
            self.owned.insert(place, offset);
            self.saw(place, offset, begun);
        }
        Ok(refused)
    }

    fn saw(&self, place: Place, offset: i64, begun: u64) {
        self.context.saw(Event::GroupAt { group: self.group, place, offset, begun });
    }

    fn name(&self, place: Place) -> TopicName {
        TopicName(reply::text(&self.topics[&place.topic]))
    }
}

/// Waits until these groups are empty, because all members of the run have ended. Call it only after the
/// faults have ended.
pub async fn wait_until_empty(context: &Context, groups: [&str; 2]) {
    for group in groups {
        let waiting = async {
            while has_members(context, group).await.unwrap_or(true) {
                sleep(Duration::from_secs(5)).await;
            }
        };
        context.in_time("the end of all members of a group", waiting).await;
    }
}

async fn has_members(context: &Context, group: &str) -> Result<bool, Ended> {
    let mut coordinator = KafkaConnection::to_coordinator(context, CoordinatorOf::Group(group)).await?;
    let listed = coordinator.ask(4, &ListGroupsRequest::default()).await?;
    let found = listed.groups.iter().find(|listed| *listed.group_id.0 == *group);
    Ok(listed.error_code != 0 || found.is_some_and(|found| &*found.group_state != "Empty"))
}

/// Asks for a group's offset in a partition. The answer does not depend on open transactions.
pub fn offset_request(group: &str, topic: &str, partition: u32) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopics::default()
        .with_name(TopicName(reply::text(topic)))
        .with_partition_indexes(vec![partition as i32]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(reply::text(group)))
        .with_topics(Some(vec![topic]));
    OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true)
}

/// The error and the offset in the answer to an [`offset_request`].
pub fn offset_in(found: &OffsetFetchResponse) -> Option<(i16, i64)> {
    let group = found.groups.first()?;
    let partition = group.topics.first().and_then(|topic| topic.partitions.first());
    let answer = partition.map(|partition| (partition.error_code, partition.committed_offset.max(0)));
    if group.error_code == 0 { answer } else { Some((group.error_code, 0)) }
}
