//! Records that are rejected, or fail too often.

use super::*;

const SETTING: &str = "errors.deadletterqueue.topic.name";

/// The value and the headers of each dead letter, as text.
async fn letters(shop: &Shop) -> Vec<String> {
    let (mut consumer, mut found) =
        (shop.client.consumer("dead").from(Position::Begin).build().await.unwrap(), Vec::new());
    while let Ok(Some(Ok(letter))) = timeout(SILENCE, consumer.next()).await {
        let text = |bytes: &Option<bytes::Bytes>| {
            bytes.as_ref().map_or("-".into(), |bytes| bytes.escape_ascii().to_string())
        };
        let headers = letter
            .headers
            .iter()
            .filter(|one| one.name != "__dlq.topic.id")
            .map(|one| format!(" {}={}", one.name.replace("__dlq.errors", ""), text(&one.value)));
        found.push(format!("{}:{}{}", text(&letter.key), text(&letter.value), String::from_iter(headers)));
    }
    found
}

#[test]
fn a_dead_record_waits_until_its_topic_exists() {
    run(2, &["dead-letter-skipped"], async |shop| {
        shop.set(SETTING, "dead").await;
        shop.send_all([Record::new("v").key("k").header("h", "1").partition(1)]).await;
        let mut worker = shop.worker(1).await;
        next(&mut worker).await.unwrap().reject("no such account").await.unwrap();
        sleep(SILENCE).await;
        let waiting = shop.described().await.remove(1);
        assert!(waiting.lag == 1 && waiting.trouble.unwrap().contains("ringlog topic create"));

        shop.client.admin().create_topic("dead").send().await.unwrap();
        let origin = ".topic=orders .partition=1 .offset=0 .group=billing .delivery.count=1";
        assert_eq!(letters(shop).await, [format!("k:v h=1 {origin} .message=no such account")]);
        let done = shop.described().await.remove(1);
        assert_eq!((done.lag, done.dead, done.trouble), (0, 1, None));
    });
}

#[test]
fn a_record_that_crashes_its_workers_dies_alone() {
    run(1, &[], async |shop| {
        shop.client.admin().create_topic("dead").send().await.unwrap();
        shop.set(SETTING, "dead").await;
        let mut worker = shop.bare_worker().await;
        shop.send(0..10, 1).await;
        while let Ok((ranges, _)) = timeout(SILENCE, worker.take(10)).await {
            if ranges.iter().any(|range| (range.first..range.first + i64::from(range.count)).contains(&4)) {
                drop(worker);
                worker = shop.bare_worker().await;
            } else {
                worker.ack(&ranges).await;
            }
        }
        let letters = letters(shop).await;
        assert!(
            letters.len() == 1 && letters[0].starts_with("-:4 ") && letters[0].contains("count=5"),
            "{letters:?}"
        );
        assert_eq!(shop.described().await[0].lag, 0);
    });
}

#[test]
fn a_letter_that_is_too_large_loses_its_value() {
    run(1, &[], async |shop| {
        shop.client.admin().create_topic("dead").config("max.message.bytes", "2000").send().await.unwrap();
        shop.set(SETTING, "dead").await;
        shop.send_all([Record::new("v".repeat(5_000)).key("k")]).await;
        next(&mut shop.worker(1).await).await.unwrap().reject(&"é".repeat(5_000)).await.unwrap();
        assert!(letters(shop).await[0].starts_with("k:- .topic=orders"));
    });
}

#[test]
fn without_a_topic_a_dead_record_is_counted() {
    run(1, &[], async |shop| {
        shop.set("share.delivery.count.limit", "2").await;
        shop.send(0..1, 1).await;
        let (mut worker, mut deliveries) = (shop.worker(1).await, Vec::new());
        while let Some(dropped) = next(&mut worker).await {
            deliveries.push(dropped.deliveries());
        }
        let QueuePartition { lag, dead, .. } = shop.described().await[0];
        assert_eq!((deliveries, lag, dead), (vec![1, 2], 0, 1));
    });
}

#[test]
fn after_a_start_dead_letters_are_stored_and_delays_are_counted_without_a_worker() {
    for order in ["none", "key"] {
        let simulation = Simulation::new(0);
        simulation.run(async {
            let shop = Shop::start(simulation.disk(), 2).await;
            shop.client.admin().create_topic(ORDERS).partitions(1).send().await.unwrap();
            shop.set(SETTING, "dead").await;
            shop.set("order", order).await;
            shop.send_all(["a", "b", "c"].map(|key| Record::new(key).key(key))).await;
            let mut worker = shop.worker(3).await;
            let _running = next(&mut worker).await.unwrap();
            next(&mut worker).await.unwrap().retry_after(3600 * SECOND).await.unwrap();
            next(&mut worker).await.unwrap().reject("").await.unwrap();
        });
        simulation.crash();
        Simulation::with_disk(1, simulation.disk()).run(async {
            let shop = Shop::start(simulation.disk(), 1).await;
            shop.client.admin().create_topic("dead").send().await.unwrap();
            assert_eq!(letters(&shop).await.len(), 1, "order={order}");
            let QueuePartition { lag, delayed, .. } = shop.described().await[0];
            assert_eq!((lag, delayed), (2, 1), "order={order}");
        });
    }
}

#[test]
fn a_dead_letter_that_dies_again_has_only_the_newest_origin() {
    run(1, &[], async |shop| {
        shop.client.admin().create_topic("dead").send().await.unwrap();
        shop.set(SETTING, "dead").await;
        shop.send_all([Record::new("v").header("__dlq.errors.message", "first")]).await;
        next(&mut shop.worker(1).await).await.unwrap().reject("second").await.unwrap();
        let letter = letters(shop).await.remove(0);
        assert!(letter.ends_with(".message=second") && !letter.contains("first"), "{letter}");
    });
}
