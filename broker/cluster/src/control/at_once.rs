//! Runs many small operations on files together.

use std::future::poll_fn;
use std::task::Poll;

/// The most operations that run at a time.
const MOST: usize = 32;

/// Runs an operation for each item, some at a time. Returns the results in the order of the items.
pub async fn at_once<'a, T, F: Future>(items: &'a [T], begin: impl Fn(&'a T) -> F) -> Vec<F::Output> {
    let mut results = Vec::with_capacity(items.len());
    for some in items.chunks(MOST) {
        let mut running: Vec<_> = some.iter().map(|item| (Box::pin(begin(item)), None)).collect();
        poll_fn(|cx| {
            let mut next = Poll::Ready(());
            for (operation, result) in running.iter_mut().filter(|(_, result)| result.is_none()) {
                match operation.as_mut().poll(cx) {
                    Poll::Ready(ready) => *result = Some(ready),
                    Poll::Pending => next = Poll::Pending,
                }
            }
            next
        })
        .await;
        results.extend(running.into_iter().map(|(_, result)| result.expect("it has ended")));
    }
    results
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringlog_reactor::sim::Simulation;
    use ringlog_reactor::{now, sleep};

    use super::*;

    #[test]
    fn they_wait_together_and_keep_their_order() {
        Simulation::new(1).run(async {
            let (begun, items) = (now(), Vec::from_iter(0..2 * MOST as u64));
            let waited = at_once(&items, |item| async move {
                sleep(Duration::from_millis(100 - item)).await;
                *item
            });
            assert_eq!(waited.await, items);
            assert!(now() - begun < Duration::from_millis(200));
        });
    }
}
