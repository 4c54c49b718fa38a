//! Reports what decides the latency of a real machine: its drive, its CPUs and its network cards. All facts
//! come from sysfs, and a line is left out if the kernel does not have them. Nothing here stops a broker.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ringlog_reactor::cold::ColdCollect;

use super::line::Line;

/// The files under `/sys`.
pub struct Sysfs(pub PathBuf);

fn read(path: impl AsRef<Path>) -> Option<String> {
    Some(fs::read_to_string(path).ok()?.trim().to_owned())
}

/// The value in brackets, as in `[none] mq-deadline`.
fn chosen(path: impl AsRef<Path>) -> Option<String> {
    let all = read(path)?;
    Some(all.split(['[', ']']).nth(1).unwrap_or(&all).to_owned())
}

/// The names in a directory that begin with `prefix`, without it.
fn names(dir: impl AsRef<Path>, prefix: &str) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| Some(entry.file_name().to_str()?.strip_prefix(prefix)?.to_owned()))
        .collect_cold()
}

/// The major and the minor number of the device with this directory, as makedev(3) joins them.
pub fn device_of(dir: &Path) -> Option<(u64, u64)> {
    let id = fs::metadata(dir).ok()?.dev();
    Some(((id >> 8 & 0xfff) | (id >> 32 & !0xfff), (id & 0xff) | (id >> 12 & 0xffff_ff00)))
}

impl Sysfs {
    /// The lines for a broker on this device, whose shards are pinned to these CPUs, or to none.
    pub fn lines(&self, device: Option<(u64, u64)>, shards: &[Option<usize>]) -> Vec<Line> {
        let cpus = &Vec::from_iter(shards.iter().flatten().copied());
        let drive = device.and_then(|device| self.drive(device));
        let of_drive = drive.iter().flat_map(|drive| [write_cache(drive), scheduler(drive)]);
        let others = [self.siblings(cpus), self.numa(cpus), self.huge_pages()];
        of_drive
            .chain(others)
            .flatten()
            .chain(self.cards(shards.len()).filter(|_| !shards.is_empty()))
            .collect()
    }

    /// The directory of a drive. The directory of a partition is below it.
    fn drive(&self, (major, minor): (u64, u64)) -> Option<PathBuf> {
        let device = self.0.join(format!("dev/block/{major}:{minor}")).canonicalize().ok()?;
        device.ancestors().take(2).find(|dir| dir.join("queue").is_dir()).map(Path::to_path_buf)
    }

    fn cpu(&self, cpu: usize) -> PathBuf {
        self.0.join(format!("devices/system/cpu/cpu{cpu}"))
    }

    fn siblings(&self, cpus: &[usize]) -> Option<Line> {
        const WHAT: &str = "sibling threads";
        let core_of = |cpu: &usize| read(self.cpu(*cpu).join("topology/thread_siblings_list"));
        let lists = cpus.iter().map(core_of).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())?;
        let cores: BTreeSet<_> = lists.into_iter().collect_cold();
        if cores.len() == cpus.len() {
            return Some(Line::ok(WHAT, "no two shards share a physical core"));
        }
        let first = cores.iter().filter_map(|list| list.split([',', '-']).next()?.parse::<usize>().ok());
        let first: BTreeSet<_> = first.collect_cold();
        let first = Vec::from_iter(first.iter().map(usize::to_string)).join(",");
        let detail = format!("{} shards share {} physical cores", cpus.len(), cores.len());
        // A single number would be a count of shards.
        let comma = if cores.len() == 1 { "," } else { "" };
        Some(Line::warning(
            WHAT,
            detail,
            format!("for less latency and less throughput: --cores {first}{comma}"),
        ))
    }

    fn numa(&self, cpus: &[usize]) -> Option<Line> {
        const WHAT: &str = "NUMA";
        let nodes: BTreeSet<_> = cpus.iter().flat_map(|cpu| names(self.cpu(*cpu), "node")).collect_cold();
        let list = Vec::from_iter(nodes.iter().map(String::as_str)).join(", ");
        match nodes.len() {
            0 => None,
            1 => Some(Line::ok(WHAT, format!("all shards are on node {list}"))),
            _ => Some(Line::warning(
                WHAT,
                format!(
                    "the shards are on the nodes {list}, so some are far from the drive and the network card"
                ),
                "for less latency, give --cores the CPUs of one node; `lscpu` lists them",
            )),
        }
    }

    fn huge_pages(&self) -> Option<Line> {
        const WHAT: &str = "huge pages";
        let dir = self.0.join("kernel/mm/transparent_hugepage");
        let (enabled, defrag) = (chosen(dir.join("enabled"))?, chosen(dir.join("defrag"))?);
        let detail = format!("transparent: {enabled}, defrag: {defrag}");
        Some(match (&*enabled, &*defrag) {
            ("always", "always") => Line::warning(
                WHAT,
                format!("{detail}; a shard that takes memory may wait while the kernel compacts it"),
                "run as root: echo defer > /sys/kernel/mm/transparent_hugepage/defrag",
            ),
            _ => Line::ok(WHAT, detail),
        })
    }

    /// One line for each network card that is up. Bridges and loopback have no device.
    fn cards(&self, shards: usize) -> impl Iterator<Item = Line> {
        const WHAT: &str = "network card";
        let all = self.0.join("class/net");
        names(&all, "").into_iter().filter_map(move |name| {
            let dir = all.join(&name);
            read(dir.join("operstate")).filter(|state| state == "up" && dir.join("device").exists())?;
            let queues = names(dir.join("queues"), "rx-").len();
            let steers = read(dir.join("queues/rx-0/rps_flow_cnt")).is_some_and(|flows| flows != "0");
            let steering = if steers { "with" } else { "without" };
            let plural = |count| if count == 1 { "" } else { "s" };
            let detail = format!("{name} has {queues} receive queue{} for {shards} shard{}, {steering} flow steering", plural(queues), plural(shards));
            let advice = format!(
                "for clients on other machines, add queues (ethtool -l {name}, then -L), or set net.core.rps_sock_flow_entries and each queue's rps_flow_cnt"
            );
            Some(if steers || queues >= shards { Line::ok(WHAT, detail) } else { Line::warning(WHAT, detail, advice) })
        })
    }
}

fn name_of(drive: &Path) -> String {
    drive.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn write_cache(drive: &Path) -> Option<Line> {
    const WHAT: &str = "write cache";
    let (name, has_fua) = (name_of(drive), read(drive.join("queue/fua"))? == "1");
    Some(match &*read(drive.join("queue/write_cache"))? {
        "write back" if has_fua => {
            Line::ok(WHAT, format!("{name} has a volatile one, and writes past it (FUA)"))
        }
        "write back" => Line::warning(
            WHAT,
            format!("{name} has a volatile one and no FUA, so each commit is a write and a flush"),
            "records are durable; a drive with power-loss protection acknowledges sooner",
        ),
        _ => Line::ok(WHAT, format!("{name} states that it has no volatile one, so a commit needs no flush")),
    })
}

fn scheduler(drive: &Path) -> Option<Line> {
    const WHAT: &str = "I/O scheduler";
    let (name, scheduler) = (name_of(drive), chosen(drive.join("queue/scheduler"))?);
    let detail = format!("{scheduler}, on {name}");
    Some(match scheduler == "none" || read(drive.join("queue/rotational"))? == "1" {
        true => Line::ok(WHAT, detail),
        false => Line::warning(
            WHAT,
            detail,
            format!("an SSD needs none; run as root: echo none > /sys/block/{name}/queue/scheduler"),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The report for a machine with two physical cores on two NUMA nodes, and these further files.
    fn report(cpus: &[usize], files: &[(&str, &str)]) -> String {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        };
        for (cpu, siblings) in ["0,2", "1,3", "0,2", "1,3"].into_iter().enumerate() {
            write(&format!("devices/system/cpu/cpu{cpu}/topology/thread_siblings_list"), siblings);
            write(&format!("devices/system/cpu/cpu{cpu}/node{}", cpu % 2), "");
        }
        [("sda/sda1/partition", "1"), ("dev/block/0:0", "")]
            .iter()
            .chain(files)
            .for_each(|(path, text)| write(path, text));
        std::os::unix::fs::symlink("../../sda/sda1", root.path().join("dev/block/8:1")).unwrap();
        let lines =
            Sysfs(root.path().into()).lines(Some((8, 1)), &Vec::from_iter(cpus.iter().copied().map(Some)));
        Vec::from_iter(lines.iter().map(Line::to_string)).join("\n")
    }

    #[test]
    fn shards_on_one_core_or_on_two_nodes_get_advice() {
        let all = report(&[0, 1, 2, 3], &[]);
        assert!(
            all.contains("4 shards share 2") && all.contains("--cores 0,1") && all.contains("nodes 0, 1"),
            "{all}"
        );
        assert!(!report(&[1], &[]).contains("warning"));
        assert_eq!(report(&[], &[]), "", "unpinned shards have no CPUs of their own");
    }

    #[test]
    fn the_drive_of_a_partition_is_found() {
        let drive = |fua, scheduler| {
            let (cache, kind) = (("sda/queue/write_cache", "write back"), ("sda/queue/rotational", "0"));
            report(&[], &[cache, kind, ("sda/queue/fua", fua), ("sda/queue/scheduler", scheduler)])
        };
        let slow = drive("0", "none [bfq]");
        assert!(slow.contains("no FUA") && slow.contains("/sys/block/sda/queue/scheduler"), "{slow}");
        let fast = drive("1", "[none] bfq");
        assert!(fast.contains("(FUA)") && !fast.contains("warning"), "{fast}");
    }

    #[test]
    fn a_card_with_too_few_queues_needs_flow_steering() {
        let card = |flows| {
            let (up, device) = (("class/net/eth0/operstate", "up"), ("class/net/eth0/device", ""));
            let bridge = ("class/net/br0/operstate", "up");
            report(&[0, 1], &[up, device, bridge, ("class/net/eth0/queues/rx-0/rps_flow_cnt", flows)])
        };
        assert!(card("0").contains("ethtool -l eth0") && !card("0").contains("br0"));
        assert!(!card("4096").contains("ethtool"));
    }
}
