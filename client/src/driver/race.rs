//! Runs several attempts concurrently, each starting a little later than the one before it.

use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::runtime::Runtime;

/// Begins the next attempt when one has failed, or the last one takes longer than `patience`. Returns the
/// first success, and drops the other attempts. If there is none, returns all errors in the order of the
/// attempts.
pub(crate) async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    runtime: &Runtime,
    patience: Duration,
    attempts: impl IntoIterator<Item = F>,
) -> Result<T, Vec<E>> {
    let mut waiting = attempts.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut errors: Vec<(usize, E)> = Vec::new();
    loop {
        let next = waiting.next();
        let is_last = next.is_none();
        running.extend(next.map(|(place, attempt)| async move { (place, attempt.await) }));
        let ended = if is_last {
            running.next().await
        } else {
            runtime.timeout(patience, running.next()).await.ok().flatten()
        };
        match ended {
            Some((_, Ok(success))) => return Ok(success),
            Some((place, Err(error))) => {
                errors.insert(errors.partition_point(|(other, _)| *other < place), (place, error))
            }
            None if is_last => break,
            None => {}
        }
    }
    Err(errors.into_iter().map(|(_, error)| error).collect())
}
