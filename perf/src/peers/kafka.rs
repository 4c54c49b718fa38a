//! Apache Kafka with librdkafka. Each producer is a separate client, with its own threads and connection.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer, StreamConsumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Message};
use rdkafka::producer::future_producer::DeliveryFuture;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use ringlog_loadgen::executor::{Executor, now_ns, sleep_until};
use ringlog_loadgen::target::{
    Connection, Description, Extent, Incoming, Outgoing, Publisher, Subscriber, Target, TargetError,
};

use super::setup::Setup;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a full queue, because librdkafka does not notify when there is space again.
const QUEUE_FULL_PAUSE_NS: u64 = 100_000;
/// The pause between two checks whether a new partition has a leader.
const LEADER_PAUSE_NS: u64 = 50_000_000;

/// A broker that speaks Kafka's protocol.
#[derive(Clone, Debug)]
pub struct Kafka {
    pub setup: Setup,
    /// The setting with which a topic gets the ack class, if that is not the default.
    pub topic_setting: Option<(&'static str, &'static str)>,
}

impl Kafka {
    fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.setup.address).set("socket.nagle.disable", "true");
        config
    }

    /// The settings that affect a comparison. [`Kafka::producer`] sets the same.
    fn producer_settings(&self) -> [(&'static str, &'static str); 4] {
        let (linger_ms, batch_bytes) =
            if self.setup.large_batches { ("5", "1000000") } else { ("0", "16384") };
        [("acks", "all"), ("linger.ms", linger_ms), ("batch.size", batch_bytes), ("compression.type", "none")]
    }

    fn producer(&self) -> Result<FutureProducer, TargetError> {
        let mut config = self.config();
        for (name, value) in self.producer_settings() {
            config.set(name, value);
        }
        config.create().map_err(refused)
    }
}

impl Target for Kafka {
    type Connection = KafkaConnection;

    fn executor(&self) -> Executor {
        Executor::Tokio
    }

    async fn connect(&self) -> Result<KafkaConnection, TargetError> {
        let client: BaseConsumer = self.config().set("group.id", "ringlog-perf").create().map_err(refused)?;
        client.fetch_metadata(None, TIMEOUT).map_err(refused)?;
        Ok(KafkaConnection { kafka: self.clone(), client, producers: RefCell::default() })
    }
}

/// A client for metadata, from which producers and consumers are created.
pub struct KafkaConnection {
    kafka: Kafka,
    client: BaseConsumer,
    /// Keeps the producers until the run is over. Dropping a producer blocks the thread for up to 100 ms,
    /// which would delay the last acks of the others, and lower the measured rate.
    producers: RefCell<Vec<FutureProducer>>,
}

impl KafkaConnection {
    /// The number of partitions of a topic, when each of them has a leader.
    async fn led_partitions(&self, topic: &str) -> Result<u32, TargetError> {
        loop {
            let metadata = self.client.fetch_metadata(Some(topic), TIMEOUT).map_err(refused)?;
            let partitions = metadata.topics().first().map(|topic| topic.partitions()).unwrap_or_default();
            if !partitions.is_empty() && partitions.iter().all(|partition| partition.leader() >= 0) {
                return Ok(partitions.len() as u32);
            }
            sleep_until(now_ns() + LEADER_PAUSE_NS).await;
        }
    }

    /// The offsets of a partition. The metadata may name its leader before that broker knows that it leads.
    async fn extent(&self, topic: &str, partition: i32) -> Result<Extent, TargetError> {
        let give_up_ns = now_ns() + TIMEOUT.as_nanos() as u64;
        loop {
            match self.client.fetch_watermarks(topic, partition, TIMEOUT) {
                Ok((start, end)) => return Ok(Extent { start: start.max(0) as u64, end: end.max(0) as u64 }),
                Err(error)
                    if now_ns() < give_up_ns
                        && error.rdkafka_error_code() == Some(RDKafkaErrorCode::NotLeaderForPartition) =>
                {
                    sleep_until(now_ns() + LEADER_PAUSE_NS).await;
                }
                Err(error) => return Err(refused(error)),
            }
        }
    }

    fn admin(&self) -> Result<AdminClient<DefaultClientContext>, TargetError> {
        self.kafka.config().create().map_err(refused)
    }
}

impl Connection for KafkaConnection {
    type Publisher = KafkaPublisher;
    type Subscriber = KafkaSubscriber;

    fn describe(&self) -> Description {
        let mut settings: BTreeMap<String, String> = BTreeMap::new();
        settings.extend(self.kafka.producer_settings().map(|(name, value)| (name.into(), value.into())));
        if let Some((name, value)) = self.kafka.topic_setting {
            settings.insert(name.into(), value.into());
        }
        Description {
            name: "Kafka".into(),
            version: format!("by librdkafka {}", rdkafka::util::get_rdkafka_version().1),
            address: self.kafka.setup.address.clone(),
            ack_class: self.kafka.setup.class,
            settings,
        }
    }

    async fn create_topic(&self, topic: &str, partitions: u32) -> Result<u32, TargetError> {
        let mut new = NewTopic::new(
            topic,
            partitions as i32,
            TopicReplication::Fixed(self.kafka.setup.replicas as i32),
        );
        if let Some((name, value)) = self.kafka.topic_setting {
            new = new.set(name, value);
        }
        let created = self.admin()?.create_topics([&new], &AdminOptions::new()).await.map_err(refused)?;
        match created.into_iter().next() {
            Some(Err((_, code))) if code != RDKafkaErrorCode::TopicAlreadyExists => {
                Err(TargetError::refused(format!("Kafka cannot create the topic: {code}")))
            }
            _ => self.led_partitions(topic).await,
        }
    }

    async fn delete_topic(&self, topic: &str) -> Result<(), TargetError> {
        self.admin()?.delete_topics(&[topic], &AdminOptions::new()).await.map_err(refused)?;
        Ok(())
    }

    async fn extents(&self, topic: &str) -> Result<Vec<Extent>, TargetError> {
        let mut extents = Vec::new();
        for partition in 0..self.led_partitions(topic).await? {
            extents.push(self.extent(topic, partition as i32).await?);
        }
        Ok(extents)
    }

    async fn publisher(&self, topic: &str) -> Result<KafkaPublisher, TargetError> {
        let producer = self.kafka.producer()?;
        self.producers.borrow_mut().push(producer.clone());
        Ok(KafkaPublisher { topic: topic.to_string(), producer })
    }

    async fn subscriber(&self, topic: &str, from: &[(u32, u64)]) -> Result<KafkaSubscriber, TargetError> {
        let mut config = self.kafka.config();
        config
            .set("group.id", "ringlog-perf")
            .set("enable.auto.commit", "false")
            .set("fetch.wait.max.ms", "10");
        let consumer: StreamConsumer = config.create().map_err(refused)?;
        let mut places = TopicPartitionList::new();
        for (partition, offset) in from {
            places
                .add_partition_offset(topic, *partition as i32, Offset::Offset(*offset as i64))
                .map_err(refused)?;
        }
        consumer.assign(&places).map_err(refused)?;
        Ok(KafkaSubscriber { consumer })
    }
}

pub struct KafkaPublisher {
    topic: String,
    producer: FutureProducer,
}

impl Publisher for KafkaPublisher {
    type Ack = KafkaAck;

    async fn publish(&mut self, record: Outgoing) -> Result<KafkaAck, TargetError> {
        let mut next = FutureRecord::<[u8], [u8]>::to(&self.topic).payload(&record.value);
        if let Some(key) = &record.key {
            next = next.key(key);
        }
        if let Some(partition) = record.partition {
            next = next.partition(partition as i32);
        }
        loop {
            match self.producer.send_result(next) {
                Ok(delivery) => return Ok(KafkaAck(delivery)),
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), again)) => {
                    next = again;
                    sleep_until(now_ns() + QUEUE_FULL_PAUSE_NS).await;
                }
                Err((error, _)) => return Err(refused(error)),
            }
        }
    }

    async fn flush(&mut self) {
        // Nothing to do: the client waits at most 5 ms for more records.
    }
}

pub struct KafkaAck(DeliveryFuture);

impl Future for KafkaAck {
    type Output = Result<(), TargetError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|delivered| match delivered {
            Ok(Ok(_)) => Ok(()),
            Ok(Err((error, _))) => Err(TargetError::unknown(format!("Kafka did not acknowledge: {error}"))),
            Err(_) => Err(TargetError::unknown("the Kafka client ended before the ack")),
        })
    }
}

pub struct KafkaSubscriber {
    consumer: StreamConsumer,
}

impl Subscriber for KafkaSubscriber {
    async fn next(&mut self, into: &mut Vec<Incoming>) -> Result<(), TargetError> {
        let message = self.consumer.recv().await.map_err(refused)?;
        into.push(incoming(&message));
        Ok(())
    }
}

fn incoming(message: &BorrowedMessage<'_>) -> Incoming {
    Incoming {
        partition: message.partition() as u32,
        offset: message.offset() as u64,
        value: Bytes::copy_from_slice(message.payload().unwrap_or_default()),
    }
}

fn refused(error: KafkaError) -> TargetError {
    TargetError::refused(Cow::Owned(format!("Kafka: {error}")))
}
