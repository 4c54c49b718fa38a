//! Moves the orders that cannot be handled to a dead-letter topic, so that they do not block other orders and
//! are not lost. Headers say where each one came from, and why it has failed.
//!
//! ```sh
//! ringlog topic create orders && ringlog topic create orders.dead
//! cargo run -p ringlog-client --example dead_letters
//! printf '12\ntwelve\n' | ringlog produce orders
//! ```
//!
//! `RINGLOG_BROKER` names another broker. Ctrl-C ends the service.

use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use ringlog_client::{Client, ConsumedRecord, Record};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    run(&Client::builder().connect_from_env().await?, tokio::signal::ctrl_c()).await
}

/// Handles orders until `stop` resolves.
pub async fn run(client: &Client, stop: impl Future) -> Result<(), Box<dyn Error + Send + Sync>> {
    let dead_letters = client.producer("orders.dead").build().await?;
    let mut orders = client.consumer_group("pricing").topics(["orders"]).build().await?;
    let (committer, mut stop) = (orders.committer(), pin!(stop));
    loop {
        let order = tokio::select! {
            _ = &mut stop => break,
            order = orders.next() => order?,
        };
        if let Err(error) = price(&order) {
            let origin = format!("{}/{}/{}", order.topic, order.partition, order.offset);
            let letter =
                Record::from(order.clone()).header("origin", origin).header("error", error.to_string());
            // The order is processed only when its copy is on stable storage.
            dead_letters.send(letter).await?.await?;
        }
        committer.mark(&order);
    }
    Ok(orders.shutdown(Duration::from_secs(10)).await?)
}

fn price(order: &ConsumedRecord) -> Result<(), Box<dyn Error + Send + Sync>> {
    let amount: u32 = std::str::from_utf8(order.value.as_deref().ok_or("it has no value")?)?.parse()?;
    println!("{amount} pieces cost {}", u64::from(amount) * 3);
    Ok(())
}
