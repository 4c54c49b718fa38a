//! Clients of Kafka's protocol, as simple as the others: they send the same prepared request again and again.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use bytes::Bytes;
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{MetadataRequest, ProduceRequest, TopicName};
use ringlog_kafka::reply::text;
use ringlog_reactor::net::TcpStream as ReactorStream;
use ringlog_reactor::{now, spawn};

use super::SILENCE;
use super::pipeline::{Done, Until};
use crate::failure::Failure;
use crate::stats::Latencies;

const READ_BYTES: usize = 64 << 10;
const PRODUCE: i16 = 9;
const METADATA: i16 = 9;

pub(super) fn topic_name(topic: &str) -> TopicName {
    TopicName(text(topic))
}

/// A request to append this batch, and to acknowledge it at the ack level of the topic.
pub(super) fn produce(topic: &str, partition: u32, batch: Bytes) -> Bytes {
    let data = PartitionProduceData::default().with_index(partition as i32).with_records(Some(batch));
    let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    request(
        PRODUCE,
        0,
        &ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![data]),
    )
}

/// Calls `each` for every complete acknowledgement. It reads only the error, as the loop with our own
/// protocol does, so that the time of a decoder is in neither figure.
pub(super) fn take_acks(replies: &mut Replies, mut each: impl FnMut()) -> Result<(), Failure> {
    while let Some(reply) = replies.next_frame() {
        // The error comes after the header, one topic with a short name, and the partition's number.
        let error = reply.get(6).and_then(|name| reply.get(11 + usize::from(*name)..)?.first_chunk());
        match i16::from_be_bytes(*error.ok_or("a reply without a partition")?) {
            0 => each(),
            code => return Err(format!("the broker refused a batch with error {code}").into()),
        }
    }
    Ok(())
}

/// A closed loop on one blocking connection, with a fixed number of batches in flight.
pub struct KafkaPipeline {
    stream: TcpStream,
    replies: Replies,
    chunk: Vec<u8>,
    request: Bytes,
    depth: usize,
}

impl KafkaPipeline {
    /// Connects. The partition must exist.
    pub fn connect(
        address: SocketAddr,
        topic: &str,
        batch: Bytes,
        depth: usize,
    ) -> Result<KafkaPipeline, Failure> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(SILENCE))?;
        let (replies, request) = (Replies::default(), produce(topic, 0, batch));
        Ok(KafkaPipeline { stream, replies, chunk: vec![0; READ_BYTES], request, depth })
    }

    /// Runs the loop until the end, and until all acknowledgements have arrived.
    pub fn run(&mut self, until: Until) -> Result<Done, Failure> {
        let begun = Instant::now();
        let mut started = std::collections::VecDeque::new();
        let (mut latencies, mut sent, mut time) = (Latencies::default(), 0, begun);
        loop {
            let wanted = match until {
                Until::Count(count) => count - sent,
                Until::Elapsed(limit) if time - begun < limit => usize::MAX,
                Until::Elapsed(_) => 0,
            };
            let sending = (self.depth - started.len()).min(wanted);
            if sending == 0 && started.is_empty() {
                break;
            }
            if sending > 0 {
                started.extend(std::iter::repeat_n(Instant::now(), sending));
                // One write for all requests, as in the loop with our own protocol.
                let requests = vec![std::io::IoSlice::new(&self.request); sending];
                write_all(&mut self.stream, requests)?;
                sent += sending;
            }
            let read = match self.stream.read(&mut self.chunk)? {
                0 => return Err("the broker closed the connection".into()),
                read => read,
            };
            time = Instant::now();
            self.replies.add(&self.chunk[..read]);
            take_acks(&mut self.replies, || {
                latencies.record(time - started.pop_front().expect("each reply is for a request"));
            })?;
        }
        let per_second = latencies.count() as f64 / begun.elapsed().as_secs_f64();
        Ok(Done { latencies, per_second })
    }
}

fn write_all(stream: &mut TcpStream, mut slices: Vec<std::io::IoSlice<'_>>) -> Result<(), Failure> {
    let mut slices = &mut slices[..];
    while !slices.is_empty() {
        let written = stream.write_vectored(slices)?;
        std::io::IoSlice::advance_slices(&mut slices, written);
    }
    Ok(())
}

/// Lets one producer for each partition send one batch after another, over connections to the leaders. Call
/// this on a reactor core.
pub async fn run_kafka_producers(
    address: SocketAddr,
    topic: &str,
    batch: Bytes,
    limit: std::time::Duration,
) -> Result<Done, Failure> {
    let mut ready = Vec::new();
    for (partition, leader) in find_leaders(address, topic).await? {
        ready.push((ReactorStream::connect(leader).await?, produce(topic, partition, batch.clone())));
    }
    let begun = now();
    let tasks: Vec<_> = ready
        .into_iter()
        .map(|(stream, request)| {
            spawn(async move {
                let (mut latencies, mut replies) = (Latencies::default(), Replies::default());
                while now() < begun + limit {
                    let (started, mut is_acked) = (now(), false);
                    stream.send(vec![request.clone()]).await?;
                    while !is_acked {
                        replies.add(&stream.recv().await?.ok_or("the broker closed the connection")?);
                        take_acks(&mut replies, || is_acked = true)?;
                    }
                    latencies.record(started.elapsed());
                }
                Ok::<_, Failure>(latencies)
            })
        })
        .collect();
    let mut latencies = Latencies::default();
    for task in tasks {
        latencies.merge(task.await?);
    }
    let per_second = latencies.count() as f64 / begun.elapsed().as_secs_f64();
    Ok(Done { latencies, per_second })
}

/// The leaders of all partitions of a topic.
async fn find_leaders(address: SocketAddr, topic: &str) -> Result<Vec<(u32, SocketAddr)>, Failure> {
    let stream = ReactorStream::connect(address).await?;
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
    stream
        .send(vec![request(METADATA, 0, &MetadataRequest::default().with_topics(Some(vec![topic])))])
        .await?;
    let mut replies = Replies::default();
    let known = loop {
        if let Some((_, known)) = replies.next::<MetadataRequest>(METADATA)? {
            break known;
        }
        replies.add(&stream.recv().await?.ok_or("the broker closed the connection")?);
    };
    let mut leaders = Vec::new();
    for partition in known.topics.first().into_iter().flat_map(|topic| &topic.partitions) {
        let leader = known.brokers.iter().find(|broker| broker.node_id == partition.leader_id);
        let leader = leader.ok_or("a partition without a leader")?;
        leaders
            .push((partition.partition_index as u32, format!("{}:{}", &*leader.host, leader.port).parse()?));
    }
    Ok(leaders)
}
