//! Queues on logs with transactions, retention and compaction, and on a full disk.

use super::*;
use crate::full_disk::leave;

#[test]
fn a_queue_of_committed_records_leaves_out_aborted_ones_and_waits_for_open_ones() {
    run(1, &["aborted-delivered"], async |shop| {
        shop.set("share.isolation.level", "read_committed").await;
        let (mut worker, mut transaction) =
            (shop.worker(5).await, shop.client.transaction("t").build().await.unwrap());
        transaction.send(ORDERS, Record::new("0")).await.unwrap().await.unwrap();
        transaction.abort().await.unwrap();
        transaction.send(ORDERS, Record::new("1")).await.unwrap().await.unwrap();
        shop.send(2..3, 1).await;
        assert_eq!(drain(&mut worker).await, [0_u32; 0]);
        transaction.commit().await.unwrap();
        assert_eq!(drain(&mut worker).await, [1, 2]);
        assert_eq!(shop.described().await[0].lag, 0);
    });
}

#[test]
fn what_retention_removes_counts_as_lost_and_a_job_that_is_out_does_not() {
    run(1, &[], async |shop| {
        shop.set_on_topic(&[("retention.ms", "60000")]).await;
        shop.send(0..10, 1).await;
        let mut worker = shop.worker(1).await;
        let job = next(&mut worker).await.unwrap();
        sleep(600 * SECOND).await;
        shop.send(10..12, 1).await;
        job.ack().await.unwrap();
        assert_eq!(drain(&mut worker).await, [10, 11]);
        assert_eq!(shop.described().await[0].lost, 9);
    });
}

#[test]
fn records_that_compaction_removes_are_done() {
    run(1, &[], async |shop| {
        shop.set_on_topic(&[("cleanup.policy", "compact"), ("segment.ms", "1000")]).await;
        shop.set("share.partition.max.record.locks", "20").await;
        shop.send_all((0..50).map(|number| Record::new(number.to_string()).key((number % 3).to_string())))
            .await;
        // The queue has read the first records before they are removed.
        next(&mut shop.worker(1).await).await.unwrap().give_back();
        sleep(600 * SECOND).await;
        // The first push has a record, although the queue has read twenty that are gone.
        assert!(shop.bare_worker().await.take(1).await.0[0].first >= 20);
        let done = drain(&mut shop.worker(4).await).await;
        assert!(done.ends_with(&[47, 48, 49]), "{done:?}");
        let QueuePartition { lag, lost, .. } = shop.described().await[0];
        assert_eq!((lag, lost), (0, 0));
    });
}

/// The first offset of partition 0.
async fn log_start(shop: &Shop) -> i64 {
    shop.client.admin().offsets(ORDERS, 0, Position::Begin).await.unwrap().offset
}

#[test]
fn retention_waits_for_the_queues_that_the_topic_names() {
    run(1, &[], async |shop| {
        shop.set_on_topic(&[("retention.ms", "60000"), ("retention.queues", "billing, mails")]).await;
        shop.send(0..10, 1).await;
        assert_eq!(drain(&mut shop.worker(1).await).await, all(0..10));
        sleep(600 * SECOND).await;
        assert_eq!(log_start(shop).await, 0, "the other queue does not exist yet");
        assert_eq!(drain(&mut shop.client.queue(ORDERS, "mails").build().await.unwrap()).await, all(0..10));
        sleep(60 * SECOND).await;
        assert_eq!(log_start(shop).await, 10);
    });
}

#[test]
fn workers_free_a_full_disk_if_the_topic_removes_what_is_done() {
    run(1, &[], async |shop| {
        shop.set_on_topic(&[
            ("retention.consumed", "true"),
            ("retention.queues", BILLING),
            ("segment.bytes", "1048576"),
        ])
        .await;
        shop.worker(1).await.close().await.unwrap();
        let (mut client, handle) = shop.node.open().await;
        leave(&shop.disk, 10 << 20);
        let end = crate::full_disk::fill(&mut client, handle).await;
        while client.try_send_batch(handle, crate::batch_of(&["small"])).await.is_ok() {}
        assert_eq!(log_start(shop).await, 0);
        let mut worker = shop.worker(100).await;
        next(&mut worker).await.unwrap().ack().await.unwrap();
        while let Some(job) = next(&mut worker).await {
            job.ack_later();
        }
        worker.close().await.unwrap();
        sleep(60 * SECOND).await;
        assert!(log_start(shop).await > end / 2);
        shop.send(0..1, 1).await;
    });
}

#[test]
fn added_partitions_begin_at_their_first_record() {
    run(1, &[], async |shop| {
        shop.send(0..2, 1).await;
        let mut worker = shop.queue().from(Position::End).build().await.unwrap();
        shop.client.admin().add_partitions(ORDERS, 3).await.unwrap();
        shop.send(3..9, 3).await;
        sleep(3 * SILENCE).await;
        assert_eq!(drain(&mut worker).await, all(3..9));
    });
}

#[test]
fn clients_cannot_open_a_state_log() {
    run(1, &[], async |shop| {
        shop.worker(1).await;
        let open = ringlog_protocol::messages::Open { topic: ORDERS.into(), partition: 1 << 30 };
        let refused = crate::answer_to(&mut shop.node.connect().await, Kind::Open, 0, &open).await;
        assert_eq!(refused.error().error_code(), ErrorCode::UnknownPartition.into());
    });
}
