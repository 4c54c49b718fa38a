//! Errors of the metadata files.

use ringlog_replication::levels::Level;

/// Why the metadata cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MetadataError {
    /// A newer version of Ringlog has written the file.
    #[error(
        "`{file}` has format {found}, but this version reads formats up to {known}; use the newer version that wrote it"
    )]
    NewerFormat {
        /// The file.
        file: &'static str,
        /// The format of the file.
        found: u32,
        /// The newest format that this version can read.
        known: u32,
    },
    /// The data directory has data of a feature level that this version does not know.
    #[error(
        "the folder has data of level {found}, but this version knows levels up to {known}; use the newer version that wrote it"
    )]
    NewerLevel {
        /// The feature level of the data directory.
        found: Level,
        /// The newest feature level that this version knows.
        known: Level,
    },
    /// Both copies are corrupt.
    #[error(
        "`{file}` and its copy are damaged ({why}); nothing was changed: restore one of them, or keep the folder and ask for help"
    )]
    Damaged {
        /// The file.
        file: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// A topic has settings that this version does not know. With other settings, the topic could lose
    /// records that it must keep.
    #[error(
        "topic `{topic}`: {why}; nothing was changed: use the version that wrote it, or restore `metadata` and `cluster` from a copy"
    )]
    Settings {
        /// The topic's name.
        topic: String,
        /// The unknown setting.
        why: String,
    },
    /// One of the files is missing.
    #[error(
        "the folder holds `{there}` but no file `{missing}`; nothing was changed: restore the file, or use another folder"
    )]
    Missing {
        /// The file that exists.
        there: &'static str,
        /// The file that is missing.
        missing: &'static str,
    },
    /// The two files do not belong together.
    #[error("{0}; nothing was changed: restore the newest copies of `metadata` and `cluster`")]
    Unlike(String),
    /// An I/O error.
    #[error("the metadata: {0}")]
    Io(#[from] std::io::Error),
}

impl MetadataError {
    /// The name of the file that the error is about.
    pub fn file(&self) -> &'static str {
        match self {
            MetadataError::NewerFormat { file, .. } | MetadataError::Damaged { file, .. } => file,
            MetadataError::Missing { missing, .. } => missing,
            MetadataError::NewerLevel { .. }
            | MetadataError::Unlike(_)
            | MetadataError::Settings { .. }
            | MetadataError::Io(_) => "metadata",
        }
    }

    /// Whether the disk was full. The operation may succeed later.
    pub fn is_disk_full(&self) -> bool {
        use std::io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, MetadataError::Io(error) if matches!(error.kind(), StorageFull | QuotaExceeded))
    }
}
