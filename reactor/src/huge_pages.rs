//! Moves the memory of bulk writes to huge pages.
//!
//! The kernel pins each page of a direct write, and passes the device a list of them. With huge pages, that
//! list has one entry instead of hundreds. The allocator uses the same addresses for large buffers again and
//! again, so a core records the addresses of its writes, and a thread asks the kernel to collapse these
//! ranges into huge pages.
//!
//! Invariants:
//! - A core never waits for a free huge page, as it could in a page fault after `MADV_HUGEPAGE`.
//! - Nothing happens, and no thread starts, while no core writes in bulk.
//! - Contents, addresses and owners of memory do not change, so a range that was freed since does no harm.
//!
//! Tested by `slow_writes_and_a_single_buffer_are_not_bulk`, and by
//! `a_collapse_keeps_the_contents_and_takes_a_range_that_is_not_mapped`.

use std::cell::RefCell;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{fs, mem};

use bytes::Bytes;

use crate::{affinity, threads};

/// The size of a huge page on x86-64, and on arm64 with pages of 4 KiB. With larger pages, the kernel refuses
/// these ranges.
const HUGE_PAGE_BYTES: usize = 2 << 20;
/// The smallest piece of a write that is counted. A shorter piece has too few pages to matter.
const LARGE_BYTES: usize = 32 << 10;
/// A core writes in bulk if it writes this much in large pieces within [`WINDOW`]. One checkpoint writes
/// less.
const BULK_BYTES: usize = 64 << 20;
const WINDOW: Duration = Duration::from_secs(2);
/// The fewest distinct huge pages of a bulk window. With fewer, one buffer was written repeatedly, like the
/// zeros of a new journal file.
const FEWEST_PAGES: usize = 4;
/// The most windows that wait for the thread. Further ones are dropped; their pages will be noted again.
const QUEUED: usize = 16;

/// The large pieces that a core has written lately.
#[derive(Default)]
struct Window {
    began: Option<Instant>,
    bytes: usize,
    /// The addresses of the huge pages that would hold these pieces.
    pages: Vec<usize>,
}

impl Window {
    /// Adds a piece. Returns the pages of the window if it is complete, and was bulk.
    fn add(&mut self, address: usize, bytes: usize, now: impl Fn() -> Instant) -> Option<Vec<usize>> {
        let began = *self.began.get_or_insert_with(&now);
        self.pages.extend((address - address % HUGE_PAGE_BYTES..address + bytes).step_by(HUGE_PAGE_BYTES));
        self.bytes += bytes;
        if self.bytes < BULK_BYTES {
            return None;
        }
        let mut pages = mem::take(self).pages;
        pages.sort_unstable();
        pages.dedup();
        (now() - began <= WINDOW && pages.len() >= FEWEST_PAGES).then_some(pages)
    }
}

/// Notes the memory of a direct write to a real disk.
pub(crate) fn note(pieces: &[Bytes]) {
    thread_local!(static WRITTEN: RefCell<Window> = RefCell::default());
    static COLLAPSER: LazyLock<Option<flume::Sender<Vec<usize>>>> = LazyLock::new(start_collapser);
    for piece in pieces.iter().filter(|piece| piece.len() >= LARGE_BYTES) {
        if let Some(pages) =
            WRITTEN.with_borrow_mut(|it| it.add(piece.as_ptr().addr(), piece.len(), Instant::now))
            && let Some(collapser) = &*COLLAPSER
        {
            let _ = collapser.try_send(pages);
        }
    }
}

/// Starts the thread that collapses pages. It is not one of the [`Workers`](crate::Workers): a collapse holds
/// a lock that a core needs to map memory, so it must not have a low priority.
fn start_collapser() -> Option<flume::Sender<Vec<usize>>> {
    let (sender, receiver) = flume::bounded::<Vec<usize>>(QUEUED);
    let work = move || {
        let _ = affinity::unpin();
        for pages in receiver.iter().filter(|_| are_allowed()) {
            pages.into_iter().for_each(collapse);
        }
    };
    threads::start("huge-pages", work).ok().map(|()| sender)
}

/// Whether transparent huge pages are enabled. `MADV_COLLAPSE` itself ignores that setting.
fn are_allowed() -> bool {
    fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled").is_ok_and(|it| !it.contains("[never]"))
}

/// Moves a range to a huge page. The call fails if the range is not one mapping, or if I/O uses it now. The
/// range then keeps its small pages.
fn collapse(page: usize) {
    /// Available since Linux 6.1. The crate `libc` defines it only for glibc.
    const MADV_COLLAPSE: libc::c_int = 25;
    // SAFETY: this advice changes neither contents nor mappings, and the kernel checks the range.
    unsafe { libc::madvise(std::ptr::without_provenance_mut(page), HUGE_PAGE_BYTES, MADV_COLLAPSE) };
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// Writes 1 MiB at each of these addresses (in MiB) in turn, until the window is complete after `time`.
    fn window(places: &[usize], time: Duration) -> Option<Vec<usize>> {
        let (mut window, began) = (Window::default(), Instant::now());
        let mut places = places.iter().cycle().map(|place| place * MIB);
        for address in places.by_ref().take(BULK_BYTES / MIB - 1) {
            assert_eq!(window.add(address + 4096, MIB, || began), None);
        }
        let pages = window.add(places.next().unwrap() + 4096, MIB, || began + time);
        assert_eq!((window.began, window.bytes, window.pages.len()), (None, 0, 0));
        pages.map(|pages| pages.iter().map(|page| page / MIB).collect())
    }

    #[test]
    fn bulk_names_each_page_that_it_touches_once() {
        assert_eq!(window(&[40, 11, 20], WINDOW), Some(vec![10, 12, 20, 40]));
    }

    #[test]
    fn slow_writes_and_a_single_buffer_are_not_bulk() {
        assert_eq!(window(&[40, 11, 20], WINDOW * 2), None);
        assert_eq!(window(&[11], WINDOW), None);
    }

    #[test]
    fn a_collapse_keeps_the_contents_and_takes_a_range_that_is_not_mapped() {
        let byte = |at: usize| (at % 251) as u8;
        let memory: Vec<u8> = (0..2 * HUGE_PAGE_BYTES).map(byte).collect();
        collapse(memory.as_ptr().addr().next_multiple_of(HUGE_PAGE_BYTES));
        collapse(0);
        assert!(memory.iter().enumerate().all(|(at, found)| *found == byte(at)));
    }
}
