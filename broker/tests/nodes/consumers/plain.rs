//! Consumers without a group.

use super::*;

#[test]
fn a_consumer_gets_every_record_that_is_acknowledged_after_its_build() {
    run(200, &[], async |shop| {
        let producer = shop.client.producer(ORDERS).build().await.unwrap();
        for round in 0..5 {
            producer.send(Record::new("before").partition(199)).await.unwrap().await.unwrap();
            let mut consumer = shop.client.consumer(ORDERS).build().await.unwrap();
            assert_eq!(consumer.position(199), Some(2 * round + 1));
            producer.send(Record::new("after").partition(199)).await.unwrap().await.unwrap();
            assert_eq!(drain(&mut consumer).await, each([199], 2 * round + 1..2 * round + 2));
        }
    });
}

#[test]
fn a_paused_partition_goes_on_in_the_middle_of_its_batch_while_others_are_read() {
    run(2, &[], async |shop| {
        shop.send([0], 5).await;
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Begin).build().await.unwrap();
        assert_eq!(consumer.next().await.unwrap().unwrap().offset, 0);
        consumer.resume(0).unwrap();
        assert_eq!(consumer.next().await.unwrap().unwrap().offset, 1);
        consumer.pause(0).unwrap();
        shop.send([0, 1], 2).await;
        assert_eq!(drain(&mut consumer).await, each([1], 0..2));
        assert_eq!((consumer.position(0), consumer.lag().await.unwrap()), (Some(2), [(0, 5), (1, 0)].into()));
        consumer.resume(0).unwrap();
        assert_eq!(drain(&mut consumer).await, each([0], 2..7));
        assert_eq!(consumer.pause(2), Err(PartitionError::NotAssigned(TopicPartition::new(ORDERS, 2))));
    });
}

#[test]
fn a_seek_drops_what_was_received_and_revives_a_partition_that_has_failed() {
    run(1, &[], async |shop| {
        shop.send([0], 6).await;
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Offset(99)).build().await.unwrap();
        assert!(consumer.next().await.unwrap().is_err() && consumer.next().await.is_none());
        for (to, first) in [(Position::Offset(4), 4), (Position::Begin, 0), (Position::Time(0), 0)] {
            consumer.seek(0, to).await.unwrap();
            assert_eq!(consumer.next().await.unwrap().unwrap().offset, first);
            assert_eq!(consumer.position(0), Some(first + 1));
        }
        consumer.pause(0).unwrap();
        consumer.seek(0, Position::End).await.unwrap();
        shop.send([0], 1).await;
        consumer.resume(0).unwrap();
        assert_eq!(drain(&mut consumer).await, each([0], 6..7));
    });
}

#[test]
fn the_end_of_a_partition_is_an_event_also_after_the_end_of_a_transaction() {
    run(2, &[], async |shop| {
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        transaction.send(ORDERS, Record::new("x").partition(0)).await.unwrap().await.unwrap();
        transaction.abort().await.unwrap();
        let consumer = shop.client.consumer(ORDERS).from(Position::Begin).read_committed().end_events();
        let mut consumer = consumer.build().await.unwrap();
        let mut ends = BTreeMap::new();
        while ends.len() < 2 {
            let event = consumer.next_event().await.unwrap().unwrap();
            let ConsumerEvent::End { partition, offset } = event else { panic!("{event:?}") };
            ends.insert(partition.partition, offset);
        }
        assert_eq!(ends, [(0, 2), (1, 0)].into());
        shop.send([1], 3).await;
        let mut batches = consumer.batches();
        assert!(
            matches!(batches.next_event().await, Some(Ok(ConsumerEvent::Batch(batch))) if batch.records.len() == 3)
        );
        assert!(matches!(batches.next_event().await, Some(Ok(ConsumerEvent::End { offset: 3, .. }))));
    });
}

#[test]
fn a_stream_takes_its_partition_over_and_gives_it_back() {
    run(2, &[], async |shop| {
        shop.send([0], 6).await;
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Begin).build().await.unwrap();
        consumer.next().await.unwrap().unwrap();
        let mut stream = consumer.partition_stream(0).unwrap();
        assert!(matches!(consumer.partition_stream(0), Err(PartitionError::AlreadySplit(_))));
        shop.send([1], 2).await;
        assert_eq!(drain(&mut consumer).await, each([1], 0..2));
        assert_eq!(stream.next().await.unwrap().unwrap().offset, 1);
        drop(stream);
        assert_eq!(drain(&mut consumer).await, each([0], 2..6));
        let mut stream = consumer.partition_stream(1).unwrap();
        drop(consumer);
        shop.send([1], 2).await;
        assert_eq!(drain(&mut stream).await, each([1], 2..4));
    });
}

#[test]
fn partitions_with_more_than_the_memory_take_turns_and_lose_nothing() {
    run(40, &[], async |shop| {
        let producer = shop.client.producer(ORDERS).build().await.unwrap();
        for partition in (0..40).cycle().take(120) {
            producer.send(Record::new(vec![7; 300_000]).partition(partition)).await.unwrap();
        }
        producer.close(SILENCE).await.unwrap();
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Begin).build().await.unwrap();
        sleep(SILENCE).await;
        assert!(shop.client.statistics().read_bytes >= 40 * 300_000, "each partition has got a push");
        assert_eq!(drain(&mut consumer).await, each(0..40, 0..3));
        assert!(shop.client.statistics().read_bytes < 2 * 120 * 300_000, "little is received twice");
    });
}

#[test]
fn other_tasks_run_while_a_backlog_is_read() {
    run(1, &[], async |shop| {
        shop.send([0], 1_000).await;
        let mut consumer = shop.client.consumer(ORDERS).from(Position::Begin).build().await.unwrap();
        consumer.next().await.unwrap().unwrap();
        // The simulated clock moves only between two polls, so the application waits by itself.
        let mut pending = 0;
        for _ in 1..1_000 {
            sleep(Duration::from_micros(100)).await;
            let mut next = std::pin::pin!(consumer.next());
            let counted = |context: &mut std::task::Context<'_>| {
                let polled = next.poll_unpin(context);
                pending += u32::from(polled.is_pending());
                polled
            };
            std::future::poll_fn(counted).await.unwrap().unwrap();
        }
        assert!((100..400).contains(&pending), "{pending}");
    });
}
