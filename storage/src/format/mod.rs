//! The formats of all files. This module converts between bytes and values, and opens no files.
//!
//! Each field offset is written once, in the module of its format. `docs/on_disk.md` describes the same
//! bytes, and the golden tests compare the two. All input comes from a disk, so it can have any content.

pub mod checkpoint;
pub mod cut;
pub mod entry;
pub mod envelope;
mod fields;
pub mod frame;
pub mod identity;
pub mod index;
pub mod journal_file;
pub mod producer;
pub mod remote;
pub mod segment;
pub mod segment_commit;
pub mod side_file;
pub mod transactions;
pub mod watermark;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;

pub use fields::FormatError;

use crate::limits::{BLOCK_BYTES, MAX_CHECKPOINT_PARTITIONS, MAX_EPOCHS, MAX_INDEX_ENTRIES};

// The header of a file is written as one block.
const _: () = assert!(journal_file::HEADER_BYTES <= BLOCK_BYTES && segment::HEADER_BYTES <= BLOCK_BYTES);
const _: () = assert!(MAX_INDEX_ENTRIES * index::ENTRY_BYTES <= 1 << 20);
const _: () = assert!(MAX_CHECKPOINT_PARTITIONS * checkpoint::ENTRY_BYTES <= 64 << 20);
// The number of epochs has a field of 16 bits.
const _: () = assert!(MAX_EPOCHS <= u16::MAX as usize);
