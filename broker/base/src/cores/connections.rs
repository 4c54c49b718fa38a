//! How many connections the clients of a node have, on all cores and threads.
//!
//! Invariant: there are never more connections than the node has descriptors for.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The count and its limit, which is 0 until the node serves clients.
#[derive(Default)]
pub struct Connections {
    count: AtomicUsize,
    most: AtomicUsize,
}

/// A connection that counts until this is dropped.
pub struct Reserved(Arc<Connections>);

impl Connections {
    /// Sets the limit.
    pub fn allow(&self, most: usize) {
        self.most.store(most, Relaxed);
    }

    /// The limit.
    pub fn most(&self) -> usize {
        self.most.load(Relaxed)
    }

    /// How many more connections there may be.
    pub fn unused(&self) -> usize {
        self.most().saturating_sub(self.count.load(Relaxed))
    }

    /// Counts one more connection, unless the limit is reached.
    #[must_use]
    pub fn add(&self) -> bool {
        self.count.try_update(Relaxed, Relaxed, |count| (count < self.most()).then_some(count + 1)).is_ok()
    }

    /// Stops counting a closed connection that [`Connections::add`] has counted.
    pub fn remove(&self) {
        assert!(self.count.fetch_sub(1, Relaxed) > 0, "only a counted connection is removed");
    }

    /// Counts a connection that is not served by a core. `None`: the limit is reached.
    pub fn reserve(self: &Arc<Self>) -> Option<Reserved> {
        self.add().then(|| Reserved(Arc::clone(self)))
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.0.remove();
    }
}
