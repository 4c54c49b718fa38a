//! Measures the limits D (synced writes) and S (sequential writes). Both are direct writes to blocks that
//! were written before, like those of a journal.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use ringlog_reactor::fs::{File, OpenOptions, Sync};
use ringlog_reactor::{aligned, now, spawn};

use crate::cpus::{on_core, server_core};
use crate::failure::Failure;
use crate::stats::Latencies;

/// The size of the file.
pub const PROBE_FILE_BYTES: usize = 64 << 20;
const MAKE_BYTES: usize = 1 << 20;
/// How many parts of a file are copied at the same time.
const COPY_DEPTH: usize = 4;

/// A file with written blocks, on the disk under measurement.
#[derive(Clone)]
pub struct DiskProbe {
    path: PathBuf,
}

/// Describes a series of writes.
#[derive(Clone, Copy)]
pub struct Writes {
    pub bytes: usize,
    /// The number of writes in flight.
    pub depth: usize,
    /// The total number of writes.
    pub count: usize,
    /// Whether each write must be durable to be complete.
    pub sync: Sync,
}

/// The writes of D: synced, with this size, one at a time.
pub const fn synced(bytes: usize, count: usize) -> Writes {
    Writes { bytes, depth: 1, count, sync: Sync::Data }
}

impl DiskProbe {
    /// Creates the file.
    pub fn make(path: &Path) -> Result<DiskProbe, Failure> {
        on_core(server_core("zero"), || async {
            let options = OpenOptions::new().write(true).create(true).direct(true);
            let file = File::open(path, &options).await?;
            let mut zeros = aligned(MAKE_BYTES);
            zeros.resize(MAKE_BYTES, 0);
            let zeros = zeros.freeze();
            for at in (0..PROBE_FILE_BYTES).step_by(MAKE_BYTES) {
                file.write_at(vec![zeros.clone()], at as u64, Sync::None).await?;
            }
            Ok(file.sync_all().await?)
        })?;
        Ok(DiskProbe { path: path.to_path_buf() })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Copies this many bytes of the file into a new one, and syncs that. Returns bytes a second.
    pub fn copy(&self, bytes: usize) -> Result<f64, Failure> {
        let begun = Instant::now();
        let to = self.path.with_extension("copy");
        on_core(server_core("copy"), || copy_all(self.path.clone(), to.clone(), bytes))?;
        let took = begun.elapsed();
        std::fs::remove_file(&to)?;
        Ok(bytes as f64 / took.as_secs_f64())
    }

    /// Overwrites the file, several times if necessary, on the server's CPU.
    pub fn write(&self, writes: Writes) -> Result<Latencies, Failure> {
        on_core(server_core("write"), || write_all(self.path.clone(), writes))
    }
}

async fn copy_all(from: PathBuf, to: PathBuf, bytes: usize) -> Result<(), Failure> {
    let options = OpenOptions::new().direct(true);
    let from = Rc::new(File::open(&from, &options.read(true)).await?);
    let to = Rc::new(File::open(&to, &options.write(true).create(true)).await?);
    let next = Rc::new(Cell::new(0));
    let copiers: Vec<_> =
        (0..COPY_DEPTH).map(|_| spawn(copy_some(from.clone(), to.clone(), next.clone(), bytes))).collect();
    for copier in copiers {
        copier.await?;
    }
    Ok(to.sync_all().await?)
}

async fn copy_some(from: Rc<File>, to: Rc<File>, next: Rc<Cell<usize>>, bytes: usize) -> Result<(), Failure> {
    while next.get() < bytes {
        let at = next.replace(next.get() + MAKE_BYTES);
        let read = from.read_at(aligned(MAKE_BYTES), (at % PROBE_FILE_BYTES) as u64, MAKE_BYTES).await?;
        to.write_at(vec![read.freeze()], at as u64, Sync::None).await?;
    }
    Ok(())
}

async fn write_all(path: PathBuf, writes: Writes) -> Result<Latencies, Failure> {
    let options = OpenOptions::new().write(true).direct(true);
    let file = Rc::new(File::open(&path, &options).await?);
    let next = Rc::new(Cell::new(0));
    let latencies = Rc::new(RefCell::new(Latencies::default()));
    let writers: Vec<_> = (0..writes.depth)
        .map(|_| spawn(write_some(file.clone(), writes, next.clone(), latencies.clone())))
        .collect();
    for writer in writers {
        writer.await?;
    }
    Ok(latencies.take())
}

async fn write_some(
    file: Rc<File>,
    writes: Writes,
    next: Rc<Cell<usize>>,
    latencies: Rc<RefCell<Latencies>>,
) -> Result<(), Failure> {
    let mut block = aligned(writes.bytes);
    block.resize(writes.bytes, 0x5A);
    let block = block.freeze();
    while next.get() < writes.count {
        let number = next.replace(next.get() + 1);
        let at = number % (PROBE_FILE_BYTES / writes.bytes) * writes.bytes;
        let begun = now();
        file.write_at(vec![block.clone()], at as u64, writes.sync).await?;
        latencies.borrow_mut().record(begun.elapsed());
    }
    Ok(())
}
