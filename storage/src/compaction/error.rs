//! Why a partition could not be compacted.

use std::path::PathBuf;

use crate::error::StoreError;
use crate::segment::{Segment, SegmentError};

/// Why a partition could not be compacted. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CompactionError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("segment {0} cannot be read: {1}")]
    Segment(PathBuf, String),
}

/// For `map_err`: converts the error of a segment that could not be read.
pub(super) fn unreadable(segment: &Segment) -> impl FnOnce(SegmentError) -> CompactionError + '_ {
    |error| {
        let why = match error {
            SegmentError::Io(error) => error.to_string(),
            SegmentError::Damaged(why) => why,
        };
        CompactionError::Segment(segment.path(), why)
    }
}
