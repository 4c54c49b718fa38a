//! The tasks that wait for more records of a partition. The state takes only one pointer until the first task
//! waits.
//!
//! Invariant: a task that waits for some bytes is woken at the latest when they may be read. Tested by
//! `a_task_is_woken_when_its_bytes_may_be_read`.

use std::cell::{Cell, OnceCell};

use ringlog_reactor::{Notified, Notify};

#[derive(Default)]
pub(super) struct Readers(OnceCell<Box<Waiting>>);

#[derive(Default)]
struct Waiting {
    for_change: Notify,
    for_bytes: Notify,
    /// The fewest bytes that must still be appended for a task that waits for bytes. `None`: no task waits
    /// for bytes.
    missing: Cell<Option<usize>>,
}

impl Readers {
    /// Resolves at the next call of [`Readers::notify_all`] or [`Readers::advanced`].
    pub fn changed(&self) -> Notified {
        self.0.get_or_init(Box::default).for_change.notified()
    }

    /// Resolves like [`Readers::changed`], but [`Readers::advanced`] counts only after `bytes` more bytes
    /// were appended. Tasks share one count, so it can resolve earlier.
    pub fn grown(&self, bytes: usize) -> Notified {
        let waiting = self.0.get_or_init(Box::default);
        waiting.missing.set(Some(waiting.missing.get().map_or(bytes, |others| others.min(bytes))));
        waiting.for_bytes.notified()
    }

    /// Records that a batch of `bytes` bytes was appended.
    pub fn appended(&self, bytes: usize) {
        if let Some(Waiting { missing, .. }) = self.0.get().map(Box::as_ref) {
            missing.set(missing.get().map(|missing| missing.saturating_sub(bytes)));
        }
    }

    /// Call it when the high watermark has increased. It wakes the tasks whose wait is over.
    pub fn advanced(&self) {
        match self.0.get() {
            Some(waiting) if waiting.missing.get() == Some(0) => self.notify_all(),
            Some(waiting) => waiting.for_change.notify_all(),
            None => {}
        }
    }

    /// Wakes all tasks.
    pub fn notify_all(&self) {
        if let Some(waiting) = self.0.get() {
            waiting.missing.set(None);
            waiting.for_change.notify_all();
            waiting.for_bytes.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Waker};

    use super::*;

    fn is_woken(notified: &mut Notified) -> bool {
        Pin::new(notified).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn a_task_is_woken_when_its_bytes_may_be_read() {
        let readers = Readers::default();
        let mut first = readers.grown(100);
        readers.appended(60);
        readers.advanced();
        assert!(!is_woken(&mut first), "40 bytes are missing");

        let _wants_more = readers.grown(1_000);
        readers.appended(50);
        assert!(!is_woken(&mut first), "the bytes may not be read yet");
        readers.advanced();
        assert!(is_woken(&mut first));
    }
}
