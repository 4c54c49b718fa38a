//! A producer follows the limit of its topic's batches.

use ringlog_client::{Ack, Compression, DeliveryError, Record, SendError, TrySendError};
use ringlog_reactor::random_u64;

use super::producers::{SECOND, start, values};
use super::*;

async fn set_limit(client: &Client, bytes: usize) {
    let limit = ("max.message.bytes".to_owned(), Some(bytes.to_string()));
    client.admin().alter_topic("orders", [limit]).await.unwrap();
}

/// Values of 960 bytes that differ, and hardly shrink.
fn random_values(count: usize) -> Vec<String> {
    (0..count).map(|_| (0..60).map(|_| format!("{:016x}", random_u64())).collect()).collect()
}

#[test]
fn batches_are_split_if_the_limit_of_their_topic_is_lowered() {
    let cases = [(Compression::None, 70_000), (Compression::None, 1_100), (Compression::Lz4, 5_000)];
    for (compression, limit) in cases {
        let simulation = Simulation::new(1);
        simulation.run(async {
            let (_node, client) = start(&[]).await;
            let producer = client.producer("orders").compression(compression).build().await.unwrap();
            set_limit(&client, limit).await;
            let (sent, mut deliveries) = (random_values(1_200), Vec::new());
            for value in &sent {
                deliveries.push(producer.send(Record::new(value.clone())).await.unwrap());
            }
            let last = spawn(deliveries.pop().unwrap());
            producer.flush_checked().await.unwrap();
            let offsets = deliveries.iter().map(|delivery| delivery.try_result().unwrap().unwrap().offset);
            assert!(offsets.chain([last.await.unwrap().offset]).eq(0..1_200));
            assert!(values(&client).await == sent);
        });
        assert!(simulation.reached()["batch split"] >= 3);
    }
}

#[test]
fn only_the_record_that_is_over_a_lowered_limit_fails() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[]).await;
        let producer = client.producer("orders").build().await.unwrap();
        set_limit(&client, 2_000).await;
        let sent = ["a".to_owned(), "b".repeat(3_000), "c".to_owned()];
        let [a, b, c] = sent.map(|value| producer.try_send(Record::new(value)).unwrap());
        assert!(a.await.is_ok() && matches!(b.await, Err(DeliveryError::Refused(_))) && c.await.is_ok());
        assert_eq!(values(&client).await, ["a", "c"]);
    });
}

/// Connections break while batches are in flight. The topic's batch limit is lowered before that, or during a
/// break that begins after `lowered_after`. Returns the number of unknown outcomes, and of batches that were
/// split while their outcome was unknown.
fn unknown_outcomes(seed: u64, lowered_after: Option<Duration>) -> (usize, u64) {
    let simulation = Simulation::new(seed);
    let unknown = simulation.run(async {
        let (node, client) = start(&[]).await;
        let producer = client.producer("orders").batch_bytes(20_000).build().await.unwrap();
        let sent = random_values(100);
        if lowered_after.is_none() {
            set_limit(&client, 8_000).await;
        }
        let deliveries =
            Vec::from_iter(sent.iter().map(|value| producer.try_send(Record::new(value.clone())).unwrap()));
        sleep(lowered_after.unwrap_or(Duration::from_micros(seed * 5))).await;
        simulation.reset_connections();
        // A new client connects at once, while the producer's client waits before it reconnects.
        set_limit(&node.client().await, 8_000).await;
        producer.flush().await;
        let stored = values(&client).await;
        let mut left = stored.iter().peekable();
        for (value, delivery) in sent.iter().zip(&deliveries) {
            let (is_stored, result) = (left.next_if_eq(&value).is_some(), delivery.try_result().unwrap());
            assert!(
                result.is_ok() == is_stored || result == Err(DeliveryError::OutcomeUnknown),
                "{result:?}"
            );
        }
        assert_eq!(left.next(), None, "each record is stored once, and in order");
        deliveries.iter().filter(|delivery| delivery.try_result().unwrap().is_err()).count()
    });
    (unknown, simulation.reached().get("batch split in doubt").copied().unwrap_or(0))
}

#[test]
fn a_batch_whose_refusal_was_lost_is_split_too() {
    let runs = Vec::from_iter((0..20).map(|seed| unknown_outcomes(seed, None)));
    assert!(
        runs.iter().all(|(unknown, _)| *unknown == 0) && runs.iter().any(|(_, splits)| *splits > 0),
        "{runs:?}"
    );
}

#[test]
fn the_parts_of_a_batch_that_is_in_the_log_are_not_stored_again() {
    let runs =
        Vec::from_iter((0..20).map(|seed| unknown_outcomes(seed, Some(Duration::from_micros(seed * 50)))));
    assert!(runs.iter().any(|(unknown, splits)| *unknown > 0 && *splits > 0), "{runs:?}");
}

#[test]
fn a_running_producer_learns_of_a_higher_limit() {
    Simulation::new(1).run(async {
        let (_node, client) = start(&[("max.message.bytes", "2000")]).await;
        let producer = client.producer("orders").name("import").build().await.unwrap();
        let send = || producer.try_send(Record::new(vec![7; 3_000]));
        assert!(matches!(send(), Err(TrySendError::Refused(SendError::TooLarge { limit: 2_000, .. }))));
        set_limit(&client, 4_000).await;
        sleep(11 * SECOND).await;
        send().unwrap().await.unwrap();
    });
}

#[test]
fn batches_without_acks_or_with_compression_stay_modest() {
    let cases = [(Ack::None, Compression::None, "67108864"), (Ack::Disk, Compression::Lz4, "30000")];
    for (ack, compression, decompressed) in cases {
        let simulation = Simulation::new(1);
        simulation.run(async {
            let (_node, client) = start(&[("max.decompressed.bytes", decompressed)]).await;
            let producer = client.producer("orders").ack(ack).compression(compression).build().await.unwrap();
            set_limit(&client, 70_000).await;
            let sent = vec!["x".repeat(1_000); 300];
            sent.iter().for_each(|value| drop(producer.try_send(Record::new(value.clone())).unwrap()));
            producer.flush_checked().await.unwrap();
            assert!(values(&client).await == sent);
        });
        assert!(!simulation.reached().contains_key("batch split"));
    }
}
