//! Behaviours that the test suites of other clients check too. `docs/testing.md` has the list.

use std::cell::RefCell;
use std::rc::Rc;

use ringlog_client::OpenError;

use super::*;

/// All members have their new partitions after this time.
const REBALANCE: Duration = Duration::from_secs(15);

#[test]
fn each_record_of_a_batch_keeps_its_own_key_time_and_headers() {
    run(1, &[], async |shop| {
        let producer = shop.client.producer(ORDERS).linger(SILENCE).build().await.unwrap();
        let (header_counts, first_ms) = ([2, 0, 3, 1], ringlog_reactor::wall_clock_ms());
        for (at, count) in (0u8..).zip(header_counts) {
            let record = Record::new(vec![at]).key(vec![at + 10]).timestamp_ms(first_ms - i64::from(at));
            let record = (0..count).fold(record, |record, number| record.header("h", vec![at, number]));
            producer.send(record).await.unwrap();
        }
        producer.close(SILENCE).await.unwrap();
        let batch = shop.group().build().await.unwrap().batches().next().await.unwrap();
        assert_eq!(batch.records.len(), header_counts.len());
        for ((at, count), record) in (0u8..).zip(header_counts).zip(batch.records) {
            let headers = record.headers.iter().map(|header| header.value.as_deref().unwrap().to_vec());
            assert_eq!(Vec::from_iter(headers), Vec::from_iter((0..count).map(|number| vec![at, number])));
            assert_eq!((record.key.unwrap()[0], record.value.unwrap()[0]), (at + 10, at));
            assert_eq!(record.timestamp_ms, first_ms - i64::from(at));
        }
    });
}

#[test]
fn a_consumer_has_only_its_partitions_each_from_its_own_offset() {
    run(3, &[], async |shop| {
        shop.send(0..3, 4).await;
        let consumer = shop.client.consumer(ORDERS).partitions([0, 2]).from(Position::Begin);
        let mut consumer = consumer.from_offsets([(2, 3)]).build().await.unwrap();
        assert_eq!(drain(&mut consumer).await, BTreeMap::from([(0, vec![0, 1, 2, 3]), (2, vec![3])]));
        assert_eq!([0, 1, 2].map(|partition| consumer.position(partition)), [Some(4), None, Some(4)]);
        assert!(matches!(consumer.seek(1, Position::Begin).await, Err(PartitionError::NotAssigned(_))));
        let missing = shop.client.consumer("ordrs").build().await;
        assert!(matches!(missing, Err(OpenError::UnknownTopic { .. })), "{missing:?}");
    });
}

#[test]
fn the_task_that_waits_now_is_woken_and_not_one_that_has_waited_before() {
    run(1, &[], async |shop| {
        let mut member = shop.group().build().await.unwrap();
        for offset in 0..3 {
            assert!(timeout(SILENCE, member.next()).await.is_err());
            let waiting = spawn(async move { (member.next().await.unwrap().offset, member) });
            shop.send([0], 1).await;
            let got;
            (got, member) = timeout(SILENCE, waiting).await.unwrap();
            assert_eq!(got, offset);
        }
    });
}

#[test]
fn streams_wait_at_the_same_time_and_end_when_their_member_is_dropped() {
    run(3, &[], async |shop| {
        let mut member = shop.group().build().await.unwrap();
        assert_eq!(member.next_event().await, Ok(ConsumerEvent::Assigned(orders(0..3))));
        let tasks = [0, 1].map(|partition| {
            let stream = member.partition_stream(ORDERS, partition).unwrap();
            spawn(stream.map(|record| record.unwrap().partition).collect::<Vec<_>>())
        });
        shop.send(0..3, 2).await;
        assert_eq!(drain(&mut member).await, each([2], 0..2));
        drop(member);
        for (partition, task) in (0..).zip(tasks) {
            assert_eq!(timeout(SILENCE, task).await.unwrap(), [partition; 2]);
        }
    });
}

#[test]
fn a_paused_topic_returns_nothing_of_what_was_received_and_loses_nothing() {
    run(2, &[], async |shop| {
        shop.create("refunds", 3).await;
        let mut member = shop.group().topics([ORDERS, "refunds"]).build().await.unwrap();
        for first in [0, 2, 4] {
            shop.send(0..2, 2).await;
            shop.send_to("refunds", 0..3, 2).await;
            sleep(SILENCE).await;
            (0..2).for_each(|partition| member.pause(ORDERS, partition).unwrap());
            assert_eq!(drain(&mut member).await, each(0..3, first..first + 2));
            (0..2).for_each(|partition| member.resume(ORDERS, partition).unwrap());
            assert_eq!(drain(&mut member).await, each(0..2, first..first + 2));
        }
    });
}

#[test]
fn a_member_with_one_more_topic_gets_all_of_that_topic() {
    run(2, &[], async |shop| {
        shop.create("refunds", 3).await;
        let first = shop.group().build().await.unwrap();
        let second = shop.group().topics([ORDERS, "refunds"]).build().await.unwrap();
        sleep(REBALANCE).await;
        let mut all = [first.assignment(), second.assignment()].concat();
        all.sort();
        let refunds = (0..3).map(|partition| TopicPartition::new("refunds", partition));
        assert_eq!(all, [orders(0..2), refunds.collect()].concat());
        assert!(first.assignment().iter().all(|one| &*one.topic == ORDERS));
    });
}

#[test]
fn a_deleted_topic_leaves_the_assignment_of_a_pattern_and_the_others_go_on() {
    run(1, &[], async |shop| {
        shop.create("orders-old", 2).await;
        shop.send_to("orders-old", [0, 1], 1).await;
        let mut member = shop.client.consumer_group("billing").pattern("orders.*").build().await.unwrap();
        assert_eq!(drain(&mut member).await, each([0, 1], 0..1));
        shop.client.admin().delete_topic("orders-old").await.unwrap();
        let mut errors = 0;
        while let Ok(next) = timeout(REBALANCE, member.next()).await {
            errors += 1;
            assert!(next.is_err() && errors <= 2, "at most one error for each partition: {next:?}");
        }
        shop.send([0], 1).await;
        assert_eq!((drain(&mut member).await, member.assignment()), (each([0], 0..1), orders([0])));
        assert_eq!(member.commit().await, Ok(true));
    });
}

#[test]
fn a_group_can_be_moved_or_deleted_only_without_members() {
    run(1, &[], async |shop| {
        shop.send([0], 4).await;
        let admin = shop.client.admin();
        let go_back = async || admin.set_group_offsets("billing", [((ORDERS.into(), 0), 2)]).await;
        let read_all = async |from| {
            let mut member = shop.group().build().await.unwrap();
            assert_eq!(drain(&mut member).await, each([0], from..4));
            assert!(go_back().await.is_err() && admin.delete_group("billing").await.is_err());
            member.close().await.unwrap();
        };
        read_all(0).await;
        go_back().await.unwrap();
        read_all(2).await;
        admin.delete_group("billing").await.unwrap();
        read_all(0).await;
    });
}

#[test]
fn members_that_come_and_go_while_records_flow_return_each_record_once_and_in_order() {
    run(6, &[], async |shop| {
        let read: Rc<RefCell<BTreeMap<u32, Vec<i64>>>> = Rc::default();
        let members = [(0, 30), (4, 60), (12, 45), (20, 28)].map(|(joins, leaves)| {
            let (settings, read, until) = (shop.group(), read.clone(), now() + Duration::from_secs(leaves));
            spawn(async move {
                sleep(Duration::from_secs(joins)).await;
                let (mut member, mut count) = (settings.build().await.unwrap(), 0);
                while now() < until {
                    if let Ok(record) = timeout(Duration::from_secs(1), member.next()).await {
                        let record = record.unwrap();
                        read.borrow_mut().entry(record.partition).or_default().push(record.offset);
                        count += 1;
                        sleep(Duration::from_millis(20)).await;
                    }
                }
                member.close().await.unwrap();
                count
            })
        });
        for _ in 0..50 {
            shop.send(0..6, 4).await;
            sleep(Duration::from_secs(1)).await;
        }
        for member in members {
            assert!(member.await > 0, "each member has had partitions");
        }
        assert_eq!(read.take(), each(0..6, 0..200));
    });
}

#[test]
fn a_member_reads_aborted_records_only_without_read_committed() {
    run(1, &[], async |shop| {
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        transaction.send(ORDERS, Record::new("aborted")).await.unwrap().await.unwrap();
        transaction.abort().await.unwrap();
        transaction.send(ORDERS, Record::new("committed")).await.unwrap().await.unwrap();
        let mut member = shop.group().read_committed().build().await.unwrap();
        assert_eq!(drain(&mut member).await, each([], 0..0));
        transaction.commit().await.unwrap();
        assert_eq!(drain(&mut member).await, each([0], 2..3));
        let mut other = shop.client.consumer_group("audit").topics([ORDERS]).build().await.unwrap();
        assert_eq!(drain(&mut other).await[&0], [0, 2]);
    });
}

#[test]
fn a_new_member_waits_without_an_error_for_offsets_in_an_open_transaction() {
    run(1, &[], async |shop| {
        shop.send([0], 3).await;
        let mut first = shop.group().manual_commits().build().await.unwrap();
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        take(&mut first, 2).await;
        transaction.commit_offsets(&mut first).await.unwrap();
        first.close().await.unwrap();
        let mut second = shop.group().build().await.unwrap();
        assert!(timeout(REBALANCE, second.next()).await.is_err());
        transaction.commit().await.unwrap();
        assert_eq!(drain(&mut second).await, each([0], 2..3));
    });
}

#[test]
fn a_member_that_the_group_has_removed_cannot_commit_and_joins_again() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 1).await;
        let settings = shop.group().manual_commits();
        let mut first = settings.clone().rebalance_timeout(Duration::from_secs(1)).build().await.unwrap();
        take(&mut first, 2).await;
        let mut second = settings.build().await.unwrap();
        second.next().await.unwrap();
        assert_eq!((first.commit().await, shop.committed().await), (Ok(false), vec![]));
        second.close().await.unwrap();
        sleep(REBALANCE).await;
        assert_eq!(drain(&mut first).await, each([0, 1], 0..1));
    });
}

#[test]
fn a_static_member_that_returns_after_its_session_gets_partitions_again() {
    run(2, &[], async |shop| {
        let pod = shop.group().instance_id("pod-1");
        let (first, other) = (pod.clone().build().await.unwrap(), shop.group().build().await.unwrap());
        first.close().await.unwrap();
        sleep(Duration::from_secs(60)).await;
        assert_eq!(other.assignment(), orders([0, 1]));
        let second = pod.build().await.unwrap();
        sleep(REBALANCE).await;
        assert_eq!((second.assignment().len(), other.assignment().len()), (1, 1));
    });
}

#[test]
fn the_shortest_and_the_longest_times_are_valid_settings() {
    run(1, &[], async |shop| {
        for (offset, time) in [(0, Duration::ZERO), (1, Duration::MAX)] {
            shop.send([0], 1).await;
            let mut member =
                shop.group().commit_interval(time).rebalance_timeout(time).build().await.unwrap();
            assert_eq!(drain(&mut member).await, each([0], offset..offset + 1));
            member.shutdown(Duration::MAX).await.unwrap();
        }
    });
}
