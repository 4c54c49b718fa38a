//! Acknowledgements do not wait for a follower that has stalled.

use ringlog_reactor::{Instant, Random};
use ringlog_reactor_sim::DiskHang;

use super::*;

const SLOWEST_ACK: Duration = Duration::from_millis(30);
const SECOND: Duration = Duration::from_secs(1);

/// Returns an open partition with all replicas in sync, and a follower that does not lead the quorum.
async fn begin(machines: &Machines, min_in_sync: &str) -> (Opening, u32) {
    machines.begin_with(min_in_sync).await;
    machines.wait_until_sound("orders").await;
    let (voters, mut open) = (machines.voters().await, machines.open().await);
    produce_for(&mut open, SECOND / 4).await;
    let follower = voters[1..].iter().find(|node| **node != open.leader).expect("there are two");
    (open, *follower)
}

/// Sends one record after the other. Returns the slowest acknowledgement.
async fn produce_for(open: &mut Opening, time: Duration) -> Duration {
    let (end, mut slowest): (Instant, _) = (now() + time, Duration::ZERO);
    while now() < end {
        let begun = now();
        open.produce("a").await;
        slowest = slowest.max(now() - begun);
        sleep(Duration::from_millis(10)).await;
    }
    slowest
}

/// The size of the in-sync set, as the leader knows it.
async fn in_sync(open: &mut Opening) -> usize {
    described_to(&mut open.client, Some("orders")).await.partitions[0].in_sync.len()
}

async fn stall_once(machines: &Machines) {
    let (mut open, follower) = begin(machines, "2").await;
    let (time, host) =
        (Duration::from_millis([50, 400, 5_000][random_u64() as usize % 3]), &machines.hosts[&follower]);
    match random_u64() % 2 {
        0 => host.pause(time),
        _ => host.hang_disk(DiskHang::All),
    }
    let slowest = produce_for(&mut open, time).await;
    assert_eq!(in_sync(&mut open).await, 2);
    host.release_disk();
    let slowest = slowest.max(produce_for(&mut open, 2 * SECOND).await);
    assert!(slowest <= SLOWEST_ACK, "{slowest:?} in a stall of {time:?}");
    machines.wait_until_sound("orders").await;
}

#[test]
fn acknowledgements_do_not_wait_for_a_stalled_follower() {
    run(8, &["stalled follower removed", "stall logged"], stall_once);
}

/// Stalls of 50 to 300 ms, about once a second.
async fn stall_often(machines: &Machines) {
    let ((mut open, follower), random) = (begin(machines, "2").await, Random::new(random_u64()));
    let (begun, mut sizes) = (now(), vec![3]);
    while now() - begun < 40 * SECOND {
        machines.hosts[&follower].pause(Duration::from_millis(50 + random.below(250)));
        for _ in 0..5 + random.below(12) {
            let slowest = produce_for(&mut open, PAUSE).await;
            assert!(slowest <= SLOWEST_ACK, "{slowest:?}");
            sizes.push(in_sync(&mut open).await);
        }
    }
    sizes.dedup();
    assert!((3..=8).contains(&sizes.len()), "the follower comes back, but seldom: {sizes:?}");
}

#[test]
fn a_follower_that_stalls_again_and_again_does_not_flap() {
    run(2, &[], stall_often);
}

#[test]
fn a_distant_follower_stays_in_sync() {
    run(1, &[], async |machines| {
        let (mut open, follower) = begin(machines, "2").await;
        let delay = Duration::from_millis(40);
        machines.network.set_delay_between(ip_of(open.leader), ip_of(follower), delay, delay / 10);
        // The leader needs some reports to learn the new distance.
        produce_for(&mut open, 3 * SECOND).await;
        for _ in 0..20 {
            assert!(produce_for(&mut open, SECOND / 2).await >= delay);
            assert_eq!(in_sync(&mut open).await, 3);
        }
    });
}

#[test]
fn a_stall_never_leaves_a_record_on_one_disk() {
    run(1, &[], async |machines| {
        let (mut open, _) = begin(machines, "1").await;
        let time = Duration::from_millis(300);
        all_but(open.leader).for_each(|follower| machines.hosts[&follower].pause(time));
        assert!(produce_for(&mut open, time).await > time - SLOWEST_ACK);
    });
}
