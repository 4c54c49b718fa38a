//! The pauses in the replies to a client over its quota, and its requests after it has disconnected.

use std::time::Duration;

use ringlog_broker::limits::FORWARD_BYTES;
use ringlog_client::Record;
use ringlog_kafka::messages::create_topics_request::CreatableTopic;
use ringlog_kafka::messages::{CreateTopicsRequest, MetadataRequest, TopicName};
use ringlog_reactor::{now, sleep, spawn, timeout};
use ringlog_security::access::Operation::{Create, Read, Write};
use ringlog_security::access::{Entity, Name, Rate};

use super::{CLUSTER, ORDERS, Secured, client_of, kafka, run};
use crate::kafka::{fetch, produce};
use crate::{batch_of, large_batch, open};

impl Secured {
    /// Gives `alice` only this quota.
    pub(super) async fn limit(&self, rate: Rate, per_second: f64) {
        self.allow(&[(Write, ORDERS), (Read, ORDERS), (Create, CLUSTER)]).await;
        let alice = Entity { user: Name::Is("alice".into()), client: Name::Any };
        let rates = [Rate::Produce, Rate::Consume, Rate::Requests, Rate::Mutations];
        let quotas = rates.map(|one| (one, (one == rate).then_some(per_second)));
        self.admin.admin().set_quotas(&alice, &quotas).await.unwrap();
    }
}

/// The offset of a record that is produced after all pauses.
async fn next_offset(partition: i32) -> i64 {
    sleep(Duration::from_secs(30)).await;
    kafka("admin").await.produce_one(partition, batch_of(&["last"])).await.base_offset
}

#[test]
fn the_whole_pause_is_found_in_each_reply() {
    run(&[], async |secured| {
        let (mut client, request) = (kafka("alice").await, produce(-1, &[(0, large_batch(0, 10_000))]));
        secured.limit(Rate::Produce, 1000.0).await;
        let (stated_ms, begun) = (client.ask(9, &request).await.throttle_time_ms, now());
        client.ask(9, &request).await;
        assert_eq!((stated_ms / 1000, (now() - begun).as_secs()), (9, 9));
        secured.limit(Rate::Consume, 1000.0).await;
        assert!(client.ask(12, &fetch(1, &[0])).await.throttle_time_ms > 9_000);
        secured.limit(Rate::Mutations, 1.0).await;
        let topic = CreatableTopic::default().with_name(TopicName("other".into())).with_replication_factor(1);
        let create = CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(10)]);
        assert!(client.ask(7, &create).await.throttle_time_ms > 8_000);
        secured.limit(Rate::Requests, 0.2).await;
        assert!(client.ask(9, &request).await.throttle_time_ms > 3_000);
        assert!(client.ask(12, &fetch(1, &[0])).await.throttle_time_ms > 3_000);
        assert!(client.ask(12, &MetadataRequest::default()).await.throttle_time_ms > 3_000);
        assert_eq!(client.ask(1, &MetadataRequest::default()).await.throttle_time_ms, 0);
    });
}

/// Three producers of one user obey their pauses, as Java's do.
#[test]
fn a_request_that_waits_after_its_stated_pause_is_found() {
    run(&[], async |secured| {
        secured.limit(Rate::Produce, 1000.0).await;
        let begun = now();
        let producers = [0; 3].map(|_| {
            spawn(async {
                let (mut client, request) =
                    (kafka("alice").await, produce(-1, &[(0, large_batch(0, 5_000))]));
                let mut stated_ms = client.ask(9, &request).await.throttle_time_ms;
                for _ in 0..3 {
                    sleep(Duration::from_millis(stated_ms as u64)).await;
                    let sent_at = now();
                    stated_ms = client.ask(9, &request).await.throttle_time_ms;
                    assert_eq!((now() - sent_at).as_secs(), 0, "held after the stated pause");
                }
            })
        });
        for producer in producers {
            producer.await;
        }
        // The first request of each producer and one second are ahead of the rate.
        assert!((now() - begun).as_secs() >= 12 * 5 - 3 * 5 - 1, "the quota is kept");
    });
}

#[test]
fn a_client_that_has_gone_is_found_and_its_requests_are_not_stored() {
    run(&["gone-client-served"], async |secured| {
        let mut end = 0;
        for (rate, per_second) in [(Rate::Produce, 1000.0), (Rate::Requests, 0.1)] {
            secured.limit(rate, per_second).await;
            for (acks, stored) in [(-1, 1), (0, 2)] {
                let mut client = kafka("alice").await;
                client.produce_one(0, large_batch(0, 10_000)).await;
                client.send(9, &produce(acks, &[(0, batch_of(&["held"]))])).await;
                sleep(Duration::from_secs(3)).await;
                drop(client);
                assert_eq!(next_offset(0).await, end + stored, "{rate:?}, acks {acks}");
                end += stored + 1;
            }
        }
    });
}

#[test]
fn a_native_client_that_has_gone_is_found_on_any_core() {
    run(&[], async |secured| {
        secured.limit(Rate::Produce, 1000.0).await;
        for partition in 0..2 {
            let mut client = secured.native("alice").await;
            let handle = open(&mut client, partition).await;
            client.try_send_batch(handle, large_batch(0, 10_000)).await.unwrap();
            // The last batch finds no space in the queue to another core.
            for _ in 0..2 {
                let held = large_batch(0, FORWARD_BYTES / 2 + 1);
                let _ = timeout(Duration::from_secs(1), client.try_send_batch(handle, held)).await;
            }
            drop(client);
            assert_eq!(next_offset(partition as i32).await, 1);
        }
    });
}

#[test]
fn a_pause_that_the_bundled_client_takes_for_a_time_out_is_found() {
    run(&[], async |secured| {
        secured.limit(Rate::Produce, 1000.0).await;
        let client = client_of("alice").request_timeout(Duration::from_secs(3));
        let client = client.connect([secured.node.address.to_string()]).await.unwrap();
        let (producer, begun) = (client.producer("orders").build().await.unwrap(), now());
        for offset in 0..3 {
            let delivery = producer.send(Record::new(vec![0; 10_000]).partition(0)).await.unwrap();
            assert_eq!(delivery.await.unwrap().offset, offset);
        }
        let counted = client.statistics();
        assert_eq!((counted.connections_lost, counted.sent_records), (0, 3));
        assert_eq!((counted.throttled.as_secs(), (now() - begun).as_secs()), (19, 19));
    });
}
