//! Clients of Kafka's protocol that ask for too much. Memory must stay bounded, and other clients must be
//! served.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::describe_quorum_request::{PartitionData, TopicData};
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlog_kafka::messages::{
    DescribeQuorumRequest, FetchRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest, TopicName,
};
use ringlog_kafka::protocol::Request;
use ringlog_kafka::{Code, StrBytes};

use super::cluster::Cluster;
use super::helpers::{Broker, Running, folder, free_address, patiently, run};

/// A connection to the port for Kafka's clients.
pub struct KafkaClient {
    stream: TcpStream,
    replies: Replies,
    sent: i32,
}

impl KafkaClient {
    pub fn connect(address: SocketAddr) -> KafkaClient {
        let stream = TcpStream::connect(address).expect("it accepts clients");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a valid time");
        KafkaClient { stream, replies: Replies::default(), sent: 0 }
    }

    pub fn send<R: Request>(&mut self, version: i16, body: &R) {
        self.sent += 1;
        self.stream.write_all(&request(version, self.sent, body)).expect("the broker reads");
    }

    pub fn next<R: Request>(&mut self, version: i16) -> R::Response {
        let mut more = vec![0; 64 << 10];
        loop {
            if let Some((_, response)) = self.replies.next::<R>(version).expect("a valid reply") {
                return response;
            }
            let count = self.stream.read(&mut more).expect("the broker answers");
            assert!(count > 0, "the broker has closed the connection");
            self.replies.add(&more[..count]);
        }
    }
}

impl KafkaClient {
    /// Commits an offset for a group without members.
    fn commit(&mut self, group: &str, offset: i64) {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = OffsetCommitRequestTopic::default().with_name(TopicName(text("t")));
        let commit = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        self.send(8, &commit);
    }

    /// The error code of the oldest commit without an answer.
    fn committed(&mut self) -> i16 {
        self.next::<OffsetCommitRequest>(8).topics[0].partitions[0].error_code
    }
}

pub fn start(data: &Path) -> Broker {
    Broker::start_with(data, &["--cores", "2", "--kafka-listen", "127.0.0.1:0"])
}

pub fn port_of(broker: &Broker) -> SocketAddr {
    let address = broker.ready.split("for Kafka on ").nth(1).and_then(|rest| rest.split(',').next());
    address.and_then(|address| address.parse().ok()).expect("it listens for Kafka's clients")
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Asks for up to `most` bytes from the first record of each partition on.
fn fetch(topic: &str, partitions: i32, most: i32) -> FetchRequest {
    let partitions = (0..partitions).map(|partition| {
        FetchPartition::default()
            .with_partition(partition)
            .with_current_leader_epoch(-1)
            .with_partition_max_bytes(most)
    });
    let topic =
        FetchTopic::default().with_topic(TopicName(text(topic))).with_partitions(partitions.collect());
    FetchRequest::default()
        .with_max_wait_ms(500)
        .with_min_bytes(1)
        .with_max_bytes(most)
        .with_topics(vec![topic])
}

#[test]
fn kafka_clients_that_never_read_hold_back_nobody_and_memory_stays_bounded() {
    let data = folder();
    let broker = start(data.path());
    broker.create_topic("t", 2);
    let input = ("0123456789abcdef".repeat(60) + "\n").repeat(16_000);
    (0..3).for_each(|_| drop(broker.run_with_input(&["produce", "t"], &input)));
    let before = broker.resident_bytes();
    // Together, these clients ask for eight gigabytes.
    let mut stuck: Vec<KafkaClient> = (0..64).map(|_| KafkaClient::connect(port_of(&broker))).collect();
    for client in &mut stuck {
        (0..32).for_each(|_| client.send(11, &fetch("t", 2, 4 << 20)));
    }
    broker.run_with_input(&["produce", "t"], &input);
    let got = broker.run(&["consume", "t", "--until-end"]);
    assert_eq!(got.stdout.len(), 4 * input.len());
    let resident = broker.resident_bytes();
    assert!(resident < before + (320 << 20), "{} MiB resident, {} before", resident >> 20, before >> 20);
    // The stuck clients are still connected, and get what they have asked for.
    let found = stuck[63].next::<FetchRequest>(11);
    let records: usize = found.responses[0].partitions.iter().map(|one| one.records.iter().count()).sum();
    assert!(records > 0, "{found:?}");
}

#[test]
fn a_fetch_of_five_thousand_partitions_is_answered() {
    const PARTITIONS: i32 = 5_000;
    let data = folder();
    let broker = start(data.path());
    broker.create_topic("wide", PARTITIONS as u32);
    let lines: String = (0..PARTITIONS)
        .map(|partition| format!("{{\"partition\":{partition},\"value\":\"{partition}\"}}\n"))
        .collect();
    broker.run_with_input(&["produce", "wide", "--format", "json"], &lines);
    let mut client = KafkaClient::connect(port_of(&broker));
    client.send(11, &fetch("wide", PARTITIONS, 50 << 20));
    let found = client.next::<FetchRequest>(11).responses.remove(0).partitions;
    let read =
        found.iter().filter(|one| one.error_code == 0 && one.records.iter().any(|all| !all.is_empty()));
    assert_eq!((found.len(), read.count()), (PARTITIONS as usize, PARTITIONS as usize));
}

/// `RINGLOG_GROUPS` sets how many names of groups the clients make up.
#[test]
fn clients_that_make_up_groups_need_little_memory() {
    const CLIENTS: usize = 32;
    const AT_ONCE: usize = 100;
    let groups = std::env::var("RINGLOG_GROUPS")
        .map_or(ringlog_depth::pick(3_200, 20_000), |count| count.parse().expect("a number"));
    let data = folder();
    let broker = start(data.path());
    broker.create_topic("t", 1);
    let mut client = KafkaClient::connect(port_of(&broker));
    // This creates the log of the groups.
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("first")]);
    let found = patiently(|_| {
        client.send(4, &find);
        Some(()).filter(|()| client.next::<FindCoordinatorRequest>(4).coordinators[0].error_code == 0)
    });
    found.expect("there is a coordinator");
    client.commit("first", 1);
    assert_eq!(client.committed(), 0);
    let before = broker.resident_bytes();
    let refused: usize = thread::scope(|scope| {
        let making = (0..CLIENTS).map(|number| {
            let port = port_of(&broker);
            scope.spawn(move || {
                let mut client = KafkaClient::connect(port);
                let mut refused = 0;
                for first in (0..groups / CLIENTS).step_by(AT_ONCE) {
                    (first..first + AT_ONCE).for_each(|group| client.commit(&format!("{number} {group}"), 1));
                    for _ in 0..AT_ONCE {
                        match Code::try_from_code(client.committed()) {
                            None => {}
                            Some(Code::GroupMaxSizeReached) => refused += 1,
                            Some(other) => panic!("{other}"),
                        }
                    }
                }
                refused
            })
        });
        let making: Vec<_> = making.collect();
        making.into_iter().map(|made| made.join().expect("it does not panic")).sum()
    });
    let grown = broker.resident_bytes().saturating_sub(before) as usize;
    // The log memory grows too, with the records about the groups.
    assert!(grown < 768 << 20, "{} MiB more, {refused} of {groups} groups were refused", grown >> 20);
    client.commit("first", 2);
    assert_eq!(client.committed(), 0, "a group that was there goes on");
}

#[test]
fn the_quorum_is_described_with_its_leader_and_the_node_that_is_away() {
    let (mut cluster, address) = (Cluster::start(), free_address());
    cluster.brokers[0] = None;
    cluster.brokers[0] = Some(Running::spawn(cluster.serve(1).env("RINGLOG_KAFKA_LISTEN", &address)));
    // A node that starts closes the connections of Kafka's clients.
    run(&mut cluster.ringlog(&[
        "topic",
        "list",
        "--broker",
        &cluster.clients[0],
        "--connect-timeout",
        "20s",
    ]))
    .ok();
    let asked = TopicData::default().with_topic_name(TopicName(text("__cluster_metadata")));
    let asked = DescribeQuorumRequest::default()
        .with_topics(vec![asked.with_partitions(vec![PartitionData::default()])]);
    // Waits for an error code, and for the voters with whether each is at the high watermark.
    let wait_for = |code: i16, voters: &[(i32, bool)]| {
        let found = patiently(|wait| {
            thread::sleep(wait);
            let mut client = KafkaClient::connect(address.parse().expect("an address"));
            client.send(2, &asked);
            let found = client.next::<DescribeQuorumRequest>(2).topics[0].partitions.remove(0);
            let shown = found
                .current_voters
                .iter()
                .map(|one| (one.replica_id.0, one.log_end_offset == found.high_watermark));
            (found.error_code == code && shown.eq(voters.iter().copied())).then_some(found)
        });
        found.unwrap_or_else(|| panic!("no answer has the error {code} and the voters {voters:?}"))
    };
    let before = wait_for(0, &[(1, true), (2, true), (3, true)]);
    cluster.brokers[2] = None;
    let after = wait_for(0, &[(1, true), (2, true), (3, false)]);
    assert!([1, 2].contains(&after.leader_id.0) && after.high_watermark > before.high_watermark, "{after:?}");
    cluster.brokers[1] = None;
    wait_for(Code::NotLeaderOrFollower.code(), &[]);
}
