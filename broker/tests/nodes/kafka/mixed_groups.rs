//! Groups with members of both protocols.

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::BufMut;
use ringlog_kafka::assignment;
use ringlog_kafka::messages::join_group_request::JoinGroupRequestProtocol;
use ringlog_kafka::messages::sync_group_request::SyncGroupRequestAssignment;

use super::consumer_groups::{Member, Readers};
use super::groups::commit_of;
use super::*;

/// A member with the classic protocol, as Java's consumer is.
struct Classic {
    client: KafkaClient,
    assignor: &'static str,
    instance: Option<&'static str>,
    id: StrBytes,
    generation: i32,
    owned: BTreeSet<i32>,
    readers: Readers,
}

fn group() -> GroupId {
    GroupId(text("readers"))
}

impl Classic {
    async fn new(assignor: &'static str, readers: &Readers) -> Classic {
        let (client, readers) = (Member::new("", None, readers).await.client, Rc::clone(readers));
        Classic {
            client,
            assignor,
            instance: None,
            id: text(""),
            generation: -1,
            owned: BTreeSet::new(),
            readers,
        }
    }

    fn read_only(&mut self, partitions: BTreeSet<i32>) {
        let mut readers = self.readers.borrow_mut();
        readers.retain(|partition, _| !self.owned.contains(partition));
        assert!(
            partitions.iter().all(|one| readers.insert(*one, self.id.to_string()).is_none()),
            "two readers"
        );
        self.owned = partitions;
    }

    /// The member's subscription in version 1, with the partitions that it has.
    fn subscription(&self) -> Bytes {
        let mut bytes = assignment::write_subscription(&["orders".to_owned()]);
        bytes[1] = 1;
        let owned = assignment::write(&vec![("orders".to_owned(), self.owned.iter().copied().collect())]);
        bytes.put_slice(&owned[2..owned.len() - 4]);
        bytes.into()
    }

    /// Joins the group. If this member becomes the leader, it assigns all partitions to itself.
    async fn join(&mut self) -> Result<(), i16> {
        if self.assignor != "cooperative-sticky" {
            self.read_only(BTreeSet::new());
        }
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(text(self.assignor))
            .with_metadata(self.subscription());
        let join = JoinGroupRequest::default().with_group_id(group()).with_member_id(self.id.clone());
        let join = join
            .with_session_timeout_ms(10_000)
            .with_rebalance_timeout_ms(20_000)
            .with_protocol_type(text("consumer"));
        let joined = self
            .client
            .ask(9, &join.with_group_instance_id(self.instance.map(text)).with_protocols(vec![protocol]))
            .await;
        (self.id, self.generation) = (joined.member_id, joined.generation_id);
        match joined.error_code {
            code if code == Code::MemberIdRequired.code() => return Box::pin(self.join()).await,
            0 => assert_eq!(joined.protocol_name.as_deref(), Some(self.assignor)),
            code => return Err(code),
        }
        let mut all = assignment::write(&vec![("orders".to_owned(), (0..PARTITIONS).collect())]);
        // The user data that the assignor adds.
        all.splice(all.len() - 4.., [0, 0, 0, 1, 7]);
        let own =
            SyncGroupRequestAssignment::default().with_member_id(self.id.clone()).with_assignment(all.into());
        let sync = SyncGroupRequest::default().with_group_id(group()).with_member_id(self.id.clone());
        let sync = sync.with_generation_id(self.generation).with_assignments(vec![own]);
        let synced = self.client.ask(5, &sync).await;
        assert_eq!((synced.error_code, synced.protocol_name.as_deref()), (0, Some(self.assignor)));
        self.read_only(
            assignment::read(&synced.assignment)
                .unwrap()
                .into_iter()
                .flat_map(|(_, numbers)| numbers)
                .collect(),
        );
        Ok(())
    }

    async fn beat(&mut self) -> i16 {
        let beat = HeartbeatRequest::default().with_group_id(group()).with_member_id(self.id.clone());
        let beat = beat.with_generation_id(self.generation).with_group_instance_id(self.instance.map(text));
        self.client.ask(4, &beat).await.error_code
    }

    /// Takes part in the group. The member must never lose its partitions without being asked to release
    /// them.
    async fn attend(&mut self) {
        match self.beat().await {
            code if code == Code::RebalanceInProgress.code() => self.join().await.unwrap(),
            code => assert_eq!(code, 0),
        }
    }

    async fn commit(&mut self, generation: i32) -> i16 {
        let commit = commit_of(group(), 5)
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(generation);
        self.client.ask(9, &commit).await.topics[0].partitions[0].error_code
    }

    async fn kind_of_group(&mut self) -> String {
        self.client.ask(5, &ListGroupsRequest::default()).await.groups[0].group_type.to_string()
    }
}

/// The numbers of partitions that the members have in the end, sorted.
async fn settle(old: &mut [&mut Classic], new: &mut [&mut Member]) -> Vec<usize> {
    for _ in 0..6 {
        for member in &mut *new {
            member.attend().await;
        }
        for member in &mut *old {
            member.attend().await;
        }
        sleep(Duration::from_millis(300)).await;
    }
    let mut counts =
        Vec::from_iter(old.iter().map(|one| one.owned.len()).chain(new.iter().map(|one| one.owned.len())));
    counts.sort_unstable();
    counts
}

async fn change_and_go_back(node: SimNode, _: KafkaClient) {
    let mut node = Some(node);
    for assignor in ["range", "cooperative-sticky"] {
        let readers = Readers::default();
        let mut first = Classic::new(assignor, &readers).await;
        first.join().await.unwrap();
        let mut new = Member::new("new", None, &readers).await;
        new.attend().await;
        assert_eq!(
            (first.owned.len(), first.commit(first.generation).await, &*first.kind_of_group().await),
            (3, 0, "consumer")
        );
        assert_eq!(settle(&mut [&mut first], &mut [&mut new]).await, [1, 2]);
        let mut second = Classic::new(assignor, &readers).await;
        second.join().await.unwrap();
        node.take().unwrap().stop().await;
        node = Some(start_node(2).await);
        for client in [&mut first.client, &mut second.client, &mut new.client] {
            *client = Member::new("", None, &readers).await.client;
        }
        assert_eq!(settle(&mut [&mut first, &mut second], &mut [&mut new]).await, [1; 3]);
        assert_eq!(second.commit(0).await, Code::IllegalGeneration.code());
        let described =
            new.client.ask(1, &ConsumerGroupDescribeRequest::default().with_group_ids(vec![group()])).await;
        assert_eq!(described.groups[0].members.iter().map(|member| member.member_type).sum::<i8>(), 1);
        new.release(&BTreeSet::new());
        new.beat(-1).await.unwrap();
        // The member stops without leaving, so it is removed when its own session expires.
        second.read_only(BTreeSet::new());
        for _ in 0..7 {
            settle(&mut [&mut first], &mut []).await;
        }
        assert_eq!((first.owned.len(), &*first.kind_of_group().await), (3, "classic"));
        first
            .client
            .ask(2, &LeaveGroupRequest::default().with_group_id(group()).with_member_id(first.id.clone()))
            .await;
    }
}

#[test]
fn a_group_changes_its_protocol_member_by_member_and_back() {
    run(3, change_and_go_back);
}

#[test]
fn a_group_whose_assignor_gives_more_than_partitions_keeps_its_protocol() {
    run(1, async |_node, _| {
        let readers = Readers::default();
        let mut old = Classic::new("stream", &readers).await;
        old.join().await.unwrap();
        assert_eq!(
            Member::new("new", None, &readers).await.beat(0).await,
            Err(Code::InconsistentGroupProtocol.code())
        );
        assert_eq!((old.beat().await, &*old.kind_of_group().await), (0, "classic"));
    });
}

#[test]
fn classic_members_need_a_common_assignor_and_must_join_when_asked() {
    run(1, async |_node, _| {
        let readers = Readers::default();
        let (mut new, mut old) =
            (Member::new("new", None, &readers).await, Classic::new("range", &readers).await);
        new.attend().await;
        old.join().await.unwrap();
        let refused = Classic::new("roundrobin", &readers).await.join().await;
        assert_eq!(refused, Err(Code::InconsistentGroupProtocol.code()));
        let mut seconds = 0;
        while old.beat().await != Code::UnknownMemberId.code() {
            new.attend().await;
            sleep(Duration::from_secs(1)).await;
            seconds += 1;
        }
        assert!((20..25).contains(&seconds), "{seconds}");
    });
}

#[test]
fn a_member_with_a_name_keeps_its_partitions_with_the_other_protocol() {
    run(1, async |_node, _| {
        let readers = Readers::default();
        let mut old = Classic { instance: Some("one"), ..Classic::new("range", &readers).await };
        old.join().await.unwrap();
        let mut other = Member::new("other", None, &readers).await;
        settle(&mut [&mut old], &mut [&mut other]).await;
        // A static classic member does not leave when it stops.
        let (had, mut new) = (old.owned.clone(), Member::new("new", Some("one"), &readers).await);
        old.read_only(BTreeSet::new());
        new.attend().await;
        assert_eq!((&new.owned, old.beat().await), (&had, Code::FencedInstanceId.code()));
        new.release(&BTreeSet::new());
        assert_eq!(old.join().await, Err(Code::FencedInstanceId.code()));
        old.id = text("");
        old.join().await.unwrap();
        assert_eq!(old.owned, had);
    });
}
