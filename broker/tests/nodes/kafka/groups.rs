//! Consumer groups.

use ringlog_kafka::messages::join_group_request::JoinGroupRequestProtocol;
use ringlog_kafka::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlog_kafka::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use ringlog_kafka::messages::sync_group_request::SyncGroupRequestAssignment;

use super::*;

const SESSION_MS: i32 = 10_000;
const REBALANCE_MS: i32 = 300_000;

/// Commits an offset of partition 0.
pub(crate) fn commit_of(group: GroupId, offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(name()).with_partitions(vec![partition]);
    OffsetCommitRequest::default().with_group_id(group).with_topics(vec![topic])
}

/// Asks for the offset of partition 0.
pub(crate) fn offset_query(group: GroupId) -> OffsetFetchRequestGroup {
    let topic = OffsetFetchRequestTopics::default().with_name(name()).with_partition_indexes(vec![0]);
    OffsetFetchRequestGroup::default().with_group_id(group).with_topics(Some(vec![topic]))
}

/// A client that is a member of a group.
pub(crate) struct Member {
    client: KafkaClient,
    group: GroupId,
    instance: Option<StrBytes>,
    pub id: StrBytes,
    pub generation: i32,
    /// All members, if this one leads.
    members: Vec<StrBytes>,
    /// The member's subscription, as the group's leader reads it.
    wish: Bytes,
}

impl Member {
    pub(super) async fn new(group: &'static str, instance: Option<&'static str>) -> Member {
        Member::at(&[ADDRESS], group, instance).await
    }

    /// A new member that has its partitions.
    pub(super) async fn joined(group: &'static str, instance: Option<&'static str>) -> Member {
        let mut member = Member::new(group, instance).await;
        member.take_part().await;
        member
    }

    /// Connects to the coordinator, which one of these brokers names.
    pub async fn at(brokers: &[SocketAddr], group: &'static str, instance: Option<&'static str>) -> Member {
        let group = GroupId(text(group));
        let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
        let instance = instance.map(StrBytes::from_static_str);
        for broker in brokers.iter().cycle() {
            sleep(Duration::from_millis(50)).await;
            let Ok(mut client) = KafkaClient::connect_to(*broker).await else { continue };
            client.send(4, &find).await;
            let Some(found) = client.next::<FindCoordinatorRequest>(4).await else { continue };
            let found = &found.coordinators[0];
            let address = format!("{}:{}", &*found.host, found.port);
            if found.error_code == 0
                && let Ok(client) = KafkaClient::connect_to(address.parse().unwrap()).await
            {
                let (id, members) = (StrBytes::new(), Vec::new());
                let wish = Bytes::from_static(b"orders");
                return Member { client, group, instance, id, generation: -1, members, wish };
            }
        }
        unreachable!("the brokers are asked again and again")
    }

    /// The coordinator.
    pub fn broker(&self) -> SocketAddr {
        self.client.stream.peer_addr()
    }

    /// Joins, also with the id that a new client gets first.
    async fn join(&mut self) -> Result<(), i16> {
        loop {
            let protocol =
                JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(self.wish.clone());
            let join = JoinGroupRequest::default()
                .with_group_id(self.group.clone())
                .with_session_timeout_ms(SESSION_MS)
                .with_rebalance_timeout_ms(REBALANCE_MS)
                .with_member_id(self.id.clone())
                .with_group_instance_id(self.instance.clone())
                .with_protocol_type(text("consumer"))
                .with_protocols(vec![protocol]);
            let joined = self.client.ask(9, &join).await;
            match joined.error_code {
                0 => {
                    (self.id, self.generation) = (joined.member_id, joined.generation_id);
                    self.members = joined.members.into_iter().map(|member| member.member_id).collect();
                    return Ok(());
                }
                code if code == Code::MemberIdRequired.code() => self.id = joined.member_id,
                // The broker has not heard yet that it leads the new log.
                code if code == Code::NotCoordinator.code() => sleep(Duration::from_millis(50)).await,
                code => return Err(code),
            }
        }
    }

    /// Gets its partitions. The leader gives each member its own id.
    async fn sync(&mut self) -> Result<Bytes, i16> {
        let assignments = self.members.iter().map(|member| {
            SyncGroupRequestAssignment::default()
                .with_member_id(member.clone())
                .with_assignment(member.clone().into_bytes())
        });
        let sync = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone())
            .with_assignments(assignments.collect());
        let synced = self.client.ask(4, &sync).await;
        if synced.error_code == 0 { Ok(synced.assignment) } else { Err(synced.error_code) }
    }

    pub async fn heartbeat(&mut self) -> i16 {
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone());
        self.client.ask(4, &heartbeat).await.error_code
    }

    pub async fn commit(&mut self, offset: i64) -> i16 {
        let commit = commit_of(self.group.clone(), offset)
            .with_generation_id_or_member_epoch(self.generation)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone());
        self.client.ask(8, &commit).await.topics[0].partitions[0].error_code
    }

    pub async fn committed(&mut self) -> i64 {
        let fetch = OffsetFetchRequest::default().with_groups(vec![offset_query(self.group.clone())]);
        let found = self.client.ask(8, &fetch).await;
        assert_eq!(found.groups[0].error_code, 0);
        found.groups[0].topics[0].partitions[0].committed_offset
    }

    /// The names of all topics for which the group has offsets.
    async fn all_committed(&mut self) -> Vec<String> {
        let group = OffsetFetchRequestGroup::default().with_group_id(self.group.clone()).with_topics(None);
        let fetch = OffsetFetchRequest::default().with_groups(vec![group]);
        let found = self.client.ask(8, &fetch).await;
        found.groups[0].topics.iter().map(|topic| topic.name.to_string()).collect()
    }

    /// Joins, and gets its partitions. Begins again when another member interferes.
    pub async fn take_part(&mut self) {
        loop {
            self.join().await.expect("it is a member");
            match self.sync().await {
                Ok(assignment) => return assert_eq!(assignment, self.id.clone().into_bytes()),
                Err(code) => assert_eq!(code, Code::RebalanceInProgress.code()),
            }
        }
    }
}

/// Sends the requests about groups.
pub(super) async fn ask_all_versions(client: &mut KafkaClient, kind: ApiKey, versions: (i16, i16)) {
    match kind {
        ApiKey::OffsetCommit => ask_empty::<OffsetCommitRequest>(client, versions).await,
        ApiKey::OffsetFetch => ask_empty::<OffsetFetchRequest>(client, versions).await,
        ApiKey::FindCoordinator => {
            ask(client, (versions.0, 3), FindCoordinatorRequest::default()).await;
            let keys = vec![text("a group")];
            let request = FindCoordinatorRequest::default().with_coordinator_keys(keys);
            ask(client, (4, versions.1), request).await;
        }
        ApiKey::JoinGroup => ask_empty::<JoinGroupRequest>(client, versions).await,
        ApiKey::Heartbeat => ask_empty::<HeartbeatRequest>(client, versions).await,
        ApiKey::LeaveGroup => ask_empty::<LeaveGroupRequest>(client, versions).await,
        ApiKey::SyncGroup => ask_empty::<SyncGroupRequest>(client, versions).await,
        ApiKey::DescribeGroups => {
            let groups = vec![GroupId(text("a group"))];
            ask(client, versions, DescribeGroupsRequest::default().with_groups(groups)).await;
        }
        ApiKey::ListGroups => ask_empty::<ListGroupsRequest>(client, versions).await,
        ApiKey::ElectLeaders => ask_empty::<ElectLeadersRequest>(client, versions).await,
        ApiKey::AlterPartitionReassignments => {
            ask_empty::<AlterPartitionReassignmentsRequest>(client, versions).await
        }
        // Not sent: outside of a SASL exchange, this request ends the connection.
        ApiKey::SaslAuthenticate => {}
        ApiKey::DescribeClientQuotas => ask_empty::<DescribeClientQuotasRequest>(client, versions).await,
        ApiKey::AlterClientQuotas => ask_empty::<AlterClientQuotasRequest>(client, versions).await,
        ApiKey::DescribeUserScramCredentials => {
            ask_empty::<DescribeUserScramCredentialsRequest>(client, versions).await
        }
        ApiKey::AlterUserScramCredentials => {
            ask_empty::<AlterUserScramCredentialsRequest>(client, versions).await
        }
        ApiKey::SaslHandshake => ask_empty::<SaslHandshakeRequest>(client, versions).await,
        ApiKey::DeleteGroups => ask_empty::<DeleteGroupsRequest>(client, versions).await,
        ApiKey::ConsumerGroupHeartbeat => ask_empty::<ConsumerGroupHeartbeatRequest>(client, versions).await,
        ApiKey::ConsumerGroupDescribe => {
            let groups = vec![GroupId(text("a group"))];
            ask(client, versions, ConsumerGroupDescribeRequest::default().with_group_ids(groups)).await;
        }
        ApiKey::OffsetDelete => ask_empty::<OffsetDeleteRequest>(client, versions).await,
        other => transactions::ask_all_versions(client, other, versions).await,
    }
}

#[test]
fn members_share_a_generation_and_lost_ones_are_replaced() {
    run(6, async |_node, _client| {
        let (mut first, mut second) = (Member::new("g", None).await, Member::new("g", None).await);
        first.take_part().await;
        assert_eq!((first.heartbeat().await, first.members.len()), (0, 1));
        let joining = spawn(async move {
            second.take_part().await;
            second
        });
        while first.heartbeat().await == 0 {
            sleep(Duration::from_millis(50)).await;
        }
        let old = first.generation;
        first.take_part().await;
        let mut second = joining.await;
        assert_eq!((first.generation, second.generation), (old + 1, old + 1));
        assert_eq!(first.members.len() + second.members.len(), 2, "only the leader knows all members");
        assert_eq!((first.commit(5).await, second.committed().await), (0, 5));
        // A member of an earlier generation can do nothing.
        first.generation = old;
        assert_eq!(first.commit(9).await, Code::IllegalGeneration.code());
        first.generation += 1;
        // The second member is silent.
        let begun = now();
        while first.heartbeat().await == 0 {
            sleep(Duration::from_secs(1)).await;
        }
        assert!(now() - begun > Duration::from_millis(SESSION_MS as u64 - 2_000));
        first.take_part().await;
        assert_eq!(first.members.len(), 1);
        assert_eq!(second.heartbeat().await, Code::UnknownMemberId.code());
        assert_eq!(first.committed().await, 5);
    });
}

/// A client was killed, and starts again before the others have noticed that.
#[test]
fn a_generation_does_not_wait_for_a_member_that_was_killed() {
    run(3, async |_node, _client| {
        let (mut first, killed) = (Member::new("g", None).await, Member::new("g", None).await);
        let joining = spawn(async move {
            let mut killed = killed;
            killed.take_part().await;
        });
        first.take_part().await;
        while !joining.is_finished() {
            if first.heartbeat().await != 0 {
                first.take_part().await;
            }
            sleep(Duration::from_millis(50)).await;
        }
        let again = spawn(async { Member::new("g", None).await.take_part().await });
        while first.heartbeat().await == 0 {
            sleep(Duration::from_millis(50)).await;
        }
        let begun = now();
        first.take_part().await;
        assert!(now() - begun < Duration::from_millis(SESSION_MS as u64 + 1_000));
        again.await;
    });
}

#[test]
fn members_that_want_too_much_are_refused() {
    run(2, async |_node, _client| {
        let mut member = Member::new("g", None).await;
        member.wish = vec![7; 1 << 20].into();
        assert_eq!(member.join().await, Err(Code::InvalidRequest.code()));
        member.wish = vec![7; 900 << 10].into();
        member.join().await.unwrap();
        // These members wait until the first one joins again, which it does not.
        let mut waiting = Vec::new();
        for _ in 0..3 {
            let mut next = Member::new("g", None).await;
            next.wish = member.wish.clone();
            waiting.push(spawn(async move { next.join().await }));
        }
        sleep(Duration::from_secs(1)).await;
        let mut last = Member::new("g", None).await;
        last.wish = member.wish.clone();
        assert_eq!(last.join().await, Err(Code::GroupMaxSizeReached.code()));
        assert!(waiting.iter().all(|one| !one.is_finished()));
    });
}

#[test]
fn a_group_needs_a_name() {
    run(2, async |_node, _client| {
        let mut member = Member::new("", None).await;
        let unnamed = Code::InvalidGroupId.code();
        assert_eq!((member.join().await, member.heartbeat().await), (Err(unnamed), unnamed));
        assert_eq!(member.commit(5).await, unnamed);
    });
}

#[test]
fn a_new_topic_does_not_have_the_offsets_of_a_deleted_one() {
    run(2, async |_node, mut client| {
        let mut member = Member::joined("g", None).await;
        assert_eq!((member.commit(5).await, member.committed().await), (0, 5));
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![name()]);
        assert_eq!(client.ask(5, &delete).await.responses[0].error_code, 0);
        create(client).await;
        assert_eq!(member.committed().await, -1);
    });
}

/// Kafka's tools look up each topic that is listed, and end with an error if there is none.
#[test]
fn the_offsets_of_a_deleted_topic_go_with_it() {
    for seed in 0..3 {
        let simulation = Simulation::new(seed);
        simulation.run(async {
            let (_node, mut client) = start(1 + seed as usize).await;
            let mut member = Member::joined("g", None).await;
            assert_eq!(member.commit(5).await, 0);
            assert_eq!(member.all_committed().await, ["orders"]);
            let delete = DeleteTopicsRequest::default().with_topic_names(vec![name()]);
            assert_eq!(client.ask(5, &delete).await.responses[0].error_code, 0);
            assert_eq!(member.all_committed().await, Vec::<String>::new());
            client = create(client).await;
            assert_eq!(member.all_committed().await, Vec::<String>::new());
            // The new topic can be read while the old offsets are removed.
            assert_eq!((member.commit(7).await, member.committed().await), (0, 7));
            assert_eq!(client.ask(5, &delete).await.responses[0].error_code, 0);
            while member.heartbeat().await == 0 && !simulation.reached().contains_key(FORGOTTEN) {
                sleep(Duration::from_millis(50)).await;
            }
            create(client).await;
            assert_eq!(member.commit(9).await, 0);
        });
        simulation.crash();
        simulation.run(async {
            let _node = start_node(2).await;
            let mut member = Member::new("g", None).await;
            assert_eq!((member.committed().await, member.all_committed().await.len()), (9, 1));
        });
    }
}

const FORGOTTEN: &str = "offsets that are not needed any more deleted";

/// Some clients have no thread for heartbeats.
#[test]
fn a_member_that_commits_runs() {
    run(1, async |_node, _client| {
        let mut member = Member::joined("g", None).await;
        for offset in 0..5 {
            sleep(Duration::from_millis(SESSION_MS as u64 - 1_000)).await;
            assert_eq!(member.commit(offset).await, 0);
        }
        sleep(Duration::from_millis(SESSION_MS as u64 + 1_000)).await;
        assert_eq!(member.commit(9).await, Code::UnknownMemberId.code());
    });
}

#[test]
fn a_member_with_a_name_comes_back_without_a_new_generation() {
    run(3, async |_node, _client| {
        let mut first = Member::joined("g", Some("one")).await;
        let mut again = Member::new("g", Some("one")).await;
        // Java's consumers put their last generation into the subscription.
        again.wish = Bytes::from_static(b"orders, and the generation");
        again.join().await.unwrap();
        assert_eq!((again.generation, again.id != first.id), (first.generation, true));
        assert_eq!(again.sync().await.unwrap(), first.id.clone().into_bytes(), "its old partitions");
        assert_eq!(first.heartbeat().await, Code::FencedInstanceId.code());
        assert_eq!(again.heartbeat().await, 0);
    });
}

#[test]
fn groups_are_the_same_after_a_crash() {
    for seed in ringlog_depth::sample(0..6) {
        let simulation = Simulation::new(seed);
        let (id, generation, committed, assignment) = simulation.run(async {
            let (_node, _) = start(1 + seed as usize % 3).await;
            let instance = (seed % 2 == 1).then_some("one");
            let mut member = Member::joined("g", instance).await;
            if instance.is_some() {
                // A static member has another id now, and the same generation.
                member = Member::new("g", instance).await;
                member.join().await.unwrap();
            }
            let assignment = member.sync().await.unwrap();
            for offset in 0..seed as i64 * 7 {
                assert_eq!(member.commit(offset).await, 0);
            }
            (member.id, member.generation, seed as i64 * 7 - 1, assignment)
        });
        simulation.disk().crash();
        simulation.run(async {
            let _node = start_node(1 + seed as usize % 2).await;
            let mut member = Member::new("g", (seed % 2 == 1).then_some("one")).await;
            (member.id, member.generation) = (id, generation);
            assert_eq!((member.heartbeat().await, member.committed().await), (0, committed));
            assert_eq!(member.sync().await.unwrap(), assignment);
        });
    }
}

#[test]
fn a_leader_that_gives_out_no_partitions_holds_up_nobody_for_ever() {
    Simulation::new(1).run(async {
        let (_node, _client) = start(2).await;
        let mut leader = Member::new("g", None).await;
        leader.join().await.unwrap();
        let idle = spawn(async move {
            // The leader only sends heartbeats.
            loop {
                leader.heartbeat().await;
                sleep(Duration::from_secs(3)).await;
            }
        });
        let mut other = Member::new("g", None).await;
        let patience = Duration::from_millis(2 * REBALANCE_MS as u64);
        timeout(patience, other.take_part()).await.expect("it gets its partitions");
        drop(idle);
    });
}

#[test]
fn a_long_log_of_groups_begins_again_with_a_snapshot() {
    let simulation = Simulation::new(5);
    simulation.run(async {
        let (node, _client) = start(2).await;
        let mut member = Member::joined("g", None).await;
        for offset in 0..15_000 {
            assert_eq!(member.commit(offset).await, 0);
        }
        assert_eq!(member.committed().await, 14_999);
        timeout(Duration::from_secs(60), node.stop()).await.expect("it stops");
    });
    assert!(simulation.reached().contains_key("state of a coordinator written as a snapshot"));
}
