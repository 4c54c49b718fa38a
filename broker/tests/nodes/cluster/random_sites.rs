//! Random plans of failures and operations, with racks, follower fetching and a mirror: the invariants O1 to
//! O6. With `RINGLOG_ALL_STEPS=1` there are many more seeds.

use ringlog_client::{ChangeCluster as Change, MirrorAction, Record};

use super::followed::Writer;
use super::mirrors::Sides;
use super::near::consumer_in;
use super::racks::TWO_IN_ONE_RACK;
use super::*;

const STEPS: usize = 12;

pub(super) fn seeds() -> u64 {
    if ringlog_depth::has_all_steps() { 100 } else { 6 }
}

pub(super) fn one_of(count: u32) -> u32 {
    1 + (random_u64() % u64::from(count)) as u32
}

fn place(node: u32) -> (&'static str, &'static str) {
    TWO_IN_ONE_RACK[node as usize - 1]
}

pub(super) async fn a_while() {
    sleep(Duration::from_millis(random_u64() % (6_000 >> (random_u64() % 6)))).await;
}

pub(super) async fn cut_off_for_a_while(machines: &Machines, node: u32) {
    machines.cut_off(node, true);
    a_while().await;
    machines.cut_off(node, false);
}

/// An operation may be refused, because the cluster has not recovered from the step before.
async fn step_with_racks(machines: &Machines) {
    let (admin, node) = (machines.client().await.admin(), one_of(4));
    match one_of(8) {
        1 | 2 => {
            let rack = Vec::from_iter((1..=LATER).filter(|other| place(*other) == place(node)));
            rack.iter().for_each(|node| machines.hosts[node].power_off());
            rack.iter().for_each(|node| machines.avoid(*node));
            a_while().await;
            rack.iter().for_each(|node| machines.start_in(*node, place(*node)));
        }
        3 => cut_off_for_a_while(machines, node).await,
        4 => drop(admin.change_cluster(Change::Empty { node }).await),
        5 => drop(admin.change_cluster(Change::Drain { node, on: false }).await),
        6 => drop(admin.change_cluster(Change::Balance).await),
        7 => drop(admin.cancel_moves().await),
        _ => drop(admin.alter_cluster([("move.rate".to_owned(), Some(format!("{node}KiB")))]).await),
    }
    a_while().await;
}

#[test]
fn readers_in_each_rack_get_each_record_once_while_racks_fail_and_partitions_move() {
    run(seeds(), &[], async |machines| {
        // In half of the plans, the racks are sites with a round trip of 60 ms.
        let distance = Duration::from_millis(30) * (one_of(2) - 1);
        for (from, to) in (1..=LATER).flat_map(|from| (1..=LATER).map(move |to| (from, to))) {
            if !distance.is_zero() && place(from) != place(to) {
                machines.network.set_delay_between(ip_of(from), ip_of(to), distance, Duration::ZERO);
            }
        }
        machines.start_at(TWO_IN_ONE_RACK).await;
        machines.raise_level().await;
        let client = machines.client().await;
        client
            .admin()
            .create_topic("orders")
            .partitions(4)
            .config("min.insync.racks", "2")
            .send()
            .await
            .unwrap();
        let mut readers = Vec::new();
        for rack in ["a", "b", "c"] {
            let (mut consumer, next) = (consumer_in(rack).await, Rc::new(RefCell::new([0, 1, 2, 3])));
            let expected = Rc::clone(&next);
            let reading = spawn(async move {
                while let Some(record) = consumer.next().await.map(Result::unwrap) {
                    let expected: &mut usize = &mut expected.borrow_mut()[record.partition as usize];
                    assert_eq!(
                        value_of(&record),
                        std::mem::replace(expected, *expected + 4).to_string(),
                        "rack {rack}"
                    );
                }
            });
            readers.push((next, reading));
        }
        let record = |number: usize| Record::new(number.to_string()).partition(number as u32 % 4);
        let writer = Writer::start(client.producer("orders").build().await.unwrap(), PAUSE, record);
        for _ in 0..STEPS {
            step_with_racks(machines).await;
        }
        for node in 1..=LATER {
            machines.drain(node, false).await;
        }
        let count = writer.end().await.0;
        while client.admin().alter_cluster([("move.rate".to_owned(), None)]).await.is_err() {}
        machines.change(&ChangeCluster::Balance).await;
        sleep(Duration::from_secs(10)).await;
        let known = client.admin().operation().await.unwrap();
        assert!(known.crowded == 0 && known.moves.is_empty() && known.leaving.is_empty(), "{known:?}");
        assert!(readers.iter().all(|(next, _)| next.borrow().iter().min() == Some(&count)));
    });
}

#[test]
fn a_mirror_ends_with_all_records_of_its_source_whichever_nodes_fail() {
    run(seeds(), &[], async |machines| {
        let sides = Sides::start(machines, 3).await;
        sides.create().await;
        let producer = sides.source.producer("orders").build().await.unwrap();
        let writer = Writer::start(producer, PAUSE, |number| {
            Record::new(number.to_string()).partition(number as u32 % 3)
        });
        for step in 0..STEPS {
            let node = one_of(NODES);
            match one_of(5) {
                _ if step == STEPS / 2 => {
                    while sides.copy.admin().change_mirror("old", MirrorAction::Pause).await.is_err() {}
                }
                _ if step == STEPS / 2 + 1 => {
                    while sides.copy.admin().change_mirror("old", MirrorAction::Resume).await.is_err() {}
                }
                1 => machines.restart_source().await,
                2 => cut_off_for_a_while(machines, node).await,
                3 => {
                    machines.hosts[&node].power_off();
                    machines.restart(node);
                }
                4 => machines.restart(node),
                _ => drop(sides.copy.admin().change_cluster(Change::Drain { node, on: step % 2 == 0 }).await),
            }
            a_while().await;
        }
        let count = writer.end().await.0;
        while sides.copy.admin().change_mirror("old", MirrorAction::Promote).await.is_err() {
            sleep(PAUSE).await;
        }
        a_while().await;
        machines.restart(one_of(NODES));
        sides.ended().await;
        assert_eq!(sides.assert_same().await, count);
    });
}
