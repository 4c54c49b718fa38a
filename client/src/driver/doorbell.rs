//! Application threads ring the doorbell to make the driver check an endpoint's shared state.
//!
//! An endpoint rings at most once until the driver has answered, and once more when it is dropped. So the
//! number of endpoints bounds the length of `rung`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The id of a producer or consumer within its client.
pub(crate) type EndpointId = u64;

#[derive(Debug, Default)]
pub(crate) struct Doorbell {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    rung: Vec<EndpointId>,
    waker: Option<Waker>,
    removed: bool,
}

impl Doorbell {
    /// Asks the driver to check an endpoint. Returns false if the driver has ended.
    pub fn ring(&self, id: EndpointId) -> bool {
        let mut state = self.lock();
        if state.removed {
            return false;
        }
        state.rung.push(id);
        let waker = state.waker.take();
        drop(state);
        waker.into_iter().for_each(Waker::wake);
        true
    }

    /// Ready when at least one endpoint has rung.
    pub fn poll_rung(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.rung.is_empty() {
            state.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Moves the ids of the endpoints that rang into `rung`, which is empty.
    pub fn take_rung(&self, rung: &mut Vec<EndpointId>) {
        std::mem::swap(&mut self.lock().rung, rung);
    }

    /// The driver ends; later rings are refused.
    pub fn remove(&self) {
        let mut state = self.lock();
        state.removed = true;
        state.rung.clear();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code panics while it holds the lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lets the driver's own tasks ring for one endpoint.
#[derive(Clone)]
pub(crate) struct Bell {
    pub id: EndpointId,
    pub doorbell: Arc<Doorbell>,
}

impl Bell {
    pub fn ring(&self) {
        self.doorbell.ring(self.id);
    }
}

/// The state that an endpoint shares with the driver.
pub(crate) trait Shared {
    /// The application has dropped its endpoint. True: the driver must be woken.
    fn release(&self) -> bool;
}
