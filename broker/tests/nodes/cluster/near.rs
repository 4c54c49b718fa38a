//! Consumers that read at a replica in their rack.

use ringlog_client::Consumer;
use ringlog_kafka::Code;
use ringlog_kafka::messages::fetch_response::PartitionData;
use ringlog_kafka::reply::text;

use super::*;
use crate::kafka::admin::delete_records;
use crate::kafka::{KafkaClient, fetch};

const RACKS: [&str; 4] = ["a", "b", "c", "d"];

fn rack_of(node: u32) -> &'static str {
    RACKS[node as usize - 1]
}

/// Begins a cluster whose topic has one record, on the nodes 1 (its leader), 2 and 3.
async fn begin(machines: &Machines) -> Opening {
    machines.start_at(RACKS.map(|rack| (rack, ""))).await;
    machines.raise_level().await;
    machines.create("orders", 1, "2").await;
    machines.reassign(vec![1, 2, 3]).await;
    machines.wait_for_leader(1).await;
    let mut open = machines.open().await;
    assert_eq!(open.produce("0").await, 0);
    sleep(Duration::from_secs(1)).await;
    open
}

/// A consumer of `orders` from its start.
pub(super) async fn consumer_in(rack: &str) -> Consumer {
    let client = Client::builder()
        .rack(rack)
        .connect((1..=NODES).map(|node| client_address(node).to_string()))
        .await
        .unwrap();
    client.consumer("orders").from(ringlog_client::Position::Begin).build().await.unwrap()
}

async fn fetch_at(node: u32, rack: &str, offset: i64, epoch: i32) -> PartitionData {
    let mut request = fetch(1, &[offset]).with_rack_id(text(rack)).with_max_wait_ms(3_000);
    request.topics[0].partitions[0].current_leader_epoch = epoch;
    KafkaClient::connect_to(kafka_address(node)).await.unwrap().fetch_one(&request).await
}

fn has_records(found: &PartitionData) -> bool {
    found.error_code == 0 && found.records.as_ref().is_some_and(|records| !records.is_empty())
}

/// A follower would otherwise learn of a commit with the next batch, or after 100 ms.
#[test]
fn a_consumer_reads_in_its_rack_and_gets_each_record_at_once() {
    run(3, &["consumer reads at a follower"], async |machines| {
        let (mut open, mut consumer) = (begin(machines).await, consumer_in(rack_of(2)).await);
        assert_eq!(value_of(&consumer.next().await.unwrap().unwrap()), "0");
        for offset in 1..30 {
            sleep(Duration::from_secs(2)).await;
            open.produce(&offset.to_string()).await;
            let record =
                timeout(PAUSE / 4, consumer.next()).await.expect("it comes at once").unwrap().unwrap();
            assert_eq!((record.offset, value_of(&record)), (offset, offset.to_string()));
        }
    });
}

#[test]
fn the_leader_names_a_follower_only_to_clients_in_its_rack() {
    run(1, &[], async |machines| {
        drop(begin(machines).await);
        let sent_away = fetch_at(1, rack_of(3), 0, -1).await;
        assert_eq!((sent_away.preferred_read_replica.0, has_records(&sent_away)), (3, false));
        for (node, rack) in [(3, rack_of(3)), (1, rack_of(1)), (1, rack_of(LATER)), (1, "")] {
            let found = fetch_at(node, rack, 0, -1).await;
            assert_eq!((found.preferred_read_replica.0, has_records(&found)), (-1, true), "{node}, {rack}");
        }
        assert_eq!(fetch_at(3, "", 0, -1).await.error_code, Code::NotLeaderOrFollower.code());
    });
}

async fn read_while_a_record_lacks_a_replica(machines: &Machines) {
    let (mut open, mut consumer) = (begin(machines).await, consumer_in(rack_of(2)).await);
    let all = [("min.insync.replicas".to_owned(), Some("3".to_owned()))];
    machines.client().await.admin().alter_topic("orders", all).await.unwrap();
    consumer.next().await.unwrap().unwrap();
    sleep(Duration::from_secs(1)).await;
    machines.hosts[&3].pause(Duration::from_secs(3600));
    let _producing = spawn(async move { open.client.try_send_batch(open.handle, batch_of(&["1"])).await });
    assert!(timeout(Duration::from_secs(10), consumer.next()).await.is_err());
}

#[test]
fn a_follower_serves_only_what_is_committed() {
    run(2, &["consumer reads at a follower"], read_while_a_record_lacks_a_replica);
}

async fn cut_a_follower_off(machines: &Machines) {
    let (mut open, mut consumer) = (begin(machines).await, consumer_in(rack_of(2)).await);
    consumer.next().await.unwrap().unwrap();
    sleep(Duration::from_secs(1)).await;
    [(1, 2), (2, 1)].into_iter().for_each(|(from, to)| machines.network.cut(ip_of(from), ip_of(to)));
    sleep(Duration::from_secs(5)).await;
    open = if open.client.try_send_batch(open.handle, batch_of(&["1"])).await.is_ok() {
        open
    } else {
        machines.open().await
    };
    open.produce("2").await;
    timeout(Duration::from_secs(10), consumer.next())
        .await
        .expect("it reads at the leader")
        .unwrap()
        .unwrap();
}

#[test]
fn a_follower_that_is_cut_off_sends_its_readers_away() {
    run(3, &["consumer reads at a follower"], cut_a_follower_off);
}

#[test]
fn a_consumer_leaves_a_follower_that_hangs() {
    run(2, &["consumer goes back to the leader"], async |machines| {
        let (mut open, mut consumer) = (begin(machines).await, consumer_in(rack_of(2)).await);
        consumer.next().await.unwrap().unwrap();
        sleep(Duration::from_secs(1)).await;
        machines.hosts[&2].pause(Duration::from_secs(3600));
        open.produce("1").await;
        timeout(Duration::from_secs(10), consumer.next())
            .await
            .expect("it reads at the leader")
            .unwrap()
            .unwrap();
    });
}

async fn read_after_an_election(machines: &Machines) {
    drop(begin(machines).await);
    machines.drain(1, true).await;
    machines.wait_for_leader(2).await;
    sleep(Duration::from_secs(1)).await;
    let epoch = metadata_of(2).await[0].leader_epoch;
    assert!(has_records(&fetch_at(3, rack_of(3), 0, epoch).await));
    assert_eq!(fetch_at(3, rack_of(3), 0, epoch - 1).await.error_code, Code::FencedLeaderEpoch.code());
    assert_ne!(fetch_at(3, rack_of(3), 9, epoch).await.error_code, Code::OffsetOutOfRange.code());
    assert_eq!(fetch_at(2, rack_of(3), 9, epoch).await.error_code, Code::OffsetOutOfRange.code());
}

#[test]
fn a_follower_compares_the_epoch_of_the_metadata_and_resets_no_consumer() {
    run(2, &[], read_after_an_election);
}

#[test]
fn deleted_records_are_gone_at_followers_and_at_the_next_leader() {
    run(2, &[], async |machines| {
        begin(machines).await.produce_each(1..10, "x").await;
        delete_records(&mut KafkaClient::connect_to(kafka_address(1)).await.unwrap(), "orders", &[5]).await;
        sleep(Duration::from_secs(1)).await;
        assert!(!has_records(&fetch_at(3, rack_of(3), 2, -1).await));
        assert_eq!(consumer_in(rack_of(3)).await.next().await.unwrap().unwrap().offset, 5);
        machines.kill(1);
        machines.wait_for_leader(2).await;
        assert_eq!(consumer_in("").await.next().await.unwrap().unwrap().offset, 5);
    });
}
