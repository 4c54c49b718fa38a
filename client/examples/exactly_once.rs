//! Reads orders and writes invoices exactly once, whichever process or broker fails: the invoices and the
//! offsets of their orders are in one transaction.
//!
//! ```sh
//! ringlog topic create orders && ringlog topic create invoices
//! cargo run -p ringlog-client --example exactly_once -- invoicer-1
//! ringlog consume invoices --committed
//! ```
//!
//! Each process needs a name of its own, which it keeps over restarts. `RINGLOG_BROKER` names another broker.

use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use ringlog_client::{Client, ConsumedBatch, GroupConsumer, Record, Transaction, TransactionError};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "invoicer-1".to_owned());
    run(&Client::builder().connect_from_env().await?, &name, tokio::signal::ctrl_c()).await
}

/// Writes one transaction for each batch of orders, until `stop` resolves.
pub async fn run(client: &Client, name: &str, stop: impl Future) -> Result<(), Box<dyn Error + Send + Sync>> {
    // This aborts what the last process with this name has left open.
    let mut transaction = client.transaction(name).build().await?;
    let group = client.consumer_group("invoicing").topics(["orders"]).read_committed().manual_commits();
    let mut orders = group.instance_id(name).build().await?;
    let mut stop = pin!(stop);
    loop {
        let mut batches = orders.batches();
        let batch = tokio::select! {
            _ = &mut stop => break,
            batch = batches.next() => batch?,
        };
        match invoice(batch, &mut orders, &mut transaction).await {
            Ok(()) => {}
            Err(error) if error.is_retryable() => {
                eprintln!("{error}; going on at the last commit");
                // The transaction may be open, aborted or even committed. Taking the name over ends it, and
                // then the offsets of the group say exactly which orders have their invoices.
                transaction = client.transaction(name).build().await?;
                orders.rewind();
            }
            // For example, another process has this name now.
            Err(error) => return Err(error.into()),
        }
    }
    Ok(orders.shutdown(Duration::from_secs(10)).await?)
}

async fn invoice(
    batch: ConsumedBatch,
    orders: &mut GroupConsumer,
    transaction: &mut Transaction,
) -> Result<(), TransactionError> {
    for order in batch.records {
        transaction.send("invoices", Record::from(order)).await?;
    }
    transaction.commit_offsets(orders).await?;
    transaction.commit().await
}
