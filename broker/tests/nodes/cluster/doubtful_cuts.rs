//! A node is started with a snapshot that was taken while it ran, and leads with its old log.

use ringlog_storage::format::side_file::{SideFileReader, SideItem};
use ringlog_storage::is_side_file;

use super::*;

impl Machines {
    /// Kills a node, and returns the offsets of the batches in its side files of the topic `orders`.
    pub(super) async fn kept_aside(&self, node: u32) -> Vec<i64> {
        self.kill(node);
        let files = self.hosts[&node].disk().files();
        self.run_on(node, async move {
            let mut offsets = Vec::new();
            for (path, _) in files {
                let name = path.file_name().unwrap().to_string_lossy();
                if is_side_file(&name) && name.contains("orders") {
                    let bytes = ringlog_reactor::fs::read(&path).await.unwrap();
                    let mut reader = SideFileReader::new(&bytes[..]).unwrap();
                    while let Some(SideItem::Batch(_, batch, _)) = reader.read().unwrap() {
                        offsets.push(batch.base_offset);
                    }
                }
            }
            offsets
        })
        .await
    }
}

/// Nodes 1 and 2 acknowledge the offsets 3 to 8, and are killed after `pause`. Node 1 forgets them. Node 3 is
/// stopped earlier, or it is cut off and so assumes that it is still in sync.
async fn restore_snapshot(machines: &Machines, pause: Duration, is_cut_off: bool) {
    machines.begin_in_sync().await;
    machines.reassign(vec![1, 2, 3]).await;
    machines.wait_for_leader(1).await;
    machines.open().await.produce_each(0..3, "in the snapshot").await;
    sleep(Duration::from_secs(1)).await;
    let snapshot = machines.hosts[&1].disk().copy();
    if is_cut_off {
        machines.cut_off(3, true);
        machines.avoid(3);
    } else {
        machines.kill(3);
    }
    machines.wait_until("orders", |described| described.partitions[0].in_sync == [1, 2]).await;
    machines.open().await.produce_each(3..9, "after the snapshot").await;
    sleep(pause).await;
    machines.kill(1);
    machines.kill(2);
    sleep(Duration::from_secs(3)).await;
    machines.hosts[&1].replace_disk(snapshot);
    machines.start(1);
    machines.cut_off(3, false);
    match is_cut_off {
        true => machines.running.borrow_mut().push(3),
        false => machines.start(3),
    }
    sleep(Duration::from_secs(8)).await;
    assert_eq!(machines.open().await.produce("new").await, 3);
    machines.start(2);
    machines.avoid(2);
    sleep(Duration::from_secs(15)).await;
}

#[test]
fn a_snapshot_of_a_running_node_costs_no_acknowledged_record() {
    for is_cut_off in [false, true] {
        run(2, &["doubtful records kept aside"], async |machines| {
            restore_snapshot(machines, Duration::ZERO, is_cut_off).await;
            let health = client_at(1).await.admin().health().await.unwrap();
            assert!(
                health.symptoms.iter().any(|one| (one.node, &*one.cause) == (2, "side_files")),
                "{health:?}"
            );
            assert_eq!(machines.kept_aside(2).await, Vec::from_iter(3..9), "cut off: {is_cut_off}");
        });
    }
}

/// A replica that has learned the high watermark does not even cut its log.
#[test]
fn a_follower_keeps_its_acknowledged_records_after_a_crash() {
    run(2, &["follower keeps acknowledged records"], async |machines| {
        restore_snapshot(machines, Duration::from_secs(2), false).await;
        assert_eq!(machines.faults().await, [(2, "diverged".to_owned())]);
    });
}

/// The third node has the whole metadata log, so only the partition diverges.
#[test]
fn a_diverged_replica_copies_its_records_into_a_side_file() {
    run(2, &["follower keeps acknowledged records"], async |machines| {
        machines.begin_in_sync().await;
        machines.reassign(vec![1, 2]).await;
        machines.wait_for_leader(1).await;
        let snapshot = machines.hosts[&1].disk().copy();
        machines.open().await.produce_each(0..6, "after the snapshot").await;
        sleep(Duration::from_secs(1)).await;
        (1..=2).for_each(|node| machines.kill(node));
        machines.hosts[&1].replace_disk(snapshot);
        machines.start(1);
        sleep(Duration::from_secs(8)).await;
        machines.start(2);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(machines.faults().await, [(2, "diverged".to_owned())]);
        assert_eq!(machines.kept_aside(2).await, Vec::from_iter(0..6));
    });
}

#[test]
fn an_ordinary_failover_leaves_no_side_file() {
    run(3, &["follower's log shortened"], async |machines| {
        machines.begin_in_sync().await;
        let nodes = machines.voters().await;
        machines.reassign(vec![nodes[1], nodes[2], nodes[0]]).await;
        machines.wait_for_leader(nodes[1]).await;
        let mut open = machines.open().await;
        open.produce_each(0..3, "acknowledged").await;
        machines.cut_off(open.leader, true);
        open.refusal("only in the log of the old leader").await;
        sleep(Duration::from_secs(3)).await;
        machines.cut_off(open.leader, false);
        sleep(Duration::from_secs(3)).await;
        machines.wait_until_sound("orders").await;
        assert_eq!(machines.kept_aside(open.leader).await, [0; 0]);
    });
}

#[cfg(feature = "mutants")]
#[test]
fn a_leader_that_vouches_after_it_was_cut_off_is_found() {
    assert!(finds("cut-off-leader-vouches", async |machines| {
        restore_snapshot(machines, Duration::ZERO, true).await;
        assert_eq!(machines.kept_aside(2).await.len(), 6);
    }));
}

/// Two nodes forget an election and a topic, and then use the same epoch of the quorum for other topics.
async fn restore_majority(machines: &Machines) {
    machines.begin_in_sync().await;
    sleep(Duration::from_secs(6)).await;
    let [first, ..] = machines.voters().await;
    let snapshots: Vec<_> = all_but(first).map(|node| (node, machines.hosts[&node].disk().copy())).collect();
    machines.cut_off(first, true);
    sleep(Duration::from_secs(4)).await;
    machines.cut_off(first, false);
    sleep(Duration::from_secs(4)).await;
    machines.create("forgotten", 1, "2").await;
    sleep(Duration::from_secs(1)).await;
    machines.kill_all();
    for (node, snapshot) in snapshots {
        machines.hosts[&node].replace_disk(snapshot);
        machines.start(node);
    }
    for number in 0..6 {
        machines.create(&format!("later-{number}"), 1, "2").await;
    }
    machines.start(first);
    machines.avoid(first);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(machines.faults().await, [(first, "diverged".to_owned())]);
    assert!(!runs(&described_to(&mut machines.connect().await, None).await, first));
}

#[test]
fn a_node_does_not_join_a_majority_that_has_given_its_epochs_again() {
    run(3, &["follower keeps acknowledged records"], restore_majority);
}

#[cfg(feature = "mutants")]
#[test]
fn a_history_that_is_not_compared_is_found() {
    assert!(finds("history-not-compared", restore_majority));
}
