//! Reads data about the machine, this process and the broker's process from /proc.

use std::fs;
use std::net::{ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::{FDInfo, FDTarget, MountInfo, Process, Stat, all_processes};
use procfs::{CpuInfo, CpuTime, Current, CurrentSI, KernelStats, Meminfo};
use ringlog_reactor::probe;

use crate::executor::now_ns;
use crate::result::{Environment, Target};
use crate::target::Description;

/// The CPU time used so far, in seconds of one core.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CpuTimes {
    /// When this was read, or the time between two readings, in seconds.
    pub at: f64,
    /// Used by this process.
    pub own: f64,
    /// Used by the broker, if its process is known.
    pub broker: Option<f64>,
    /// Used by the whole machine, including interrupts.
    pub machine: f64,
}

impl CpuTimes {
    /// Reads the current values.
    pub fn now(broker_pid: Option<u32>) -> CpuTimes {
        CpuTimes {
            at: now_ns() as f64 / 1e9,
            own: Process::myself().and_then(|own| own.stat()).map_or(0.0, |stat| process_seconds(&stat)),
            broker: broker_pid.and_then(|pid| Some(process_seconds(&process(pid)?.stat().ok()?))),
            machine: KernelStats::current().map_or(0.0, |stats| busy_seconds(&stats.total)),
        }
    }

    /// The CPU time used since `before`.
    pub fn since(&self, before: &CpuTimes) -> CpuTimes {
        CpuTimes {
            at: self.at - before.at,
            own: self.own - before.own,
            broker: self.broker.zip(before.broker).map(|(after, before)| after - before),
            machine: self.machine - before.machine,
        }
    }
}

/// Converts clock ticks, the unit of CPU times in /proc, to seconds.
pub fn seconds_of(ticks: u64) -> f64 {
    ticks as f64 / procfs::ticks_per_second() as f64
}

fn process(pid: u32) -> Option<Process> {
    Process::new(pid.try_into().ok()?).ok()
}

fn process_seconds(stat: &Stat) -> f64 {
    seconds_of(stat.utime + stat.stime)
}

/// All times except idle and iowait. User time already includes guest time.
fn busy_seconds(cpu: &CpuTime) -> f64 {
    let interrupted: u64 = [cpu.irq, cpu.softirq, cpu.steal].iter().flatten().sum();
    seconds_of(cpu.user + cpu.nice + cpu.system + interrupted)
}

/// The process on this machine that listens at an address, if this user may see it.
pub fn process_that_listens(address: &str) -> Option<u32> {
    let address = address.split(',').next()?.to_socket_addrs().ok()?.next()?;
    // Only an address of this machine can be bound. At another address, a local process with this port is not
    // the broker.
    UdpSocket::bind((address.ip(), 0)).ok()?;
    let mut sockets = [tcp(), tcp6()].into_iter().flatten().flatten();
    let socket =
        sockets.find(|one| one.state == TcpState::Listen && one.local_address.port() == address.port())?;
    let is_socket = |file: FDInfo| matches!(file.target, FDTarget::Socket(inode) if inode == socket.inode);
    let owner = all_processes().ok()?.flatten().find(|process| open_files(process).any(is_socket))?;
    owner.pid.try_into().ok()
}

/// The open files of a process, if this user may see them.
fn open_files(process: &Process) -> impl Iterator<Item = FDInfo> {
    process.fd().into_iter().flatten().map_while(Result::ok)
}

/// The release of the kernel, such as `6.1.0-18-amd64`. `procfs` has only its three numbers.
pub fn kernel_release() -> std::io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/osrelease")?.trim().to_owned())
}

/// Describes the machine and the target of a run.
pub fn environment(description: &Description, broker_pid: Option<u32>, client_driver: &str) -> Environment {
    let broker = broker_pid.and_then(process);
    let data = broker.as_ref().and_then(data_file);
    let cpus = CpuInfo::current().ok();
    Environment {
        kernel: kernel_release().unwrap_or_default(),
        cpu: cpus.as_ref().and_then(|cpus| cpus.model_name(0)).unwrap_or(std::env::consts::ARCH).to_owned(),
        cpus: std::thread::available_parallelism().map_or(0, |count| count.get() as u64),
        memory_bytes: Meminfo::current().map_or(0, |memory| memory.mem_total),
        filesystem: data.as_ref().and_then(|(link, _)| probe::file_system(link).ok()),
        disk: broker.zip(data).and_then(|(broker, (_, path))| disk_of(&broker.mountinfo().ok()?.0, &path)),
        loadgen_version: env!("CARGO_PKG_VERSION").to_owned(),
        target: Target {
            name: description.name.clone(),
            version: description.version.clone(),
            address: description.address.clone(),
            ack_class: description.ack_class,
            settings: description
                .settings
                .iter()
                .map(|(name, value)| (name.clone(), value.as_str().into()))
                .collect(),
        },
        client_driver: client_driver.to_owned(),
    }
}

/// An open file of the broker that is neither a library nor a device: its link in /proc, and its path.
fn data_file(broker: &Process) -> Option<(PathBuf, PathBuf)> {
    let is_data = |path: &Path| {
        path.is_absolute() && !["/dev", "/proc", "/sys", "/usr"].iter().any(|top| path.starts_with(top))
    };
    open_files(broker).find_map(|file| match file.target {
        FDTarget::Path(path) if is_data(&path) => {
            Some((format!("/proc/{}/fd/{}", broker.pid, file.fd).into(), path))
        }
        _ => None,
    })
}

/// The source of the mount that has a path.
fn disk_of(mounts: &[MountInfo], path: &Path) -> Option<String> {
    let mounts = mounts.iter().filter(|mount| path.starts_with(&mount.mount_point));
    // Of several mounts at one point, the last one is visible.
    let mount = mounts.max_by_key(|mount| mount.mount_point.as_os_str().len())?;
    Some(mount.mount_source.as_deref().unwrap_or("none").to_owned())
}

#[cfg(test)]
mod tests {
    use procfs::{FromRead, FromReadSI};

    use super::*;

    #[test]
    fn a_process_with_a_strange_name_has_its_times() {
        let stat = format!("12 (a) b (c) S 1 12 12 0 -1 4194560 100 0 0 0 250 150{}", " 0".repeat(37));
        assert_eq!(process_seconds(&Stat::from_read(stat.as_bytes()).unwrap()), 4.0);
    }

    #[test]
    fn idle_time_and_waiting_for_disks_are_not_busy() {
        let text = "cpu  100 20 30 9999 500 5 40 5 7 0\nctxt 1\nbtime 1\nprocesses 1\n";
        let stats = KernelStats::from_read(text.as_bytes(), procfs::current_system_info()).unwrap();
        assert_eq!(busy_seconds(&stats.total), 2.0);
    }

    #[test]
    fn the_process_that_listens_at_an_address_is_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        assert_eq!(process_that_listens(&address), Some(std::process::id()));
        let elsewhere = address.replace("127.0.0.1", "192.0.2.1");
        assert_eq!(process_that_listens(&elsewhere), None, "the port is another machine's");
        drop(listener);
        assert_eq!(process_that_listens(&address), None);
    }

    #[test]
    fn a_path_is_on_the_disk_of_its_longest_mount_point() {
        let mounts = [
            "1 0 8:1 / / rw - ext4 /dev/vda rw",
            "2 1 8:2 / /data rw,x shared:1 - xfs /dev/vdb rw",
            // Earlier versions of `procfs` failed on a mount without a source (its issue 333).
            "3 1 0:9 / /run rw - tmpfs  rw",
        ];
        let mounts = mounts.map(|line| MountInfo::from_line(line).unwrap());
        assert_eq!(disk_of(&mounts, Path::new("/data/x")).as_deref(), Some("/dev/vdb"));
        assert_eq!(disk_of(&mounts, Path::new("/database")).as_deref(), Some("/dev/vda"));
    }

    #[test]
    fn time_passes_for_this_process() {
        let before = CpuTimes::now(Some(std::process::id()));
        let mut sum = 0_u64;
        while CpuTimes::now(None).since(&before).own < 0.05 {
            sum = (0..1_000_000).fold(sum, |sum, n| std::hint::black_box(sum ^ n));
        }
        let used = CpuTimes::now(Some(std::process::id())).since(&before);
        // A process is counted in ticks of 10 ms, and loses a part of one at each end.
        assert!(used.broker.is_some_and(|used| used >= 0.03) && used.machine > 0.0);
    }
}
