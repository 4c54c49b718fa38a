//! Consumer groups whose partitions the broker assigns.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_kafka::messages::consumer_group_heartbeat_request::TopicPartitions;
use ringlog_kafka::messages::leave_group_request::MemberIdentity;
use ringlog_kafka::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ringlog_reactor::random_u64;

use super::admin::grow;
use super::groups::{self, commit_of, offset_query};
use super::*;

/// Which member reads each partition now, as far as the members know.
pub(super) type Readers = Rc<RefCell<BTreeMap<i32, String>>>;

pub(super) struct Member {
    pub client: KafkaClient,
    id: String,
    instance: Option<&'static str>,
    epoch: i32,
    topic: Option<ringlog_kafka::Uuid>,
    pub owned: BTreeSet<i32>,
    has_new: bool,
    readers: Readers,
}

impl Member {
    pub async fn new(id: &str, instance: Option<&'static str>, readers: &Readers) -> Member {
        let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("readers")]);
        let mut client = KafkaClient::connect().await;
        while client.ask(4, &find).await.coordinators[0].error_code != 0 {
            sleep(Duration::from_millis(50)).await;
        }
        Member {
            client,
            id: id.to_owned(),
            instance,
            epoch: 0,
            topic: None,
            owned: BTreeSet::new(),
            has_new: false,
            readers: Rc::clone(readers),
        }
    }

    pub fn release(&mut self, kept: &BTreeSet<i32>) {
        self.readers.borrow_mut().retain(|partition, reader| *reader != self.id || kept.contains(partition));
        self.owned.retain(|partition| kept.contains(partition));
    }

    /// Sends a heartbeat, and reads the partitions in the reply.
    pub async fn beat(&mut self, epoch: i32) -> Result<(), i16> {
        let joins = epoch == 0;
        let partitions = self.topic.map(|topic| {
            TopicPartitions::default()
                .with_topic_id(topic)
                .with_partitions(self.owned.iter().copied().collect())
        });
        let owned = (joins || std::mem::take(&mut self.has_new)).then(|| partitions.into_iter().collect());
        let beat = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text("readers")))
            .with_member_id(text(&self.id))
            .with_member_epoch(epoch)
            // Like librdkafka, the member sends its instance id only when it joins or leaves.
            .with_instance_id(self.instance.filter(|_| epoch <= 0).map(text))
            .with_rebalance_timeout_ms(if joins { 60_000 } else { -1 })
            .with_subscribed_topic_names(joins.then(Vec::new))
            .with_subscribed_topic_regex(joins.then(|| text("ord.*")))
            .with_topic_partitions(owned);
        let heard = self.client.ask(1, &beat).await;
        if heard.error_code != 0 {
            return Err(heard.error_code);
        }
        self.epoch = heard.member_epoch;
        if let Some(assignment) = heard.assignment {
            let topic = assignment.topic_partitions.first();
            self.topic = topic.map(|topic| topic.topic_id).or(self.topic);
            let given: BTreeSet<i32> = topic.iter().flat_map(|topic| topic.partitions.clone()).collect();
            self.release(&given);
            for partition in &given {
                let before = self.readers.borrow_mut().insert(*partition, self.id.clone());
                assert!(
                    before.is_none_or(|before| before == self.id),
                    "partition {partition} has two readers"
                );
            }
            (self.owned, self.has_new) = (given, true);
        }
        Ok(())
    }

    /// Sends heartbeats, and joins again if it must.
    pub async fn attend(&mut self) {
        match self.beat(self.epoch).await {
            Ok(()) => {}
            Err(code) if code == Code::UnknownMemberId.code() || code == Code::FencedMemberEpoch.code() => {
                self.release(&BTreeSet::new());
                self.epoch = 0;
            }
            Err(code) => assert_eq!(code, Code::NotCoordinator.code()),
        }
    }

    async fn commit(&mut self, epoch: i32) -> i16 {
        let commit = commit_of(GroupId(text("readers")), 5);
        let commit = commit.with_member_id(text(&self.id)).with_generation_id_or_member_epoch(epoch);
        self.client.ask(9, &commit).await.topics[0].partitions[0].error_code
    }

    async fn committed(&mut self, epoch: i32) -> Result<i64, i16> {
        let group = offset_query(GroupId(text("readers")));
        let group = group.with_member_id(Some(text(&self.id))).with_member_epoch(epoch);
        let found = self.client.ask(9, &OffsetFetchRequest::default().with_groups(vec![group])).await;
        match found.groups[0].error_code {
            0 => Ok(found.groups[0].topics[0].partitions[0].committed_offset),
            code => Err(code),
        }
    }
}

async fn settle(members: &mut [Member]) -> Vec<usize> {
    for _ in 0..12 {
        for member in &mut *members {
            member.attend().await;
        }
    }
    members.iter().map(|member| member.owned.len()).collect()
}

#[test]
fn partitions_move_one_by_one_and_never_have_two_readers() {
    run(6, come_and_go);
}

async fn come_and_go(_node: SimNode, mut client: KafkaClient) {
    let readers = Readers::default();
    let mut members = vec![Member::new("a", None, &readers).await];
    assert_eq!(members[0].commit(-1).await, 0, "it needs no group for that");
    assert_eq!(settle(&mut members).await, [3]);
    members.push(Member::new("b", None, &readers).await);
    assert_eq!(settle(&mut members).await, [2, 1]);
    assert_eq!(grow(&mut client, "orders", 9).await, 0);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(settle(&mut members).await, [5, 4]);
    let epoch = members[1].epoch;
    assert_eq!(members[1].commit(epoch).await, 0);
    assert_eq!(members[1].commit(epoch - 1).await, Code::StaleMemberEpoch.code());
    assert_eq!(members[1].commit(-1).await, Code::StaleMemberEpoch.code());
    members.push(Member::new("c", None, &readers).await);
    assert_eq!(settle(&mut members).await, [3, 3, 3]);
    members[0].beat(-1).await.unwrap();
    members.remove(0).release(&BTreeSet::new());
    assert_eq!(settle(&mut members).await, [5, 4]);
    // A member that is silent loses its partitions after 45 seconds.
    members.remove(0).release(&BTreeSet::new());
    for _ in 0..50 {
        sleep(Duration::from_secs(1)).await;
        members[0].attend().await;
    }
    assert_eq!(settle(&mut members).await, [9]);
}

/// A member that has lost its partitions would read from where it was, although others have read further.
#[test]
fn only_present_members_read_the_offsets() {
    run(2, async |_node, _client| {
        let mut members = vec![Member::new("a", None, &Readers::default()).await];
        settle(&mut members).await;
        let (mut member, mut stranger) =
            (members.remove(0), Member::new("b", None, &Readers::default()).await);
        let epoch = member.epoch;
        assert_eq!((member.commit(epoch).await, member.committed(epoch).await), (0, Ok(5)));
        assert_eq!(member.committed(epoch - 1).await, Err(Code::StaleMemberEpoch.code()));
        assert_eq!(stranger.committed(epoch).await, Err(Code::UnknownMemberId.code()));
    });
}

#[test]
fn offsets_can_be_deleted_when_no_member_reads_the_topic() {
    run(2, async |_node, mut client| {
        let mut member = Member::new("a", None, &Readers::default()).await;
        member.commit(-1).await;
        let partitions = [0, 9].map(|one| OffsetDeleteRequestPartition::default().with_partition_index(one));
        let topic = OffsetDeleteRequestTopic::default().with_name(name());
        let request = OffsetDeleteRequest::default()
            .with_group_id(GroupId(text("readers")))
            .with_topics(vec![topic.with_partitions(partitions.to_vec())]);
        let mut delete = async || {
            let deleted = client.ask(0, &request).await;
            deleted.topics[0].partitions.iter().map(|one| one.error_code).collect::<Vec<_>>()
        };
        member.beat(0).await.unwrap();
        let missing = Code::UnknownTopicOrPartition.code();
        assert_eq!(delete().await, [Code::GroupSubscribedToTopic.code(), missing]);
        assert_eq!(member.committed(member.epoch).await, Ok(5));
        member.beat(-1).await.unwrap();
        assert_eq!(delete().await, [0, missing]);
        member.beat(0).await.unwrap();
        assert_eq!(member.committed(member.epoch).await, Ok(-1));
    });
}

/// Two static members (with instance ids) that have their partitions.
async fn two_named_members(readers: &Readers) -> Vec<Member> {
    let first = Member::new("a", Some("first"), readers).await;
    let mut members = vec![first, Member::new("b", Some("second"), readers).await];
    settle(&mut members).await;
    members
}

#[test]
fn a_member_with_a_name_of_its_own_gets_its_partitions_back() {
    run(2, async |_node, _client| {
        let readers = Readers::default();
        let mut members = two_named_members(&readers).await;
        let (before, epoch) = (members[0].owned.clone(), members[1].epoch);
        let mut again = Member::new("c", Some("first"), &readers).await;
        assert_eq!(again.beat(0).await, Err(Code::UnreleasedInstanceId.code()));
        members[0].beat(-2).await.unwrap();
        members.remove(0).release(&BTreeSet::new());
        assert_eq!(settle(&mut members).await, [3 - before.len()]);
        again.beat(0).await.unwrap();
        assert_eq!(again.owned, before);
        assert_eq!(members[0].epoch, epoch, "nothing has moved");
    });
}

/// A member that does not come back would keep its partitions until its session ends.
#[test]
fn an_operator_removes_a_member_by_the_name_of_its_own() {
    run(2, async |_node, mut client| {
        let readers = Readers::default();
        let mut members = two_named_members(&readers).await;
        members[0].beat(-2).await.unwrap();
        members.remove(0).release(&BTreeSet::new());
        for (instance, code) in [("third", Code::UnknownMemberId.code()), ("first", 0)] {
            let identity = MemberIdentity::default().with_group_instance_id(Some(text(instance)));
            let leave = LeaveGroupRequest::default().with_group_id(GroupId(text("readers")));
            let left = client.ask(5, &leave.with_members(vec![identity])).await;
            assert_eq!((left.error_code, left.members[0].error_code), (0, code), "{instance}");
        }
        assert_eq!(settle(&mut members).await, [3]);
    });
}

/// The id, the epoch and the partitions of a member.
type Known = (String, i32, BTreeSet<i32>);

/// Members come, leave, and fall silent, and the broker is killed.
#[test]
fn members_go_on_after_the_broker_was_killed() {
    for seed in ringlog_depth::sample(0..12) {
        let simulation = Simulation::new(seed);
        let readers = Readers::default();
        let known: Rc<RefCell<Vec<Known>>> = Rc::default();
        for life in 0..4 {
            simulation.run(async {
                let _node = start_node(1 + life % 3).await;
                let mut client = KafkaClient::connect().await;
                if life == 0 {
                    client = create(client).await;
                    assert_eq!(grow(&mut client, "orders", 8).await, 0);
                }
                let mut members = Vec::new();
                for (id, epoch, owned) in known.take() {
                    let member = Member::new(&id, None, &readers).await;
                    members.push(Member { epoch, owned, ..member });
                }
                for step in 0..60 {
                    match random_u64() % 12 {
                        0 if members.len() < 5 => {
                            members.push(Member::new(&format!("{life}-{step}"), None, &readers).await);
                        }
                        1 if members.len() > 1 => {
                            let mut gone = members.remove(0);
                            let _ = gone.beat(-1).await;
                            gone.release(&BTreeSet::new());
                        }
                        _ => {}
                    }
                    for member in members.iter_mut().filter(|_| !random_u64().is_multiple_of(4)) {
                        member.attend().await;
                    }
                }
                let is_last = life == 3;
                if is_last && !members.is_empty() {
                    sleep(Duration::from_secs(1)).await;
                    let counts = settle(&mut members).await;
                    assert_eq!(counts.iter().sum::<usize>(), 8, "{counts:?}");
                }
                let state = |member: Member| (member.id.clone(), member.epoch, member.owned.clone());
                known.borrow_mut().extend(members.into_iter().map(state));
            });
            simulation.crash();
        }
    }
}

/// A group without members and offsets is forgotten. Its next members may use the other protocol, and stay
/// members after the broker was killed.
#[test]
fn a_forgotten_group_begins_again_with_the_other_protocol() {
    let simulation = Simulation::new(0);
    let (id, generation) = simulation.run(async {
        let (_node, _) = start(1).await;
        let mut consumer = Member::new("first", None, &Readers::default()).await;
        for epoch in [0, -1, 0, -1] {
            consumer.beat(epoch).await.unwrap();
        }
        sleep(Duration::from_secs(1)).await;
        let classic = groups::Member::joined("readers", None).await;
        (classic.id, classic.generation)
    });
    simulation.crash();
    simulation.run(async {
        let _node = start_node(1).await;
        let mut member = groups::Member::new("readers", None).await;
        (member.id, member.generation) = (id, generation);
        assert_eq!(member.heartbeat().await, 0);
    });
}

#[test]
fn a_client_that_may_not_join_makes_no_group() {
    run(1, async |_node, _client| {
        let mut client = Member::new("first", None, &Readers::default()).await.client;
        let beat = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text("readers")))
            .with_member_id(text("first"))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![name()]))
            .with_server_assignor(Some(text("unknown")))
            .with_topic_partitions(Some(Vec::new()));
        let refused = client.ask(1, &beat).await;
        assert_eq!(refused.error_code, Code::UnsupportedAssignor.code());
        assert!(client.ask(4, &ListGroupsRequest::default()).await.groups.is_empty());
        client.ask(1, &beat.with_server_assignor(None)).await;
        assert_eq!(client.ask(4, &ListGroupsRequest::default()).await.groups.len(), 1);
    });
}
