//! A cluster whose nodes ran an earlier version until they were killed.

use super::*;
use crate::old_folders::OldFolder;

/// The first start of the nodes is killed at a random time; with `RINGLOG_ALL_STEPS=1`, in many runs.
#[test]
fn a_cluster_of_an_earlier_version_is_whole() {
    let seeds = if std::env::var_os("RINGLOG_ALL_STEPS").is_some() { 200 } else { 2 };
    for folder in OldFolder::all(true) {
        let disks = (1..=NODES).map(|node| (node, folder.disk(&node.to_string())));
        let disks: BTreeMap<u32, SimDisk> = disks.collect();
        run(seeds, &[], async |machines| {
            for (node, disk) in &disks {
                machines.hosts[node].replace_disk(disk.copy());
                machines.start(*node);
            }
            sleep(Duration::from_micros(random_u64() % (4_000_000 >> (random_u64() % 12)))).await;
            machines.kill_all();
            machines.start_all();
            let client = machines.client().await;
            let mut promises = folder.promises.clone();
            promises.check(&client).await;
            promises.write_more(&client).await;
            promises.check(&client).await;
        });
    }
}
