//! Nodes start on full disks, learn what they may remove, and free the space.

use std::path::PathBuf;

use super::*;

const RESUMED: &str = "start goes on in the old journals";

/// Fills the disks of these nodes with records of `orders`. Returns the number of acknowledged batches.
async fn fill(machines: &Machines, nodes: &[u32]) -> i64 {
    machines.begin_in_sync().await;
    let mut open = machines.open().await;
    open.produce("first").await;
    sleep(Duration::from_secs(1)).await;
    nodes.iter().for_each(|node| machines.leave(*node, 3 << 20));
    let value = "y".repeat(50_000);
    let mut acked = 1;
    while acked < 200 {
        let sent = open.client.try_send_batch(open.handle, batch_of(&[&value]));
        let Ok(Ok(produced)) = timeout(Duration::from_secs(5), sent).await else { break };
        acked = produced.base_offset + 1;
    }
    acked
}

async fn restart_all_on_full_disks(machines: &Machines) {
    let acked = fill(machines, &[1, 2, 3]).await;
    for round in 0..4 {
        for node in 1..=NODES {
            if round % 2 == 0 {
                machines.hosts[&node].power_off()
            } else {
                machines.hosts[&node].kill()
            }
            machines.avoid(node);
            // Other programs take all space that becomes free.
            machines.leave(node, 0);
        }
        machines.start_all();
        for node in 1..=NODES {
            connect(node).await;
        }
        assert!(machines.open().await.read(acked).await.len() as i64 >= acked);
    }
    delete_topic(&mut machines.connect().await, "orders").await;
    for node in 1..=NODES {
        machines.wait_until_files_are_gone(node).await;
    }
    machines.create("orders", 1, "2").await;
    machines.wait_until_sound("orders").await;
    // Leaders change while the nodes report that they have space again.
    loop {
        let mut open = machines.open().await;
        if open.client.try_send_batch(open.handle, batch_of(&["new"])).await.is_ok() {
            break;
        }
        sleep(PAUSE).await;
    }
    machines.kill_all();
    machines.start_all();
    assert!(!machines.open().await.read(1).await.is_empty());
}

#[test]
fn all_nodes_start_on_full_disks_again_and_again_and_delete_a_topic() {
    run(4, &[RESUMED], restart_all_on_full_disks);
}

#[test]
fn a_node_starts_on_a_full_disk_and_removes_a_topic_that_was_deleted_meanwhile() {
    run(3, &[RESUMED], async |machines| {
        let full = other_than({
            machines.begin_in_sync().await;
            machines.open().await.leader
        });
        sleep(Duration::from_secs(1)).await;
        machines.leave(full, 3 << 20);
        machines.open().await.produce_each(0..200, &"y".repeat(50_000)).await;
        machines.kill(full);
        machines.leave(full, 0);
        machines.voters().await;
        sleep(Duration::from_secs(5)).await;
        delete_topic(&mut machines.connect().await, "orders").await;
        machines.start(full);
        machines.wait_until_files_are_gone(full).await;
        machines.create("orders", 1, "2").await;
        machines.wait_until_sound("orders").await;
    });
}

#[test]
fn starts_on_full_disks_lose_nothing_whenever_the_power_fails() {
    run(2, &[RESUMED], async |machines| {
        let acked = fill(machines, &[1, 2, 3]).await;
        for _ in 0..8 {
            for node in 1..=NODES {
                machines.hosts[&node].power_off();
                machines.avoid(node);
                // A reserve is lost if the power fails while it is used, and other programs take its space.
                // After the second one, a start needs a little space.
                let is_reserve = |(path, bytes): &(PathBuf, u64)| {
                    ["/data/reserve", "/data/reserve-2"].iter().any(|name| path.as_os_str() == *name)
                        && *bytes >= 64 << 10
                };
                let has_reserve = machines.hosts[&node].disk().files().iter().any(is_reserve);
                machines.leave(node, if has_reserve { 0 } else { 300 << 10 });
            }
            machines.start_all();
            sleep(Duration::from_micros(random_u64() % (200_000 >> (random_u64() % 7)))).await;
        }
        let read = async { machines.open().await.read(acked).await.len() as i64 };
        assert!(timeout(Duration::from_secs(60), read).await.is_ok_and(|read| read >= acked));
    });
}
