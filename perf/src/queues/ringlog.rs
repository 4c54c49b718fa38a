//! Workers of the bundled client, with its default settings.

use std::net::SocketAddr;

use ringlog_client::{Client, Record, block_on};

use super::round::{Round, VALUE};
use crate::failure::Failure;

pub fn run(address: SocketAddr, round: &Round) -> Result<(), Failure> {
    block_on(async {
        let client = Client::connect([address.to_string()]).await?;
        client.admin().create_topic(&round.name).partitions(1).send().await?;
        let producer = client.producer(&round.name).build().await?;
        for _ in 0..round.jobs {
            producer.send(Record::new(VALUE)).await?;
        }
        producer.flush_checked().await?;
        let worker = async |_| {
            let mut queue = client.queue(&round.name, &round.name).build().await?;
            loop {
                queue.next().await?.ack().await?;
                if !round.count() {
                    return Ok(());
                }
            }
        };
        round.work(worker).await
    })
}
