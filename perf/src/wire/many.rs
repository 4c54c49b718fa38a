//! Many connections in one thread. Each is a closed loop with one record in flight, and a task of one reactor
//! core.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::messages::{Hello, Open, Opened, Welcome};
use ringlog_protocol::{Ack, Body, FrameHeader, FrameReader, Kind, try_encode};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{Instant, now, spawn, timeout};

use super::SILENCE;
use super::frames::{AckReader, produce_head, take_reply};
use super::pipeline::Done;
use crate::failure::Failure;
use crate::stats::Latencies;

/// The producers and their topic.
#[derive(Clone)]
pub struct ManyProducers {
    pub address: SocketAddr,
    /// An existing topic.
    pub topic: String,
    /// The number of connections. Each has one batch in flight.
    pub producers: usize,
    /// The partitions of the topic. Producer n uses the partitions n, n + producers, and so on, in turn.
    pub partitions: usize,
    /// The batch that all of them send.
    pub batch: Bytes,
    pub ack: Ack,
}

/// Runs all producers for `limit`, after all are connected. Call this on a reactor core.
pub async fn run_many(plan: &ManyProducers, limit: Duration) -> Result<Done, Failure> {
    let plan = Rc::new(plan.clone());
    let mut ready = Vec::new();
    for number in 0..plan.producers {
        let mut connection = ReactorConnection::open(plan.address).await?;
        let mut heads = Vec::new();
        for partition in (number..plan.partitions).step_by(plan.producers) {
            let handle = connection.open_partition(&plan.topic, partition as u32).await?;
            // There is one request in flight, so all can have the same number.
            heads.push(Bytes::copy_from_slice(&produce_head(1, handle, plan.ack, plan.batch.len())));
        }
        ready.push((connection.stream, heads));
    }
    let begun = now();
    let tasks: Vec<_> = ready
        .into_iter()
        .map(|(stream, heads)| spawn(produce(stream, heads, plan.batch.clone(), begun + limit)))
        .collect();
    let mut latencies = Latencies::default();
    for task in tasks {
        latencies.merge(task.await?);
    }
    let per_second = latencies.count() as f64 / begun.elapsed().as_secs_f64();
    Ok(Done { latencies, per_second })
}

async fn produce(
    stream: TcpStream,
    heads: Vec<Bytes>,
    batch: Bytes,
    end: Instant,
) -> Result<Latencies, Failure> {
    let mut latencies = Latencies::default();
    let mut acks = AckReader::default();
    for head in heads.iter().cycle() {
        let started = now();
        if started >= end {
            break;
        }
        stream.send(vec![head.clone(), batch.clone()]).await?;
        let mut answered = false;
        while !answered {
            let piece = stream.recv().await?.ok_or("the broker closed the connection")?;
            acks.take(&piece, |_| answered = true)?;
        }
        latencies.record(started.elapsed());
    }
    Ok(latencies)
}

/// A connection on a reactor core, after the handshake.
pub struct ReactorConnection {
    pub stream: TcpStream,
    received: FrameReader,
    request: u32,
}

impl ReactorConnection {
    /// Connects, and does the handshake.
    pub async fn open(address: SocketAddr) -> Result<ReactorConnection, Failure> {
        let stream = TcpStream::connect(address).await?;
        let mut connection = ReactorConnection { stream, received: FrameReader::default(), request: 1 << 30 };
        connection.ask::<_, Welcome>(Kind::Hello, &Hello::new("ringlog-perf", None)).await?;
        Ok(connection)
    }

    /// Opens a partition and returns its handle.
    pub async fn open_partition(&mut self, topic: &str, partition: u32) -> Result<u32, Failure> {
        let open = Open { topic: topic.to_string(), partition };
        Ok(self.ask::<_, Opened>(Kind::Open, &open).await?.0.handle)
    }

    async fn ask<Q: Body, A: Body>(&mut self, kind: Kind, body: &Q) -> Result<(FrameHeader, A), Failure> {
        self.request += 1;
        let frame = try_encode(kind, self.request, 0, 0, body)?.freeze();
        self.stream.send(vec![frame]).await?;
        loop {
            if let Some(reply) = take_reply::<A>(&mut self.received)? {
                return Ok(reply);
            }
            let piece =
                timeout(SILENCE, self.stream.recv()).await.map_err(|_| "the broker does not respond")??;
            self.received.push(&piece.ok_or("the broker closed the connection")?);
        }
    }
}
