//! Workers of a quorum queue of RabbitMQ, with the client `lapin`. AMQP confirms no acknowledgement, but the
//! broker delivers a worker's next job only after it has stored the acknowledgement.

use std::net::SocketAddr;

use futures_util::StreamExt;
use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use lapin::{Connection, ConnectionProperties};

use super::round::{Round, VALUE};
use crate::failure::Failure;

pub fn run(address: SocketAddr, round: &Round) -> Result<(), Failure> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let connection =
            Connection::connect(&format!("amqp://{address}"), ConnectionProperties::default()).await?;
        let (channel, name) = (connection.create_channel().await?, round.name.as_str());
        let mut quorum = FieldTable::default();
        quorum.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
        channel.queue_declare(name.into(), QueueDeclareOptions::durable(), quorum).await?;
        channel.confirm_select(Default::default()).await?;
        for _ in 0..round.jobs {
            channel
                .basic_publish("".into(), name.into(), Default::default(), VALUE, Default::default())
                .await?;
        }
        channel.wait_for_confirms().await?;
        let worker = async |_| {
            let channel = connection.create_channel().await?;
            channel.basic_qos(1, Default::default()).await?;
            let mut jobs =
                channel.basic_consume(name.into(), "".into(), Default::default(), Default::default()).await?;
            loop {
                jobs.next().await.ok_or("the consumer has ended")??.ack(Default::default()).await?;
                if !round.count() {
                    return Ok(());
                }
            }
        };
        round.work(worker).await?;
        channel.queue_delete(name.into(), Default::default()).await?;
        Ok(connection.close(200, "".into()).await?)
    })
}
