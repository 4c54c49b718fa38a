//! Counters of a store since its start. Tests also use them to check that rare states were reached.

use std::cell::{Cell, RefCell};

use ringlog_reactor::Latencies;

macro_rules! stats {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The counters of a store since its start.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
        pub struct StoreStats { $($(#[$doc])* pub $name: u64,)* }

        /// The running counters of [`StoreStats`].
        #[derive(Debug, Default)]
        pub(crate) struct Counters {
            $(pub(crate) $name: Cell<u64>,)*
            pub(crate) commit_latencies: RefCell<Latencies>,
        }

        impl Counters {
            pub(crate) fn snapshot(&self) -> StoreStats {
                StoreStats { $($name: self.$name.get(),)* }
            }
        }
    };
}

stats! {
    /// Batches appended.
    appends,
    /// Bytes of the batches appended.
    appended_bytes,
    /// Batches that were written directly to a segment.
    direct_writes,
    /// Bytes of direct writes, padding included.
    direct_written_bytes,
    /// Segment commit records appended to the journal.
    segment_commits,
    /// Batches that were prepared for a direct write, but then appended to the journal, because no large
    /// batch followed.
    put_back,
    /// Frames made durable.
    commits,
    /// Frames that were written while another frame was being written.
    overlapped_commits,
    /// Bytes written to the journal, padding included.
    committed_bytes,
    /// Appends refused because log memory or the journal was full.
    refused_full,
    /// Journal files that were overwritten from their beginning.
    recycles,
    /// Journal files created.
    journal_files_made,
    /// Writes to segments by flushes.
    flushes,
    /// Bytes written to segments by flushes, padding included.
    flushed_bytes,
    /// Segments sealed because they were full.
    rolls,
    /// Files removed because their records have expired.
    retired_files,
    /// Checkpoints completed.
    checkpoints,
    /// Chunks of log memory evicted.
    evictions,
    /// Bytes of log memory in use now.
    tail_bytes,
    /// Reads of segments.
    cold_reads,
    /// Bytes of segments read.
    cold_bytes,
    /// Reads from the cache of cold reads.
    cached_reads,
    /// Segment indexes built by reading the segment.
    index_rebuilds,
    /// Segment indexes loaded from their files.
    index_loads,
    /// Corruption found by reads.
    corrupt_reads,
}

/// Adds to a counter.
pub(crate) fn add(counter: &Cell<u64>, more: u64) {
    counter.set(counter.get() + more);
}

/// Adds one to a counter.
pub(crate) fn count(counter: &Cell<u64>) {
    add(counter, 1);
}
