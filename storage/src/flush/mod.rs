//! How entries get into segments: by a `checkpoint`, which frees the journal, or by a `direct_write`.

pub(crate) mod checkpoint;
pub(crate) mod checkpoint_file;
pub(crate) mod direct_write;
pub(crate) mod direct_writer;
pub(crate) mod flusher;
pub(crate) mod partition_folders;
pub(crate) mod reserve;
pub(crate) mod watermark_table;
pub(crate) mod watermarks;
