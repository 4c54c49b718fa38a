//! Workers of a stream of NATS with the retention of a work queue, with its Rust client.

use std::net::SocketAddr;

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::stream::{Config, RetentionPolicy};
use futures_util::StreamExt;

use super::round::{Round, VALUE};
use crate::failure::Failure;

pub fn run(address: SocketAddr, round: &Round) -> Result<(), Failure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (context, name) =
            (async_nats::jetstream::new(async_nats::connect(address.to_string()).await?), &round.name);
        let config =
            Config { name: name.clone(), retention: RetentionPolicy::WorkQueue, ..Config::default() };
        let stream = context.create_stream(config).await?;
        for _ in 0..round.jobs {
            context.publish(name.clone(), VALUE.into()).await?.await?;
        }
        let config = pull::Config { durable_name: Some(name.clone()), ..pull::Config::default() };
        let consumer = stream.create_consumer(config).await?;
        let worker = async |_| {
            let mut jobs = consumer.stream().max_messages_per_batch(1).messages().await?;
            loop {
                jobs.next().await.ok_or("the consumer has ended")??.double_ack().await?;
                if !round.count() {
                    return Ok(());
                }
            }
        };
        round.work(worker).await?;
        Ok(context.delete_stream(name).await.map(drop)?)
    })
}
