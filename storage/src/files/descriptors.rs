//! The file descriptors of one shard's storage. Segments are kept open as long as there are enough
//! descriptors.
//!
//! Invariants:
//! - `taken` counts the files that are open or being opened, and the descriptors of short operations on a
//!   folder or a small file. It is never greater than `limit`.
//! - A task that has a descriptor waits only for its own operation, and never for another descriptor or a
//!   lock. So a task that waits for a descriptor always gets one.
//! - A file with unsynced writes is synced before it is closed. If that sync fails, the error is kept as long
//!   as the segment exists: a later sync through another descriptor does not cover these writes
//!   (docs/decisions/0023-descriptors-are-a-bounded-cache.md).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Deref;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::fs::{self, File, OpenOptions};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, Notify, now, sleep, spawn};

/// The pause before the next try when the system has no descriptor left.
const PAUSE: Duration = Duration::from_secs(1);
/// The number of tries before the operation fails.
const TRIES: u32 = 10;
/// A dropped file is closed at the end of the core's turn, after the operations that were queued before.
const CLOSED_WITHIN: Duration = Duration::from_millis(1);

/// The file descriptors of one shard's storage. Each shard has one.
pub(crate) struct Descriptors {
    limit: usize,
    taken: Cell<usize>,
    /// The files that are kept open, sorted by their last use.
    kept: RefCell<BTreeMap<u64, Rc<OpenFile>>>,
    /// The keys in `kept` of the files that are not in use and need no sync.
    closable: RefCell<BTreeSet<u64>>,
    /// The number of uses so far.
    uses: Cell<u64>,
    /// Notified when a descriptor is released, a file becomes unused, or a sync ends.
    freed: Notify,
    warned: Cell<Option<Instant>>,
}

/// A file that stays open while there are enough descriptors.
pub(crate) struct OpenFile {
    /// The file; `None` after it was closed.
    file: RefCell<Option<Rc<File>>>,
    last_use: Cell<u64>,
    users: Cell<usize>,
    /// The segment was removed: close the file when it is not in use any more.
    dropped: Cell<bool>,
    /// The number of writes without their own sync, and how many of them a later sync has covered.
    writes: Cell<u64>,
    synced_writes: Cell<u64>,
    syncing: Cell<bool>,
    /// The error of a failed sync. After it, no write to this file counts as synced.
    failed: RefCell<Option<String>>,
}

impl OpenFile {
    fn is_unsynced(&self) -> bool {
        #[cfg(test)]
        tests::LOOKS.set(tests::LOOKS.get() + 1);
        self.synced_writes.get() < self.writes.get()
    }

    /// Copies the sync error from an earlier, closed descriptor of the same file. Reads still work after such
    /// an error, but no sync of this file may succeed.
    pub(crate) fn inherit(&self, closed: &OpenFile) {
        self.failed.replace(closed.failed.borrow().clone());
    }

    /// # Errors
    /// When an earlier sync of the file has failed.
    pub(crate) fn check(&self) -> io::Result<()> {
        match &*self.failed.borrow() {
            Some(why) => Err(io::Error::other(format!("an earlier sync of it failed: {why}"))),
            None => Ok(()),
        }
    }
}

/// A file in use. It stays open until the lease is dropped.
pub(crate) struct Lease {
    of: Rc<Descriptors>,
    open: Rc<OpenFile>,
    file: Rc<File>,
}

impl Deref for Lease {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl Lease {
    /// Marks the file as unsynced. Call it before each write that does not sync itself.
    pub(crate) fn will_write(&self) {
        self.open.writes.set(self.open.writes.get() + 1);
    }

    /// The open file, which its segment stores for later leases.
    pub(crate) fn kept(&self) -> Rc<OpenFile> {
        Rc::clone(&self.open)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.open.users.set(self.open.users.get() - 1);
        self.of.release(&self.open);
    }
}

/// One descriptor that counts against the limit: its file is in use, or about to be opened.
struct Taken<'a>(&'a Descriptors);

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.0.give_back();
        self.0.freed.notify_all();
    }
}

/// A sync in progress. If it is cancelled, its result is not known, so no later sync of the file counts.
struct Syncing<'a> {
    of: &'a Descriptors,
    open: &'a OpenFile,
    writes: u64,
}

impl<'a> Syncing<'a> {
    fn begin(of: &'a Descriptors, open: &'a OpenFile) -> Syncing<'a> {
        open.users.set(open.users.get() + 1);
        open.syncing.set(true);
        Syncing { of, open, writes: open.writes.get() }
    }

    fn end(self, synced: &io::Result<()>) {
        match synced {
            Ok(()) => self.open.synced_writes.set(self.writes),
            Err(error) => *self.open.failed.borrow_mut() = Some(error.to_string()),
        }
    }
}

impl Drop for Syncing<'_> {
    fn drop(&mut self) {
        let open = self.open;
        if open.synced_writes.get() < self.writes {
            open.failed.borrow_mut().get_or_insert_with(|| "it was cancelled".to_owned());
        }
        open.syncing.set(false);
        open.users.set(open.users.get() - 1);
        self.of.release(open);
    }
}

impl Descriptors {
    pub(crate) fn new(limit: usize) -> Rc<Descriptors> {
        assert!(limit > 0, "a shard needs a descriptor");
        Rc::new(Descriptors {
            limit,
            taken: Cell::new(0),
            kept: RefCell::default(),
            closable: RefCell::default(),
            uses: Cell::new(0),
            freed: Notify::new(),
            warned: Cell::new(None),
        })
    }

    /// The largest number of descriptors.
    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Opens a file that may stay open. Pass it to [`Descriptors::forget`] when it is not needed any more.
    pub(crate) async fn open(self: &Rc<Self>, path: &Path, options: &OpenOptions) -> io::Result<Lease> {
        let taken = self.take().await;
        let file = Rc::new(self.again_without(|| File::open(path, options)).await?);
        // The descriptor is counted until the file is closed.
        std::mem::forget(taken);
        let open = Rc::new(OpenFile {
            file: RefCell::new(Some(Rc::clone(&file))),
            last_use: Cell::new(self.next_use()),
            users: Cell::new(1),
            dropped: Cell::new(false),
            writes: Cell::new(0),
            synced_writes: Cell::new(0),
            syncing: Cell::new(false),
            failed: RefCell::default(),
        });
        self.kept.borrow_mut().insert(open.last_use.get(), Rc::clone(&open));
        Ok(Lease { of: Rc::clone(self), open, file })
    }

    /// Uses a file again that was opened before. `None` if it was closed since.
    pub(crate) fn lease(self: &Rc<Self>, open: &Rc<OpenFile>) -> Option<Lease> {
        let file = open.file.borrow().clone()?;
        let mut kept = self.kept.borrow_mut();
        kept.remove(&open.last_use.get());
        self.closable.borrow_mut().remove(&open.last_use.get());
        open.last_use.set(self.next_use());
        kept.insert(open.last_use.get(), Rc::clone(open));
        open.users.set(open.users.get() + 1);
        Some(Lease { of: Rc::clone(self), open: Rc::clone(open), file })
    }

    /// Runs an operation that opens one file at a time and closes it again, on a folder or a small file. If
    /// there is no descriptor, the complete operation is repeated.
    pub(crate) async fn with_one<T, F>(self: &Rc<Self>, action: impl Fn() -> F) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        let _taken = self.take().await;
        self.again_without(action).await
    }

    /// Syncs a folder.
    pub(crate) async fn sync_dir(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.with_one(|| fs::sync_dir(path)).await
    }

    /// Waits until all earlier writes to a file are on stable storage. A file that was closed since was
    /// synced before.
    pub(crate) async fn sync(&self, open: &Rc<OpenFile>) -> io::Result<()> {
        // There must not be two syncs of one file at the same time: the kernel reports an error to only one
        // of them.
        loop {
            let ended = self.freed.notified();
            if !open.syncing.get() {
                break;
            }
            ended.await;
        }
        open.check()?;
        let file = open.file.borrow().clone();
        let Some(file) = file.filter(|_| open.is_unsynced()) else { return Ok(()) };
        let syncing = Syncing::begin(self, open);
        let synced = file.sync_data().await;
        syncing.end(&synced);
        synced
    }

    /// Closes a file when it is not in use any more. Unsynced writes can be lost.
    pub(crate) fn forget(&self, open: &OpenFile) {
        open.dropped.set(true);
        self.release(open);
    }

    /// Ends one lease of the file.
    fn release(&self, open: &OpenFile) {
        if open.dropped.get() && open.users.get() == 0 {
            self.close(open);
        } else if open.users.get() == 0 && !open.is_unsynced() && open.file.borrow().is_some() {
            self.closable.borrow_mut().insert(open.last_use.get());
        }
        self.freed.notify_all();
    }

    fn close(&self, open: &OpenFile) {
        if open.file.take().is_some() {
            self.kept.borrow_mut().remove(&open.last_use.get());
            self.closable.borrow_mut().remove(&open.last_use.get());
            self.give_back();
        }
    }

    fn give_back(&self) {
        let left = self.taken.get().checked_sub(1);
        self.taken.set(left.expect("a descriptor is given back once"));
    }

    fn next_use(&self) -> u64 {
        self.uses.set(self.uses.get() + 1);
        self.uses.get()
    }

    /// Waits for a descriptor. If there is none, the file that was unused for the longest time is closed.
    async fn take(self: &Rc<Self>) -> Taken<'_> {
        loop {
            let freed = self.freed.notified();
            assert!(self.kept.borrow().len() <= self.taken.get(), "every open file is counted");
            if self.taken.get() < self.limit {
                self.taken.set(self.taken.get() + 1);
                return Taken(self);
            }
            if !self.close_one() {
                freed.await;
            }
        }
    }

    /// Closes a file that is not in use. False if there is none, or if it must be synced first.
    fn close_one(self: &Rc<Self>) -> bool {
        let Some(open) = self.idle() else { return false };
        reached("file closed for another");
        if !open.is_unsynced() {
            self.close(&open);
            return true;
        }
        let all = Rc::clone(self);
        // The sync has its own task. The task that waits can be cancelled, but the result of a sync must
        // never be lost.
        spawn(async move {
            // The error stays in the file, where the next write or checkpoint finds it.
            let synced = all.sync(&open).await;
            if open.users.get() == 0 && (synced.is_err() || !open.is_unsynced()) {
                all.close(&open);
                all.freed.notify_all();
            }
        })
        .detach();
        false
    }

    /// The file to close next. Files that need no sync come first.
    fn idle(&self) -> Option<Rc<OpenFile>> {
        let kept = self.kept.borrow();
        let closable = self.closable.borrow().first().map(|last_use| &kept[last_use]);
        // The search skips only files that are in use or being synced, and there are few of them.
        closable.or_else(|| kept.values().find(|open| open.users.get() == 0)).cloned()
    }

    /// Runs an operation that needs a descriptor. If the system has none, it closes an unused file and tries
    /// again. If there is no unused file, it waits before the next try.
    async fn again_without<T, F>(self: &Rc<Self>, action: impl Fn() -> F) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        let mut tries = 0;
        loop {
            match action().await {
                Err(error) if is_out_of_descriptors(&error) && tries < TRIES => {
                    if self.close_one() {
                        sleep(CLOSED_WITHIN).await;
                        continue;
                    }
                    tries += 1;
                    self.warn(&error);
                    sleep(PAUSE).await;
                }
                done => return done,
            }
        }
    }

    /// Logs a warning, but not more often than once in `PAUSE`.
    fn warn(&self, error: &io::Error) {
        if self.warned.get().is_none_or(|warned| now() - warned >= PAUSE) {
            self.warned.set(Some(now()));
            reached("waits for a descriptor of the system");
            tracing::warn!(
                %error,
                "the system has no file descriptor left for the storage; the next try is in a second"
            );
        }
    }
}

/// Whether a file could not be opened because too many files are open, in this process or in the system.
/// Nothing was changed, and a later try can succeed.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use bytes::BytesMut;
    use ringlog_reactor::fs::Sync;
    use ringlog_reactor::timeout;
    use ringlog_reactor_sim::{Host, SimDisk, Simulation};

    use super::*;

    const LIMIT: usize = 3;

    thread_local! {
        /// How often the code has checked whether a file needs a sync.
        pub(super) static LOOKS: Cell<usize> = const { Cell::new(0) };
    }

    fn path(number: u32) -> PathBuf {
        PathBuf::from(format!("/data/{number}"))
    }

    fn options() -> OpenOptions {
        OpenOptions::new().read(true).write(true).create(true).direct(true)
    }

    async fn write(file: &Lease, byte: u8) {
        let mut block = ringlog_reactor::aligned(4096);
        block.resize(4096, byte);
        file.will_write();
        file.write_at(vec![block.freeze()], 0, Sync::None).await.expect("the disk is sound");
    }

    /// Runs `main` on a simulated machine with at most `open_files` open files.
    fn on_host<F>(disk: &SimDisk, open_files: usize, main: impl FnOnce(Host) -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        let world = Simulation::new(1);
        let host = world.host("host", [10, 0, 0, 1].into(), disk.clone());
        host.set_open_files(open_files);
        let (there, ended) = (host.clone(), host.clone());
        world.run(async move {
            host.start(move || async move {
                fs::create_dir_all("/data").await.expect("a folder can be made");
                main(there).await;
            });
            ended.ended().await;
            assert_eq!(ended.panicked(), None);
        });
    }

    #[test]
    fn many_files_are_used_at_the_same_time_with_few_descriptors() {
        let disk = SimDisk::new(1);
        // A dropped file is closed a moment later, so the machine allows more than `LIMIT`.
        on_host(&disk, 2 * LIMIT, |_| async {
            let all = Descriptors::new(LIMIT);
            let tasks: Vec<_> = (0..40)
                .map(|number| {
                    let all = Rc::clone(&all);
                    spawn(async move {
                        let file = all.open(&path(number), &options()).await.expect("it waits for one");
                        write(&file, number as u8).await;
                        let open = file.kept();
                        drop(file);
                        all.sync_dir(Path::new("/data")).await.expect("it waits for one");
                        all.sync(&open).await.expect("the disk is sound");
                        all.forget(&open);
                    })
                })
                .collect();
            for task in tasks {
                task.await;
            }
            assert_eq!(all.taken.get(), 0, "a descriptor was not given back");
            assert!(all.kept.borrow().is_empty() && all.warned.get().is_none());
        });
    }

    #[test]
    fn a_file_with_unsynced_writes_is_synced_before_it_is_closed() {
        let disk = SimDisk::new(2);
        on_host(&disk, usize::MAX, |host| async move {
            let all = Descriptors::new(LIMIT);
            for number in 0..10 {
                let file = all.open(&path(number), &options()).await.expect("it waits for one");
                write(&file, 7).await;
            }
            all.sync_dir(Path::new("/data")).await.expect("the disk is sound");
            host.power_off();
        });
        on_host(&disk, usize::MAX, |_| async {
            for number in 0..10 - LIMIT as u32 {
                let bytes = fs::read(path(number)).await.expect("its entry was synced");
                assert!(bytes.len() == 4096 && bytes.iter().all(|byte| *byte == 7), "{number} was lost");
            }
        });
    }

    #[test]
    fn the_work_to_close_a_file_does_not_grow_with_the_open_files() {
        const FILES: u32 = 600;
        on_host(&SimDisk::new(5), usize::MAX, |_| async {
            let all = Descriptors::new(FILES as usize / 2);
            for number in 0..FILES {
                write(&all.open(&path(number), &options()).await.expect("it waits for one"), 7).await;
            }
            assert!(LOOKS.get() < 10 * FILES as usize, "{} looks", LOOKS.get());
        });
    }

    #[test]
    fn a_sync_that_failed_before_a_close_is_remembered() {
        let disk = SimDisk::new(3);
        let failing = disk.clone();
        on_host(&disk, usize::MAX, |_| async move {
            let all = Descriptors::new(1);
            let file = all.open(&path(0), &options()).await.expect("it can be made");
            write(&file, 7).await;
            let open = file.kept();
            drop(file);
            failing.fail_next_sync(5);
            // Opening the second file closes the first one.
            drop(all.open(&path(1), &options()).await.expect("it can be made"));
            assert!(all.sync(&open).await.is_err(), "a sync succeeds after a failed one");
            assert!(open.check().is_err(), "the file is used after a failed sync");
        });
    }

    #[test]
    fn an_operation_waits_when_the_system_has_no_descriptor() {
        let disk = SimDisk::new(4);
        on_host(&disk, usize::MAX, |host| async move {
            let all = Descriptors::new(LIMIT);
            drop(all.open(&path(0), &options()).await.expect("it can be made"));
            host.set_open_files(0);
            let begun = now();
            let opening = timeout(Duration::from_secs(3), all.open(&path(1), &options())).await;
            assert!(opening.is_err(), "there is none");
            assert!(all.kept.borrow().is_empty(), "what is not in use was not given back");
            let failed = all.open(&path(1), &options()).await.map(drop).expect_err("there is none");
            assert!(is_out_of_descriptors(&failed) && begun.elapsed() >= PAUSE * TRIES, "{failed}");
            host.set_open_files(usize::MAX);
            let file = all.open(&path(1), &options()).await.expect("there are some again");
            file.read_at(BytesMut::new(), 0, 0).await.expect("it is open");
        });
    }
}
