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

use ringlog_client::{
    AdminError, Client, ConsumedRecord, ErrorCode, GroupConsumer, Record, Transaction, TransactionError,
};
use tokio::time::{Instant, timeout_at};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "invoicer-1".to_owned());
    run(&Client::builder().connect_from_env().await?, &name, tokio::signal::ctrl_c()).await
}

/// A commit costs several round trips, so a transaction takes the orders that arrive within this time.
const GATHERED_FOR: Duration = Duration::from_millis(10);

/// Writes transactions until `stop` resolves.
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
        let (mut gathered, until) = (batch.records, Instant::now() + GATHERED_FOR);
        while Instant::now() < until
            && let Ok(batch) = timeout_at(until, batches.next()).await
        {
            gathered.extend(batch?.records);
        }
        match invoice(gathered, &mut orders, &mut transaction).await {
            Ok(()) => {}
            Err(error) if error.is_retryable() => {
                eprintln!("{error}; going on at the last commit");
                // After the transaction ends, the group's offsets show exactly which orders have invoices.
                tokio::select! {
                    _ = &mut stop => break,
                    ended = end(&mut transaction) => ended?,
                }
                orders.rewind();
            }
            // For example, another process has this name now.
            Err(error) => return Err(error.into()),
        }
    }
    Ok(orders.shutdown(Duration::from_secs(10)).await?)
}

async fn invoice(
    gathered: Vec<ConsumedRecord>,
    orders: &mut GroupConsumer,
    transaction: &mut Transaction,
) -> Result<(), TransactionError> {
    for order in gathered {
        transaction.send("invoices", Record::from(order)).await?;
    }
    transaction.commit_offsets(orders).await?;
    transaction.commit().await
}

/// Ends a transaction that may be open, aborted or even committed. Building it again would do that too, but
/// would take the name away from a process that has replaced this one.
async fn end(transaction: &mut Transaction) -> Result<(), AdminError> {
    loop {
        match transaction.abort().await {
            // The commit that returned an error has taken effect anyway.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::InvalidTransaction => {
                return Ok(());
            }
            Err(error) if error.is_retryable() || error == AdminError::OutcomeUnknown => eprintln!("{error}"),
            ended => return ended,
        }
    }
}
