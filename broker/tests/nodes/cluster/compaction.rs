//! Compaction keeps what a replica still needs.

use ringlog_client::Record;

use super::*;

/// A replica has a key, and is down for much longer than the tombstone of that key is kept.
async fn delete_a_key_while_a_replica_is_away(machines: &Machines) {
    machines.begin_in_sync().await;
    let client = machines.client().await;
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "16384"),
        ("min.cleanable.dirty.ratio", "0.1"),
        ("delete.retention.ms", "1000"),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), Some(value.to_owned())));
    client.admin().alter_topic("orders", settings).await.unwrap();
    let producer = client.producer("orders").build().await.unwrap();
    let send = async |record| producer.send(record).await.unwrap().await.unwrap().offset;
    send(Record::new("old").key("deleted")).await;
    machines.kill(3);
    let mut last = send(Record::tombstone("deleted")).await;
    for _ in 0..60 {
        last = send(Record::new(vec![0; 100_000]).key("other")).await;
        sleep(Duration::from_secs(1)).await;
    }
    machines.start(3);
    machines.wait_until_sound("orders").await;
    machines.reassign(vec![3, 1, 2]).await;
    machines.wait_for_leader(3).await;
    let mut consumer = client.consumer("orders").from(ringlog_client::Position::Begin).build().await.unwrap();
    let mut values = BTreeMap::new();
    loop {
        let record = consumer.next().await.unwrap().unwrap();
        values.insert(record.key.unwrap(), record.value);
        if record.offset == last {
            return assert_eq!(values.remove(&b"deleted"[..]).flatten(), None);
        }
    }
}

#[test]
fn a_deleted_key_does_not_come_back_with_a_replica() {
    run(1, &[], delete_a_key_while_a_replica_is_away);
}

#[cfg(feature = "mutants")]
#[test]
fn compaction_that_forgets_a_replica_is_found() {
    assert!(finds("compaction-forgets-replica", delete_a_key_while_a_replica_is_away));
}

#[test]
fn a_fetch_of_kafka_reads_on_after_emptied_batches() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        let settings =
            [("cleanup.policy", "compact"), ("segment.bytes", "16384"), ("min.cleanable.dirty.ratio", "0.1")];
        let settings = settings.map(|(key, value)| (key.to_owned(), Some(value.to_owned())));
        client.admin().alter_topic("orders", settings).await.unwrap();
        let producer = client.producer("orders").build().await.unwrap();
        for _ in 0..60 {
            producer.send(Record::new(vec![0; 100_000]).key("one")).await.unwrap().await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
        let leader = client.admin().cluster(Some("orders")).await.unwrap().partitions[0].leader;
        let mut kafka = crate::kafka::KafkaClient::connect_to(kafka_address(leader)).await.unwrap();
        // The second time, the batches are in memory.
        for _ in 0..2 {
            let found = kafka.fetch_one(&crate::kafka::fetch(1, &[0])).await.records.unwrap();
            let counts = Vec::from_iter(split_batches(&found).map(|batch| batch.unwrap().0.record_count));
            assert!(counts[0] == 0 && counts.contains(&1), "{counts:?}");
        }
    });
}
