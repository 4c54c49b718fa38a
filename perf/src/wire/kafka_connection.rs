//! A connection with Kafka's protocol on a reactor core, for Ringlog and for Kafka itself.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::{CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, FetchResponse};
use ringlog_kafka::protocol::{Decodable, Request};
use ringlog_kafka::reply::text;
use ringlog_protocol::batch::split_batches;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{sleep, timeout};

use super::SILENCE;
use super::kafka::{produce, take_acks, topic_name};
use crate::failure::Failure;

/// The version of `Fetch`: the last one without tagged fields. It names topics by name, and not by id.
const FETCH: i16 = 11;
/// The defaults of Kafka's consumers.
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 1 << 20;

/// A connection with Kafka's protocol on a reactor core, for Ringlog and for Kafka itself.
pub struct KafkaConnection {
    stream: TcpStream,
    replies: Replies,
}

impl KafkaConnection {
    pub async fn open(address: SocketAddr) -> Result<KafkaConnection, Failure> {
        Ok(KafkaConnection { stream: TcpStream::connect(address).await?, replies: Replies::default() })
    }

    async fn receive(&mut self) -> Result<(), Failure> {
        let bytes = timeout(SILENCE, self.stream.recv()).await??;
        self.replies.add(&bytes.ok_or("the broker closed the connection")?);
        Ok(())
    }

    /// Sends a request and waits for the reply.
    pub async fn ask<R: Request>(&mut self, version: i16, body: &R) -> Result<R::Response, Failure> {
        self.stream.send(vec![request(version, 0, body)]).await?;
        loop {
            match self.replies.next::<R>(version)? {
                Some((_, reply)) => return Ok(reply),
                None => self.receive().await?,
            }
        }
    }

    /// Creates a topic, and waits until each partition has a leader that can be read.
    pub async fn create_topic(
        &mut self,
        name: &str,
        partitions: u32,
        settings: &[(&str, &str)],
    ) -> Result<(), Failure> {
        let setting = |(key, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        };
        let topic =
            CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(partitions as i32);
        let topic = topic.with_replication_factor(1).with_configs(settings.iter().map(setting).collect());
        let created = self
            .ask(5, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000))
            .await?;
        if let Some(refused) = created.topics.iter().find(|topic| topic.error_code != 0) {
            return Err(format!("the topic {name} was not created: {:?}", refused.error_message).into());
        }
        let led = async {
            for partition in 0..partitions {
                while self.fetch(name, (partition, 0), 0).await.is_err() {
                    sleep(Duration::from_millis(10)).await;
                }
            }
        };
        Ok(timeout(SILENCE, led).await?)
    }

    pub async fn delete_topic(&mut self, name: &str) -> Result<(), Failure> {
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]);
        self.ask(4, &delete.with_timeout_ms(20_000)).await.map(drop)
    }

    /// Appends a batch to the first partition, and waits for its acknowledgement.
    pub async fn append(&mut self, topic: &str, batch: &Bytes) -> Result<(), Failure> {
        self.stream.send(vec![produce(topic, 0, batch.clone())]).await?;
        let mut is_acked = false;
        while !is_acked {
            self.receive().await?;
            take_acks(&mut self.replies, || is_acked = true)?;
        }
        Ok(())
    }

    /// Reads from the first partition, as a consumer with the default settings does. Returns the next offset,
    /// and the bytes of the batches.
    pub async fn read(&mut self, topic: &str, offset: i64) -> Result<(i64, usize), Failure> {
        let records = self.fetch(topic, (0, offset), 1).await?;
        // Kafka may send a part of the last batch.
        let whole = split_batches(&records).map_while(Result::ok);
        Ok(whole.fold((offset, 0), |(_, bytes), (header, batch)| (header.next_offset(), bytes + batch.len())))
    }

    async fn fetch(
        &mut self,
        topic: &str,
        (partition, offset): (u32, i64),
        least: i32,
    ) -> Result<Bytes, Failure> {
        let partition = FetchPartition::default().with_partition(partition as i32).with_fetch_offset(offset);
        let partition = partition.with_current_leader_epoch(-1).with_partition_max_bytes(FETCH_BYTES);
        let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
        let fetch = FetchRequest::default().with_max_wait_ms(FETCH_WAIT_MS).with_min_bytes(least);
        self.stream.send(vec![request(FETCH, 0, &fetch.with_topics(vec![topic]))]).await?;
        // The kernel writes the reply directly into its buffer, so that the client copies little.
        let head = timeout(SILENCE, self.stream.recv_into(BytesMut::with_capacity(8), 8)).await??;
        let length =
            i32::from_be_bytes(*head.first_chunk().ok_or("the broker closed the connection")?) as usize - 4;
        let mut body = self.stream.recv_into(BytesMut::with_capacity(length), length).await?.freeze();
        let reply = FetchResponse::decode(&mut body, FETCH)?;
        match reply.responses.into_iter().flat_map(|topic| topic.partitions).next() {
            Some(partition) if partition.error_code == 0 => Ok(partition.records.unwrap_or_default()),
            other => {
                Err(format!("a fetch was refused: {:?}", other.map(|partition| partition.error_code)).into())
            }
        }
    }
}
