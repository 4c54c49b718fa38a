//! Describes the machine, as far as that is needed to understand the results. Its name is left out.

use std::fs;
use std::os::linux::fs::MetadataExt;
use std::path::Path;

use procfs::{CpuInfo, Current, Meminfo};
use ringlog_loadgen::machine::kernel_release;
use ringlog_reactor::probe;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The machine of a result.
#[derive(Clone, Serialize, Deserialize)]
pub struct Machine {
    cpu: String,
    cpus: usize,
    memory_gib: f64,
    kernel: String,
    disk: String,
    filesystem: String,
}

impl Machine {
    /// This machine, with the disk that holds `folder`.
    pub fn describe(folder: &Path) -> Result<Machine, Failure> {
        let cpus = CpuInfo::current()?;
        let is_virtual = cpus.flags(0).is_some_and(|flags| flags.contains(&"hypervisor"));
        let memory_gib = Meminfo::current()?.mem_total as f64 / f64::from(1 << 30);
        let device = fs::metadata(folder)?.st_dev();
        let (major, minor) = (device >> 8 & 0xFFF, device & 0xFF | device >> 12 & 0xFFF00);
        Ok(Machine {
            cpu: format!(
                "{}{}",
                cpus.model_name(0).unwrap_or(""),
                if is_virtual { " (virtual)" } else { "" }
            ),
            cpus: cpus.num_cores(),
            memory_gib: (memory_gib * 10.0).round() / 10.0,
            kernel: kernel_release()?,
            disk: disk(&format!("{major}:{minor}")),
            filesystem: probe::file_system(folder)?,
        })
    }

    pub fn line(&self) -> String {
        let Machine { cpu, cpus, memory_gib, kernel, disk, filesystem } = self;
        format!("{cpus} × {cpu}, {memory_gib} GiB, Linux {kernel}, {filesystem} on {disk}")
    }
}

/// The type of the disk and of its write cache, from sysfs. The folder of a partition is in the folder of its
/// disk.
fn disk(numbers: &str) -> String {
    let device = format!("/sys/dev/block/{numbers}");
    let whole = if Path::new(&format!("{device}/partition")).exists() { "/.." } else { "" };
    let read = |name: &str| {
        fs::read_to_string(format!("{device}{whole}/{name}")).unwrap_or_default().trim().to_string()
    };
    let name = fs::canonicalize(format!("{device}{whole}"))
        .ok()
        .and_then(|path| path.file_name().map(|name| name.to_string_lossy().into_owned()))
        .unwrap_or_else(|| "unknown disk".into());
    let sort = match name.as_str() {
        nvme if nvme.starts_with("nvme") => "NVMe",
        virtio if virtio.starts_with("vd") => "virtio",
        _ if read("queue/rotational") == "1" => "rotating disk",
        _ => "disk",
    };
    format!("{sort} ({}, FUA {})", read("queue/write_cache"), read("queue/fua"))
}
