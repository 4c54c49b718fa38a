//! Nodes on full disks.

use super::super::full_disk::leave;
use super::*;

impl Machines {
    /// Leaves this much free space on a disk.
    pub(super) fn leave(&self, node: u32, bytes: u64) {
        leave(&self.hosts[&node].disk(), bytes);
    }
}

impl Opening {
    /// Produces until the disk of the leader is full. Returns the offset after the last acknowledged record.
    pub(super) async fn fill(&mut self) -> i64 {
        let value = "y".repeat(50_000);
        let mut acked = 0;
        loop {
            let sent = self.client.try_send_batch(self.handle, batch_of(&[&value]));
            match timeout(Duration::from_secs(5), sent).await {
                Ok(Ok(produced)) => acked = produced.base_offset + 1,
                Ok(Err(refused)) if refused.error_code() == ErrorCode::DiskFull => return acked,
                // Another node leads now.
                Ok(Err(refused)) if refused.error_code() == ErrorCode::LeadershipLost => return acked,
                Ok(Err(refused)) if refused.retryable => sleep(PAUSE).await,
                // The followers have no space.
                Err(_) => return acked,
                Ok(Err(error)) => panic!("{error:?}"),
            }
        }
    }
}

#[test]
fn other_nodes_lead_the_partitions_of_one_with_a_full_disk() {
    run(3, &["partitions handed over"], async |machines| {
        machines.begin_in_sync().await;
        let mut open = machines.open().await;
        let full = open.leader;
        machines.leave(full, 5 << 20);
        let acked = open.fill().await;
        machines.wait_until("orders", |described| ![0, full].contains(&described.partitions[0].leader)).await;
        let mut open = machines.open().await;
        assert!(open.produce("more").await >= acked);
        machines.leave(full, 1 << 30);
        machines.wait_for_leader(full).await;
        machines.wait_until_sound("orders").await;
    });
}

/// Begins a cluster, and fills the disk of a node with records of the partitions that it follows.
async fn fill_as_a_follower(machines: &Machines, full: u32) {
    machines.start_all();
    machines.create("orders", 6, "1").await;
    machines.wait_until_sound("orders").await;
    machines.leave(full, 4 << 20);
    let value = "y".repeat(50_000);
    for partition in 0..6 {
        let mut open = machines.open_one(partition).await;
        if open.leader != full {
            for _ in 0..60 {
                open.produce(&value).await;
            }
        }
    }
}

/// The metadata log may use the same connection as the batches for which the disk has no space.
#[test]
fn a_follower_with_a_full_disk_learns_that_a_topic_is_deleted() {
    run(3, &["follower waits for space"], async |machines| {
        let full = 2;
        fill_as_a_follower(machines, full).await;
        delete_topic(&mut connect(1).await, "orders").await;
        machines.wait_until_files_are_gone(full).await;
    });
}

#[test]
fn a_topic_can_be_deleted_when_the_disks_of_all_nodes_are_full() {
    run(3, &[], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        open.produce("first").await;
        (1..=NODES).for_each(|node| machines.leave(node, 6 << 20));
        assert!(open.fill().await > 0);
        (1..=NODES).for_each(|node| machines.leave(node, 0));
        sleep(Duration::from_secs(20)).await;
        delete_topic(&mut machines.connect().await, "orders").await;
        machines.create("orders", 1, "2").await;
        assert_eq!(machines.open().await.produce("new").await, 0);
    });
}

/// A topic cannot be created on a full node, which retries again and again. The retries must leave enough
/// space for the deletion of the topic that fills the disk.
#[test]
fn a_topic_is_deleted_on_a_full_node_that_cannot_create_another_one() {
    run(3, &[], async |machines| {
        let full = 2;
        fill_as_a_follower(machines, full).await;
        machines.leave(full, 0);
        for name in ["second", "third", "fourth"] {
            machines.create(name, 3, "1").await;
            for _ in 0..50 {
                sleep(PAUSE).await;
                // Other programs take all space that becomes free.
                machines.leave(full, 0);
            }
        }
        delete_topic(&mut connect(1).await, "orders").await;
        machines.wait_until_files_are_gone(full).await;
        // Now there is space.
        machines.wait_until_sound("fourth").await;
    });
}

/// Returns the voters, with their leader first.
async fn begin_with_small_journals(machines: &Machines) -> [u32; 3] {
    for node in 1..=NODES {
        let mut config = config_of(node, begin_of(node));
        (config.storage.journal_file_bytes, config.storage.journal_files) = (16 << 10, 2);
        machines.start_as(node, config);
    }
    machines.create("orders", 1, "2").await;
    machines.wait_until_sound("orders").await;
    machines.voters().await
}

/// Fills a disk, and makes more changes than its journal has room for.
async fn fill_metadata_log(machines: &Machines, full: u32, other: u32) {
    machines.avoid(full);
    machines.hosts[&full].disk().set_full(true);
    for change in 0..20 {
        machines.change(&ChangeCluster::Drain { node: other, on: change % 2 == 0 }).await;
    }
}

#[test]
fn a_leader_of_the_quorum_resigns_soon_when_its_journal_and_its_disk_are_full() {
    run(2, &[], async |machines| {
        let [full, other, _] = begin_with_small_journals(machines).await;
        let begun = now();
        fill_metadata_log(machines, full, other).await;
        assert!(now() - begun < Duration::from_secs(8), "{:?}", now() - begun);
    });
}

#[test]
fn a_node_whose_metadata_log_has_no_room_asks_for_space_and_then_catches_up() {
    run(2, &["operator asked to free space"], async |machines| {
        let [_, other, full] = begin_with_small_journals(machines).await;
        fill_metadata_log(machines, full, other).await;
        delete_topic(&mut connect(other).await, "orders").await;
        sleep(Duration::from_secs(15)).await;
        machines.hosts[&full].disk().set_full(false);
        machines.wait_until_files_are_gone(full).await;
    });
}
