//! A service with a consumer group and parallel workers. After a crash, it resumes at the first order that no
//! worker had finished.
//!
//! ```sh
//! ringlog topic create orders --partitions 4
//! cargo run -p ringlog-client --example workers      # in as many terminals as you like
//! seq 100 | ringlog produce orders
//! ```
//!
//! `RINGLOG_BROKER` names another broker. Ctrl-C ends the service.

use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ringlog_client::{Client, ConsumedRecord, ConsumerEvent};
use tokio::sync::Semaphore;

/// How many orders are handled at the same time.
const WORKERS: usize = 16;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let client = Client::builder().connect_from_env().await?;
    let handle = async |order: ConsumedRecord| {
        tokio::time::sleep(Duration::from_millis(100)).await;
        println!("billed {:?}", order.value.unwrap_or_default());
    };
    run(&client, handle, tokio::signal::ctrl_c()).await
}

/// Passes each order to `handle`, until `stop` resolves.
pub async fn run<F: Future<Output = ()> + Send + 'static>(
    client: &Client,
    handle: impl Fn(ConsumedRecord) -> F,
    stop: impl Future,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut orders = client.consumer_group("billing").topics(["orders"]).manual_marks().build().await?;
    let (workers, mut stop) = (Arc::new(Semaphore::new(WORKERS)), pin!(stop));
    loop {
        // No order is taken while all workers are busy.
        let next = async { (Arc::clone(&workers).acquire_owned().await, orders.next_event().await) };
        let (worker, event) = tokio::select! {
            _ = &mut stop => break,
            next = next => next,
        };
        match event {
            Ok(ConsumerEvent::Record(order)) => {
                let (work, committer) = (handle(order.clone()), orders.committer());
                tokio::spawn(async move {
                    work.await;
                    committer.mark(&order);
                    drop(worker);
                });
            }
            // Nothing to do: the member itself waits for the marks of a revoked partition.
            Ok(change) => eprintln!("{change:?}"),
            // The member tries again.
            Err(error) => eprintln!("{error}"),
        }
    }
    // This waits for the workers, and commits what they have finished.
    Ok(orders.shutdown(Duration::from_secs(20)).await?)
}
