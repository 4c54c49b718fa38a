//! Finds out what this machine supports, for `ringlog doctor` and for start-up. All functions block the
//! calling thread for a short time, and none needs a core.

use std::fmt;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use io_uring::{Probe, opcode};

use crate::buffer::{DIRECT_ALIGN, aligned};
use crate::driver::uring::{RingSize, register_pool, set_up};
use crate::pool::Pool;
pub use crate::pool::page_bytes;
use crate::runtime::CoreConfig;
use crate::{affinity, sys};

/// The oldest kernel with all required features of the ring: deferred task work (6.1) and multishot receives
/// (6.0).
pub const OLDEST_KERNEL: KernelVersion = KernelVersion { major: 6, minor: 1 };

/// The version of a kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KernelVersion {
    /// The major version: 6 in 6.1.
    pub major: u32,
    /// The minor version: 1 in 6.1.
    pub minor: u32,
}

impl KernelVersion {
    /// Parses the start of a release such as `6.1.0-28-amd64`.
    fn parse(release: &str) -> Option<KernelVersion> {
        let mut numbers = release.trim().split(|c: char| !c.is_ascii_digit());
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next()?.parse().ok()?;
        Some(KernelVersion { major, minor })
    }
}

impl fmt::Display for KernelVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// The version of the running kernel.
///
/// # Errors
/// If `/proc/sys/kernel/osrelease` cannot be read or parsed.
pub fn kernel_version() -> io::Result<KernelVersion> {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let words = || format!("not a kernel release: {}", release.trim());
    KernelVersion::parse(&release).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, words()))
}

/// The name of this machine, as `hostname` prints it. Empty if the kernel does not report it.
pub fn host_name() -> String {
    fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_string()
}

/// The sysctl `kernel.io_uring_disabled`. 0: all processes may use io_uring; 1: only privileged ones and the
/// group `kernel.io_uring_group`; 2: none. `None` if the kernel does not have this setting (before 6.6).
pub fn io_uring_disabled() -> Option<u32> {
    fs::read_to_string("/proc/sys/kernel/io_uring_disabled").ok()?.trim().parse().ok()
}

/// Whether a core can run on this machine.
#[derive(Debug)]
pub struct RingReport {
    /// The result of creating a ring with the settings of a default core. `EPERM`: not allowed (sysctl,
    /// seccomp). `ENOSYS`: not supported. `EINVAL`: the kernel is too old. `ENOMEM`: the limit of locked
    /// memory is too low.
    pub set_up: io::Result<()>,
    /// Required operations that this kernel does not support.
    pub missing_operations: Vec<&'static str>,
}

impl RingReport {
    /// Whether the ring could be created, and supports all required operations.
    pub fn is_good(&self) -> bool {
        self.set_up.is_ok() && self.missing_operations.is_empty()
    }
}

/// The operations that a core uses.
const OPERATIONS: [(u8, &str); 16] = [
    (opcode::AsyncCancel::CODE, "async_cancel"),
    (opcode::Close::CODE, "close"),
    (opcode::OpenAt::CODE, "openat"),
    (opcode::Read::CODE, "read"),
    (opcode::Writev::CODE, "writev"),
    (opcode::Fsync::CODE, "fsync"),
    (opcode::Fallocate::CODE, "fallocate"),
    (opcode::Statx::CODE, "statx"),
    (opcode::MkDirAt::CODE, "mkdirat"),
    (opcode::RenameAt::CODE, "renameat"),
    (opcode::UnlinkAt::CODE, "unlinkat"),
    (opcode::Connect::CODE, "connect"),
    (opcode::AcceptMulti::CODE, "accept"),
    (opcode::Recv::CODE, "recv"),
    (opcode::RecvMulti::CODE, "multishot recv"),
    (opcode::SendMsg::CODE, "sendmsg"),
];

/// Tries to create a ring.
pub fn ring() -> RingReport {
    let config = CoreConfig::default();
    let pool = Pool::new(config.receive_buffers, config.receive_buffer_bytes);
    let size = RingSize { submissions: config.submission_entries, completions: config.completion_entries };
    let mut supported = Probe::new();
    let set_up = set_up(size).and_then(|ring| {
        register_pool(&ring, &pool)?;
        ring.submitter().register_probe(&mut supported)
        // The ring is dropped here, before the pool that it uses.
    });
    let mut missing_operations = Vec::new();
    if set_up.is_ok() {
        let missing = OPERATIONS.iter().filter(|(code, _)| !supported.is_supported(*code));
        missing_operations.extend(missing.map(|(_, name)| *name));
    }
    RingReport { set_up, missing_operations }
}

/// A limit of this process (getrlimit(2)); `u64::MAX` is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// The current limit.
    pub soft: u64,
    /// The highest limit that the current limit may be raised to.
    pub hard: u64,
}

/// How many bytes may be locked in memory (`RLIMIT_MEMLOCK`).
///
/// # Errors
/// The errors of getrlimit(2).
pub fn locked_memory() -> io::Result<Limit> {
    sys::limit(libc::RLIMIT_MEMLOCK).map(|(soft, hard)| Limit { soft, hard })
}

/// How many files and sockets may be open (`RLIMIT_NOFILE`).
///
/// # Errors
/// The errors of getrlimit(2).
pub fn open_files() -> io::Result<Limit> {
    sys::limit(libc::RLIMIT_NOFILE).map(|(soft, hard)| Limit { soft, hard })
}

/// Raises the soft limit of open files to the hard limit, and returns the new limits. Call it at the start of
/// `main`.
///
/// # Errors
/// The errors of setrlimit(2).
pub fn raise_nofile() -> io::Result<Limit> {
    let limit = open_files()?;
    if limit.soft < limit.hard {
        sys::set_limit(libc::RLIMIT_NOFILE, limit.hard, limit.hard)?;
    }
    open_files()
}

/// Raises the soft limit of locked memory. Since Linux 6.14, the rings of all processes of a user count
/// towards it.
///
/// # Errors
/// The errors of setrlimit(2).
pub fn raise_locked_memory() -> io::Result<Limit> {
    let limit = locked_memory()?;
    if limit.soft < limit.hard {
        sys::set_limit(libc::RLIMIT_MEMLOCK, limit.hard, limit.hard)?;
    }
    locked_memory()
}

/// How many CPUs this process may use at a time. A container can have a quota (cgroups(7)), and still see all
/// CPUs of the machine.
pub fn cpu_quota() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// How many bytes of memory the control group of this process may use; `None` if there is no limit.
pub fn memory_limit() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let limits = groups.lines().flat_map(memory_files);
    limits
        .filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok())
        .filter(|limit| *limit < NO_LIMIT)
        .min()
}

/// The bytes of memory of this machine; `None` if the kernel does not report it.
pub fn machine_memory() -> Option<u64> {
    let all = fs::read_to_string("/proc/meminfo").ok()?;
    crate::units::parse_bytes(all.lines().find_map(|line| line.strip_prefix("MemTotal:"))?).ok()
}

/// Version 1 of control groups reports at least this number if there is no memory limit.
const NO_LIMIT: u64 = 1 << 60;

/// The files with the memory limits of a line in /proc/PID/cgroup. The limits of the parent groups apply too.
/// A container sees its own group at the root.
fn memory_files(line: &str) -> Vec<PathBuf> {
    let mut fields = line.splitn(3, ':').skip(1);
    let (Some(controllers), Some(group)) = (fields.next(), fields.next()) else { return Vec::new() };
    let (root, name) = match controllers {
        "" => ("/sys/fs/cgroup", "memory.max"),
        list if list.split(',').any(|one| one == "memory") => {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        }
        _ => return Vec::new(),
    };
    let groups = Path::new(group.trim_start_matches('/')).ancestors();
    groups.map(|group| Path::new(root).join(group).join(name)).collect()
}

/// Whether a folder supports direct I/O.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirectIo {
    /// Whether a file could be opened with `O_DIRECT`, and one aligned block could be written.
    pub works: bool,
    /// The required alignment of memory in bytes, if the file system reports it (statx(2), Linux 6.1).
    pub memory_align: Option<u32>,
    /// The required alignment of offsets and lengths in bytes.
    pub offset_align: Option<u32>,
}

/// Tests direct I/O in `folder`, with a small file that is removed afterwards.
///
/// # Errors
/// If the file cannot be created.
pub fn direct_io(folder: impl AsRef<Path>) -> io::Result<DirectIo> {
    let path = folder.as_ref().join(format!(".direct-io-probe-{}", std::process::id()));
    let result = try_direct_io(&path);
    // The file may not exist. The error of its creation is already stored.
    let _ = fs::remove_file(&path);
    result
}

fn try_direct_io(path: &Path) -> io::Result<DirectIo> {
    let c_path = sys::c_path(path)?;
    let flags = libc::O_RDWR | libc::O_CREAT;
    let file = match sys::open(&c_path, flags | libc::O_DIRECT, 0o600) {
        Ok(file) => file,
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
            return Ok(DirectIo { works: false, memory_align: None, offset_align: None });
        }
        Err(error) => return Err(error),
    };
    let said = sys::direct_alignment(file.as_raw_fd())?;
    let works = write_one_block(file).is_ok();
    Ok(DirectIo { works, memory_align: said.map(|said| said.0), offset_align: said.map(|said| said.1) })
}

fn write_one_block(file: OwnedFd) -> io::Result<()> {
    let mut block = aligned(DIRECT_ALIGN);
    block.resize(DIRECT_ALIGN, 0);
    fs::File::from(file).write_all_at(&block, 0)
}

/// The name of the file system that has `path`, or its magic number.
///
/// # Errors
/// The errors of statfs(2).
pub fn file_system(path: impl AsRef<Path>) -> io::Result<String> {
    let magic = sys::file_system_magic(&sys::c_path(path.as_ref())?)?;
    // The numbers are from statfs(2).
    let name = match magic {
        0xEF53 => "ext4",
        0x5846_5342 => "xfs",
        sys::BTRFS => "btrfs",
        0x0102_1994 => "tmpfs",
        0x794C_7630 => "overlayfs",
        0x6969 => "nfs",
        0x2FC1_2FC1 => "zfs",
        0xF2F5_2010 => "f2fs",
        0x6573_5546 => "fuse",
        other => return Ok(format!("unknown ({other:#x})")),
    };
    Ok(name.to_owned())
}

/// The CPUs this process may run on, ascending.
///
/// # Errors
/// The errors of sched_getaffinity(2).
pub fn allowed_cpus() -> io::Result<Vec<usize>> {
    affinity::allowed_cpus()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_of_all_sorts_are_understood() {
        let version = |major, minor| Some(KernelVersion { major, minor });
        assert_eq!(KernelVersion::parse("6.1.0-28-amd64"), version(6, 1));
        assert_eq!(KernelVersion::parse("5.15.167.4-microsoft-standard-WSL2\n"), version(5, 15));
        assert_eq!(KernelVersion::parse("6.18-rc1"), version(6, 18));
        assert_eq!(KernelVersion::parse("six"), None);
        assert_eq!(KernelVersion::parse(""), None);
        assert!(version(6, 18) > version(6, 1) && version(5, 19) < Some(OLDEST_KERNEL));
    }

    #[test]
    fn this_machine_can_run_a_core() {
        // With epoll, the tests also run where io_uring is forbidden.
        if crate::Backend::from_environment() != Some(crate::Backend::Epoll) {
            let report = ring();
            assert!(report.is_good(), "{report:?}");
            assert_ne!(io_uring_disabled(), Some(2));
        }
        assert!(kernel_version().expect("a version") >= OLDEST_KERNEL);
        assert!(!allowed_cpus().expect("a set").is_empty());
    }

    #[test]
    fn the_limit_of_open_files_is_raised_to_the_hard_one() {
        let limit = raise_nofile().expect("raising a soft limit is allowed");
        assert_eq!(limit.soft, limit.hard);
        locked_memory().expect("a limit");
    }

    #[test]
    fn the_memory_limits_of_all_groups_above_a_process_hold() {
        let files = |line| -> Vec<String> {
            memory_files(line).into_iter().map(|path| path.display().to_string()).collect()
        };
        let expected =
            ["/sys/fs/cgroup/a/b/memory.max", "/sys/fs/cgroup/a/memory.max", "/sys/fs/cgroup/memory.max"];
        assert_eq!(files("0::/a/b"), expected);
        assert_eq!(files("4:memory:/"), ["/sys/fs/cgroup/memory/memory.limit_in_bytes"]);
        assert!(files("3:cpu,cpuacct:/a").is_empty() && files("").is_empty());
        assert!(cpu_quota() >= 1 && memory_limit().is_none_or(|limit| limit > 0));
    }

    #[test]
    fn direct_io_is_tried_and_leaves_nothing_behind() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        direct_io(folder.path()).expect("a file can be made");
        assert_eq!(fs::read_dir(folder.path()).expect("a listing").count(), 0);
        assert!(!file_system(folder.path()).expect("a name").is_empty());
        assert!(direct_io(folder.path().join("missing")).is_err());
    }
}
