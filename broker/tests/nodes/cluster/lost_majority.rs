//! Most disks of a cluster are lost, and the data directory that is left becomes a cluster of its own.

use ringlog_broker::offline::recover::{RemainingCopy, Remains, look};

use super::*;

impl Machines {
    /// Runs the command on the disk of a node that does not run.
    pub(super) async fn recover(&self, node: u32, accepts_loss: bool) -> Remains {
        let looking =
            async move { look(&config().data_dir, accepts_loss).await.expect("the folder is whole") };
        self.run_on(node, looking).await
    }

    pub(super) fn lose_disk(&self, node: u32) {
        self.hosts[&node].replace_disk(SimDisk::new(u64::from(node) + 100));
    }
}

#[test]
fn the_folder_that_is_left_becomes_a_cluster_and_gives_the_others_their_replicas_again() {
    run(4, &["cluster began with the state of a lost one"], async |machines| {
        machines.begin().await;
        machines.create("many", 6, "2").await;
        machines.wait_until_sound("many").await;
        let mut open = machines.open().await;
        open.produce_each(0..20, "kept").await;
        drop(open);
        machines.kill_all();
        let left = 1 + random_u64() as u32 % NODES;
        let others: Vec<u32> = all_but(left).collect();
        others.iter().for_each(|node| machines.lose_disk(*node));

        let found = machines.recover(left, false).await;
        assert_eq!((found.node, &found.others, found.is_done), (left, &others, false));
        assert!(found.partitions.iter().all(|known| known.copy == RemainingCopy::Complete), "{found:?}");
        assert_eq!(found.partitions.len(), 7);
        machines.recover(left, true).await;
        assert!(machines.recover(left, true).await.is_done, "it can be repeated");

        machines.start(left);
        let mut open = machines.open().await;
        assert_eq!(open.read(20).await.len(), 20);
        assert_eq!(open.produce("alone").await, 20);
        drop(open);
        others.iter().for_each(|node| machines.start(*node));
        machines.wait_until_sound("orders").await;
        machines.wait_until_sound("many").await;
        machines.kill(left);
        let mut open = machines.open().await;
        assert_eq!(open.produce("together").await, 21);
        assert_eq!(open.read(22).await.len(), 22);
    });
}

#[test]
fn the_command_and_the_next_start_can_be_killed_at_any_moment() {
    run(12, &["cluster began with the state of a lost one"], async |machines| {
        machines.begin_in_sync().await;
        assert_eq!(machines.open().await.produce("kept").await, 0);
        machines.kill_all();
        let disk = machines.hosts[&2].disk();
        for _ in 0..4 {
            machines.hosts[&2].start(|| async { drop(look(&config().data_dir, true).await) });
            sleep(Duration::from_micros(random_u64() % 3_000)).await;
            machines.kill(2);
            disk.crash();
        }
        machines.recover(2, true).await;
        for _ in 0..4 {
            machines.start(2);
            sleep(Duration::from_micros(random_u64() % 30_000)).await;
            machines.kill(2);
            disk.crash();
        }
        machines.start(2);
        let mut open = machines.open().await;
        assert_eq!(open.produce("more").await, 1);
        assert_eq!(open.read(2).await.len(), 2);
    });
}

/// The operator was wrong: the other disks are not lost.
async fn recover_although_others_are_left(machines: &Machines) {
    machines.begin_in_sync().await;
    assert_eq!(machines.open().await.produce("kept").await, 0);
    machines.kill_all();
    machines.recover(3, true).await;
    machines.start(1);
    machines.start(2);
    let mut open = machines.open().await;
    assert_eq!(open.produce("by the majority").await, 1);
    let reason = machines.refusal_of(3).await;
    assert!(reason.contains("still runs with its old data folder"), "{reason}");
    drop(open);
    machines.kill(1);
    machines.kill(2);
    machines.start(3);
    let mut alone = machines.open().await;
    assert_eq!(alone.produce("by the other cluster").await, 1);
    // The old nodes continue without this one.
    machines.start(1);
    machines.start(2);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(alone.read(2).await.len(), 2);
    assert_eq!(alone.produce("still").await, 2);
}

#[test]
fn a_recovered_folder_and_the_old_cluster_do_not_mix() {
    run(3, &[], recover_although_others_are_left);
}

/// The node was down when the last records were written, some partitions were on the other nodes alone, and
/// the metadata log and the votes are corrupt.
#[test]
fn what_the_folder_lacks_is_named_and_begins_empty() {
    run(4, &[], async |machines| {
        machines.begin().await;
        machines.create_on("spread", 12, ("1", "1")).await;
        machines.wait_until_sound("spread").await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("kept").await, 0);
        let left = other_than(open.leader);
        // A start writes the metadata log into segments.
        machines.restart(left);
        machines.wait_for_second_start(left).await;
        machines.wait_until_sound("orders").await;
        let nodes = machines.client().await.admin().cluster(None).await.unwrap().nodes;
        let own = nodes[left as usize - 1].replicas as usize;
        assert!((2..12).contains(&own));
        machines.kill(left);
        machines.wait_until("orders", |described| described.partitions[0].in_sync.len() == 2).await;
        assert_eq!(open.produce("lost").await, 1);
        drop(open);
        all_but(left).for_each(|node| machines.kill(node));
        // The node has not learned that it is out of sync.
        let found = machines.recover(left, false).await;
        let count = |copy| found.partitions.iter().filter(|known| known.copy == copy).count();
        assert_eq!(
            (count(RemainingCopy::Complete), count(RemainingCopy::Missing)),
            (own, 13 - own),
            "{found:?}"
        );

        let disk = machines.hosts[&left].disk();
        for (path, bytes) in disk.files() {
            let name = path.to_string_lossy();
            if name.contains("__cluster_metadata") && name.ends_with(".log") {
                (4096..bytes).step_by(4096).for_each(|at| assert!(disk.flip_bit(&path, at + 40, 1)));
            } else if name.contains("/quorum") {
                assert!(disk.flip_bit(&path, bytes - 9, 1));
            }
        }
        let found = machines.recover(left, true).await;
        assert!(found.damage.is_some() && found.partitions.len() == 13, "{found:?}");
        machines.start(left);
        let mut open = machines.open().await;
        assert_eq!((open.read(1).await.len(), open.produce("instead").await), (1, 1));
        let is_led =
            |described: &DescribeClusterReply| described.partitions.iter().all(|known| known.leader == left);
        machines.wait_until("spread", is_led).await;
    });
}

#[test]
fn a_recovered_folder_starts_on_a_full_disk() {
    run(2, &["start goes on in the old journals"], async |machines| {
        machines.begin_in_sync().await;
        assert_eq!(machines.open().await.produce("kept").await, 0);
        sleep(Duration::from_secs(1)).await;
        machines.kill_all();
        machines.leave(3, 0);
        machines.recover(3, true).await;
        machines.leave(3, 0);
        machines.start(3);
        let read = async { machines.open().await.read(1).await.len() };
        assert_eq!(timeout(Duration::from_secs(60), read).await.ok(), Some(1));
    });
}
