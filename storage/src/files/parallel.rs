//! Runs many small operations at the same time on one core.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;

use ringlog_reactor::spawn;

use crate::error::StoreError;
use crate::files::permits::Permits;

/// Runs `action` for all items, at most `at_once` at a time. After an error it starts no more actions, and
/// waits for the running ones. A fatal error is returned in preference to a retriable one, because the caller
/// must not retry after a failed sync.
pub(crate) async fn in_parallel<'a, T, F>(
    at_once: usize,
    all: impl Iterator<Item = &'a T>,
    action: impl Fn(T) -> F,
) -> Result<(), StoreError>
where
    T: Clone + 'a,
    F: Future<Output = Result<(), StoreError>> + 'static,
{
    run_all(at_once, &mut all.map(|one| Box::pin(action(one.clone())) as Action)).await
}

type Action = Pin<Box<dyn Future<Output = Result<(), StoreError>>>>;

async fn run_all(at_once: usize, all: &mut dyn Iterator<Item = Action>) -> Result<(), StoreError> {
    let permits = Permits::new(at_once);
    let failed: Rc<RefCell<Option<StoreError>>> = Rc::default();
    let mut tasks = Vec::new();
    loop {
        let permit = permits.acquire().await;
        if failed.borrow().is_some() {
            break;
        }
        let Some(action) = all.next() else { break };
        let failed = Rc::clone(&failed);
        tasks.push(spawn(async move {
            if let Err(error) = action.await {
                let mut failed = failed.borrow_mut();
                if failed.as_ref().is_none_or(StoreError::can_be_waited_out) {
                    *failed = Some(error);
                }
            }
            drop(permit);
        }));
    }
    for task in tasks {
        task.await;
    }
    let failed = failed.borrow_mut().take();
    failed.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::{Error, ErrorKind};
    use std::time::Duration;

    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;
    use crate::error::SYNCING;

    #[test]
    fn a_failed_sync_is_returned_before_an_error_of_a_full_disk() {
        let full = || Err(StoreError::io("creating", "a")(ErrorKind::StorageFull.into()));
        let failed = || Err(StoreError::io(SYNCING, "b")(Error::other("rotten")));
        for failing_first in [false, true] {
            let error =
                Simulation::new(1).run(in_parallel(2, [false, true].iter(), move |sync: bool| async move {
                    if sync != failing_first {
                        sleep(Duration::from_millis(1)).await;
                    }
                    if sync { failed() } else { full() }
                }));
            assert!(error.is_err_and(|error| !error.can_be_waited_out()));
        }
    }

    #[test]
    fn nothing_is_started_after_an_error() {
        let begun = Rc::new(Cell::new(0));
        let result = Simulation::new(1).run(in_parallel(16, [(); 1000].iter(), |()| {
            begun.set(begun.get() + 1);
            async { Err(StoreError::DiskFull) }
        }));
        assert!(result.is_err() && begun.get() <= 16);
    }
}
