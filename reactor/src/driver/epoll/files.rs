//! The threads that work on files for one core.
//!
//! Invariant: as with the ring, all pointers of a call point into memory of the operation's table entry or of
//! its [`Scratch`], and the entry holds the file open. It stays in the table until the result is taken.
//! Tested by `a_write_whose_future_is_dropped_still_owns_its_memory`. It uses this file with
//! `RINGLOG_IO=epoll`.

use std::sync::Arc;

use libc::c_long;

use super::calls::result_of;
use crate::driver::scratch::{STAT_MASK, Scratch};
use crate::op::Op;
use crate::shared::Shared;
use crate::slab::Key;
use crate::threads;

/// The most file threads of a core. A thread is started when all others are busy, so that a commit does not
/// wait for slow reads.
const MOST_THREADS: usize = 16;

/// A system call with its arguments.
struct Call(c_long, [usize; 6]);

type Queue<T> = (flume::Sender<(Key, T)>, flume::Receiver<(Key, T)>);

/// The threads that work on files for one core. The threads end when this is dropped.
pub(super) struct FileThreads {
    calls: Queue<Call>,
    results: Queue<i32>,
    core: Arc<Shared>,
    threads: usize,
    /// The number of calls whose results were not taken yet.
    open: usize,
}

impl FileThreads {
    /// Creates the queues; the threads start later. The queues need no limit of their own: each call has an
    /// entry in the core's table.
    pub(super) fn new(core: Arc<Shared>) -> FileThreads {
        FileThreads { calls: flume::unbounded(), results: flume::unbounded(), core, threads: 0, open: 0 }
    }

    pub(super) fn start(&mut self, key: Key, op: &mut Op, scratch: &mut Scratch) {
        self.open += 1;
        if self.threads < self.open.min(MOST_THREADS) {
            self.add_thread();
        }
        // `self` has a receiver of both queues, so sending cannot fail.
        match self.threads {
            0 => drop(self.results.0.send((key, -libc::EAGAIN))),
            _ => drop(self.calls.0.send((key, prepare(op, scratch)))),
        }
    }

    /// Starts another thread. If that fails, the existing threads do the work.
    fn add_thread(&mut self) {
        let (calls, results, core) = (self.calls.1.clone(), self.results.0.clone(), Arc::clone(&self.core));
        let work = move || {
            for (key, call) in calls {
                let _ = results.send((key, call.make()));
                core.alert();
            }
        };
        self.threads += usize::from(threads::start("files", work).is_ok());
    }

    pub(super) fn has_results(&self) -> bool {
        self.open > 0 && !self.results.1.is_empty()
    }

    pub(super) fn results(&mut self) -> impl Iterator<Item = (Key, i32)> {
        self.results.1.try_iter().take(self.open).inspect(|_| self.open -= 1)
    }

    /// Waits for the next result. This blocks the core's thread, so call it only when the core ends.
    pub(super) fn wait_for_result(&mut self) -> (Key, i32) {
        self.open = self.open.checked_sub(1).expect("a call is open");
        self.results.1.recv().expect("this has a sender")
    }
}

impl Call {
    fn new<const N: usize>(number: c_long, arguments: [usize; N]) -> Call {
        Call(number, std::array::from_fn(|at| arguments.get(at).copied().unwrap_or(0)))
    }

    fn make(self) -> i32 {
        let Call(number, arguments @ [a, b, c, d, e, f]) = self;
        // SAFETY: `prepare` has made the arguments for this call, and their memory stays valid until the
        // result is taken: see the head of this file.
        let result = result_of(|| unsafe { libc::syscall(number, a, b, c, d, e, f) });
        if number != libc::SYS_pwritev2 || ![libc::ENOSYS, libc::EOPNOTSUPP].contains(&-result) {
            return result;
        }
        // Emulators and sandboxes may lack pwritev2(2) or its flag. Nothing was written then.
        let written = Call(libc::SYS_pwritev, arguments).make();
        let synced = if written >= 0 && f != 0 { Call::new(libc::SYS_fdatasync, [a]).make() } else { 0 };
        if synced < 0 { synced } else { written }
    }
}

fn address<T>(pointer: *const T) -> usize {
    pointer.expose_provenance()
}

/// The call for `op`, as a 64-bit kernel takes it.
fn prepare(op: &mut Op, scratch: &mut Scratch) -> Call {
    const HERE: usize = libc::AT_FDCWD as usize;
    match op {
        Op::Open { path, flags, mode, .. } => {
            let flags = (*flags | libc::O_CLOEXEC) as usize;
            Call::new(libc::SYS_openat, [HERE, address(path.as_ptr()), flags, *mode as usize])
        }
        Op::Read { file, buf, offset, len } => {
            let room = &mut buf.spare_capacity_mut()[..*len as usize];
            let arguments = [file.raw() as usize, address(room.as_mut_ptr()), room.len(), *offset as usize];
            Call::new(libc::SYS_pread64, arguments)
        }
        Op::Write { file, data, offset, sync } => {
            let (slices, count) = scratch.gather(data);
            let flags = if *sync { libc::RWF_DSYNC as usize } else { 0 };
            let arguments =
                [file.raw() as usize, address(slices), count as usize, *offset as usize, 0, flags];
            Call::new(libc::SYS_pwritev2, arguments)
        }
        Op::Sync { file, data_only } => {
            Call::new(if *data_only { libc::SYS_fdatasync } else { libc::SYS_fsync }, [file.raw() as usize])
        }
        Op::Allocate { file, offset, len } => {
            Call::new(libc::SYS_fallocate, [file.raw() as usize, 0, *offset as usize, *len as usize])
        }
        Op::Truncate { file, len } => Call::new(libc::SYS_ftruncate, [file.raw() as usize, *len as usize]),
        Op::Stat { file, path, follow, .. } => {
            let (folder, flags) = Scratch::stat_from(file.as_deref(), *follow);
            let (path, found) = (address(path.as_ptr()), address(scratch.statx()));
            Call::new(libc::SYS_statx, [folder as usize, path, flags as usize, STAT_MASK as usize, found])
        }
        Op::MakeDir { path } => Call::new(libc::SYS_mkdirat, [HERE, address(path.as_ptr()), 0o700]),
        Op::Rename { from, to } => {
            Call::new(libc::SYS_renameat2, [HERE, address(from.as_ptr()), HERE, address(to.as_ptr())])
        }
        Op::Unlink { path, folder } => {
            let flags = if *folder { libc::AT_REMOVEDIR as usize } else { 0 };
            Call::new(libc::SYS_unlinkat, [HERE, address(path.as_ptr()), flags])
        }
        Op::Connect { .. }
        | Op::AcceptMany { .. }
        | Op::ReceiveMany { .. }
        | Op::Receive { .. }
        | Op::Send { .. } => unreachable!("the core itself works on sockets"),
    }
}
