//! The starts of this data directory that its cluster may have accepted: the file `starts`. By this list,
//! other nodes recognise an old copy of the directory ([`History`]). Only nodes of a cluster have the file.
//!
//! Invariants:
//! - A start is in the file before it asks the cluster to accept it.
//! - A start that was refused does not count, however often it is repeated.
//! - The first release with clusters does not know the file. After a start of that release, the list begins
//!   again.
//!
//! Tested by `a_history_has_the_starts_that_the_cluster_may_have_accepted`.

use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_replication::cluster::state::Generation;
use ringlog_replication::introduction::{History, MAX_STARTS, Start};
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::CopiedFile;
use crate::metadata::error::MetadataError;

/// `starts` and its copy.
pub const STARTS_FILE: CopiedFile = CopiedFile { names: ["starts", "starts.copy"], format: 1 };

/// The starts of this data directory that its cluster may have accepted: the file `starts`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartsFile {
    /// Grows with every write, and shows which of the two copies is newer.
    revision: u64,
    /// The number of the last start that has written this file.
    generation: Generation,
    /// The cluster has accepted one of the starts.
    was_accepted: bool,
    /// The last accepted start and all later ones that have asked: their numbers and random ids.
    starts: Vec<(Generation, u64)>,
}

impl StartsFile {
    /// Reads the file. A corrupt file is treated as missing.
    ///
    /// # Errors
    /// If the file cannot be read now, or has a newer format.
    #[boxed]
    pub async fn load(data_dir: &Path) -> Result<StartsFile, MetadataError> {
        match STARTS_FILE.load_optional(data_dir, |file: &StartsFile| file.revision).await {
            Ok(read) => Ok(read.map(|read| read.newest).unwrap_or_default()),
            Err(error @ MetadataError::Damaged { .. }) => {
                tracing::warn!(%error, "the list of earlier starts is lost; it begins again");
                Ok(StartsFile::default())
            }
            Err(error) => Err(error),
        }
    }

    /// Begins a start. `last` is the number of the data directory's last start. Call [`StartsFile::store`]
    /// before the node's file names the new one.
    pub fn begin(&mut self, last: Generation, present: Start) -> History {
        if self.generation < last {
            *self = StartsFile { revision: self.revision, ..StartsFile::default() };
        }
        self.generation = present.generation;
        let earlier = self.starts.iter().map(|&(generation, id)| Start { generation, id });
        History { was_accepted: self.was_accepted, starts: earlier.chain([present]).collect() }
    }

    /// Records the present start, before it asks the cluster to accept it.
    ///
    /// # Errors
    /// If the file cannot be written.
    #[boxed]
    pub async fn ask(&mut self, data_dir: &Path, present: Start) -> Result<(), MetadataError> {
        let start = (present.generation, present.id);
        if self.starts.contains(&start) {
            return Ok(());
        }
        if self.starts.len() + 1 == MAX_STARTS {
            // Drops the second start: the first was accepted, and newer ones are the likelier candidates.
            self.starts.remove(1);
        }
        self.starts.push(start);
        self.store(data_dir).await
    }

    /// The cluster has decided about the present start.
    ///
    /// # Errors
    /// If the file cannot be written.
    #[boxed]
    pub async fn decided(
        &mut self,
        data_dir: &Path,
        present: Start,
        is_accepted: bool,
    ) -> Result<(), MetadataError> {
        let present = (present.generation, present.id);
        if is_accepted {
            debug_assert!(self.starts.contains(&present), "a start is in the file before it asks");
            (self.was_accepted, self.starts) = (true, vec![present]);
        } else {
            self.starts.retain(|start| *start != present);
        }
        self.store(data_dir).await
    }

    /// Writes both copies durably.
    ///
    /// # Errors
    /// If the file cannot be written.
    #[boxed]
    pub async fn store(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        self.revision += 1;
        STARTS_FILE.store(data_dir, self).await
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::fs;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    fn start(generation: Generation) -> Start {
        Start { generation, id: 100 + generation }
    }

    #[test]
    fn a_history_has_the_starts_that_the_cluster_may_have_accepted() {
        Simulation::new(1).run(async {
            let folder = Path::new("/data");
            fs::create_dir_all(folder).await.unwrap();
            let begin = async |last| {
                let mut file = StartsFile::load(folder).await.unwrap();
                let history = file.begin(last, start(last + 1));
                file.store(folder).await.unwrap();
                let starts: Vec<_> = history.starts.iter().map(|start| start.generation).collect();
                (file, history.was_accepted, starts)
            };
            let (mut file, was_accepted, starts) = begin(0).await;
            assert_eq!((was_accepted, starts), (false, vec![1]));
            file.ask(folder, start(1)).await.unwrap();
            file.decided(folder, start(1), true).await.unwrap();
            // This start ends before it has an answer.
            let (mut file, was_accepted, starts) = begin(1).await;
            assert_eq!((was_accepted, starts), (true, vec![1, 2]));
            file.ask(folder, start(2)).await.unwrap();
            // The next ones are refused.
            for last in [2, 3] {
                let (mut file, _, starts) = begin(last).await;
                assert_eq!(starts, [1, 2, last + 1]);
                file.ask(folder, start(last + 1)).await.unwrap();
                file.decided(folder, start(last + 1), false).await.unwrap();
            }
            // The fifth start was one of a release that does not know the file.
            let (_, was_accepted, starts) = begin(5).await;
            assert_eq!((was_accepted, starts), (false, vec![6]));
        });
    }
}
