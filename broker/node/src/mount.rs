//! Notices that the disk of a new data directory is not mounted.
//!
//! After a reboot without that disk, the data directory looks new. A broker that began there would have no
//! records, and its new ones would be hidden when the disk is back. `/etc/fstab` names the disks that belong
//! to the machine.

use std::fs;
use std::path::{Path, PathBuf};

use ringlog_broker_base::metadata::node_file::NODE_FILE;

/// The mount point whose disk is missing, if the data directory is new and belongs on that disk.
pub(crate) fn missing_mount(data_dir: &Path) -> Option<PathBuf> {
    if NODE_FILE.paths(data_dir).iter().any(|path| path.exists()) {
        return None;
    }
    let table = fs::read_to_string("/etc/fstab").ok()?;
    let mounted = fs::read_to_string("/proc/self/mountinfo").ok()?;
    find(&real(data_dir)?, &table, &mounted)
}

/// The absolute path without links, also if its last folders do not exist yet.
fn real(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let there = path.ancestors().find_map(|above| Some((above, above.canonicalize().ok()?)));
    let (above, real) = there?;
    Some(real.join(path.strip_prefix(above).ok()?))
}

/// The deepest mount point above `data_dir` in the table of file systems, if nothing is mounted there or
/// below it.
fn find(data_dir: &Path, table: &str, mounted: &str) -> Option<PathBuf> {
    let is_above = |path: &PathBuf| data_dir.starts_with(path);
    let wanted = table.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let is_automatic = !fields.get(3)?.split(',').any(|option| option == "noauto");
        is_automatic.then(|| unescape(fields[1]))
    });
    let wanted = wanted.filter(|path| path.is_absolute() && is_above(path)).max()?;
    let mut there = mounted.lines().filter_map(|line| line.split(' ').nth(4)).map(unescape).filter(is_above);
    (!there.any(|path| path.starts_with(&wanted))).then_some(wanted)
}

/// Both files write a space as `\040`, and a few other characters in the same way.
fn unescape(field: &str) -> PathBuf {
    let mut text = field.to_owned();
    for (code, character) in [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")] {
        text = text.replace(code, character);
    }
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "# <file system> <mount point>\n\
        UUID=1 / ext4 defaults 0 1\n\
        UUID=2 /srv/my\\040log ext4 defaults,nofail 0 2\n\
        UUID=3 none swap sw 0 0\n\
        UUID=4 /media/stick vfat noauto,user 0 0\n";
    const ROOT: &str = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n";

    #[test]
    fn a_new_folder_on_a_disk_that_is_not_mounted_is_found() {
        let missing = |folder: &str, mounted: &str| find(Path::new(folder), TABLE, mounted);
        for folder in ["/srv/my log", "/srv/my log/ringlog/data"] {
            assert_eq!(missing(folder, ROOT), Some("/srv/my log".into()));
            let mounted = format!("{ROOT}30 22 8:2 / /srv/my\\040log rw - ext4 /dev/sdb1 rw\n");
            assert_eq!(missing(folder, &mounted), None);
        }
        for folder in ["/var/lib/ringlog", "/srv/my logs", "/media/stick/data"] {
            assert_eq!(missing(folder, ROOT), None, "{folder}");
        }
        let below = format!("{ROOT}30 22 8:2 / /srv/my\\040log/ringlog rw - ext4 /dev/sdb1 rw\n");
        assert_eq!(missing("/srv/my log/ringlog/data", &below), None, "another disk is mounted below it");
    }
}
