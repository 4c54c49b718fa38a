//! A connection to a broker with Kafka's protocol.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{FindCoordinatorRequest, MetadataRequest, ProduceRequest, TopicName};
use ringlog_kafka::protocol::Request;
use ringlog_kafka::reply;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::timeout;

use crate::broker::KAFKA_PORT;
use crate::context::Context;
use crate::history::Event;

/// A client gives up a connection after this time without a reply.
const ANSWERED_WITHIN: Duration = Duration::from_secs(20);
/// The connect timeout. It is needed because a machine without power does not refuse a connection.
const CONNECTED_WITHIN: Duration = Duration::from_secs(2);

/// The connection is lost, or the broker is not the right one any more.
#[derive(Debug)]
pub struct Ended;

impl From<std::io::Error> for Ended {
    fn from(_: std::io::Error) -> Ended {
        Ended
    }
}

/// What a coordinator is responsible for.
#[derive(Clone, Copy)]
pub enum CoordinatorOf<'a> {
    /// The members and offsets of this group.
    Group(&'a str),
    /// The transactions of this id.
    Transactions(&'a str),
}

/// A connection to a broker with Kafka's protocol.
pub struct KafkaConnection<'a> {
    context: &'a Context,
    stream: TcpStream,
    replies: Replies,
    sent: i32,
    answered: i32,
}

impl<'a> KafkaConnection<'a> {
    /// Connects to the broker on this machine.
    ///
    /// # Errors
    /// If the broker does not listen, or does not answer.
    pub async fn connect(context: &'a Context, machine: IpAddr) -> Result<KafkaConnection<'a>, Ended> {
        let connecting = TcpStream::connect(SocketAddr::new(machine, KAFKA_PORT));
        let stream = timeout(CONNECTED_WITHIN, connecting).await.map_err(|_| Ended)??;
        Ok(KafkaConnection { context, stream, replies: Replies::default(), sent: 0, answered: 0 })
    }

    /// Connects to the broker that leads a partition.
    ///
    /// # Errors
    /// If no broker knows the leader.
    pub async fn to_leader(
        context: &'a Context,
        topic: &str,
        partition: u32,
    ) -> Result<KafkaConnection<'a>, Ended> {
        let wanted = MetadataRequestTopic::default().with_name(Some(TopicName(reply::text(topic))));
        let ask = MetadataRequest::default().with_topics(Some(vec![wanted]));
        let known = KafkaConnection::to_any(context).await?.ask(9, &ask).await?;
        let topic = known.topics.first().ok_or(Ended)?;
        let partition = topic.partitions.iter().find(|one| one.partition_index == partition as i32);
        let leader = partition.ok_or(Ended)?.leader_id;
        let broker = known.brokers.iter().find(|broker| broker.node_id == leader).ok_or(Ended)?;
        KafkaConnection::connect(context, broker.host.parse().map_err(|_| Ended)?).await
    }

    /// Connects to the coordinator of a group or of a transactional id.
    ///
    /// # Errors
    /// If no broker knows the coordinator.
    pub async fn to_coordinator(
        context: &'a Context,
        of: CoordinatorOf<'_>,
    ) -> Result<KafkaConnection<'a>, Ended> {
        let (kind, key) = match of {
            CoordinatorOf::Group(group) => (0, group),
            CoordinatorOf::Transactions(id) => (1, id),
        };
        let ask = FindCoordinatorRequest::default()
            .with_key_type(kind)
            .with_coordinator_keys(vec![reply::text(key)]);
        let found = KafkaConnection::to_any(context).await?.ask(4, &ask).await?;
        let found = found.coordinators.first().filter(|found| found.error_code == 0).ok_or(Ended)?;
        KafkaConnection::connect(context, found.host.parse().map_err(|_| Ended)?).await
    }

    async fn to_any(context: &'a Context) -> Result<KafkaConnection<'a>, Ended> {
        for address in context.addresses() {
            if let Ok(broker) = KafkaConnection::connect(context, address.ip()).await {
                return Ok(broker);
            }
        }
        Err(Ended)
    }

    /// Sends a request, without waiting for the reply.
    ///
    /// # Errors
    /// If the connection is lost.
    pub async fn send<R: Request>(&mut self, version: i16, body: &R) -> Result<(), Ended> {
        self.sent += 1;
        Ok(self.stream.send(vec![request(version, self.sent, body)]).await?)
    }

    /// The reply to the oldest request that has none yet.
    ///
    /// # Errors
    /// If the connection is lost, or there is no reply for a long time.
    pub async fn next<R: Request>(&mut self, version: i16) -> Result<R::Response, Ended> {
        loop {
            match self.replies.next::<R>(version) {
                Ok(Some((correlation, body))) => {
                    self.answered += 1;
                    if correlation == self.answered {
                        return Ok(body);
                    }
                    let what =
                        format!("the reply to request {correlation} came before that to {}", self.answered);
                    return Err(self.broken(&what));
                }
                Ok(None) => {}
                Err(why) => return Err(self.broken(&why)),
            }
            let more = timeout(ANSWERED_WITHIN, self.stream.recv()).await.map_err(|_| Ended)??;
            self.replies.add(&more.ok_or(Ended)?);
        }
    }

    /// Sends a request, and returns its reply.
    ///
    /// # Errors
    /// As [`KafkaConnection::next`].
    pub async fn ask<R: Request>(&mut self, version: i16, body: &R) -> Result<R::Response, Ended> {
        self.send(version, body).await?;
        self.next::<R>(version).await
    }

    fn broken(&self, what: &str) -> Ended {
        self.context.saw(Event::Broken(format!("a client of Kafka's protocol got an invalid reply: {what}")));
        Ended
    }
}

/// A request with one batch. All in-sync replicas must have it before the reply.
pub fn produce_request(topic: &str, partition: u32, batch: &Bytes) -> ProduceRequest {
    let partition =
        PartitionProduceData::default().with_index(partition as i32).with_records(Some(batch.clone()));
    let topic = TopicProduceData::default()
        .with_name(TopicName(reply::text(topic)))
        .with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(5_000).with_topic_data(vec![topic])
}
