//! The metadata log of one node is corrupt. The other nodes have intact copies.

use super::*;

impl Machines {
    /// Changes a bit in each block of the metadata log's segments. The node does not run.
    fn damage_metadata_log(&self, node: u32) {
        let disk = self.hosts[&node].disk();
        let mut count = 0;
        for (path, bytes) in disk.files() {
            let name = path.to_string_lossy();
            if name.contains("__cluster_metadata@0/0/") && name.ends_with(".log") {
                for at in (4096..bytes).step_by(4096) {
                    count += u32::from(disk.flip_bit(&path, at + 40, 1));
                }
            }
        }
        assert!(count > 0, "a start has written the log into segments");
    }
}

#[test]
fn a_damaged_metadata_log_is_copied_from_the_others_and_the_node_votes_again() {
    run(4, &["metadata log given up", "voter has its log again"], async |machines| {
        machines.begin_in_sync().await;
        for damaged in 1..=NODES {
            machines.restart(damaged);
            sleep(Duration::from_secs(5)).await;
            machines.wait_until_sound("orders").await;
            machines.kill(damaged);
            machines.damage_metadata_log(damaged);
            machines.start(damaged);
            sleep(Duration::from_secs(10)).await;
            machines.wait_until_sound("orders").await;
            // The next majority needs the vote of the repaired node.
            let other = 1 + damaged % NODES;
            machines.kill(other);
            machines.wait_until("orders", |described| !runs(described, other)).await;
            machines.create(&format!("without-{other}"), 1, "2").await;
            machines.start(other);
        }
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
    });
}

/// Node 1 may have the only other copy of the last entries, so node 2 must not lead with the help of node 3.
#[test]
fn a_node_without_its_metadata_log_elects_no_one() {
    run(3, &["metadata log given up"], async |machines| {
        machines.begin_in_sync().await;
        machines.restart(3);
        sleep(Duration::from_secs(5)).await;
        machines.wait_until_sound("orders").await;
        machines.kill_all();
        machines.damage_metadata_log(3);
        machines.start(2);
        machines.start(3);
        assert!(timeout(Duration::from_secs(30), connect(2)).await.is_err(), "the cluster has no leader");
        machines.start(1);
        machines.wait_until_sound("orders").await;
    });
}
