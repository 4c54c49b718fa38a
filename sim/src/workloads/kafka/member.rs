//! A member of a consumer group, with Kafka's newer protocol: the coordinator assigns the partitions
//! (KIP-848). After a failure the member leaves, and a new member replaces it: a commit that is still in
//! flight must not count then.
//!
//! When a member must give partitions back, it first finishes its work there. Until it reports that it has
//! released them, no other member may read them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_kafka::messages::consumer_group_heartbeat_request::TopicPartitions;
use ringlog_kafka::messages::{ConsumerGroupHeartbeatRequest, TopicName};
use ringlog_kafka::{Code, Uuid, reply};
use ringlog_reactor::{marks, now};

use super::client::Ended;
use super::group::GroupClient;
use crate::context::Context;
use crate::history::{Event, Nanos, Place};
use crate::random::Rng;

/// The group of these members.
pub const GROUP: &str = "readers";
/// The epoch of a member that leaves.
const LEAVES: i32 = -1;
/// The broker removes a member after 45 s without a heartbeat. Its clock may be a little faster.
const SESSION: Duration = Duration::from_secs(44);

/// Takes part in the group in every life, until all workloads must end. `machine` is the number of its
/// machine.
pub async fn run(context: Rc<Context>, mut rng: Rng, machine: usize) {
    let mut lost = Vec::new();
    let work = async |life| {
        while context.goes_on(life) {
            let number = context.next_producer(machine);
            let id = format!("member-{number}");
            let _ = take_part(&context, &mut rng, (&id, number), &mut lost, life).await;
            context.saw(Event::Reads { group: GROUP, member: number, places: Vec::new(), until: 0 });
            lost.push(id);
            context.pause(Duration::from_micros(rng.any_magnitude(1_000..500_000))).await;
        }
    };
    context.in_every_life(work).await;
}

/// Joins, after the members in `lost` have left, and works until the life or the connection ends.
async fn take_part(
    context: &Context,
    rng: &mut Rng,
    (id, number): (&str, u32),
    lost: &mut Vec<String>,
    life: u32,
) -> Result<(), Ended> {
    let client = GroupClient::connect(context, GROUP).await?;
    let mut member = Member { context, client, id, number, epoch: 0, ids: BTreeMap::new() };
    while let Some(earlier) = lost.last() {
        // The earlier member may have left already, or its session may have expired.
        member.leave(earlier).await?;
        lost.pop();
    }
    while context.goes_on(life) && !rng.once_in(30) {
        member.beat(rng).await?;
        for _ in 0..rng.within(1..5) {
            match member.client.advance(rng, (id, member.epoch)).await? {
                None => {}
                // The next heartbeat has the new epoch.
                Some(Code::StaleMemberEpoch) => member.beat(rng).await?,
                Some(_) => return Err(Ended),
            }
            context.pause(Duration::from_micros(rng.any_magnitude(100..100_000))).await;
        }
    }
    Ok(())
}

struct Member<'a> {
    context: &'a Context,
    client: GroupClient<'a>,
    id: &'a str,
    /// The member's number in the history.
    number: u32,
    epoch: i32,
    /// The ids of the topics, as Kafka has them.
    ids: BTreeMap<u64, Uuid>,
}

impl Member<'_> {
    async fn leave(&mut self, id: &str) -> Result<(), Ended> {
        let leave = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.client.id())
            .with_member_id(reply::text(id))
            .with_member_epoch(LEAVES);
        let left = self.client.connection.ask(1, &leave).await?;
        match Code::try_from_code(left.error_code) {
            None | Some(Code::UnknownMemberId | Code::GroupIdNotFound) => Ok(()),
            Some(_) => Err(Ended),
        }
    }

    /// Sends a heartbeat with the member's partitions, and takes the assignment in the reply.
    async fn beat(&mut self, rng: &mut Rng) -> Result<(), Ended> {
        let joins = self.epoch == 0;
        let mut owned: BTreeMap<u64, Vec<i32>> = BTreeMap::new();
        for place in self.client.owned.keys() {
            owned.entry(place.topic).or_default().push(place.partition as i32);
        }
        let owned = owned.into_iter().map(|(topic, partitions)| {
            TopicPartitions::default().with_topic_id(self.ids[&topic]).with_partitions(partitions)
        });
        let names = self.client.topics.values().map(|name| TopicName(reply::text(name)));
        let beat = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.client.id())
            .with_member_id(reply::text(self.id))
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(if joins { 60_000 } else { -1 })
            .with_subscribed_topic_names(joins.then(|| names.collect()))
            .with_topic_partitions(Some(owned.collect()));
        let until = (now() + SESSION).as_nanos();
        let heard = self.client.connection.ask(1, &beat).await?;
        if heard.error_code != 0 {
            return Err(Ended);
        }
        self.epoch = heard.member_epoch;
        let Some(assignment) = heard.assignment else {
            self.reads(self.client.owned.keys().copied().collect(), until);
            return Ok(());
        };
        let mut given = Vec::new();
        for topic in &assignment.topic_partitions {
            let id = topic.topic_id.as_u64_pair().1;
            self.ids.insert(id, topic.topic_id);
            given.extend(
                topic.partitions.iter().map(|partition| Place { topic: id, partition: *partition as u32 }),
            );
        }
        self.release(&given, rng).await?;
        self.reads(given.clone(), until);
        self.client.own(&given).await
    }

    /// Finishes the member's work in the partitions that it must give back.
    async fn release(&mut self, kept: &[Place], rng: &mut Rng) -> Result<(), Ended> {
        let released: Vec<Place> =
            self.client.owned.keys().filter(|place| !kept.contains(place)).copied().collect();
        for place in released {
            marks::reached("partition given back by a member of a group");
            self.context.pause(Duration::from_micros(rng.any_magnitude(100..1_000_000))).await;
            self.client.advance_in(place, rng, (self.id, self.epoch)).await?;
        }
        Ok(())
    }

    fn reads(&self, places: Vec<Place>, until: Nanos) {
        self.context.saw(Event::Reads { group: GROUP, member: self.number, places, until });
    }
}
