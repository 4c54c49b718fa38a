//! Finds files that a start must not remove: corrupt files, and those in the same directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ringlog_broker::node::StartSummary;

/// The directories in which a start has found corruption.
#[derive(Debug, Default)]
pub struct Evidence {
    /// The directories of quarantined partitions.
    partitions: BTreeSet<PathBuf>,
    /// The directories of journals, one for each generation.
    generations: BTreeSet<PathBuf>,
}

impl Evidence {
    /// The corruption that a start has reported.
    pub fn of(summary: &StartSummary, data_dir: &Path) -> Evidence {
        let mut evidence = Evidence::default();
        let (topics, journals) = (data_dir.join("topics"), data_dir.join("journal"));
        for shard in &summary.recovery {
            for damage in &shard.damage {
                if let Ok(below) = damage.path.strip_prefix(&journals) {
                    evidence
                        .generations
                        .extend(below.iter().next().map(|generation| journals.join(generation)));
                } else if damage.partition.is_some_and(|id| shard.quarantined.contains(&id)) {
                    let below = damage.path.strip_prefix(&topics).ok().map(|below| below.iter().take(2));
                    evidence.partitions.extend(below.map(|names| topics.join(names.collect::<PathBuf>())));
                }
            }
        }
        evidence
    }

    /// Returns the protected files that existed `before` the start and do not exist `after` it.
    pub fn removed(&self, before: &[PathBuf], after: &[PathBuf]) -> Vec<String> {
        let after: BTreeSet<&PathBuf> = after.iter().collect();
        let is_gone = |path: &&PathBuf| self.must_stay(path) && !after.contains(path);
        let gone = before.iter().filter(is_gone);
        gone.filter(|path| !self.set_aside(path).is_some_and(|path| after.contains(&path)))
            .map(|path| path.display().to_string())
            .collect()
    }

    fn must_stay(&self, path: &Path) -> bool {
        let is_segment = path.extension().is_some_and(|extension| extension == "log");
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_of_journal =
            (name.starts_with("checkpoint") || name.starts_with("journal-")) && !name.ends_with(".tmp");
        (is_segment && self.partitions.iter().any(|folder| path.starts_with(folder)))
            || (is_of_journal && self.generations.iter().any(|folder| path.starts_with(folder)))
    }

    /// The new path of a file in a journal directory that was renamed because of corruption.
    fn set_aside(&self, path: &Path) -> Option<PathBuf> {
        let generation = self.generations.iter().find(|folder| path.starts_with(folder))?;
        let below = path.strip_prefix(generation).ok()?;
        Some(generation.with_extension("damaged").join(below))
    }
}
