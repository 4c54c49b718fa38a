//! Checks the other brokers of this machine. The kernel lists the locks of their data directories
//! (proc_locks(5)).

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ringlog_broker_base::config::NodeConfig;

use super::folder::nearest;
use super::hardware::device_of;
use super::line::Line;

const WHAT: &str = "other brokers";

/// The lock of a data directory.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Lock {
    process: u32,
    device: (u64, u64),
    inode: u64,
}

/// One line for a node of a cluster, if other brokers run on its machine.
pub fn line(config: &NodeConfig) -> Option<Line> {
    let data_dir = config.broker.cluster.as_ref().map(|_| &config.broker.data_dir)?;
    let own = data_dir.join("LOCK").metadata().ok().map(|file| file.ino());
    let device = device_of(&nearest(data_dir))?;
    let is_broker = |lock: &Lock| {
        let name = std::fs::read_to_string(Path::new("/proc").join(lock.process.to_string()).join("comm"));
        name.is_ok_and(|name| name.trim() == "ringlog")
    };
    let locks = std::fs::read_to_string("/proc/locks").ok()?;
    let others =
        locks.lines().filter_map(parse).filter(|lock| (lock.device, Some(lock.inode)) != (device, own));
    judge(&Vec::from_iter(others.filter(is_broker)), device, !config.machine.is_empty())
}

fn parse(line: &str) -> Option<Lock> {
    let [_, "FLOCK", _, "WRITE", process, file, ..] = Vec::from_iter(line.split_whitespace())[..] else {
        return None;
    };
    let [major, minor, inode] = Vec::from_iter(file.split(':'))[..] else { return None };
    let device = u64::from_str_radix(major, 16).ok().zip(u64::from_str_radix(minor, 16).ok())?;
    Some(Lock { process: process.parse().ok()?, device, inode: inode.parse().ok()? })
}

fn judge(others: &[Lock], device: (u64, u64), has_machine: bool) -> Option<Line> {
    let count = others.len();
    Some(match others.iter().find(|other| other.device == device) {
        _ if count == 0 => return None,
        _ if !has_machine => Line::warning(
            WHAT,
            format!(
                "{count} on this machine, and this one names no machine, so they can have all replicas of a partition"
            ),
            "start each one with --share, or with the same --machine",
        ),
        Some(Lock { process, .. }) => Line::warning(
            WHAT,
            format!(
                "process {process} has its data on the same file system, so they share its space and its syncs"
            ),
            "give each broker a disk of its own, or run one broker with all cores",
        ),
        None => Line::ok(WHAT, format!("{count} on this machine, on other file systems")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_neighbour_needs_the_name_of_the_machine_and_another_disk() {
        let locks = "1: POSIX  ADVISORY  READ 5433 08:01:7864448 128 128\n2: FLOCK  ADVISORY  WRITE 2001 fe:10:78 0 EOF\n2: -> FLOCK  ADVISORY  WRITE 9 fe:10:78 0 EOF";
        let others = Vec::from_iter(locks.lines().filter_map(parse));
        assert_eq!(others, [Lock { process: 2001, device: (254, 16), inode: 78 }]);
        let said = |device, has_machine| judge(&others, device, has_machine).unwrap().to_string();
        assert!(said((8, 1), false).contains("--share") && said((254, 16), true).contains("process 2001"));
        assert!(said((8, 1), true).starts_with("ok") && judge(&[], (8, 1), false).is_none());
    }
}
