//! Checks the machine: kernel, io_uring, limits and CPUs.

use std::io;

use ringlog_broker_base::config::{NodeConfig, StorageSizes};
use ringlog_reactor::Backend;
use ringlog_reactor::probe::{self, Limit, OLDEST_KERNEL};
use ringlog_storage::limits::DEFAULT_JOURNAL_FILES;

use super::line::{Line, Status};
use crate::node::descriptors::{self, Share};

/// The locked memory for the ring of a core. Since Linux 6.14, the rings of all processes of a user count
/// towards one limit.
const RING_BYTES: u64 = 104 << 10;
/// The number of rings that are reserved for clients on the same machine.
const OTHER_RINGS: u64 = 16;
/// Enough open files for connections, segments and journals. With a lower limit, a busy broker often closes
/// and reopens files.
const ENOUGH_FILES: u64 = 4_096;

/// What a broker without io_uring loses. docs/performance.md has the measurement.
pub const COST_OF_EPOLL: &str =
    "records are as durable as with io_uring, but each acknowledgement takes longer";

/// One line for each check. Without `shards`, there is one on each CPU.
pub fn lines(io: Backend, shards: Option<usize>) -> Vec<Line> {
    let of_backend = match io {
        Backend::Uring => [kernel(), allowed(), ring(), locked_memory()].map(or_epoll).into(),
        Backend::Epoll => vec![epoll()],
    };
    [of_backend, vec![open_files(shards), cpus(), memory(), pages()]].concat()
}

/// Adds `--io epoll` to the advice of a failed `io_uring` check.
fn or_epoll(mut line: Line) -> Line {
    if let Some(advice) = line.advice.as_mut().filter(|_| line.status == Status::Fail) {
        advice.push_str("; or run slower with --io epoll");
    }
    line
}

fn epoll() -> Line {
    const WHAT: &str = "epoll";
    match probe::ring().is_good() {
        true => Line::warning(WHAT, COST_OF_EPOLL, "io_uring works here: use it with --io uring"),
        false => Line::ok(WHAT, COST_OF_EPOLL),
    }
}

fn pages() -> Line {
    Line::ok(
        "pages",
        format!("{} KiB; a data folder works with pages of any size", probe::page_bytes() >> 10),
    )
}

fn kernel() -> Line {
    const WHAT: &str = "kernel";
    match probe::kernel_version() {
        Ok(version) if version >= OLDEST_KERNEL => Line::ok(WHAT, format!("Linux {version}")),
        Ok(version) => {
            let detail = format!("Linux {version} lacks what Ringlog needs of io_uring");
            Line::fail(WHAT, detail, format!("run Linux {OLDEST_KERNEL} or newer"))
        }
        Err(error) => Line::warning(WHAT, format!("its version is unknown: {error}"), "make /proc readable"),
    }
}

fn allowed() -> Line {
    const WHAT: &str = "io_uring allowed";
    match probe::io_uring_disabled() {
        None => Line::ok(WHAT, "this kernel has no setting to disable it"),
        Some(0) => Line::ok(WHAT, "kernel.io_uring_disabled = 0"),
        Some(1) => Line::warning(
            WHAT,
            "kernel.io_uring_disabled = 1: only for privileged processes and the group kernel.io_uring_group",
            "add the broker's user to that group, or run: sysctl kernel.io_uring_disabled=0",
        ),
        Some(value) => Line::fail(
            WHAT,
            format!("kernel.io_uring_disabled = {value}: disabled for all processes"),
            "run as root: sysctl kernel.io_uring_disabled=0 (and keep it in /etc/sysctl.d)",
        ),
    }
}

fn ring() -> Line {
    const WHAT: &str = "io_uring";
    let report = probe::ring();
    match report.set_up {
        Err(error) => Line::fail(WHAT, format!("a ring cannot be set up: {error}"), advice_for(&error)),
        Ok(()) if !report.missing_operations.is_empty() => {
            let detail = format!("the kernel lacks {}", report.missing_operations.join(", "));
            Line::fail(WHAT, detail, format!("run Linux {OLDEST_KERNEL} or newer"))
        }
        Ok(()) => Line::ok(WHAT, "a ring with all required features works"),
    }
}

/// What to do about the errors of io_uring_setup(2).
fn advice_for(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "something forbids it: the sysctl above, or a seccomp filter (containers: allow io_uring_setup, \
             io_uring_enter and io_uring_register in the profile, for Docker by --security-opt seccomp=ringlog.json)"
                .to_owned()
        }
        io::ErrorKind::OutOfMemory => {
            "raise the limit of locked memory: ulimit -l unlimited, or LimitMEMLOCK=infinity for systemd"
                .to_owned()
        }
        io::ErrorKind::Unsupported => {
            "this kernel is built without io_uring: use a distribution's kernel".to_owned()
        }
        _ => format!("run Linux {OLDEST_KERNEL} or newer"),
    }
}

fn locked_memory() -> Line {
    const WHAT: &str = "locked memory";
    let rings = probe::cpu_quota() as u64 + OTHER_RINGS;
    limit_line(
        WHAT,
        probe::locked_memory(),
        // Only the hard limit counts, because a broker raises its soft limit.
        |limit| limit.hard >= rings * RING_BYTES,
        |value| format!("{} KiB", value >> 10),
        "if rings cannot be set up: ulimit -l unlimited, or LimitMEMLOCK=infinity for systemd",
    )
}

fn open_files(shards: Option<usize>) -> Line {
    let cpus = shards.unwrap_or_else(|| probe::allowed_cpus().map_or(1, |cpus| cpus.len()));
    open_files_line(probe::open_files(), cpus)
}

/// Checks the limit of open files. A broker raises its soft limit by itself.
fn open_files_line(limit: io::Result<Limit>, cpus: usize) -> Line {
    const WHAT: &str = "open files";
    let line = limit_line(
        WHAT,
        limit.as_ref().copied().map_err(|error| io::Error::other(error.to_string())),
        |limit| limit.hard >= ENOUGH_FILES,
        |value| value.to_string(),
        &format!(
            "files are closed and opened again, and clients refused, before it runs out; many clients or partitions need more: \
             ulimit -Hn {0}, or LimitNOFILE={0} for systemd",
            descriptors::ENOUGH_FILES
        ),
    );
    let Ok(limit) = limit else { return line };
    let hard = usize::try_from(limit.hard).unwrap_or(usize::MAX);
    let share = |shards| Share::of(hard, shards, DEFAULT_JOURNAL_FILES as usize);
    match (share(cpus), share(1)) {
        (Ok(share), _) => {
            let detail = format!(
                "{}: {} connections, {} files kept open by each of {cpus} shards",
                line.detail, share.connections, share.storage
            );
            Line { detail, ..line }
        }
        (Err(error), Ok(_)) => {
            Line::warning(WHAT, error, "without fewer --cores, `ringlog serve` refuses to start")
        }
        (Err(_), Err(error)) => Line::fail(WHAT, error, "raise the limit"),
    }
}

fn limit_line(
    what: &'static str,
    limit: io::Result<Limit>,
    enough: impl Fn(&Limit) -> bool,
    show: impl Fn(u64) -> String,
    advice: &str,
) -> Line {
    let show = |value| if value == u64::MAX { "unlimited".to_owned() } else { show(value) };
    match limit {
        Ok(limit) => {
            let detail = format!("limit {}, may be raised to {}", show(limit.soft), show(limit.hard));
            if enough(&limit) { Line::ok(what, detail) } else { Line::warning(what, detail, advice) }
        }
        Err(error) => Line::warning(what, format!("the limit is unknown: {error}"), advice),
    }
}

fn cpus() -> Line {
    const WHAT: &str = "CPUs";
    let quota = probe::cpu_quota();
    match probe::allowed_cpus().map(|cpus| (cpus.len(), cpus)) {
        Ok((count, _)) if quota < count => Line::ok(
            WHAT,
            format!("{quota} at a time, by the limit of this container or service; {count} are there"),
        ),
        Ok((count, cpus)) => Line::ok(WHAT, format!("{count} for this process: {cpus:?}")),
        Err(error) => {
            Line::warning(WHAT, format!("is unknown: {error}"), "set the number of shards with --cores")
        }
    }
}

fn memory() -> Line {
    const WHAT: &str = "memory";
    let Some(bytes) = probe::memory_limit() else { return Line::ok(WHAT, "no limit for this process") };
    let most = StorageSizes::shards_within(Some(bytes));
    let detail =
        format!("{} MiB, by the limit of this container or service: enough for {most} shards", bytes >> 20);
    match most < probe::cpu_quota() {
        true => Line::warning(WHAT, detail, "raise the limit to use all CPUs"),
        false => Line::ok(WHAT, detail),
    }
}

/// The CPU to which each shard of a broker is pinned, and the line about the shards.
pub fn shards(config: &NodeConfig) -> (Vec<Option<usize>>, Line) {
    const WHAT: &str = "shards";
    match config.fit(&probe::allowed_cpus().unwrap_or_default()) {
        Ok((cpus, sizes)) => {
            let detail =
                format!("{}, each with up to {} MiB of log memory", cpus.len(), sizes.tail_bytes >> 20);
            let line = match probe::cpu_quota() {
                quota if quota < cpus.len() => Line::warning(
                    WHAT,
                    detail,
                    format!("they wait for each other's CPU: give --cores {quota} or fewer"),
                ),
                _ => Line::ok(WHAT, detail),
            };
            (cpus, line)
        }
        Err(error) => {
            (Vec::new(), Line::fail(WHAT, error, "with this setting, `ringlog serve` refuses to start"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_limit_is_a_warning_with_advice() {
        let limit = Limit { soft: 1, hard: 2 };
        let line = limit_line("x", Ok(limit), |limit| limit.soft > 1, |v| v.to_string(), "more");
        assert_eq!((line.status, line.advice.as_deref()), (Status::Warning, Some("more")));
    }

    #[test]
    fn a_limit_of_open_files_that_no_broker_can_start_with_is_a_fail_with_the_figure() {
        let line = |hard| open_files_line(Ok(Limit { soft: hard, hard }), 16);
        let fail = line(descriptors::needed(1, 4) as u64 - 1);
        assert!(fail.status == Status::Fail && fail.detail.contains("needs 59 at least"), "{fail}");
        let warning = line(descriptors::needed(16, 4) as u64 - 1);
        assert!(warning.status == Status::Warning && warning.detail.contains("16 shards need"), "{warning}");
        assert_eq!(line(1_024).status, Status::Warning);
        let ok = line(1 << 20);
        assert!(ok.status == Status::Ok && ok.detail.contains("40000 connections"), "{ok}");
    }

    #[test]
    fn no_limit_reads_as_unlimited() {
        let limit = Limit { soft: u64::MAX, hard: u64::MAX };
        let line = limit_line("x", Ok(limit), |_| true, |v| v.to_string(), "");
        assert_eq!(line.detail, "limit unlimited, may be raised to unlimited");
    }
}
