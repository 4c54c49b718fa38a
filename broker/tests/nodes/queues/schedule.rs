//! Records that wait for their due time.

use std::cell::RefCell;

use ringlog_client::{Consumer, DeliveryError, OpenError, Scheduler};
use ringlog_reactor::wall_clock_ms;

use super::*;

async fn scheduler(shop: &Shop) -> Scheduler {
    shop.client.producer(ORDERS).build_scheduler().await.unwrap()
}

async fn consumer(shop: &Shop) -> Consumer {
    shop.client.consumer(ORDERS).from(Position::Begin).build().await.unwrap()
}

#[test]
fn scheduled_records_appear_when_they_are_due_with_that_timestamp() {
    run(1, &[], async |shop| {
        let (scheduler, mut consumer, begun_ms) =
            (scheduler(shop).await, consumer(shop).await, wall_clock_ms());
        for seconds in [600, 2, 1, 30] {
            let record = Record::new(seconds.to_string()).key("k").header("h", "1");
            let due = std::time::UNIX_EPOCH + Duration::from_millis(begun_ms as u64) + seconds * SECOND;
            assert_eq!(scheduler.send_at(record, due).await.unwrap().await.unwrap().offset, -1);
        }
        for (offset, seconds) in (0..).zip([1, 2, 30, 600]) {
            let (record, due_ms) = (consumer.next().await.unwrap().unwrap(), begun_ms + 1_000 * seconds);
            assert_eq!(
                (record.offset, value_of(&record), record.timestamp_ms),
                (offset, seconds.to_string(), due_ms)
            );
            assert!((due_ms..due_ms + 50).contains(&wall_clock_ms()) && record.header("h").is_some());
        }
    });
}

#[test]
fn a_scheduled_record_meets_the_limits_of_its_topic_only_when_it_is_sent() {
    run(1, &[], async |shop| {
        let (scheduler, mut consumer) = (scheduler(shop).await, consumer(shop).await);
        let send = async |record| scheduler.send_after(record, 10 * SECOND).await.unwrap().await;
        send(Record::new("x".repeat(5_000))).await.unwrap();
        shop.set_on_topic(&[("max.message.bytes", "2000"), ("cleanup.policy", "compact")]).await;
        for (record, words) in
            [(Record::new("x"), "has no key"), (Record::new("x".repeat(5_000)).key("k"), "2000")]
        {
            let refused: DeliveryError = send(record).await.unwrap_err();
            assert!(refused.to_string().contains(words), "{refused}");
        }
        assert_eq!(value_of(&consumer.next().await.unwrap().unwrap()).len(), 5_000);

        let compressed = shop.client.producer(ORDERS).compression(Compression::Lz4).build_scheduler().await;
        assert!(matches!(compressed, Err(OpenError::BadSetting { setting: "compression", .. })));
    });
}

#[test]
fn one_late_record_does_not_keep_the_whole_schedule_log() {
    let simulation = Simulation::new(0);
    simulation.shorten_limits();
    simulation.run(async {
        let shop = Shop::start(simulation.disk(), 1).await;
        shop.client.admin().create_topic(ORDERS).partitions(1).send().await.unwrap();
        let scheduler = scheduler(&shop).await;
        scheduler.send_after(Record::new("late"), 1_000 * SECOND).await.unwrap();
        for _ in 0..100 {
            scheduler.send_after(Record::new("x".repeat(1_000)), SECOND).await.unwrap().await.unwrap();
        }
        sleep(SILENCE).await;
    });
    assert!(simulation.reached().contains_key("stragglers of a schedule moved"));
    simulation.crash();
    Simulation::with_disk(1, simulation.disk()).run(async {
        let shop = Shop::start(simulation.disk(), 2).await;
        sleep(2_000 * SECOND).await;
        let mut last = shop.client.consumer(ORDERS).from(Position::Offset(100)).build().await.unwrap();
        assert_eq!(value_of(&last.next().await.unwrap().unwrap()), "late");
        assert!(timeout(SILENCE, last.next()).await.is_err());
    });
}

fn crash_while_moving(seed: u64) {
    let (acked, disk) = (RefCell::new(BTreeSet::new()), Simulation::new(seed).disk());
    for start in 0..50_u32 {
        let simulation = Simulation::with_disk(seed * 100 + u64::from(start), disk.clone());
        let send = async {
            let shop = Shop::start(disk.clone(), 1).await;
            let _exists = shop.client.admin().create_topic(ORDERS).partitions(1).send().await;
            let scheduler = scheduler(&shop).await;
            for number in 100 * start..100 * start + 20 {
                scheduler
                    .send_after(Record::new(number.to_string()), Duration::ZERO)
                    .await
                    .unwrap()
                    .await
                    .unwrap();
                acked.borrow_mut().insert(number);
            }
        };
        simulation.run_for(if start == 0 { u64::MAX } else { 37 * u64::from(start) + 13 * seed }, send);
        simulation.crash();
    }
    Simulation::with_disk(seed, disk.clone()).run(async {
        let shop = Shop::start(disk.clone(), 2).await;
        let found = drain(&mut shop.worker(50).await).await;
        assert!(found.windows(2).all(|pair| pair[0] < pair[1]), "a record is there twice: {found:?}");
        assert!(acked.borrow().iter().all(|number| found.contains(number)));
    });
}

#[test]
fn a_scheduled_record_appears_once_after_crashes() {
    ringlog_depth::seeds(0..3).for_each(crash_while_moving);
}
