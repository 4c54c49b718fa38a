//! What all measurements need: the folder on the disk, the disk's speed, servers, and the length of the
//! samples.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::failure::Failure;
use crate::limits::disk::{DiskProbe, synced};
use crate::process::Server;
use crate::wait::Wait;

/// The length of the measurements.
#[derive(Clone, Copy)]
pub struct Scale {
    /// The number of rounds A B B A.
    pub rounds: usize,
    /// The operations of a sample with one in flight.
    pub operations: usize,
    /// The length of a sample that is limited by time.
    pub sample: Duration,
    /// The length of a run of an external tool, in whole seconds.
    pub tool_seconds: u64,
    /// Bytes of one bulk sample.
    pub bulk_bytes: usize,
    /// An amount that certainly fits into the broker's memory.
    pub memory_bytes: usize,
    /// The partitions of the measurements with many partitions.
    pub partitions: u32,
    /// Idle partitions in addition to those. Together they are the most that a node can have.
    pub idle_partitions: u32,
    /// How long an idle broker is measured.
    pub idle: Duration,
}

impl Scale {
    /// About ten minutes for all goals.
    pub const FULL: Scale = Scale {
        rounds: 10,
        operations: 1000,
        sample: Duration::from_millis(700),
        tool_seconds: 1,
        bulk_bytes: 512 << 20,
        memory_bytes: 64 << 20,
        partitions: 1000,
        idle_partitions: 99_000,
        idle: Duration::from_secs(10),
    };

    /// About two minutes: the same with fewer rounds.
    pub const QUICK: Scale =
        Scale { rounds: 3, idle: Duration::from_secs(3), sample: Duration::from_millis(500), ..Scale::FULL };

    /// A few seconds, only to test the program.
    pub const TINY: Scale = Scale {
        rounds: 1,
        operations: 20,
        sample: Duration::from_millis(50),
        tool_seconds: 1,
        bulk_bytes: 8 << 20,
        memory_bytes: 4 << 20,
        partitions: 20,
        idle_partitions: 200,
        idle: Duration::from_millis(50),
    };
}

/// A running broker.
#[derive(Clone, Copy)]
pub struct Broker {
    pub address: SocketAddr,
    pub pid: u32,
}

/// The environment of the measurements.
pub struct World {
    folder: PathBuf,
    next_folder: Cell<u32>,
    /// The file for measuring D, the time of a synced direct write.
    pub disk: DiskProbe,
    /// How the servers under measurement wait.
    pub wait: Wait,
    /// The length of the measurements.
    pub scale: Scale,
    /// The Kafka to compare with.
    pub kafka: Option<Broker>,
}

impl World {
    /// Uses an empty folder on the disk under measurement.
    pub fn make(folder: &Path, wait: Wait, scale: Scale, kafka: Option<Broker>) -> Result<World, Failure> {
        let disk = DiskProbe::make(&folder.join("probe"))?;
        Ok(World { folder: folder.to_path_buf(), next_folder: Cell::new(0), disk, wait, scale, kafka })
    }

    /// Starts a broker with a new data directory.
    pub fn broker(&self) -> Result<Server, Failure> {
        Server::broker(&self.fresh_folder(), self.wait)
    }

    /// Removes the data directories of ended brokers. In total, a run writes tens of gigabytes.
    pub fn clear(&self) -> Result<(), Failure> {
        for entry in std::fs::read_dir(&self.folder)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                std::fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }

    /// The path of a folder that does not exist yet.
    pub fn fresh_folder(&self) -> PathBuf {
        let number = self.next_folder.get();
        self.next_folder.set(number + 1);
        self.folder.join(format!("data-{number}"))
    }

    /// The p50 of synced 4 KiB writes, in microseconds. It shows the present speed of the disk.
    pub fn disk_pace_us(&self) -> Result<f64, Failure> {
        Ok(self.disk.write(synced(4096, (self.scale.operations / 2).max(1)))?.percentile_us(50.0))
    }
}
