//! A worker of a queue. It runs eight jobs at a time, tries a job again with growing delays, and rejects one
//! that can never succeed. Start as many of these services as the load needs.
//!
//! ```sh
//! ringlog topic create orders && ringlog topic create orders.dead
//! ringlog group alter billing --set errors.deadletterqueue.topic.name=orders.dead
//! cargo run -p ringlog-client --example jobs
//! printf '12\ntwelve\n' | ringlog produce orders
//! ```
//!
//! `RINGLOG_BROKER` names another broker. Ctrl-C ends the service.

use std::error::Error;
use std::io::Write;
use std::pin::pin;
use std::time::Duration;

use ringlog_client::{Client, Job};
use tokio::task::JoinSet;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let bill = async |amount| writeln!(std::io::stdout(), "billed {amount} pieces");
    run(&Client::builder().connect_from_env().await?, bill, tokio::signal::ctrl_c()).await
}

/// Bills orders until `stop` resolves, and then finishes the jobs that have begun.
pub async fn run<F: Future<Output = std::io::Result<()>> + Send + 'static>(
    client: &Client,
    bill: impl Fn(u32) -> F,
    stop: impl Future,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut queue = client.queue("orders", "billing").prefetch(8).build().await?;
    let (mut running, mut stop) = (JoinSet::new(), pin!(stop));
    loop {
        tokio::select! {
            _ = &mut stop => break,
            Some(ended) = running.join_next() => ended?,
            job = queue.next() => {
                let job = job?;
                let billing = amount_of(&job).map(&bill);
                running.spawn(settle(job, billing));
            }
        }
    }
    let (closed, _) = tokio::join!(queue.close(), running.join_all());
    Ok(closed?)
}

fn amount_of(job: &Job) -> Option<u32> {
    std::str::from_utf8(job.value.as_deref()?).ok()?.parse().ok()
}

async fn settle(job: Job, billing: Option<impl Future<Output = std::io::Result<()>>>) {
    let delay = Duration::from_millis(100 << job.deliveries().min(10));
    let settled = match billing {
        None => job.reject("the amount is no number").await,
        Some(billing) => match billing.await {
            Ok(()) => job.ack().await,
            Err(_) => job.retry_after(delay).await,
        },
    };
    if let Err(error) = settled {
        eprintln!("the job may come again: {error}");
    }
}
