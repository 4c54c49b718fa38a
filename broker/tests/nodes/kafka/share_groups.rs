//! Share groups. The library of these tests has only the first versions; franz-go's tests use the others.

use std::collections::BTreeSet;

use ringlog_client::{Record, RemoteRequest, RemoteSpec, StoreAddress};
use ringlog_kafka::Uuid;
use ringlog_kafka::messages::share_fetch_response::PartitionData as Fetched;
use ringlog_kafka::messages::{
    alter_share_group_offsets_request as alter_offsets, delete_share_group_offsets_request as delete_offsets,
    describe_share_group_offsets_request as describe_offsets, incremental_alter_configs_request as configs,
    share_fetch_request as asked,
};
use ringlog_remote::simulated::{Behaviour, SimulatedBucket};

use super::*;

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
const SECOND: Duration = Duration::from_secs(1);

fn group() -> GroupId {
    GroupId(text("billing"))
}

pub(super) async fn ask_all_versions(client: &mut KafkaClient, kind: ApiKey, versions: (i16, i16)) {
    let first = (versions.0, versions.0);
    match kind {
        ApiKey::ShareGroupHeartbeat => ask_empty::<ShareGroupHeartbeatRequest>(client, versions).await,
        ApiKey::ShareGroupDescribe => ask_empty::<ShareGroupDescribeRequest>(client, versions).await,
        ApiKey::ShareFetch => ask_empty::<ShareFetchRequest>(client, first).await,
        ApiKey::ShareAcknowledge => ask_empty::<ShareAcknowledgeRequest>(client, first).await,
        ApiKey::DescribeShareGroupOffsets => {
            ask_empty::<DescribeShareGroupOffsetsRequest>(client, first).await
        }
        ApiKey::AlterShareGroupOffsets => ask_empty::<AlterShareGroupOffsetsRequest>(client, versions).await,
        ApiKey::DeleteShareGroupOffsets => {
            ask_empty::<DeleteShareGroupOffsetsRequest>(client, versions).await
        }
        other => groups::ask_all_versions(client, other, versions).await,
    }
}

impl KafkaClient {
    async fn set(&mut self, key: &str, value: &str) -> i16 {
        let config = configs::AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
        let resource =
            configs::AlterConfigsResource::default().with_resource_type(32).with_resource_name(group().0);
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(vec![resource.with_configs(vec![config])]);
        self.ask(1, &request).await.responses[0].error_code
    }

    async fn beat(&mut self, id: &str, epoch: i32, topic: &str) -> ShareGroupHeartbeatResponse {
        self.ask(3, &FindCoordinatorRequest::default().with_key(group().0)).await;
        let request = ShareGroupHeartbeatRequest::default().with_group_id(group()).with_member_id(text(id));
        let topics = (epoch == 0).then(|| vec![TopicName(text(topic))]);
        self.ask(1, &request.with_member_epoch(epoch).with_subscribed_topic_names(topics)).await
    }

    async fn starts(&mut self) -> Vec<i64> {
        let one = describe_offsets::DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group());
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![one.with_topics(None)]);
        let topics = self.ask(0, &request).await.groups.remove(0).topics;
        topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.start_offset).collect()
    }

    /// The error of the group, or else that of the partition.
    async fn start_at(&mut self, offset: i64) -> i16 {
        self.ask(3, &FindCoordinatorRequest::default().with_key(group().0)).await;
        let partition =
            alter_offsets::AlterShareGroupOffsetsRequestPartition::default().with_start_offset(offset);
        let topic = alter_offsets::AlterShareGroupOffsetsRequestTopic::default().with_topic_name(name());
        let request = AlterShareGroupOffsetsRequest::default().with_group_id(group());
        let reply = self.ask(0, &request.with_topics(vec![topic.with_partitions(vec![partition])])).await;
        reply.responses.first().map_or(reply.error_code, |topic| topic.partitions[0].error_code)
    }

    async fn listed(&mut self) -> Vec<String> {
        let groups = self.ask(5, &ListGroupsRequest::default()).await.groups;
        groups.iter().map(|one| format!("{} {} {}", *one.group_id, one.group_type, one.group_state)).collect()
    }
}

/// A member with its session.
struct Member {
    client: KafkaClient,
    id: &'static str,
    topic: Uuid,
    epoch: i32,
}

/// A partition, the first and the last offset, and their outcomes.
type Ack = (i32, i64, i64, &'static [i8]);

impl Member {
    async fn join(id: &'static str) -> Member {
        let mut client = KafkaClient::connect().await;
        let assigned = client.beat(id, 0, "orders").await.assignment.unwrap().topic_partitions.remove(0);
        assert_eq!(assigned.partitions, [0, 1, 2]);
        Member { client, id, topic: assigned.topic_id, epoch: 0 }
    }

    fn request(&mut self, most: i32, acks: &[Ack]) -> ShareFetchRequest {
        let partition = |number| {
            let batch = |(_, first, last, types): &Ack| {
                let batch = asked::AcknowledgementBatch::default().with_acknowledge_types(types.to_vec());
                batch.with_first_offset(*first).with_last_offset(*last)
            };
            let batches = acks.iter().filter(|ack| ack.0 == number).map(batch).collect();
            asked::FetchPartition::default()
                .with_partition_index(number)
                .with_acknowledgement_batches(batches)
        };
        let topic = asked::FetchTopic::default().with_topic_id(self.topic);
        self.epoch += 1;
        ShareFetchRequest::default()
            .with_group_id(Some(group()))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.epoch - 1)
            .with_max_wait_ms(5_000)
            .with_max_records(most)
            .with_topics(vec![topic.with_partitions((0..PARTITIONS).map(partition).collect())])
    }

    async fn fetch(&mut self, most: i32, acks: &[Ack]) -> Vec<Fetched> {
        let request = self.request(most, acks);
        let reply = self.client.ask(1, &request).await;
        assert_eq!(reply.error_code, 0, "{reply:?}");
        reply.responses.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    /// The partition, the offset and the delivery count of each record that the member gets.
    async fn take(&mut self, most: i32) -> Vec<(i32, i64, i16)> {
        let mut all = Vec::new();
        for one in self.fetch(most, &[]).await {
            let batches =
                Vec::from_iter(split_batches(one.records.as_ref().unwrap()).map(|batch| batch.unwrap().0));
            for range in &one.acquired_records {
                assert!(batches[0].base_offset <= range.first_offset);
                assert!(range.last_offset < batches.last().unwrap().next_offset());
                let offsets = range.first_offset..=range.last_offset;
                all.extend(offsets.map(|offset| (one.partition_index, offset, range.delivery_count)));
            }
        }
        all
    }

    /// Settles records, and returns the error code of partition 0.
    async fn settle(&mut self, acks: &[Ack]) -> i16 {
        self.fetch(0, acks).await[0].acknowledge_error_code
    }
}

#[test]
fn records_are_accepted_released_and_rejected_one_by_one() {
    run(6, async |node, mut client| {
        client.produce_one(0, batch_of(&["before the group"])).await;
        let (mut first, mut second) = (Member::join("first").await, Member::join("second").await);
        client.produce_one(0, batch_of(&["a", "b", "c", "d"])).await;
        assert_eq!(first.take(3).await, [(0, 1, 1), (0, 2, 1), (0, 3, 1)]);
        assert_eq!(second.take(9).await, [(0, 4, 1)]);
        let wrong_state = Code::InvalidRecordState.code();
        assert_eq!(first.settle(&[(0, 1, 4, &[ACCEPT])]).await, wrong_state, "all or none");
        assert_eq!(first.settle(&[(0, 1, 3, &[ACCEPT, RELEASE, REJECT])]).await, 0);
        assert_eq!(first.settle(&[(0, 1, 1, &[ACCEPT])]).await, wrong_state);
        for wrong in
            [(0, 4, 4, &[5][..]), (0, 4, 3, &[ACCEPT]), (0, 4, i64::MAX, &[ACCEPT, ACCEPT]), (0, 4, 4, &[])]
        {
            assert_eq!(second.settle(&[wrong]).await, Code::InvalidRequest.code(), "{wrong:?}");
        }
        // The bundled client works on the same queue.
        let mut worker = node.client().await.queue("orders", "billing").build().await.unwrap();
        let job = worker.next().await.unwrap();
        assert_eq!((job.offset, job.deliveries()), (2, 2));
        job.ack().await.unwrap();
        assert_eq!(client.starts().await, [4, 0, 0]);
    });
}

#[test]
fn a_partition_that_waits_for_the_object_store_holds_up_no_other() {
    run(2, async |node, mut client| {
        let (bucket, admin) = (SimulatedBucket::create("archive"), node.client().await.admin());
        let address = Some(StoreAddress { url: "sim://archive".into(), ..StoreAddress::default() });
        admin.remote(RemoteRequest::Set(RemoteSpec { address, ..RemoteSpec::default() })).await.unwrap();
        admin
            .alter_topic("orders", [("local.retention.ms".to_owned(), Some("1000".to_owned()))])
            .await
            .unwrap();
        assert_eq!(client.set("share.auto.offset.reset", "earliest").await, 0);
        let producer = node.client().await.producer("orders").build().await.unwrap();
        producer.send(Record::new("old").partition(0)).await.unwrap().await.unwrap();
        while admin.remote_status().await.unwrap().topics.iter().all(|topic| topic.remote_only == 0) {
            sleep(SECOND).await;
        }
        bucket.set_behaviour(Behaviour::Hanging);
        producer.send(Record::new("new").partition(1)).await.unwrap().await.unwrap();
        let mut member = Member::join("member").await;
        assert_eq!(timeout(SECOND, member.take(9)).await, Ok(vec![(1, 0, 1)]));
        assert_eq!(member.take(9).await, []);
        bucket.set_behaviour(Behaviour::Sound);
        sleep(20 * SECOND).await;
        assert_eq!(timeout(SECOND, member.take(9)).await, Ok(vec![(0, 0, 1)]));
    });
}

#[test]
fn what_is_accepted_stays_done_after_a_crash() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (_node, mut client) = start(2).await;
        assert_eq!(client.set("share.auto.offset.reset", "earliest").await, 0);
        client.produce_one(0, batch_of(&["a", "b", "c"])).await;
        let mut member = Member::join("member").await;
        assert_eq!(member.take(3).await.len(), 3);
        assert_eq!(member.settle(&[(0, 1, 1, &[ACCEPT])]).await, 0);
    });
    simulation.crash();
    Simulation::with_disk(2, simulation.disk()).run(async {
        let _node = start_node(3).await;
        let forgotten = KafkaClient::connect().await.beat("member", 1, "orders").await;
        assert_eq!(forgotten.error_code, Code::UnknownMemberId.code());
        let mut member = Member::join("member").await;
        assert_eq!(Vec::from_iter(member.take(9).await.iter().map(|one| one.1)), [0, 2]);
    });
}

#[test]
fn a_waiting_fetch_ends_for_a_new_record_a_released_one_and_the_next_request() {
    run(6, async |_node, mut client| {
        let (mut first, mut second) = (Member::join("first").await, Member::join("second").await);
        let begun = now();
        let produce = async {
            sleep(SECOND).await;
            client.produce_one(2, batch_of(&["a"])).await
        };
        assert_eq!(futures_util::future::join(first.take(1), produce).await.0, [(2, 0, 1)]);
        let disconnect = async {
            sleep(SECOND).await;
            drop(first);
        };
        assert_eq!(futures_util::future::join(second.take(1), disconnect).await.0, [(2, 0, 2)]);
        let (waiting, following) = (second.request(1, &[]), second.request(0, &[]));
        second.client.send(1, &waiting).await;
        sleep(SECOND).await;
        assert_eq!(second.client.ask(1, &following).await.error_code, 0);
        assert!(now() - begun < 4 * SECOND, "a fetch has waited to its end");
    });
}

#[test]
fn a_lock_expires_unless_it_is_renewed() {
    run(3, async |_node, mut client| {
        assert_eq!(client.set("share.record.lock.duration.ms", "15000").await, 0);
        let (mut first, mut second) = (Member::join("first").await, Member::join("second").await);
        client.produce_one(0, batch_of(&["a", "b"])).await;
        first.take(2).await;
        sleep(12 * SECOND).await;
        assert_eq!(first.settle(&[(0, 1, 1, &[RENEW])]).await, 0);
        assert_eq!(second.take(2).await, [(0, 0, 2)]);
        assert_eq!(client.set("share.renew.acknowledge.enable", "false").await, 0);
        assert_eq!(first.settle(&[(0, 1, 1, &[RENEW])]).await, Code::InvalidRecordState.code());
        assert_eq!(first.settle(&[(0, 1, 1, &[ACCEPT])]).await, 0);
        assert_eq!(client.set("share.record.lock.duration.ms", "soon").await, Code::InvalidConfig.code());
    });
}

#[test]
fn a_busy_partition_keeps_no_other_waiting() {
    run(6, async |_node, mut client| {
        let mut member = Member::join("member").await;
        client.produce(-1, &batch_for_each(PARTITIONS, &["a"; 20])).await;
        let mut partitions = BTreeSet::new();
        for _ in 0..9 {
            partitions.extend(member.take(1).await.iter().map(|one| one.0));
        }
        assert_eq!(partitions.len(), 3);
    });
}

#[test]
fn a_session_has_its_epochs_and_its_connection() {
    run(3, async |_node, mut client| {
        let mut member = Member::join("member").await;
        client.produce_one(0, batch_of(&["a", "b"])).await;
        let with_acks = member.request(1, &[(0, 0, 0, &[ACCEPT])]);
        assert_eq!(member.client.ask(1, &with_acks).await.error_code, Code::InvalidRequest.code());
        member.epoch = 0;
        assert_eq!(member.take(2).await.len(), 2);
        let next = member.request(1, &[(0, 0, 0, &[ACCEPT])]);
        assert_eq!(client.ask(1, &next).await.error_code, Code::ShareSessionNotFound.code());
        let skipped = next.clone().with_share_session_epoch(7);
        assert_eq!(member.client.ask(1, &skipped).await.error_code, Code::InvalidShareSessionEpoch.code());
        // The last request settles one record, and releases the other.
        assert_eq!(member.client.ask(1, &next.with_share_session_epoch(-1)).await.error_code, 0);
        assert_eq!(Member::join("other").await.take(2).await, [(0, 1, 2)]);
    });
}

#[test]
fn a_group_is_reset_and_deleted_only_without_members() {
    run(3, async |_node, mut client| {
        client.produce_one(0, batch_of(&["a", "b", "c"])).await;
        assert_eq!((client.start_at(99).await, client.starts().await), (0, vec![3, 0, 0]));
        assert_eq!(
            (client.start_at(1).await, client.listed().await),
            (0, vec!["billing share Empty".to_owned()])
        );
        let mut member = Member::join("member").await;
        assert_eq!(member.take(9).await, [(0, 1, 1), (0, 2, 1)]);
        assert_eq!(client.listed().await, ["billing share Stable"]);
        let (delete, not_empty) =
            (DeleteGroupsRequest::default().with_groups_names(vec![group()]), Code::NonEmptyGroup.code());
        assert_eq!(client.ask(2, &delete).await.results[0].error_code, not_empty);
        drop(member);
        assert_eq!(client.start_at(0).await, not_empty);
        sleep(50 * SECOND).await;
        assert_eq!(client.start_at(0).await, 0, "the member has timed out");
        let topic = delete_offsets::DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name());
        let request =
            DeleteShareGroupOffsetsRequest::default().with_group_id(group()).with_topics(vec![topic]);
        assert_eq!(client.ask(0, &request).await.responses[0].error_code, 0);
        assert_eq!((client.starts().await, client.start_at(2).await), (vec![], 0));
        assert_eq!(client.ask(2, &delete).await.results[0].error_code, 0);
        assert!(client.listed().await.is_empty());
    });
}

#[test]
fn the_partitions_of_a_large_topic_are_spread_over_the_members() {
    run(1, async |_node, mut client| {
        let ids = ["a", "b", "c"];
        for id in ids {
            assert!(client.beat(id, 0, "large").await.assignment.unwrap().topic_partitions.is_empty());
        }
        client.create_topic(5, creatable("large", 200)).await;
        let mut all = BTreeSet::new();
        for (id, epoch) in ids.into_iter().zip(1..) {
            let assigned = client.beat(id, epoch, "").await.assignment.unwrap().topic_partitions.remove(0);
            assert_eq!(assigned.partitions.len(), 67);
            all.extend(assigned.partitions);
        }
        assert_eq!(all.len(), 200);
        assert_eq!(client.beat("a", 99, "").await.error_code, Code::FencedMemberEpoch.code());
    });
}

#[test]
fn the_name_of_a_consumer_group_is_refused() {
    run(1, async |_node, mut client| {
        let _member = groups::Member::joined("billing", None).await;
        assert_eq!(client.beat("member", 0, "orders").await.error_code, Code::GroupIdNotFound.code());
        assert_eq!(client.start_at(0).await, Code::GroupIdNotFound.code());
    });
}
