//! Runs many small operations on files together.

use futures_util::future::join_all;

/// The most operations that run at a time. Up to 30, `join_all` polls them in order and needs no wakers of
/// its own.
const MOST: usize = 30;

/// Runs an operation for each item, some at a time. Returns the results in the order of the items.
pub async fn at_once<'a, T, F: Future>(items: &'a [T], begin: impl Fn(&'a T) -> F) -> Vec<F::Output> {
    let mut results = Vec::with_capacity(items.len());
    for some in items.chunks(MOST) {
        results.extend(join_all(some.iter().map(&begin)).await);
    }
    results
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ringlog_reactor::{now, sleep};
    use ringlog_reactor_sim::Simulation;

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
