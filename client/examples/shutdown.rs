//! A service that reads orders and writes invoices, and ends gracefully at SIGTERM or Ctrl-C: each order that
//! it has taken gets its invoice, and the other members get its partitions at once.
//!
//! ```sh
//! ringlog topic create orders && ringlog topic create invoices
//! cargo run -p ringlog-client --example shutdown
//! ```
//!
//! `RINGLOG_BROKER` names another broker.

use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use ringlog_client::{Client, GroupConsumer, Producer, Record};
use tokio::signal::unix::{SignalKind, signal};

/// Twice this is less than the 30 seconds after which Kubernetes kills a pod.
const DEADLINE: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut terminated = signal(SignalKind::terminate())?;
    let client = Client::builder().wait_for_broker(Duration::from_secs(60)).connect_from_env().await?;
    let stop = async {
        tokio::select! {
            _ = terminated.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    };
    run(&client, stop).await
}

/// Writes an invoice for each order, until `stop` resolves or an invoice fails.
pub async fn run(client: &Client, stop: impl Future) -> Result<(), Box<dyn Error + Send + Sync>> {
    let invoices = client.producer("invoices").build().await?;
    let mut orders = client.consumer_group("invoicing").topics(["orders"]).build().await?;
    let served = serve(&mut orders, &invoices, stop).await;
    // Shuts down also after an error. The failed order is not committed, so the next member gets it.
    let left = orders.shutdown(DEADLINE).await;
    let closed = invoices.close(DEADLINE).await;
    served.and(left.map_err(Into::into)).and(closed.map_err(Into::into))
}

async fn serve(
    orders: &mut GroupConsumer,
    invoices: &Producer,
    stop: impl Future,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (committer, mut stop) = (orders.committer(), pin!(stop));
    loop {
        // Only the wait for an order is interrupted, and never the work on one.
        let order = tokio::select! {
            _ = &mut stop => return Ok(()),
            order = orders.next() => order?,
        };
        invoices.send(Record::from(order.clone())).await?.await?;
        // Asking for the next order would also mark this one, but the service may stop before that.
        committer.mark(&order);
    }
}
