//! The state that the tasks of a store share: one part for each concern, with its own notifications.
//!
//! Invariant: no borrow of a `RefCell` is held across an await. So a task can borrow all of them when it
//! continues. Tested by `acknowledged_batches_survive_kills_and_power_failures_at_any_await`. Clippy's
//! `await_holding_refcell_ref` checks it too.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;

use ringlog_reactor::marks::reached;

use crate::config::StoreConfig;
use crate::error::AppendError;
use crate::files::layout;
use crate::flush::direct_writer::DirectWriter;
use crate::flush::flusher::Flusher;
use crate::flush::watermark_table::WatermarkTable;
use crate::journal::committer::Committer;
use crate::journal::frames::{Journal, NoRoom};
use crate::partition::{Partition, Shared};
use crate::stats::{add, count};
use crate::store::health::HealthState;
use crate::types::PartitionId;

pub(crate) struct Inner {
    pub(crate) config: StoreConfig,
    /// The folder of this shard's journal and checkpoint.
    pub(crate) dir: PathBuf,
    pub(crate) partitions: RefCell<BTreeMap<PartitionId, Rc<Partition>>>,
    pub(crate) shared: Shared,
    pub(crate) committer: Committer,
    pub(crate) flusher: Flusher,
    pub(crate) direct: DirectWriter,
    pub(crate) watermarks: WatermarkTable,
    pub(crate) health: HealthState,
    /// The store is shutting down, so appends are refused.
    pub(crate) closing: Cell<bool>,
    /// The store is closed, so its tasks must end.
    pub(crate) closed: Cell<bool>,
}

impl Inner {
    pub(crate) fn new(
        config: StoreConfig,
        journal: Journal,
        partitions: BTreeMap<PartitionId, Rc<Partition>>,
        shared: Shared,
    ) -> Inner {
        let dir = layout::shard_dir(&config.data_dir, journal.identity().generation, config.shard);
        let committer = Committer::new(journal, config.journal_file_bytes);
        let flusher = Flusher::new(&dir);
        let held_up = vec![shared.agenda.wake().clone(), committer.committed.clone(), committer.room.clone()];
        let others = vec![committer.wake.clone(), flusher.wake.clone()];
        Inner {
            health: HealthState::new(config.shard, held_up, others),
            dir,
            config,
            partitions: RefCell::new(partitions),
            shared,
            committer,
            flusher,
            direct: DirectWriter::default(),
            watermarks: WatermarkTable::new(),
            closing: Cell::new(false),
            closed: Cell::new(false),
        }
    }

    /// Ends the tasks.
    pub(crate) fn close(&self) {
        self.closed.set(true);
        self.committer.wake.notify_all();
        self.flusher.wake.notify_all();
        self.watermarks.wake.notify_all();
    }

    /// Requests a checkpoint if the disk was full, to find out whether there is space again.
    pub(crate) fn check_for_space(&self) {
        if self.health.is_disk_full() {
            self.flusher.request_checkpoint();
        }
    }

    /// Whether the partition accepts appends. A full disk does not matter if the journal keeps room for it.
    #[inline]
    pub(crate) fn check_appendable(&self, partition: &Partition) -> Result<(), AppendError> {
        match self.health.check_appendable() {
            Err(AppendError::DiskFull) if self.committer.journal.borrow().keeps_room_for(partition.id()) => {}
            checked => checked?,
        }
        partition.check_appendable()
    }

    /// Makes room in the journal for an entry of `need` bytes.
    #[inline]
    pub(crate) fn make_room(&self, partition: &Partition, need: usize) -> Result<(), AppendError> {
        let files = &self.committer.files;
        let room = self.committer.journal.borrow_mut().make_room(partition.id(), need, files);
        match room {
            Ok(evicted) => {
                add(&self.shared.counters.evictions, evicted);
                Ok(())
            }
            Err(reason) => {
                reached("append waits for room");
                count(&self.shared.counters.refused_full);
                if matches!(reason, NoRoom::Files) {
                    reached("append waits for a journal file");
                }
                if !matches!(reason, NoRoom::Queue) {
                    self.flusher.request_checkpoint();
                }
                // The frame that was open is sealed now. It must be committed before there is room.
                self.committer.wake.notify_all();
                Err(AppendError::Full)
            }
        }
    }
}
