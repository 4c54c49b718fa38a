//! Random plans of failures of nodes, disks and the store. With `RINGLOG_ALL_STEPS=1` there are many more
//! seeds.

use super::super::followed::Writer;
use super::super::random_sites::{a_while, cut_off_for_a_while, one_of, seeds};
use super::*;

const STEPS: usize = 10;

async fn step(machines: &Machines, site: &Site) {
    let node = one_of(NODES);
    match one_of(7) {
        1 | 2 => {
            machines.hosts[&node].power_off();
            machines.avoid(node);
            a_while().await;
            machines.start(node);
        }
        3 => cut_off_for_a_while(machines, node).await,
        4 => {
            (1..=NODES).for_each(|node| machines.hosts[&node].power_off());
            (1..=NODES).for_each(|node| machines.avoid(node));
            machines.start_all();
        }
        5 => {
            machines.wait_until_it_may_stop(node).await;
            machines.kill(node);
            machines.lose_disk(node);
            machines.start(node);
            sleep(3 * SECOND).await;
            machines.wait_until_sound("orders").await;
        }
        6 => {
            site.bucket.set_behaviour([Behaviour::Down, Behaviour::Hanging][node as usize % 2]);
            a_while().await;
            site.bucket.set_behaviour(Behaviour::Faulty);
        }
        _ => machines.hosts[&node].pause(Duration::from_millis(random_u64() % 4_000)),
    }
    a_while().await;
}

/// The records that a [`Writer`] with three partitions leaves.
fn written(count: usize) -> Vec<Seen> {
    let mut all = Vec::from_iter((0..count as u32).map(|number| (number % 3, i64::from(number / 3), number)));
    all.sort_unstable();
    all
}

async fn start_writing(site: &Site) -> Writer {
    site.create("orders", 3, TIERED).await;
    let producer = site.client.producer("orders").build().await.unwrap();
    Writer::start(producer, PAUSE, |number| record(number as u32).partition(number as u32 % 3))
}

#[test]
fn all_records_are_read_from_the_store_whichever_nodes_and_calls_fail() {
    run(seeds(), &["segment uploaded"], async |machines| {
        let site = Site::start(machines, 1).await;
        let writer = start_writing(&site).await;
        site.bucket.set_behaviour(Behaviour::Faulty);
        for _ in 0..STEPS {
            step(machines, &site).await;
        }
        site.bucket.set_behaviour(Behaviour::Sound);
        let count = writer.end().await.0;
        site.wait_for_remote("orders", count as u32).await;
        // Late writes and deletes arrive, and the collector has had its rounds.
        sleep(60 * SECOND).await;
        assert_eq!(site.read("orders").await, written(count));
        assert_eq!(site.faults().await, [""; 0]);
        let site = site.lose(machines).await;
        site.restore_all().await;
        assert_eq!(site.read("orders").await, written(count));
    });
}

#[test]
fn a_restore_goes_on_whichever_nodes_and_calls_fail() {
    run(seeds(), &[], async |machines| {
        let site = Site::start(machines, 1).await;
        let writer = start_writing(&site).await;
        site.create("whole", 1, &[("cleanup.policy", "compact"), ("segment.bytes", "16384")]).await;
        let producer = site.client.producer("whole").build().await.unwrap();
        for number in 0..4 * PER_SEGMENT {
            producer.send(record(number).key(number.to_string())).await.unwrap().await.unwrap();
        }
        sleep(10 * SECOND).await;
        let count = writer.end().await.0;
        site.admin.set_group_offsets("billing", [(("orders".to_owned(), 1), 5)]).await.unwrap();
        site.point().await;
        drop(producer);
        let site = site.lose(machines).await;
        site.begin_to_restore_all().await;
        site.bucket.set_behaviour(Behaviour::Faulty);
        for _ in 0..STEPS / 2 {
            sleep(Duration::from_millis(random_u64() % 700)).await;
            let node = one_of(NODES);
            machines.hosts[&node].power_off();
            machines.avoid(node);
            a_while().await;
            machines.start(node);
        }
        site.bucket.set_behaviour(Behaviour::Sound);
        site.restored().await;
        machines.wait_until_sound("orders").await;
        sleep(20 * SECOND).await;
        for node in 1..=NODES {
            assert_eq!(
                (site.read("orders").await, site.read("whole").await.len() as u32),
                (written(count), 4 * PER_SEGMENT)
            );
            machines.drain(node, true).await;
            machines.drain(node, false).await;
        }
        assert_eq!(site.admin.group("billing").await.unwrap().offsets.len(), 1);
    });
}
