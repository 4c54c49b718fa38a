//! Why a report cannot be made.

use std::io;
use std::path::PathBuf;

use crate::result::ResultError;

/// Why a report cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// A result cannot be read.
    #[error(transparent)]
    Result(#[from] ResultError),
    /// A file cannot be written.
    #[error("cannot write {}: {error}", path.display())]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// The table cannot be written.
    #[error("cannot write the table: {0}")]
    Output(io::Error),
    /// Sweeps and other results cannot share a page: a sweep's charts are by load, all others by time.
    #[error("a sweep and another command's result do not fit on one page; call report for each kind")]
    MixedPage,
    /// A histogram log cannot have several results, because its times count from the start of one run.
    #[error("--hdr needs exactly one result; call report once for each")]
    LogOfSeveral,
}
