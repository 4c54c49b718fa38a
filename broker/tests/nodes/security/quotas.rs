//! A quota holds for all connections of a user, with both protocols.

use ringlog_protocol::Kind;
use ringlog_protocol::messages::Fetched;
use ringlog_reactor::now;
use ringlog_security::access::Operation::{Read, Write};
use ringlog_security::access::{Entity, Name, Rate};

use super::{ORDERS, kafka, run};
use crate::kafka::{fetch, produce};
use crate::{fetch_from, large_batch, open};

#[test]
fn a_user_over_its_quota_is_found_at_its_next_request_on_any_core() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        let alice = Entity { user: Name::Is("alice".into()), client: Name::Any };
        secured.admin.admin().set_quotas(&alice, &[(Rate::Produce, Some(1000.0))]).await.unwrap();
        let (batch, mut native, begun) = (large_batch(0, 10_000), secured.native("alice").await, now());
        for user in ["alice", "admin"] {
            let reply = kafka(user).await.ask(9, &produce(-1, &[(0, batch.clone())])).await;
            assert_eq!((reply.throttle_time_ms > 0, (now() - begun).as_secs()), (user == "alice", 0));
        }
        for (partition, seconds) in [(0, 9), (1, 19)] {
            let handle = open(&mut native, partition).await;
            native.try_send_batch(handle, batch.clone()).await.unwrap();
            assert_eq!((now() - begun).as_secs(), seconds);
        }
    });
}

#[test]
fn a_user_that_has_made_many_partitions_waits_for_its_next_topic() {
    run(&[], async |secured| {
        let (admin, each) = (secured.admin.admin(), Entity { user: Name::Default, client: Name::Any });
        admin.set_quotas(&each, &[(Rate::Mutations, Some(1.0))]).await.unwrap();
        admin.create_topic("many").partitions(10).send().await.unwrap();
        let begun = now();
        admin.create_topic("one").send().await.unwrap();
        assert!((now() - begun).as_secs() >= 8);
    });
}

#[test]
fn a_reader_over_its_quota_gets_no_records() {
    run(&[], async |secured| {
        secured.allow(&[(Read, ORDERS)]).await;
        kafka("admin").await.produce_one(0, large_batch(0, 10_000)).await;
        let each = Entity { user: Name::Default, client: Name::Any };
        secured.admin.admin().set_quotas(&each, &[(Rate::Consume, Some(1000.0))]).await.unwrap();
        let (mut client, mut native, begun) = (kafka("alice").await, secured.native("alice").await, now());
        for is_over in [false, true, true] {
            let found = client.fetch_one(&fetch(1, &[0])).await;
            assert_eq!((found.error_code, found.records.unwrap().is_empty()), (0, is_over));
        }
        let handle = open(&mut native, 0).await;
        for seconds in [9, 19] {
            native.ask::<_, Fetched>(Kind::Fetch, handle, &fetch_from(0)).await;
            assert_eq!((now() - begun).as_secs(), seconds);
        }
    });
}

#[test]
fn a_fetch_takes_one_second_of_a_quota_so_that_other_readers_get_their_turn() {
    run(&[], async |secured| {
        secured.allow(&[(Read, ORDERS)]).await;
        let (mut admin, batch) = (kafka("admin").await, large_batch(0, 1_000));
        for partition in [0, 1].repeat(50) {
            admin.produce_one(partition, batch.clone()).await;
        }
        let each = Entity { user: Name::Default, client: Name::Any };
        secured.admin.admin().set_quotas(&each, &[(Rate::Consume, Some(10_000.0))]).await.unwrap();
        let reply = kafka("alice").await.ask(11, &fetch(1, &[0, 0])).await;
        let partitions = reply.responses.iter().flat_map(|topic| &topic.partitions);
        let bytes: usize = partitions.map(|found| found.records.as_ref().map_or(0, |all| all.len())).sum();
        assert!(bytes.abs_diff(10_000) <= batch.len(), "{bytes}");
    });
}
