//! What a group commits, and when.

use ringlog_client::TransactionError;

use super::*;

#[test]
fn a_new_group_gets_every_record_that_is_acknowledged_after_its_build() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 3).await;
        let group = shop.group().from(Position::End).manual_commits();
        let mut first = group.clone().build().await.unwrap();
        shop.send([0, 1], 2).await;
        assert_eq!(drain(&mut first).await, each([0, 1], 3..5));
        first.rewind();
        assert_eq!(drain(&mut first).await, each([0, 1], 3..5));
        shop.client.admin().add_partitions(ORDERS, 3).await.unwrap();
        shop.send([2], 2).await;
        assert_eq!(drain(&mut first).await, each([2], 0..2));
        first.commit().await.unwrap();
        shop.send([0], 1).await;
        drop(first);
        assert_eq!(drain(&mut group.build().await.unwrap()).await, each([0], 5..6));
    });
}

#[test]
fn a_group_that_starts_at_a_later_time_gets_no_earlier_record() {
    run(1, &[], async |shop| {
        let later = ringlog_reactor::wall_clock_ms() + 60_000;
        let group = shop.group().from(Position::Time(later));
        for _ in 0..2 {
            let mut member = group.clone().build().await.unwrap();
            shop.send([0], 1).await;
            assert_eq!(drain(&mut member).await, each([], 0..0));
            member.close().await.unwrap();
        }
        sleep(Duration::from_secs(60)).await;
        shop.send([0], 1).await;
        assert_eq!(drain(&mut group.build().await.unwrap()).await, each([0], 2..3));
    });
}

#[test]
fn only_records_up_to_the_first_unmarked_one_are_committed() {
    run(1, &["unprocessed-committed"], async |shop| {
        shop.send([0], 8).await;
        let mut member = shop.group().manual_marks().build().await.unwrap();
        let (records, committer) = (take(&mut member, 8).await, member.committer());
        [0, 1, 3, 7].into_iter().for_each(|at| committer.mark(&records[at]));
        assert_eq!((member.commit().await, shop.committed().await), (Ok(true), vec![2]));
        committer.mark(&records[2]);
        sleep(Duration::from_secs(6)).await;
        assert_eq!(shop.committed().await, [4], "in the background");
        committer.mark_before(ORDERS, 0, 6);
        member.close().await.unwrap();
        assert_eq!(drain(&mut shop.group().build().await.unwrap()).await, each([0], 6..8));
    });
}

#[test]
fn the_record_in_hand_is_committed_only_by_a_commit_a_mark_or_a_close() {
    run(1, &[], async |shop| {
        shop.send([0], 9).await;
        let join = async || shop.group().commit_interval(Duration::from_millis(100)).build().await.unwrap();
        let mut member = join().await;
        take(&mut member, 3).await;
        sleep(SILENCE).await;
        assert_eq!(shop.committed().await, [2]);
        member.shutdown(SILENCE).await.unwrap();
        let mut member = join().await;
        let failed = member.next().await.unwrap();
        member.committer().mark(&failed);
        member.shutdown(SILENCE).await.unwrap();
        assert_eq!((failed.offset, shop.committed().await), (2, vec![3]));
        let mut member = join().await;
        member.next().await.unwrap();
        member.commit().await.unwrap();
        sleep(SILENCE).await;
        assert_eq!(shop.committed().await, [4]);
        assert_eq!(member.batches().next().await.unwrap().records.len(), 5);
        sleep(SILENCE).await;
        assert_eq!(shop.committed().await, [4]);
        member.close().await.unwrap();
        assert_eq!(shop.committed().await, [9]);
    });
}

#[test]
fn given_offsets_are_committed_from_another_task() {
    run(2, &[], async |shop| {
        shop.send([0, 1], 5).await;
        let mut member = shop.group().manual_commits().build().await.unwrap();
        drain(&mut member).await;
        let committer = member.committer();
        let stored = spawn(async move {
            let own = committer.commit_offsets(orders([0, 1]).into_iter().zip([3, 1])).await;
            (own, committer.commit_offsets(orders([1, 2]).into_iter().zip([2, 9])).await)
        });
        assert_eq!((stored.await, shop.committed().await), ((Ok(true), Ok(false)), vec![3, 2]));
        member.close().await.unwrap();
        assert_eq!(shop.committed().await, [3, 2]);
    });
}

#[test]
fn a_shutdown_waits_for_marks_until_its_deadline() {
    run(1, &[], async |shop| {
        shop.send([0], 4).await;
        for (marked, seconds, committed) in [(2, 7, 2), (2, 1, 4)] {
            let mut member = shop.group().manual_marks().build().await.unwrap();
            let (records, committer) = (take(&mut member, 6 - committed).await, member.committer());
            let _worker = spawn(async move {
                sleep(Duration::from_secs(1)).await;
                records.iter().take(marked).for_each(|record| committer.mark(record));
            });
            let begun = now();
            member.shutdown(Duration::from_secs(9)).await.unwrap();
            assert_eq!(
                ((now() - begun).as_secs(), shop.committed().await),
                (seconds, vec![committed as i64])
            );
        }
    });
}

#[test]
fn without_its_broker_a_member_returns_what_it_has_and_ends_in_time() {
    Simulation::new(0).run(async {
        let node = SimNode::start(1).await;
        let client = node.client().await;
        client.admin().create_topic(ORDERS).send().await.unwrap();
        let producer = client.producer(ORDERS).build().await.unwrap();
        for _ in 0..10 {
            producer.send(Record::new("x")).await.unwrap().await.unwrap();
        }
        let mut member = client.consumer_group("billing").topics([ORDERS]).build().await.unwrap();
        take(&mut member, 2).await;
        sleep(Duration::from_secs(1)).await;
        node.stop().await;
        sleep(Duration::from_secs(6)).await;
        let begun = now();
        take(&mut member, 8).await;
        assert!(member.shutdown(Duration::from_secs(3)).await.is_err());
        assert!(now() - begun < Duration::from_millis(3_100), "{:?}", now() - begun);
    });
}

#[test]
fn an_aborted_transaction_rewinds_its_consumer() {
    run(1, &["abort-unnoticed"], async |shop| {
        shop.send([0], 3).await;
        let mut member = shop.group().manual_commits().build().await.unwrap();
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        for is_repeated_without_reading in [false, true] {
            assert_eq!(member.next().await.unwrap().offset, 0);
            transaction.commit_offsets(&mut member).await.unwrap();
            transaction.abort().await.unwrap();
            if is_repeated_without_reading {
                assert_eq!(
                    transaction.commit_offsets(&mut member).await,
                    Err(TransactionError::PartitionsLost)
                );
            }
        }
        assert_eq!(member.next().await.unwrap().offset, 0);
        transaction.commit_offsets(&mut member).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(member.next().await.unwrap().offset, 1);
        transaction.commit_offsets(&mut member).await.unwrap();
        drop(transaction);
        shop.client.transaction("a").build().await.unwrap();
        assert_eq!(drain(&mut member).await, each([0], 1..3));
    });
}

#[test]
fn a_seek_of_a_member_is_committed_and_offsets_of_a_deleted_topic_are_not() {
    run(1, &[], async |shop| {
        shop.send([0], 5).await;
        let mut member = shop.group().manual_commits().build().await.unwrap();
        drain(&mut member).await;
        member.commit().await.unwrap();
        member.pause(ORDERS, 0).unwrap();
        member.seek(ORDERS, 0, Position::Offset(2)).await.unwrap();
        assert_eq!(
            (member.position(ORDERS, 0), member.lag().await.unwrap()),
            (Some(2), orders([0]).into_iter().zip([3]).collect())
        );
        member.commit().await.unwrap();
        assert_eq!(shop.committed().await, [2]);
        member.seek(ORDERS, 0, Position::Offset(3)).await.unwrap();
        shop.client.admin().delete_topic(ORDERS).await.unwrap();
        shop.create(ORDERS, 1).await;
        shop.send([0], 5).await;
        member.commit().await.unwrap();
        assert_eq!(drain(&mut member).await, each([0], 0..5));
    });
}

#[test]
fn a_late_mark_for_a_deleted_topic_does_not_count_for_the_new_one() {
    run(1, &[], async |shop| {
        shop.send([0], 2).await;
        let mut member = shop.group().manual_marks().build().await.unwrap();
        let old = take(&mut member, 2).await;
        shop.client.admin().delete_topic(ORDERS).await.unwrap();
        shop.create(ORDERS, 1).await;
        shop.send([0], 2).await;
        let new = loop {
            if let Ok(record) = member.next().await {
                break record;
            }
        };
        let committer = member.committer();
        for (record, committed) in [(&old[0], 0), (&new, 1)] {
            committer.mark(record);
            committer.commit().await.unwrap();
            assert_eq!(shop.committed().await, [committed]);
        }
        let negative = committer.commit_offsets([(TopicPartition::new(ORDERS, 0), -1)]).await;
        assert!(has_code(&negative.unwrap_err(), ErrorCode::OffsetOutOfRange));
    });
}

#[test]
fn a_transaction_whose_offsets_were_refused_does_not_commit_its_records() {
    run(1, &[], async |shop| {
        shop.create("results", 1).await;
        shop.send([0], 1).await;
        let mut member = shop.group().manual_commits().build().await.unwrap();
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        member.next().await.unwrap();
        transaction.commit_offsets(&mut member).await.unwrap();
        transaction.abort().await.unwrap();
        transaction.send("results", Record::new("of a record that comes again")).await.unwrap();
        assert_eq!(transaction.commit_offsets(&mut member).await, Err(TransactionError::PartitionsLost));
        assert_eq!(transaction.commit().await, Err(TransactionError::PartitionsLost));
        let results = shop.client.consumer("results").from(Position::Begin).read_committed();
        assert!(drain(&mut results.build().await.unwrap()).await.is_empty());
    });
}

#[test]
fn the_first_record_for_a_topic_waits_for_a_broker_as_long_as_others_do() {
    Simulation::new(0).run(async {
        let node = SimNode::start(1).await;
        let producer = node.client().await.multi_producer().delivery_timeout(SILENCE).build().unwrap();
        node.stop().await;
        let begun = now();
        let error = producer.send(ORDERS, Record::new("x")).await.unwrap_err();
        assert!(error.is_retryable(), "{error}");
        assert!((SILENCE / 2..SILENCE * 2).contains(&(now() - begun)));
    });
}

#[test]
fn a_group_from_the_end_reads_a_partition_that_was_added_while_it_had_no_member() {
    run(2, &[], async |shop| {
        let member = shop.group().from(Position::End).build().await.unwrap();
        let committer = member.committer();
        member.close().await.unwrap();
        assert!(has_code(&committer.commit().await.unwrap_err(), ErrorCode::UnknownMember));
        shop.client.admin().add_partitions(ORDERS, 3).await.unwrap();
        shop.send(0..3, 2).await;
        let mut member = shop.group().from(Position::End).build().await.unwrap();
        assert_eq!(drain(&mut member).await, each(0..3, 0..2));
    });
}

#[test]
fn a_later_member_skips_no_record_of_a_topic_that_came_after_the_first_one() {
    run(1, &[], async |shop| {
        let group =
            shop.client.consumer_group("billing").pattern("late.*").from(Position::End).manual_commits();
        let mut first = group.clone().build().await.unwrap();
        for _created_again in [false, true] {
            shop.create("later", 2).await;
            shop.send_to("later", [0, 1], 3).await;
            while first.next().await.is_err() {}
            drop(first);
            first = group.clone().build().await.unwrap();
            assert_eq!(drain(&mut first).await, each([0, 1], 0..3));
            shop.client.admin().delete_topic("later").await.unwrap();
        }
    });
}

#[test]
fn a_transaction_that_took_too_long_is_told_apart_from_one_whose_id_was_taken() {
    run(1, &[], async |shop| {
        shop.create("invoices", 1).await;
        shop.send([0], 1).await;
        let mut member = shop.group().manual_commits().build().await.unwrap();
        let settings = shop.client.transaction("a").timeout(Duration::from_secs(2));
        let mut transaction = settings.clone().build().await.unwrap();
        for (is_late_for_offsets, is_taken) in [(false, false), (true, false), (false, true)] {
            assert_eq!(member.next().await.unwrap().offset, 0);
            transaction.send("invoices", Record::new("x")).await.unwrap().await.unwrap();
            if !is_late_for_offsets {
                transaction.commit_offsets(&mut member).await.unwrap();
            }
            sleep(SILENCE).await;
            if is_late_for_offsets {
                assert!(transaction.commit_offsets(&mut member).await.unwrap_err().is_retryable());
            }
            if is_taken {
                settings.clone().build().await.unwrap();
            }
            let error = transaction.commit().await.unwrap_err();
            assert!(
                matches!(&error, TransactionError::Admin(error) if has_code(error, ErrorCode::FencedProducer))
            );
            assert_eq!(error.is_retryable(), !is_taken, "{error}");
            assert_eq!(transaction.abort().await.is_ok(), !is_taken);
        }
        let invoices = shop.client.consumer("invoices").from(Position::Begin).read_committed();
        assert_eq!(drain(&mut invoices.build().await.unwrap()).await, each([], 0..0));
    });
}

#[test]
fn a_group_from_the_end_reads_a_later_topic_of_its_pattern_that_no_member_has_seen() {
    run(1, &[], async |shop| {
        shop.send([0], 2).await;
        let group = shop.client.consumer_group("billing").pattern("orders.*").from(Position::End);
        group.clone().build().await.unwrap().close().await.unwrap();
        for (topic, records) in [("orders-2", 3), ("named", 5)] {
            shop.create(topic, 1).await;
            shop.send_to(topic, [0], records).await;
        }
        assert_eq!(drain(&mut group.topics(["named"]).build().await.unwrap()).await, each([0], 0..3));
    });
}

#[test]
fn a_first_build_that_is_interrupted_does_not_make_old_topics_look_new() {
    run(1, &[], async |shop| {
        shop.create("orders-2", 1).await;
        shop.send([0], 1).await;
        shop.send_to("orders-2", [0], 1).await;
        for micros in (0..2_000).step_by(40) {
            let group = shop.client.consumer_group(&format!("billing-{micros}"));
            let group = group.pattern("orders.*").from(Position::End);
            drop(timeout(Duration::from_micros(micros), group.clone().build()).await);
            assert_eq!(drain(&mut group.build().await.unwrap()).await, each([], 0..0), "{micros}");
        }
    });
}

#[test]
fn a_process_that_was_replaced_gets_no_retryable_error() {
    run(1, &[], async |shop| {
        shop.send([0], 1).await;
        let start = async || {
            let transaction = shop.client.transaction("pod").build().await.unwrap();
            (transaction, shop.group().instance_id("pod").manual_commits().build().await.unwrap())
        };
        for pause in [Duration::ZERO, SILENCE] {
            let (mut transaction, mut member) = start().await;
            member.next().await.unwrap();
            let _successor = start().await;
            sleep(pause).await;
            let error = transaction.commit_offsets(&mut member).await.unwrap_err();
            assert!(!error.is_retryable(), "{error}");
        }
    });
}
