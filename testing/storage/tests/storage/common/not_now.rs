//! Files and directories that are unavailable at one start, and available again at the next.

use std::path::{Path, PathBuf};

use ringlog_reactor::fs;
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_storage::{PartitionId, RecoverySummary, StoreConfig, prepare_generation, recover};

use super::{Broker, Model, Started};

pub const DATA: &str = "/data";
pub const TOPICS: &str = "/data/topics";
pub const TOPIC: &str = "/data/topics/orders@7";
pub const PARTITION: &str = "/data/topics/orders@7/0";

pub const EPERM: i32 = 1;
pub const EIO: i32 = 5;
pub const ENOMEM: i32 = 12;
pub const EACCES: i32 = 13;
pub const EROFS: i32 = 30;
pub const ESTALE: i32 = 116;

/// A broker with records in segments and in the journal, whose process ended.
pub struct Stopped {
    pub disk: SimDisk,
    pub broker: Broker,
    pub model: Model,
    mutant: Option<&'static str>,
}

impl Stopped {
    /// Runs a broker, and then kills it or shuts it down cleanly.
    pub fn new(seed: u64, mutant: Option<&'static str>, killed: bool) -> Stopped {
        let disk = SimDisk::new(seed);
        let mut broker = Broker::new(Path::new(DATA), 2);
        let mut model = Model::default();
        Simulation::with_disk(seed, disk.clone()).run(async {
            fs::create_dir_all(DATA).await.unwrap();
            let started = broker.start(1).await;
            for round in 0..60 {
                model.append(&started, round % 2, 5000).await;
            }
            if !killed {
                started.shutdown().await;
            }
        });
        Stopped { disk, broker, model, mutant }
    }

    /// The machine, for the next start.
    pub fn machine(&self) -> Simulation {
        let simulation = Simulation::with_disk(7, self.disk.clone());
        simulation.set_mutant(self.mutant);
        simulation
    }

    pub fn on_disk<T>(&self, work: impl AsyncFnOnce(&Broker) -> T) -> T {
        self.machine().run(work(&self.broker))
    }

    /// The newest segment of a partition.
    pub fn active(&self) -> PathBuf {
        let mut files = self.disk.files().into_iter().map(|(path, _)| path);
        let is_segment =
            |path: &PathBuf| path.starts_with(PARTITION) && path.extension().is_some_and(|e| e == "log");
        files.rfind(is_segment).expect("the partition has segments")
    }

    /// Tries to start, and returns why that is refused.
    pub fn refusal(&self) -> String {
        self.on_disk(async |broker| {
            let generation = broker.next_generation();
            prepare_generation(Path::new(DATA), generation).await.unwrap();
            let config = StoreConfig { previous: broker.previous, ..StoreConfig::new(DATA, 0, generation) };
            let refused = recover(config, broker.specs.clone()).await;
            refused.expect_err("a part of the folder cannot be used").to_string()
        })
    }

    /// Starts, checks all records, and appends one to each partition.
    pub fn starts_with_everything(mut self, what: &str) {
        self.machine().run(async {
            let started = self.broker.start(1).await;
            let RecoverySummary { damage, quarantined, .. } = &started.summaries[0];
            assert!(damage.is_empty() && quarantined.is_empty(), "{what}: {damage:?}");
            self.model.check(&started).await;
            for partition in 0..2 {
                self.model.append(&started, partition, 100).await;
            }
            started.shutdown().await;
        });
    }

    /// Starts. Partition 0 must be quarantined, and partition 1 complete.
    pub async fn starts_without_one(&mut self) -> Started {
        let started = self.broker.start(1).await;
        assert_eq!(started.summaries[0].quarantined, [PartitionId { topic: 7, partition: 0 }]);
        super::check_partition(&started.partition(1).1, &self.model.batches[&1]).await;
        started
    }
}

/// A file or folder cannot be opened at one start. Nothing may be lost because of that.
pub fn unopened(seed: u64) {
    for killed in [false, true] {
        for errno in [EACCES, EPERM, EIO, ENOMEM, ESTALE] {
            let first = Stopped::new(seed, None, killed);
            let shard = first.broker.shard_dir(0);
            let mut parts =
                vec![first.active(), PARTITION.into(), TOPIC.into(), TOPICS.into(), shard.clone()];
            if killed {
                parts.push(shard.join("journal-0"));
            }
            for part in parts {
                let stopped = Stopped::new(seed, None, killed);
                stopped.disk.forbid(&part, errno, false);
                let refused = stopped.refusal();
                assert!(refused.contains(&*part.to_string_lossy()), "{errno}, {}: {refused}", part.display());
                stopped.disk.allow(&part);
                stopped.starts_with_everything(&format!("{errno}, {}", part.display()));
            }
        }
    }
}

/// The disk of a folder is not mounted at one start.
pub fn unmounted(seed: u64, mutant: Option<&'static str>) {
    for killed in [false, true] {
        for (part, is_mount_point) in [TOPICS, TOPIC, PARTITION, "/data/journal"]
            .into_iter()
            .flat_map(|part| [(part, true), (part, false)])
        {
            let stopped = Stopped::new(seed, mutant, killed);
            let move_to = |from: &'static str, to: &'static str| {
                stopped.on_disk(async |_| {
                    let _ = fs::remove_dir_all(to).await;
                    fs::rename(from, to).await.unwrap();
                    fs::sync_dir(Path::new(from).parent().unwrap()).await.unwrap();
                });
            };
            move_to(part, "/elsewhere");
            if is_mount_point {
                stopped.on_disk(async |_| drop(fs::create_dir_all(part).await.unwrap()));
            }
            let refused = stopped.refusal();
            assert!(refused.contains("mount its disk") && refused.contains(part), "{refused}");
            move_to("/elsewhere", part);
            stopped.starts_with_everything(part);
        }
    }
}

/// A segment is missing at two starts, and then put back.
pub fn comes_back(seed: u64) {
    let mut stopped = Stopped::new(seed, None, false);
    let active = stopped.active();
    stopped.machine().run(async {
        fs::rename(&active, "/data/saved").await.unwrap();
        for _ in 0..2 {
            stopped.starts_without_one().await.shutdown().await;
        }
        fs::rename("/data/saved", &active).await.unwrap();
    });
    stopped.starts_with_everything("the file is back");
}
