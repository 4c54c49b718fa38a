//! Measures the lowest cost of an acknowledgement: one 4 KiB write at a time, each with an fsync, into a file
//! filled with zeros. The journal makes the same system calls.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use ringlog_reactor::fs::{File, OpenOptions, Sync};
use ringlog_reactor::{Backend, CoreConfig, DIRECT_ALIGN, aligned, fs, now, run};

use super::folder::nearest;
use super::line::Line;

/// The name of the check.
pub const WHAT: &str = "synced 4 KiB write";
const MEASURE_FOR: Duration = Duration::from_secs(2);
/// The file is overwritten from the start again, like a recycled journal file.
const FILE_BYTES: u64 = 16 << 20;
const ZERO_BYTES: usize = 1 << 20;
/// A higher median means a hard disk or a network disk.
const SLOW: Duration = Duration::from_millis(2);
/// A lower median means that nothing was written to a disk.
const TOO_FAST: Duration = Duration::from_micros(8);

/// Measures for two seconds.
pub fn line(data_dir: &Path, io: Backend) -> Line {
    let path = nearest(data_dir).join(format!(".ringlog-probe-{}", std::process::id()));
    let config = CoreConfig { name: "doctor".to_owned(), backend: Some(io), ..CoreConfig::default() };
    match run(config, measure_and_remove(path)).and_then(|measured| measured) {
        Ok(latencies) => judge(latencies),
        Err(error) => Line::warning(WHAT, format!("cannot be measured: {error}"), "look at the lines above"),
    }
}

async fn measure_and_remove(path: PathBuf) -> io::Result<Vec<Duration>> {
    let measured = measure(&path).await;
    let removed = fs::remove_file(&path).await;
    let latencies = measured?;
    removed.map(|()| latencies)
}

async fn measure(path: &Path) -> io::Result<Vec<Duration>> {
    let options = OpenOptions::new().write(true).create(true).truncate(true).direct(true);
    let file = File::open(path, &options).await?;
    zero(&file).await?;
    let block = filled(DIRECT_ALIGN, 0x5a);
    let mut latencies = Vec::new();
    let (begin, mut offset) = (now(), 0);
    while now() - begin < MEASURE_FOR {
        let sent = now();
        file.write_at(vec![block.clone()], offset, Sync::Data).await?;
        latencies.push(now() - sent);
        offset = (offset + DIRECT_ALIGN as u64) % FILE_BYTES;
    }
    Ok(latencies)
}

/// Fills the file with zeros. The first write to new space also changes file system metadata, which costs
/// more than the write itself.
async fn zero(file: &File) -> io::Result<()> {
    let zeros = filled(ZERO_BYTES, 0);
    for offset in (0..FILE_BYTES).step_by(ZERO_BYTES) {
        file.write_at(vec![zeros.clone()], offset, Sync::None).await?;
    }
    file.sync_all().await
}

fn filled(bytes: usize, with: u8) -> Bytes {
    let mut buffer = aligned(bytes);
    buffer.resize(bytes, with);
    buffer.freeze()
}

fn judge(mut latencies: Vec<Duration>) -> Line {
    latencies.sort_unstable();
    let percentile = |percent: usize| {
        let rank = (latencies.len() * percent).div_ceil(100);
        latencies[..rank].last().copied().unwrap_or_default()
    };
    let micros = |duration: Duration| format!("{:.0} µs", duration.as_secs_f64() * 1e6);
    let median = percentile(50);
    let detail = format!(
        "p50 {}, p99 {}, max {} over {} writes: an ack at `disk` takes at least as long",
        micros(median),
        micros(percentile(99)),
        micros(percentile(100)),
        latencies.len(),
    );
    let advice = if median > SLOW {
        "an SSD with power-loss protection answers in tens of microseconds"
    } else if median < TOO_FAST {
        "no disk is that fast: the data may be in memory, or in a cache without a battery"
    } else {
        return Line::ok(WHAT, detail);
    };
    Line::warning(WHAT, detail, advice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Status;

    fn judged(micros: u64) -> Status {
        judge(vec![Duration::from_micros(micros)]).status
    }

    #[test]
    fn a_percentile_is_the_lowest_latency_that_so_many_writes_do_not_exceed() {
        let detail = judge((1..=201).rev().map(Duration::from_micros).collect()).detail;
        assert!(detail.starts_with("p50 101 µs, p99 199 µs, max 201 µs over 201 writes"), "{detail}");
    }

    #[test]
    fn a_median_that_no_disk_has_and_one_that_is_slow_are_warnings() {
        assert_eq!(judged(1), Status::Warning);
        assert_eq!(judged(60), Status::Ok);
        assert_eq!(judged(8_000), Status::Warning);
    }
}
