//! A cluster whose nodes ran an earlier version until they were killed.

use std::collections::BTreeSet;

use super::*;
use crate::old_folders::OldFolder;

/// The first start of the nodes is killed at a random time; with `RINGLOG_ALL_STEPS=1`, in many runs.
#[test]
fn a_cluster_of_an_earlier_version_is_whole() {
    let seeds = if ringlog_depth::has_all_steps() { 200 } else { 2 };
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

#[test]
fn the_queues_and_schedules_of_an_earlier_cluster_go_on() {
    const CENTURY_MS: i64 = 36_525 * 86_400_000;
    let folders = Vec::from_iter(OldFolder::all(true).into_iter().filter(|one| one.name.contains("queues")));
    assert!(!folders.is_empty());
    for folder in folders {
        let disks = BTreeMap::from_iter((1..=NODES).map(|node| (node, folder.disk(&node.to_string()))));
        run(1, &[], async |machines| {
            for (node, disk) in &disks {
                machines.hosts[node].replace_disk(disk.copy());
                // All that is delayed or scheduled is due then.
                machines.hosts[node].set_clock_skew(CENTURY_MS);
                machines.start(*node);
            }
            machines.wait_until_sound("orders").await;
            let client = machines.client().await;
            let mut worker = client.queue("orders", "billing").build().await.unwrap();
            let mut jobs = BTreeSet::new();
            while let Ok(job) = timeout(Duration::from_secs(10), worker.next()).await {
                let job = job.unwrap();
                jobs.insert((job.offset, job.deliveries()));
                job.ack().await.unwrap();
            }
            assert_eq!(jobs, [(1, 2), (6, 1), (7, 1), (8, 1), (9, 1)].into());
            let reminders = client.consumer("reminders").from(ringlog_client::Position::Begin);
            let mut reminders = reminders.build().await.unwrap();
            for value in ["delivered", "waits"] {
                assert_eq!(value_of(&reminders.next().await.unwrap().unwrap()), value);
            }
        });
    }
}

#[test]
fn the_mirror_of_an_earlier_cluster_goes_on() {
    let folder = OldFolder::all(true).into_iter().find(|folder| folder.name.contains("mirror")).unwrap();
    let disks = BTreeMap::from_iter((1..=NODES).map(|node| (node, folder.disk(&node.to_string()))));
    run(1, &[], async |machines| {
        disks.iter().for_each(|(node, disk)| machines.hosts[node].replace_disk(disk.copy()));
        machines.start_all();
        machines.wait_until_sound("copied").await;
        crate::old_folders::promote_old_mirror(&machines.client().await).await;
    });
}
