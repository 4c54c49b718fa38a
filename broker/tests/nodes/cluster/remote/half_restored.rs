//! What clients get while a topic is being restored.

use bytes::Bytes;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ringlog_kafka::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ringlog_kafka::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ringlog_kafka::messages::{
    DeleteGroupsRequest, DescribeShareGroupOffsetsRequest, GroupId, OffsetDeleteRequest, OffsetFetchRequest,
    ShareGroupHeartbeatRequest, TopicName,
};
use ringlog_kafka::reply::text;

use super::super::mirrored_queues::take_jobs;
use super::*;
use crate::kafka::KafkaClient;
use crate::kafka::admin::delete_records;
use crate::kafka::groups::{Member, commit_of, offset_query};
use crate::kafka::transactions::{NEW, Producer};

/// `COORDINATOR_LOAD_IN_PROGRESS`, after which clients ask again.
const LOADING: i16 = 14;

fn group(name: &str) -> GroupId {
    GroupId(text(name))
}

fn orders() -> TopicName {
    TopicName(text("orders"))
}

async fn coordinator_of(group: &'static str) -> SocketAddr {
    Member::at(&[kafka_address(1)], group, None).await.broker()
}

async fn connect_for(group: &'static str) -> KafkaClient {
    KafkaClient::connect_to(coordinator_of(group).await).await.unwrap()
}

/// The error of the group, and the offset of the first partition. Version 1 has errors only in partitions.
async fn committed(kafka: &mut KafkaClient, name: &str, version: i16) -> (i16, Option<i64>) {
    if version >= 8 {
        let request = OffsetFetchRequest::default().with_groups(vec![offset_query(group(name))]);
        let found = kafka.ask(version, &request).await.groups.remove(0);
        let offset = found.topics.first().map(|topic| topic.partitions[0].committed_offset);
        return (found.error_code, offset.filter(|offset| *offset >= 0));
    }
    let topic = OffsetFetchRequestTopic::default().with_name(orders()).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(group(name)).with_topics(Some(vec![topic]));
    let found = kafka.ask(version, &request).await;
    let first = found.topics.first().map(|topic| &topic.partitions[0]);
    let error = if version < 2 { first.unwrap().error_code } else { found.error_code };
    (error, first.map(|one| one.committed_offset).filter(|offset| *offset >= 0))
}

impl Site {
    /// Makes a point with ten records in `orders`, of which this group has read seven, and deletes the topic.
    async fn lose_orders(&self, group: &str) {
        self.write("orders", 0..10).await;
        self.admin.set_group_offsets(group, [(("orders".to_owned(), 0), 7)]).await.unwrap();
        self.point().await;
        self.admin.delete_topic("orders").await.unwrap();
    }

    async fn begin_to_restore_orders(&self) {
        let spec = RestoreSpec { topic: Some("orders".into()), ..RestoreSpec::default() };
        self.ask(RemoteRequest::Restore(spec)).await.unwrap();
    }

    /// Takes the journals out of the store, so that a restore stops before the records.
    async fn hold_restore(&self) -> Vec<(String, Option<Bytes>)> {
        let journals = self.bucket.names().into_iter().filter(|name| name.contains("/journal/"));
        let held = Vec::from_iter(journals.map(|name| (name.clone(), self.bucket.content(&name))));
        held.iter().for_each(|(name, _)| self.bucket.set(name, None));
        sleep(5 * SECOND).await;
        assert!(self.admin.remote_status().await.unwrap().restore.is_some());
        held
    }

    async fn release_restore(&self, held: Vec<(String, Option<Bytes>)>) {
        held.into_iter().for_each(|(name, content)| self.bucket.set(&name, content));
        self.restored().await;
    }
}

#[test]
fn the_offsets_of_a_topic_are_closed_until_its_restore_is_complete() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[]).await;
        site.create("other", 1, &[]).await;
        site.admin.set_group_offsets("apart", [(("other".to_owned(), 0), 0)]).await.unwrap();
        site.lose_orders("billing").await;
        site.begin_to_restore_orders().await;
        let held = site.hold_restore().await;

        let mut kafka = connect_for("billing").await;
        for version in [1, 2, 7, 8, 9] {
            assert_eq!(committed(&mut kafka, "billing", version).await, (LOADING, None), "{version}");
        }
        // librdkafka needs this error to ask again after a rebalance.
        let named = OffsetFetchRequest::default().with_groups(vec![offset_query(group("billing"))]);
        let found = kafka.ask(9, &named).await.groups.remove(0);
        assert_eq!(found.topics[0].partitions[0].error_code, Code::StaleMemberEpoch.code());
        let all = OffsetFetchRequest::default().with_group_id(group("billing")).with_topics(None);
        assert_eq!(kafka.ask(7, &all).await.error_code, LOADING);
        let commit = kafka.ask(8, &commit_of(group("billing"), 9)).await;
        assert_eq!(commit.topics[0].partitions[0].error_code, LOADING);
        let mut producer = Producer::at(&[kafka_address(1)], "one", NEW, 60_000).await.unwrap();
        assert_eq!(producer.commit_offset("billing", 9).await, Err(Code::CoordinatorLoadInProgress));
        producer.end(true).await.unwrap();
        let topic = OffsetDeleteRequestTopic::default().with_name(orders());
        let topics = vec![topic.with_partitions(vec![OffsetDeleteRequestPartition::default()])];
        let delete = OffsetDeleteRequest::default().with_group_id(group("billing")).with_topics(topics);
        assert_eq!(kafka.ask(0, &delete).await.error_code, LOADING);
        let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("billing")]);
        assert_eq!(kafka.ask(2, &delete).await.results[0].error_code, LOADING);
        let mut leader = KafkaClient::connect_to(kafka_address(site.leader("orders").await)).await.unwrap();
        assert_eq!(delete_records(&mut leader, "orders", &[-1]).await[0].0, Code::NotLeaderOrFollower.code());

        let described = site.admin.group("billing").await.map(drop);
        let set = site.admin.set_group_offsets("billing", [(("orders".to_owned(), 0), 9)]).await;
        for error in [described.unwrap_err(), set.unwrap_err()] {
            assert!(error.is_retryable() && error.to_string().contains("is being restored"), "{error}");
        }
        assert_eq!(site.admin.group("apart").await.unwrap().offsets.len(), 1);
        let mut member = site
            .client
            .consumer_group("billing")
            .topics(["orders"])
            .from(Position::Begin)
            .build()
            .await
            .unwrap();
        assert!(timeout(2 * SECOND, member.next()).await.is_err());

        site.release_restore(held).await;
        assert_eq!(committed(&mut kafka, "billing", 9).await, (0, Some(7)));
        assert_eq!(member.next().await.unwrap().offset, 7);
    });
}

#[test]
fn a_coordinator_that_learns_late_of_a_restore_does_not_say_that_there_is_no_offset() {
    run(2, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[]).await;
        let [controller, late, other] = machines.voters().await;
        let mut names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"].into_iter();
        let mut name = names.next().unwrap();
        while coordinator_of(name).await != kafka_address(late) {
            name = names.next().expect("each node has some groups");
        }
        site.lose_orders(name).await;
        sleep(SECOND).await;
        let mut kafka = connect_for(name).await;
        let mut early = KafkaClient::connect_to(kafka_address(controller)).await.unwrap();
        for from in [controller, other] {
            machines.network.set_delay_between(ip_of(from), ip_of(late), PAUSE, Duration::ZERO);
        }
        let asking = async {
            while !early.metadata().await.topics.iter().any(|topic| topic.name == Some(orders())) {
                sleep(PAUSE / 20).await;
            }
            assert_eq!(committed(&mut kafka, name, 8).await, (LOADING, None));
        };
        futures_util::future::join(site.begin_to_restore_orders(), asking).await;
        site.restored().await;
        eventually("the offset", async || {
            committed(&mut connect_for(name).await, name, 8).await == (0, Some(7))
        })
        .await;
    });
}

#[test]
fn the_queues_of_a_topic_are_closed_until_its_restore_is_complete() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[]).await;
        site.create("other", 1, &[]).await;
        site.admin.create_queue("senders", "orders", Position::Begin).await.unwrap();
        site.write("orders", 100..103).await;
        assert_eq!(take_jobs(&site.client, "orders", |_| true).await, [100, 101, 102]);
        site.lose_orders("billing").await;
        site.begin_to_restore_orders().await;
        let held = site.hold_restore().await;

        let mut kafka = connect_for("new").await;
        let asked = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group("senders"));
        let describe = DescribeShareGroupOffsetsRequest::default().with_groups(vec![asked.with_topics(None)]);
        assert_eq!(kafka.ask(0, &describe).await.groups[0].error_code, LOADING);
        let join = ShareGroupHeartbeatRequest::default()
            .with_group_id(group("new"))
            .with_member_id(text("one"))
            .with_subscribed_topic_names(Some(vec![orders(), TopicName(text("other"))]));
        let joined = kafka.ask(1, &join).await;
        assert_eq!(
            (joined.error_code, joined.assignment.map(|one| one.topic_partitions.len())),
            (0, Some(1))
        );
        let error = site.admin.delete_queue("senders").await.unwrap_err();
        assert!(error.to_string().contains("is being restored"), "{error}");

        site.release_restore(held).await;
        assert_eq!(take_jobs(&site.client, "orders", |_| true).await, Vec::from_iter(0..10));
    });
}

#[test]
fn a_producer_waits_for_the_restore_that_takes_its_empty_topic_over() {
    run(1, &[], async |machines| {
        let site = Site::start(machines, 200).await;
        site.create("orders", 1, &[]).await;
        site.write("orders", 0..10).await;
        site.point().await;
        let site = site.lose(machines).await;
        site.create("orders", 1, &[]).await;
        let mut opened = machines.open().await;
        site.begin_to_restore_all().await;
        let held = site.hold_restore().await;
        assert_eq!(opened.refusal("a").await, ErrorCode::NotLeader);
        site.release_restore(held).await;
        assert_eq!(opened.produce("a").await, 10);
    });
}
