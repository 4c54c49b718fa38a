//! The driver's tasks. All of them run inside one task of the runtime, so no two of them ever run at the same
//! time, and they end together.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use futures_util::StreamExt;
use futures_util::future::{AbortHandle, Abortable};
use futures_util::stream::FuturesUnordered;

use crate::driver::lock::Lock;

type Boxed = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Default)]
pub(crate) struct Tasks {
    inlet: Lock<Inlet>,
}

#[derive(Default)]
struct Inlet {
    added: Vec<Boxed>,
    /// Wakes the task that runs all others.
    waker: Option<Waker>,
    ended: bool,
}

/// Cancels its task when it is dropped.
#[derive(Debug)]
#[must_use = "dropping it cancels the task"]
pub(crate) struct Task(AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Tasks {
    /// Starts a task. It runs until it ends or `end` is called.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.add(Box::pin(future));
    }

    fn add(&self, task: Boxed) {
        let mut inlet = self.inlet.lock();
        if inlet.ended {
            return;
        }
        inlet.added.push(task);
        let waker = inlet.waker.take();
        drop(inlet);
        waker.into_iter().for_each(Waker::wake);
    }

    /// Starts a task that is cancelled when the returned handle is dropped.
    pub fn spawn_cancellable(&self, future: impl Future<Output = ()> + Send + 'static) -> Task {
        let (handle, registration) = AbortHandle::new_pair();
        let task = Abortable::new(future, registration);
        self.spawn(async move {
            // The result only says whether the task was cancelled.
            let _ = task.await;
        });
        Task(handle)
    }

    /// Runs the spawned tasks until `end` is called or this future is dropped. Tasks that are left then are
    /// dropped.
    pub async fn run(&self) {
        let mut all = FuturesUnordered::new();
        let closing = EndOnDrop(self);
        poll_fn(|context| self.poll(&mut all, context)).await;
        drop(closing);
    }

    /// Ends all tasks.
    pub fn end(&self) {
        let (left, waker) = {
            let mut inlet = self.inlet.lock();
            inlet.ended = true;
            (std::mem::take(&mut inlet.added), inlet.waker.take())
        };
        drop(left);
        waker.into_iter().for_each(Waker::wake);
    }

    fn poll(&self, all: &mut FuturesUnordered<Boxed>, context: &mut Context<'_>) -> Poll<()> {
        loop {
            {
                let mut inlet = self.inlet.lock();
                if inlet.ended {
                    return Poll::Ready(());
                }
                all.extend(inlet.added.drain(..));
                if !inlet.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                    inlet.waker = Some(context.waker().clone());
                }
            }
            let ended = matches!(all.poll_next_unpin(context), Poll::Ready(Some(())));
            let inlet = self.inlet.lock();
            if !ended && !inlet.ended && inlet.added.is_empty() {
                return Poll::Pending;
            }
        }
    }
}

/// Ends all tasks when it is dropped, so that nothing can be spawned afterwards.
struct EndOnDrop<'a>(&'a Tasks);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.end();
    }
}
