//! A node acts only after the cluster has accepted its start, whatever disk and node number it has.

use super::*;

impl Machines {
    /// Starts `node` on the machine of `LATER`. The result gets the reason when the start is refused.
    fn start_elsewhere(&self, node: u32, begin: Begin) -> Rc<RefCell<String>> {
        self.start_to_fail(LATER, config_on(LATER, node, begin), 1)
    }

    /// All nodes run, and all replicas are in sync.
    async fn assert_sound(&self) {
        let described = described_to(&mut self.connect().await, Some("orders")).await;
        assert!((1..=NODES).all(|node| runs(&described, node)), "{described:?}");
        assert!(described.partitions.iter().all(|partition| partition.in_sync.len() == 3), "{described:?}");
    }
}

/// An operator sets up a fourth machine, and forgets to change the number.
#[test]
fn a_start_with_the_number_of_a_running_node_is_refused_and_changes_nothing() {
    run(3, &[], with_a_wrong_number);
}

async fn with_a_wrong_number(machines: &Machines) {
    machines.begin_in_sync().await;
    // The service manager starts the new node again and again. The number may be that of the quorum's leader.
    for number in [1, 2, 3, 3, 3] {
        let reason = machines.start_elsewhere(number, begin_of(LATER));
        while machines.hosts[&LATER].is_running() {
            machines.assert_sound().await;
            sleep(PAUSE).await;
        }
        assert!(reason.borrow().contains("give each node its own"), "{reason:?}");
        if number < 3 {
            // A data directory belongs to the node number that it was started with.
            machines.hosts[&LATER].replace_disk(SimDisk::new(number.into()));
        }
    }
    // An impatient operator stops the new node.
    machines.start_elsewhere(3, begin_of(LATER));
    sleep(Duration::from_secs(3)).await;
    machines.hosts[&LATER].kill();
    machines.assert_sound().await;
    // The two others are a majority.
    machines.kill(2);
    assert_eq!(machines.open().await.produce("a").await, 0);
}

/// The first refused start is counted in the data directory. Without its history, the next one would look
/// newer.
#[test]
fn an_old_copy_of_a_disk_is_refused_each_time_and_elects_no_one() {
    run(4, &["old copy of a disk refused by another node"], with_an_old_copy);
}

async fn with_an_old_copy(machines: &Machines) {
    machines.begin_in_sync().await;
    assert_eq!(machines.open().await.produce("before").await, 0);
    machines.kill_all();
    let old = machines.hosts[&1].disk().copy();
    machines.start_all();
    machines.wait_until_sound("orders").await;
    machines.kill(3);
    let mut open = machines.open().await;
    open.produce_each(1..10, "acknowledged by two").await;
    drop(open);
    machines.kill(2);
    machines.kill(1);
    // Only the third node and the old copy run. They are a majority by number.
    machines.hosts[&1].replace_disk(old);
    machines.start(3);
    for _ in 0..3 {
        let reason = machines.refusal_of(1).await;
        assert!(reason.contains("old copy"), "{reason}");
    }
    machines.start(2);
    machines.hosts[&1].replace_disk(SimDisk::new(77));
    machines.start(1);
    let mut open = machines.open().await;
    assert_eq!(open.produce("last").await, 10);
    assert_eq!(open.read(11).await.len(), 11);
}

#[cfg(feature = "mutants")]
#[test]
fn an_admitted_old_copy_is_found() {
    assert_found("old-copy-admitted", |plant| run_prepared(plant, 4, &[], &with_an_old_copy));
}

/// Two machines were made from one image.
#[test]
fn a_copy_of_a_running_node_takes_part_in_nothing() {
    run(3, &["copy of a running node refused"], async |machines| {
        machines.begin_in_sync().await;
        machines.hosts[&LATER].replace_disk(machines.hosts[&3].disk().copy());
        machines.start_elsewhere(3, begin_of(3));
        for offset in 0..20 {
            assert_eq!(machines.open().await.produce("a").await, offset);
            machines.assert_sound().await;
            sleep(Duration::from_secs(1)).await;
        }
        machines.hosts[&LATER].kill();
        machines.assert_sound().await;
    });
}

/// The old machine hangs, and another one gets its number. Then the old one wakes up, and is stopped.
#[test]
fn a_node_that_was_replaced_leaves_its_number_to_the_new_one() {
    run(3, &["replaced node takes part in nothing"], async |machines| {
        machines.begin_in_sync().await;
        machines.hosts[&3].pause(Duration::from_secs(20));
        machines.avoid(3);
        sleep(Duration::from_secs(4)).await;
        machines.start_elsewhere(3, begin_of(LATER));
        machines.wait_until_sound("orders").await;
        sleep(Duration::from_secs(40)).await;
        machines.assert_sound().await;
        machines.hosts[&3].kill();
        sleep(Duration::from_secs(5)).await;
        machines.assert_sound().await;
        assert_eq!(machines.open().await.produce("a").await, 0);
    });
}

#[test]
fn a_removed_node_is_not_a_member_again_by_its_next_start() {
    run(2, &["removed node refused"], async |machines| {
        machines.begin().await;
        machines.start(LATER);
        machines.wait_until("orders", |described| runs(described, LATER)).await;
        machines.kill(LATER);
        machines.wait_until("orders", |described| !runs(described, LATER)).await;
        machines.change(&ChangeCluster::Remove { node: LATER }).await;
        let reason = machines.start_elsewhere(LATER, begin_of(LATER));
        machines.hosts[&LATER].ended().await;
        assert!(reason.borrow().contains("removed from the cluster"), "{reason:?}");
        machines.hosts[&LATER].replace_disk(SimDisk::new(99));
        machines.start(LATER);
        machines.wait_until("orders", |described| runs(described, LATER)).await;
    });
}
