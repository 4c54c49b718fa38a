//! The data directories of earlier versions, on simulated disks.

use std::path::Path;

use ringlog_reactor::fs::{self, File, OpenOptions, Sync};
use ringlog_reactor_sim::{SimDisk, Simulation};

use super::archive::{Packed, compat, unpack};
use super::promises::Promises;

/// A data directory of an earlier version, and what its broker has promised.
pub struct OldFolder {
    pub name: String,
    pub promises: Promises,
    files: Vec<Packed>,
}

impl OldFolder {
    /// The data directories of brokers without a cluster, or those of clusters.
    pub fn all(of_clusters: bool) -> Vec<OldFolder> {
        let files = std::fs::read_dir(compat("folders")).unwrap().map(|file| file.unwrap().path());
        let mut names: Vec<String> = files
            .filter_map(|path| Some(path.file_name()?.to_str()?.strip_suffix(".tar.zst")?.to_owned()))
            .filter(|name| name.ends_with("-cluster") == of_clusters)
            .collect();
        names.sort();
        assert!(!names.is_empty());
        let read = |name: String| {
            let list = std::fs::read(compat(&format!("folders/{name}.json"))).unwrap();
            OldFolder { promises: Promises::read(&list), files: unpack(&name), name }
        };
        names.into_iter().map(read).collect()
    }

    /// A disk that has one folder of the archive as `/data`.
    pub fn disk(&self, part: &str) -> SimDisk {
        let simulation = Simulation::new(1);
        simulation.run(async {
            for file in &self.files {
                if let Ok(path) = file.path.strip_prefix(Path::new(".").join(part)) {
                    write(file, &Path::new(super::DATA).join(path)).await.unwrap();
                }
            }
        });
        simulation.disk()
    }
}

async fn write(file: &Packed, path: &Path) -> std::io::Result<()> {
    let parent = path.parent().expect("`/data` is in a folder");
    let Some((length, pages)) = &file.content else {
        fs::create_dir_all(path).await?;
        return fs::sync_dir(parent).await;
    };
    let file = File::open(path, &OpenOptions::new().write(true).create_new(true)).await?;
    file.truncate(*length).await?;
    for (offset, page) in pages {
        file.write_at(vec![page.clone()], *offset, Sync::None).await?;
    }
    file.sync_all().await?;
    fs::sync_dir(parent).await
}
