//! Redrive: what an operator does with dead records.

use super::*;

async fn send_with_keys(shop: &Shop, keys: &[&'static str]) {
    shop.send_all(keys.iter().enumerate().map(|(number, key)| Record::new(number.to_string()).key(*key)))
        .await;
}

async fn trouble(shop: &Shop) -> String {
    shop.described().await.remove(0).trouble.unwrap_or_default()
}

#[test]
fn a_redriven_record_comes_again_alone_also_after_a_crash() {
    let simulation = Simulation::new(0);
    simulation.run(async {
        let shop = Shop::start(simulation.disk(), 2).await;
        shop.client.admin().create_topic(ORDERS).partitions(1).send().await.unwrap();
        shop.send(0..8, 1).await;
        let mut worker = shop.worker(1).await;
        next(&mut worker).await.unwrap().reject("").await.unwrap();
        assert_eq!(drain(&mut worker).await, all(1..8));
        worker.close().await.unwrap();
        let records = [(0, 5), (0, 0), (0, 5), (0, 8), (0, -1)];
        assert_eq!(shop.client.admin().redrive(BILLING, ORDERS, &records).await, Ok(vec![(0, 8), (0, -1)]));
        let other = shop.client.admin().redrive(BILLING, ORDERS, &[(1, 0)]).await;
        assert_refused(other, ErrorCode::InvalidConfig, "no partition 1");
    });
    simulation.crash();
    Simulation::with_disk(1, simulation.disk()).run(async {
        let shop = Shop::start(simulation.disk(), 1).await;
        shop.client.admin().redrive(BILLING, ORDERS, &[(0, 7)]).await.unwrap();
        assert_eq!(shop.described().await[0].lag, 3);
        assert_eq!(drain(&mut shop.worker(1).await).await, [0, 5, 7]);
    });
}

#[test]
fn in_strict_order_the_key_of_a_dead_record_waits_for_a_person() {
    run(1, &[], async |shop| {
        shop.set("order", "key-strict").await;
        send_with_keys(shop, &["a", "b", "c", "a", "b", "c"]).await;
        let mut worker = shop.worker(1).await;
        for _ in 0..2 {
            next(&mut worker).await.unwrap().reject("").await.unwrap();
        }
        assert_eq!(drain(&mut worker).await, [2, 5]);
        assert!(trouble(shop).await.contains("offset 0 of partition 0 of `orders` is dead"));

        shop.client.admin().redrive(BILLING, ORDERS, &[(0, 0)]).await.unwrap();
        let job = next(&mut worker).await.unwrap();
        assert_eq!((number_of(&job), job.deliveries()), (0, 1));
        job.reject("").await.unwrap();
        shop.client.admin().discard(BILLING, ORDERS, &[(0, 0)]).await.unwrap();
        assert_eq!(drain(&mut worker).await, [3]);

        shop.set("order", "key").await;
        assert_eq!((drain(&mut worker).await, trouble(shop).await), (vec![4], String::new()));
    });
}

#[test]
fn a_key_that_fills_the_window_is_named() {
    run(1, &[], async |shop| {
        shop.set("order", "key").await;
        shop.set("share.partition.max.record.locks", "4").await;
        send_with_keys(shop, &["b", "a", "a", "a", "a", "a", "c"]).await;
        let mut worker = shop.worker(2).await;
        next(&mut worker).await.unwrap().ack().await.unwrap();
        let _slow = next(&mut worker).await.unwrap();
        assert!(next(&mut worker).await.is_none());
        assert!(trouble(shop).await.contains("the key of the record at offset 1"));
    });
}
