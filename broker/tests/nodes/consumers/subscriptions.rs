//! Which topics a member reads.

use super::*;

#[test]
fn names_that_no_topic_can_have_are_refused() {
    run(1, &[], async |shop| {
        let group = || shop.client.consumer_group("billing");
        for (member, words) in [
            (group(), "needs `topics` or a `pattern`"),
            (group().topics(["a,b"]), "each name by itself"),
            (group().topics(["^t.*"]), "`pattern` a regular expression"),
            (group().pattern("a)|(b"), "is no regular expression"),
        ] {
            let error = member.build().await.unwrap_err();
            assert!(
                has_code(&error, ErrorCode::InvalidTopicName) && error.to_string().contains(words),
                "{error}"
            );
        }
    });
}

#[test]
fn topics_that_are_named_or_match_are_read_from_their_first_record_when_they_come() {
    run(1, &[], async |shop| {
        shop.send([0], 1).await;
        let member = shop.client.consumer_group("billing").topics(["later"]).pattern(".*ders|__.*");
        let mut member = member.from(Position::End).build().await.unwrap();
        for topic in ["later", "tenders", "orders-old"] {
            shop.create(topic, 1).await;
            shop.send_to(topic, [0], 1).await;
        }
        let mut topics: Vec<_> =
            take(&mut member, 2).await.iter().map(|record| record.topic.to_string()).collect();
        topics.sort();
        assert_eq!(
            (topics, drain(&mut member).await),
            (vec!["later".into(), "tenders".into()], each([], 0..0))
        );
        assert_eq!(
            member.assignment(),
            ["later", ORDERS, "tenders"].map(|topic| TopicPartition::new(topic, 0))
        );
    });
}

#[test]
fn an_offset_outside_of_the_log_is_an_error_if_the_member_asks_for_that() {
    run(1, &[], async |shop| {
        shop.send([0], 2).await;
        shop.client.admin().set_group_offsets("billing", [((ORDERS.into(), 0), 99)]).await.unwrap();
        let mut member = shop.group().offset_reset(ringlog_client::OffsetReset::Error).build().await.unwrap();
        for _ in 0..2 {
            assert!(member.next().await.unwrap_err().to_string().contains("start from"));
        }
        member.close().await.unwrap();
        assert_eq!(drain(&mut shop.group().build().await.unwrap()).await, each([0], 0..2));
    });
}

#[test]
fn a_member_reads_each_partition_that_another_client_adds() {
    run(1, &[], async |shop| {
        let mut member =
            shop.node.client().await.consumer_group("billing").topics([ORDERS]).build().await.unwrap();
        drain(&mut member).await;
        shop.client.admin().add_partitions(ORDERS, 3).await.unwrap();
        shop.send(0..3, 1).await;
        sleep(Duration::from_secs(15)).await;
        assert_eq!(drain(&mut member).await, each(0..3, 0..1));
    });
}

#[test]
fn readers_of_committed_records_from_the_end_get_all_of_a_transaction_that_is_open() {
    run(1, &[], async |shop| {
        shop.send([0], 1).await;
        let mut transaction = shop.client.transaction("a").build().await.unwrap();
        transaction.send(ORDERS, Record::new("first")).await.unwrap().await.unwrap();
        let mut consumer = shop.client.consumer(ORDERS).read_committed().build().await.unwrap();
        let mut sought = shop.client.consumer(ORDERS).read_committed().build().await.unwrap();
        sought.seek(0, Position::End).await.unwrap();
        let mut member = shop.group().from(Position::End).read_committed().build().await.unwrap();
        transaction.send(ORDERS, Record::new("second")).await.unwrap();
        transaction.commit().await.unwrap();
        assert_eq!(drain(&mut consumer).await, each([0], 1..3));
        assert_eq!(drain(&mut sought).await, each([0], 1..3));
        assert_eq!(drain(&mut member).await, each([0], 1..3));
    });
}

#[test]
fn a_reset_to_the_end_is_not_looked_up_again_after_a_pause() {
    run(1, &[], async |shop| {
        let mut member = shop.group().from(Position::End).build().await.unwrap();
        drain(&mut member).await;
        member.seek(ORDERS, 0, Position::Offset(9)).await.unwrap();
        drain(&mut member).await;
        member.pause(ORDERS, 0).unwrap();
        shop.send([0], 2).await;
        member.resume(ORDERS, 0).unwrap();
        assert_eq!(drain(&mut member).await, each([0], 0..2));
    });
}
