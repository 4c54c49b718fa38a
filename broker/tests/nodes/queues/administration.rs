//! Queues are created, changed and deleted.

use ringlog_client::QueueError;

use super::*;

#[test]
fn a_new_queue_begins_where_its_first_worker_says() {
    run(2, &[], async |shop| {
        shop.send_all(
            (0..4).map(|number| Record::new(number.to_string()).partition(0).timestamp_ms(1_000 + number)),
        )
        .await;
        for (name, from) in
            [("begin", Position::Begin), ("time", Position::Time(1_002)), ("end", Position::End)]
        {
            shop.client.queue(ORDERS, name).from(from).build().await.unwrap().close().await.unwrap();
        }
        shop.send(4..6, 2).await;
        for (name, first) in [("begin", 0), ("time", 2), ("end", 4)] {
            assert_eq!(
                drain(&mut shop.client.queue(ORDERS, name).build().await.unwrap()).await,
                all(first..6)
            );
        }
    });
}

#[test]
fn a_queue_that_is_deleted_and_created_again_begins_again() {
    run(2, &[], async |shop| {
        shop.send(0..4, 2).await;
        let (admin, mut worker) = (shop.client.admin(), shop.worker(1).await);
        assert_eq!(drain(&mut worker).await, all(0..4));
        assert_refused(admin.delete_queue(BILLING).await, ErrorCode::GroupInUse, "has workers");
        worker.close().await.unwrap();
        admin.delete_queue(BILLING).await.unwrap();
        assert_refused(admin.queue(BILLING).await, ErrorCode::UnknownGroup, "no queue `billing`");
        assert_eq!(drain(&mut shop.worker(1).await).await, all(0..4));
    });
}

#[test]
fn a_queue_ends_with_its_topic() {
    run(2, &[], async |shop| {
        shop.send(0..1, 1).await;
        let (admin, mut worker) = (shop.client.admin(), shop.worker(2).await);
        let job = next(&mut worker).await.unwrap();
        admin.delete_topic(ORDERS).await.unwrap();
        assert!(matches!(worker.next().await, Err(QueueError::Admin(AdminError::UnknownTopic { .. }))));
        assert!(job.ack().await.is_err());
        assert_eq!(admin.queues().await.unwrap(), [""; 0]);

        admin.create_topic(ORDERS).send().await.unwrap();
        shop.send(5..7, 1).await;
        assert_eq!(drain(&mut shop.worker(1).await).await, [5, 6]);
    });
}

#[test]
fn workers_go_on_when_the_order_changes() {
    run(1, &[], async |shop| {
        shop.send_all((0..6).map(|number| Record::new(number.to_string()).key("k"))).await;
        let mut worker = shop.worker(2).await;
        let (first, second) = (next(&mut worker).await.unwrap(), next(&mut worker).await.unwrap());
        second.ack().await.unwrap();
        shop.set("order", "key").await;
        assert_eq!(first.ack().await, Err(SettleError::LockLost));
        sleep(SILENCE).await;
        assert_eq!(shop.described().await[0].out, 1);
        assert_eq!(drain(&mut worker).await, [0, 2, 3, 4, 5]);
    });
}

#[test]
fn a_name_is_that_of_a_consumer_group_or_of_a_queue() {
    run(1, &[], async |shop| {
        let _member = shop.client.consumer_group("readers").topics([ORDERS]).build().await.unwrap();
        let worker = shop.client.queue(ORDERS, "readers").build().await;
        assert_refused(worker, ErrorCode::GroupInUse, "is a consumer group");
        shop.worker(1).await;
        let offsets = shop.client.admin().set_group_offsets(BILLING, [((ORDERS.to_owned(), 0), 0)]).await;
        assert_refused(offsets, ErrorCode::GroupInUse, "name of a queue");
    });
}

#[test]
fn wrong_arguments_are_refused_with_their_cause() {
    run(1, &[], async |shop| {
        let invalid = ErrorCode::InvalidConfig;
        assert_refused(shop.queue().prefetch(0).build().await, invalid, "from 1 to 10000");
        assert_refused(shop.queue().lock_duration(SECOND / 2).build().await, invalid, "1 second to 12 hours");
        assert_refused(shop.queue().from(Position::Offset(3)).build().await, invalid, "not at an offset");
        assert_refused(shop.client.queue(ORDERS, "").build().await, invalid, "must not be empty");
        assert!(matches!(
            shop.client.queue("other", BILLING).build().await,
            Err(AdminError::UnknownTopic { .. })
        ));
        shop.set("errors.deadletterqueue.topic.name", ORDERS).await;
        assert_refused(shop.queue().build().await, invalid, "both its queue and its dead letters");
        assert_eq!(shop.described().await, []);
    });
}
