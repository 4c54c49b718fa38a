//! Clients of Kafka's protocol in a cluster.

use ringlog_kafka::Code;
use ringlog_kafka::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ringlog_kafka::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use ringlog_kafka::messages::create_topics_request::CreatableReplicaAssignment;
use ringlog_kafka::messages::elect_leaders_request::TopicPartitions;
use ringlog_kafka::messages::metadata_response::MetadataResponsePartition;
use ringlog_kafka::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, ElectLeadersRequest, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_protocol::batch::{ProducerStamp, restamp};

use super::super::kafka::admin::offset_of;
use super::super::kafka::groups::Member;
use super::super::kafka::transactions::{NEW, OLD, Producer, committed};
use super::super::kafka::{KafkaClient, creatable, fetch};
use super::*;

async fn connect_to(node: u32) -> KafkaClient {
    KafkaClient::connect_to(kafka_address(node)).await.unwrap()
}

#[test]
fn a_group_outlives_its_coordinators() {
    run(4, &["state of a coordinator read from its log"], async |machines| {
        machines.begin().await;
        let brokers: Vec<_> = (1..=NODES).map(kafka_address).collect();
        let mut member = Member::at(&brokers, "g", None).await;
        member.take_part().await;
        for round in 0..4 {
            assert_eq!(member.commit(round).await, 0);
            let coordinator = (1..=NODES).find(|node| kafka_address(*node) == member.broker());
            let coordinator = coordinator.expect("it is a broker");
            machines.kill(coordinator);
            let mut next = Member::at(&brokers, "g", None).await;
            (next.id, next.generation) = (member.id, member.generation);
            // The new coordinator may not lead the log yet.
            while next.heartbeat().await != 0 {
                let (id, generation) = (next.id, next.generation);
                next = Member::at(&brokers, "g", None).await;
                (next.id, next.generation) = (id, generation);
            }
            assert_eq!(next.committed().await, round);
            machines.start(coordinator);
            machines.wait_until_sound("__consumer_offsets").await;
            member = next;
        }
    });
}

#[test]
fn a_batch_after_a_refused_one_may_be_sent_again() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        let send = async |node, sequence| {
            let batch = restamp(&batch_of(&["a"]), ProducerStamp { id: 7, epoch: 0, sequence });
            connect_to(node).await.produce_one(0, batch).await.error_code
        };
        let leader = machines.open().await.leader;
        let next = leader % NODES + 1;
        assert_eq!((send(leader, 0).await, send(next, 1).await), (0, Code::NotLeaderOrFollower.code()));
        machines.reassign(vec![next, leader]).await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(send(next, 2).await, Code::NotEnoughReplicas.code());
        sleep(ringlog_broker::limits::SENT_AGAIN_WITHIN).await;
        assert_eq!(send(next, 2).await, Code::OutOfOrderSequenceNumber.code());
    });
}

/// Partition 0 of the topic, as a broker describes it.
async fn described_by(client: &mut KafkaClient) -> MetadataResponsePartition {
    let partitions = loop {
        let found = client.metadata().await;
        let is_it = |name: &TopicName| name.as_str() == "orders";
        match found.topics.into_iter().find(|topic| topic.name.as_ref().is_some_and(is_it)) {
            Some(topic) => break topic.partitions,
            // This node may hear of the topic later than others.
            None => sleep(Duration::from_millis(10)).await,
        }
    };
    partitions.into_iter().find(|partition| partition.partition_index == 0).expect("it is there")
}

#[test]
fn clients_learn_the_leader_and_the_replicas_and_old_epochs_are_fenced() {
    run(3, &[], async |machines| {
        machines.start_all();
        machines.create("orders", 3, "2").await;
        machines.wait_until_sound("orders").await;
        let mut client = connect_to(1).await;
        let before = described_by(&mut client).await;
        assert_eq!((before.replica_nodes.len(), before.isr_nodes.len()), (3, 3), "{before:?}");
        let killed = before.leader_id.0 as u32;
        machines.kill(killed);
        let mut client = connect_to(1 + killed % NODES).await;
        let after = loop {
            let now = described_by(&mut client).await;
            if now.leader_id.0 > 0 && now.leader_id != before.leader_id && now.isr_nodes.len() == 2 {
                break now;
            }
            sleep(Duration::from_millis(100)).await;
        };
        assert!(after.leader_epoch > before.leader_epoch && !after.isr_nodes.contains(&before.leader_id));
        assert_eq!(after.replica_nodes.len(), 3, "it is still a replica");
        // librdkafka must learn the new leader before the old one is removed.
        assert_eq!(client.metadata().await.brokers.len(), 3);
        sleep(ringlog_broker::limits::CLIENTS_MOVE_WITHIN).await;
        // Tools ask all brokers that are named, and fail if one of them does not answer.
        let named = client.metadata().await.brokers;
        assert_eq!(named.len(), 2, "{named:?}");
        assert!(named.iter().all(|broker| broker.node_id != before.leader_id));

        let leader = after.leader_id.0 as u32;
        let mut client = connect_to(leader).await;
        let mut request = fetch(0, &[0]);
        for (epoch, code) in [(before.leader_epoch, Code::FencedLeaderEpoch.code()), (after.leader_epoch, 0)]
        {
            request.topics[0].partitions[0].current_leader_epoch = epoch;
            assert_eq!(client.fetch_one(&request).await.error_code, code);
        }
        let follower = (1..=NODES).find(|node| ![leader, killed].contains(node)).expect("there are three");
        let mut client = connect_to(follower).await;
        let refused = client.produce_one(0, batch_of(&["a"])).await;
        assert_eq!(refused.error_code, Code::NotLeaderOrFollower.code());
    });
}

/// A broker that the cut-off broker saw stop may run again, and be the only one that clients can reach.
#[test]
fn a_broker_that_is_cut_off_names_all_brokers() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        machines.kill(2);
        sleep(Duration::from_secs(5) + ringlog_broker::limits::CLIENTS_MOVE_WITHIN).await;
        assert_eq!(connect_to(1).await.metadata().await.brokers.len(), 2);
        machines.cut_off(1, true);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(connect_to(1).await.metadata().await.brokers.len(), 3);
    });
}

#[test]
fn a_leader_that_is_cut_off_sends_clients_away_and_lets_them_read_at_last() {
    run(3, &["reader finds no newer leader"], async |machines| {
        machines.begin_in_sync().await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        let leader = open.leader;
        machines.cut_off(leader, true);
        sleep(Duration::from_secs(4)).await;
        let mut client = connect_to(leader).await;
        let named = described_by(&mut client).await;
        assert_eq!((named.leader_id.0, named.error_code), (-1, Code::LeaderNotAvailable.code()));
        let refused = client.produce_one(0, batch_of(&["b"])).await;
        assert_eq!(refused.error_code, Code::NotLeaderOrFollower.code());
        let mut other = connect_to(leader % NODES + 1).await;
        let next = described_by(&mut other).await;
        assert!(next.leader_id.0 > 0 && next.leader_id.0 as u32 != leader, "{next:?}");
        // This client finds no other node.
        assert_eq!(client.fetch_one(&fetch(0, &[0])).await.error_code, Code::NotLeaderOrFollower.code());
        sleep(Duration::from_secs(3)).await;
        assert_eq!(described_by(&mut client).await.leader_id.0 as u32, leader);
        assert_eq!(client.fetch_one(&fetch(0, &[0])).await.error_code, 0);
    });
}

#[test]
fn the_leaders_of_many_new_topics_are_on_all_nodes() {
    run(2, &[], async |machines| {
        machines.begin().await;
        let mut client = connect_to(1).await;
        let names: Vec<_> = (0..60).map(|number| TopicName(text(&format!("t{number}")))).collect();
        let new = names.iter().map(|name| creatable(name, 1));
        let made = client.ask(7, &CreateTopicsRequest::default().with_topics(new.collect())).await.topics;
        assert!(made.iter().all(|topic| topic.error_code == 0), "{made:?}");
        let found = client.metadata().await.topics;
        for node in 1..=NODES as i32 {
            let leads = found.iter().filter(|topic| topic.partitions[0].leader_id.0 == node).count();
            // The nodes have five shards together.
            assert!(leads.abs_diff(12 * shards_of(node as u32)) <= 2, "node {node} leads {leads}");
        }
        let deleted = client.ask(5, &DeleteTopicsRequest::default().with_topic_names(names)).await.responses;
        assert!(deleted.iter().all(|topic| topic.error_code == 0), "{deleted:?}");
        let left = client.metadata().await.topics;
        assert_eq!(left.len(), 1);
    });
}

/// The nodes of a partition, the leader first, as a broker describes them.
async fn nodes_of(client: &mut KafkaClient, topic: &str, partition: i32) -> (i32, Vec<i32>) {
    let found = client.metadata().await.topics;
    let topic = found.into_iter().find(|one| one.name.as_ref().is_some_and(|name| name.as_str() == topic));
    let partitions = topic.expect("it is there").partitions;
    let known = partitions.into_iter().find(|one| one.partition_index == partition).expect("it is there");
    (known.leader_id.0, known.replica_nodes.iter().map(|node| node.0).collect())
}

#[test]
fn clients_choose_the_nodes_of_partitions() {
    run(2, &[], async |machines| {
        machines.begin().await;
        let mut client = connect_to(1).await;
        let ids = |nodes: [i32; 2]| nodes.map(BrokerId).to_vec();
        let name = || TopicName(text("placed"));
        for (nodes, code) in [([2, 9], Code::InvalidReplicaAssignment.code()), ([2, 3], 0)] {
            let assigned = [nodes, [3, 1]].into_iter().zip(0..).map(|(nodes, partition)| {
                CreatableReplicaAssignment::default()
                    .with_partition_index(partition)
                    .with_broker_ids(ids(nodes))
            });
            let topic = creatable("placed", -1).with_assignments(assigned.collect());
            let made = client.create_topic(7, topic).await;
            assert_eq!(made.error_code, code, "{made:?}");
        }
        assert_eq!(nodes_of(&mut client, "placed", 0).await, (2, vec![2, 3]));
        assert_eq!(nodes_of(&mut client, "placed", 1).await, (3, vec![3, 1]));

        for (nodes, code) in [(vec![BrokerId(2)], Code::InvalidReplicaAssignment.code()), (ids([1, 2]), 0)] {
            let assigned = CreatePartitionsAssignment::default().with_broker_ids(nodes);
            let more = CreatePartitionsTopic::default().with_name(name()).with_count(3);
            let more = more.with_assignments(Some(vec![assigned]));
            let grown = client.ask(3, &CreatePartitionsRequest::default().with_topics(vec![more])).await;
            assert_eq!(grown.results[0].error_code, code, "{grown:?}");
        }
        assert_eq!(nodes_of(&mut client, "placed", 2).await, (1, vec![1, 2]));

        let moved = ReassignablePartition::default().with_partition_index(0).with_replicas(Some(ids([1, 3])));
        let topic = ReassignableTopic::default().with_name(name()).with_partitions(vec![moved]);
        let reassign = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let moving = client.ask(0, &reassign).await;
        assert_eq!(moving.responses[0].partitions[0].error_code, 0, "{moving:?}");
        while nodes_of(&mut client, "placed", 0).await.1 != [1, 3] {
            sleep(Duration::from_millis(100)).await;
        }
        client.ask(2, &ElectLeadersRequest::default().with_topic_partitions(None)).await;
        assert_eq!(nodes_of(&mut client, "placed", 0).await.0, 1);
        let again = TopicPartitions::default().with_topic(name()).with_partitions(vec![0]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![again]));
        let elected = client.ask(2, &request).await.replica_election_results.remove(0);
        assert_eq!(elected.partition_result[0].error_code, Code::ElectionNotNeeded.code());
    });
}

/// A consumer that has read further would otherwise go back to the end that this node knows.
#[test]
fn a_new_leader_names_no_end_before_it_knows_it() {
    run(2, &[], async |machines| {
        machines.begin_with("3").await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        machines.kill(open.leader);
        let mut client = loop {
            sleep(Duration::from_secs(1)).await;
            let next = machines.open().await.leader;
            if next != open.leader {
                break connect_to(next).await;
            }
        };
        assert_eq!(offset_of(&mut client, -1).await.0, Code::OffsetNotAvailable.code());
        assert_eq!(offset_of(&mut client, -2).await, (0, 0, -1));
        machines.start(open.leader);
        while offset_of(&mut client, -1).await != (0, 1, -1) {
            sleep(Duration::from_millis(100)).await;
        }
    });
}

#[test]
fn a_transaction_is_committed_although_a_partition_has_no_leader() {
    run(2, &[], async |machines| {
        machines.start_all();
        machines.create_on("orders", 3, ("1", "1")).await;
        let brokers: Vec<_> = (1..=NODES).map(kafka_address).collect();
        let mut producer = Producer::at(&brokers, "a", NEW, 600_000).await.unwrap();
        machines.wait_until_sound("__transaction_state").await;
        producer.write(&[0, 1, 2], "first").await.unwrap();
        machines.kill(2);
        let begun = now();
        producer.end(true).await.unwrap();
        assert!(now() - begun < Duration::from_secs(30), "{:?}", now() - begun);
        machines.start(2);
        for partition in 0..3 {
            while committed(&brokers, partition).await.0 != ["first"] {
                sleep(Duration::from_millis(100)).await;
            }
        }
        producer.write(&[0, 1, 2], "second").await.unwrap();
        producer.end(true).await.unwrap();
    });
}

#[test]
fn transactions_outlive_their_coordinators_and_leaders() {
    run(4, &["state of a coordinator read from its log"], async |machines| {
        machines.start_all();
        machines.create("orders", 3, "2").await;
        let brokers: Vec<_> = (1..=NODES).map(kafka_address).collect();
        let mut expected = Vec::new();
        for versions in [OLD, NEW] {
            let mut producer = Producer::at(&brokers, "a", versions, 600_000).await.unwrap();
            for round in 0..2 * NODES {
                let node = 1 + round % NODES;
                let value = format!("{round}");
                producer.write(&[0, 1], &value).await.unwrap();
                machines.kill(node);
                producer.write(&[1, 2], &value).await.unwrap();
                let is_commit = round % 3 != 1;
                producer.end(is_commit).await.unwrap();
                if is_commit {
                    expected.push(value);
                }
                machines.start(node);
                machines.wait_until_sound("orders").await;
                machines.wait_until_sound("__transaction_state").await;
            }
        }
        sleep(Duration::from_secs(1)).await;
        let twice = expected.iter().flat_map(|value| [value.clone(), value.clone()]).collect::<Vec<_>>();
        for (partition, expected) in [(0, &expected), (1, &twice), (2, &expected)] {
            assert_eq!(committed(&brokers, partition).await.0, *expected);
        }
    });
}
