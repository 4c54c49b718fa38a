//! The state of queues over crashes and starts, with any number of cores.

use std::cell::RefCell;

use super::*;

const JOBS: u32 = 150;

/// What the workers of all starts have seen.
#[derive(Default)]
struct Seen {
    has_jobs: bool,
    /// The jobs for which an acknowledgement was sent.
    tried: BTreeSet<u32>,
    confirmed: BTreeSet<u32>,
    /// For each job, its delivery count at the last confirmed retry.
    retried: BTreeMap<u32, u32>,
}

async fn work(shop: &Shop, seen: &RefCell<Seen>, prefetch: usize) {
    let mut worker = shop.worker(prefetch).await;
    while let Some(job) = next(&mut worker).await {
        let (number, deliveries) = (number_of(&job), job.deliveries());
        assert!(
            !seen.borrow().confirmed.contains(&number),
            "{number} is delivered after its acknowledgement"
        );
        assert!(
            seen.borrow().retried.get(&number).is_none_or(|before| *before < deliveries),
            "{number} has lost a delivery"
        );
        if number.is_multiple_of(5) && deliveries < 3 {
            job.retry_after(SECOND / 100).await.unwrap();
            seen.borrow_mut().retried.insert(number, deliveries);
        } else {
            seen.borrow_mut().tried.insert(number);
            job.ack().await.unwrap();
            seen.borrow_mut().confirmed.insert(number);
        }
    }
}

fn crash_while_working(prepare: Prepare<'_>, seed: u64) {
    let (seen, mut disk) = (RefCell::new(Seen::default()), None::<SimDisk>);
    for start in 0.. {
        let disk = disk.get_or_insert_with(|| Simulation::new(seed).disk());
        let simulation = Simulation::with_disk(seed * 1_000 + start, disk.clone());
        prepare(&simulation);
        let whole = async {
            let shop = Shop::start(simulation.disk(), 1 + (seed + start) as usize % 3).await;
            if !seen.borrow().has_jobs {
                shop.client.admin().create_topic(ORDERS).partitions(2).send().await.unwrap();
                shop.send(0..JOBS, 2).await;
                return seen.borrow_mut().has_jobs = true;
            }
            futures_util::future::join_all([1, 4, 16].map(|prefetch| work(&shop, &seen, prefetch))).await;
            assert!(shop.described().await.iter().all(|one| one.lag == 0));
        };
        let polls = if start == 0 { u64::MAX } else { 150 * start + seed * 13 };
        if simulation.run_for(polls, whole).is_some() && start > 0 {
            assert!(start > 5, "only {start} starts");
            break;
        }
        simulation.crash();
    }
    assert_eq!(Vec::from_iter(seen.take().tried), all(0..JOBS));
}

#[test]
fn acknowledged_jobs_stay_done_after_crashes() {
    ringlog_depth::sample(0..8).for_each(|seed| crash_while_working(&|_| (), seed));
    #[cfg(feature = "mutants")]
    crate::assert_found("settled-before-durable", |plant| {
        (0..8).for_each(|seed| crash_while_working(plant, seed))
    });
}

#[test]
fn a_long_state_log_is_shortened_and_keeps_delays_and_settings_over_a_start() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        let shop = Shop::start(simulation.disk(), 2).await;
        shop.client.admin().create_topic(ORDERS).send().await.unwrap();
        shop.set("share.delivery.count.limit", "7").await;
        shop.send(0..2_000, 1).await;
        let (mut worker, began) = (shop.worker(1).await, now());
        next(&mut worker).await.unwrap().retry_after(1_000 * SECOND).await.unwrap();
        assert_eq!(drain(&mut worker).await, all(1..2_000));
        drop(worker);
        shop.node.stop().await;

        let shop = Shop::start(simulation.disk(), 3).await;
        let settings = shop.client.admin().queue_settings(BILLING).await.unwrap();
        assert!(settings.contains(&("share.delivery.count.limit".to_owned(), "7".to_owned())));
        let mut worker = shop.worker(1).await;
        let job = worker.next().await.unwrap();
        // A stored delay is in whole milliseconds.
        let seconds = (began.elapsed() + SECOND / 500).as_secs();
        assert_eq!((number_of(&job), job.deliveries(), seconds), (0, 2, 1_000));
        job.ack().await.unwrap();
        assert_eq!(drain(&mut worker).await, [0_u32; 0]);
    });
}
