//! A client without the client library. It checks every frame: that pushed batches do not exceed the credit,
//! and that replies to batches arrive in the order in which the batches were sent.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::Ack;
use ringlog_protocol::batch::{BatchBuilder, split_batches};
use ringlog_protocol::messages::{Credit, ErrorReply, Hello, Open, Opened, Position, Produced, Subscribe};
use ringlog_protocol::{Body, ErrorCode, Frame, FrameReader, Kind, encode_with_payload, try_encode};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{marks, timeout, wall_clock_ms};

use crate::context::{Context, LiveTopic};
use crate::history::{Event, Outcome, Place};
use crate::random::Rng;
use crate::record::{self, RecordId, Stamp};

/// The longest time of one connection.
const STAY: Duration = Duration::from_secs(20);

/// How many batches the client sends at once, and how many such bursts it sends.
const BURST: std::ops::Range<u64> = 1..20;
const BURSTS: u64 = 10;

const HELLO: u32 = 1;
const OPEN: u32 = 2;
const SUBSCRIPTION: u32 = 3;
/// The request number of the first batch.
const FIRST_BATCH: u32 = 4;

/// Connects in every life, until all workloads must end. Batches of `direct_write_bytes` or more are large.
pub async fn run(context: Rc<Context>, direct_write_bytes: usize, mut rng: Rng, machine: usize) {
    let work = async |_| {
        for _ in 0..2 {
            let topics = context.topics();
            if topics.is_empty() || context.is_finishing() {
                break;
            }
            let topic = rng.pick(&topics).clone();
            let place =
                Place { topic: topic.made.id, partition: rng.within(0..topic.partitions.into()) as u32 };
            let producer = context.next_producer(machine);
            let mut visit = Visit::new(&context, place, producer, direct_write_bytes);
            let _ = timeout(STAY, visit.run(&topic, &mut rng)).await;
            visit.give_up();
        }
    };
    context.in_every_life(work).await;
}

/// The connection must end early, because it is lost or the topic is gone.
struct Ended;

impl From<std::io::Error> for Ended {
    fn from(_: std::io::Error) -> Ended {
        Ended
    }
}

struct Visit<'a> {
    context: &'a Context,
    place: Place,
    producer: u32,
    direct_write_bytes: usize,
    input: FrameReader,
    handle: u32,
    /// Batches without a reply, oldest first: their request numbers and records.
    sent: VecDeque<(u32, RecordId)>,
    next_sequence: u32,
    /// The end of the last acknowledged batch.
    acked_end: i64,
    /// How many bytes may still be pushed, as this client has counted; `None` without a subscription.
    credit: Option<i64>,
    /// The expected offset of the next push.
    next_offset: Option<i64>,
}

impl<'a> Visit<'a> {
    fn new(context: &'a Context, place: Place, producer: u32, direct_write_bytes: usize) -> Visit<'a> {
        Visit {
            context,
            place,
            producer,
            direct_write_bytes,
            input: FrameReader::default(),
            handle: 0,
            sent: VecDeque::new(),
            next_sequence: 0,
            acked_end: 0,
            credit: None,
            next_offset: None,
        }
    }

    async fn run(&mut self, topic: &LiveTopic, rng: &mut Rng) -> Result<(), Ended> {
        let stream = TcpStream::connect(self.context.address()).await?;
        let shard = rng.once_in(2).then(|| rng.within(0..4) as u32);
        send(&stream, Kind::Hello, HELLO, 0, &Hello::new("by the wire", shard)).await?;
        self.until(&stream, |visit, frame| visit.is(frame, Kind::Welcome)).await?;
        let open = Open { topic: topic.made.name.clone(), partition: self.place.partition };
        send(&stream, Kind::Open, OPEN, 0, &open).await?;
        self.until(&stream, |visit, frame| visit.opened(frame)).await?;
        if rng.once_in(2) {
            let credit = rng.any_magnitude(1..50_000) as u32;
            self.credit = Some(credit.into());
            let subscribe = Subscribe { from: Position::Begin, credit_bytes: credit };
            send(&stream, Kind::Subscribe, SUBSCRIPTION, self.handle, &subscribe).await?;
        }
        for _ in 0..BURSTS {
            if self.context.is_finishing() || topic.leaving.get() {
                return Ok(());
            }
            for _ in 0..rng.within(BURST) {
                self.send_batch(&stream, rng).await?;
                if rng.once_in(2) {
                    // With this pause, some batches arrive while earlier ones become durable.
                    self.receive_for(&stream, Duration::from_micros(rng.any_magnitude(1..1_000))).await?;
                }
            }
            self.grant(&stream, rng).await?;
            self.receive_for(&stream, Duration::from_micros(rng.any_magnitude(1..20_000))).await?;
        }
        while !self.sent.is_empty() || self.credit.is_some_and(|credit| credit <= 0) {
            self.grant(&stream, rng).await?;
            self.receive(&stream).await?;
        }
        marks::reached("visit by the wire");
        Ok(())
    }

    /// Batches without a reply may be in the log or not.
    fn give_up(self) {
        for (_, record) in self.sent {
            let why = Outcome::Unknown("the connection ended".to_owned());
            self.context.saw(Event::Resolved(record, why));
        }
    }

    async fn send_batch(&mut self, stream: &TcpStream, rng: &mut Rng) -> Result<(), Ended> {
        let record = RecordId { producer: self.producer, sequence: self.next_sequence };
        let stamp = Stamp { topic: self.place.topic, record };
        let large = rng.once_in(3);
        let bytes =
            if large { self.direct_write_bytes as u64 + rng.within(0..2_000) } else { rng.within(20..2_000) };
        let time_ms = wall_clock_ms();
        let mut builder = BatchBuilder::new(2 << 20);
        builder.push(time_ms, None, Some(&record::encode(stamp, bytes as usize)), []).expect("it fits");
        let batch = builder.finish_plain();
        let request = FIRST_BATCH + self.next_sequence;
        let head =
            encode_with_payload(Kind::Produce, request, self.handle, Ack::Disk.flags(), &(), batch.len());
        self.next_sequence += 1;
        self.context.saw(Event::Sent { stamp, ack: Ack::Disk, time_ms });
        self.sent.push_back((request, record));
        Ok(stream.send(vec![head.freeze(), batch]).await?)
    }

    async fn grant(&mut self, stream: &TcpStream, rng: &mut Rng) -> Result<(), Ended> {
        let Some(credit) = self.credit.as_mut().filter(|credit| **credit < 50_000) else { return Ok(()) };
        let bytes = rng.any_magnitude(1..20_000) as u32;
        *credit += i64::from(bytes);
        send(stream, Kind::Credit, SUBSCRIPTION, self.handle, &Credit { bytes }).await
    }

    /// Receives frames until `is_wanted` returns true.
    async fn until(
        &mut self,
        stream: &TcpStream,
        mut is_wanted: impl FnMut(&mut Self, &Frame<'_>) -> Result<bool, Ended>,
    ) -> Result<(), Ended> {
        loop {
            while let Some(frame) = self.input.pop().map_err(|_| self.broken("an invalid frame"))? {
                if is_wanted(self, &frame.as_frame())? {
                    return Ok(());
                }
            }
            let bytes = stream.recv().await?.ok_or(Ended)?;
            self.input.push(&bytes);
        }
    }

    /// Receives one frame, if it arrives in time.
    async fn receive_for(&mut self, stream: &TcpStream, patience: Duration) -> Result<(), Ended> {
        timeout(patience, self.receive(stream)).await.unwrap_or(Ok(()))
    }

    /// Receives one frame.
    async fn receive(&mut self, stream: &TcpStream) -> Result<(), Ended> {
        self.until(stream, |visit, frame| visit.take(frame).map(|()| true)).await
    }

    fn is(&self, frame: &Frame<'_>, kind: Kind) -> Result<bool, Ended> {
        if frame.header.kind == Kind::Error { Err(Ended) } else { Ok(frame.header.kind == kind) }
    }

    fn opened(&mut self, frame: &Frame<'_>) -> Result<bool, Ended> {
        self.is(frame, Kind::Opened)?;
        let opened: Opened = frame.message().map_err(|_| self.broken("an invalid reply to Open"))?;
        // Another topic may have this name now.
        if self.context.place(opened.topic_id, self.place.partition) != self.place {
            return Err(Ended);
        }
        self.handle = frame.header.handle;
        Ok(true)
    }

    fn take(&mut self, frame: &Frame<'_>) -> Result<(), Ended> {
        match frame.header.kind {
            Kind::Produced => self.produced(frame),
            Kind::Delivery => self.delivered(frame),
            Kind::Error => self.refused(frame),
            _ => Ok(()),
        }
    }

    fn produced(&mut self, frame: &Frame<'_>) -> Result<(), Ended> {
        let produced: Produced = frame.message().map_err(|_| self.broken("an invalid acknowledgement"))?;
        let Some((request, record)) = self.sent.pop_front() else {
            return Err(self.broken("an acknowledgement without a request"));
        };
        if frame.header.request != request || produced.base_offset < self.acked_end {
            let what = format!(
                "the ack of request {} at offset {} came while request {request} was the oldest without an answer, after \
                 offset {}",
                frame.header.request, produced.base_offset, self.acked_end
            );
            return Err(self.broken(&what));
        }
        self.acked_end = produced.base_offset + 1;
        self.context.saw(Event::Resolved(record, Outcome::Acked(self.place, Some(produced.base_offset))));
        Ok(())
    }

    /// A refusal does not wait for earlier batches.
    fn refused(&mut self, frame: &Frame<'_>) -> Result<(), Ended> {
        let refusal: ErrorReply = frame.message().map_err(|_| self.broken("an invalid error"))?;
        if frame.header.request == SUBSCRIPTION {
            self.credit = None;
            return Ok(());
        }
        let Some(at) = self.sent.iter().position(|(request, _)| *request == frame.header.request) else {
            return Err(Ended);
        };
        let (_, record) = self.sent.remove(at).expect("it was found");
        let outcome = match refusal.error_code() {
            ErrorCode::StorageFailed => Outcome::Unknown(refusal.message),
            _ => Outcome::Failed(refusal.message),
        };
        self.context.saw(Event::Resolved(record, outcome));
        Ok(())
    }

    fn delivered(&mut self, frame: &Frame<'_>) -> Result<(), Ended> {
        let bytes = frame.payload.len();
        match &mut self.credit {
            Some(credit) if *credit > 0 => *credit -= bytes as i64,
            credit => {
                let what = format!("{bytes} bytes were pushed with a credit of {credit:?}");
                return Err(self.broken(&what));
            }
        }
        for batch in split_batches(frame.payload) {
            let (header, _) = batch.map_err(|_| self.broken("a push with an invalid batch"))?;
            if self.next_offset.is_some_and(|next| next != header.base_offset) {
                let what =
                    format!("offset {} was pushed instead of {:?}", header.base_offset, self.next_offset);
                return Err(self.broken(&what));
            }
            self.next_offset = Some(header.next_offset());
        }
        Ok(())
    }

    fn broken(&self, what: &str) -> Ended {
        self.context.saw(Event::Broken(format!("a client of {} got an invalid frame: {what}", self.place)));
        Ended
    }
}

async fn send<T: Body>(
    stream: &TcpStream,
    kind: Kind,
    request: u32,
    handle: u32,
    body: &T,
) -> Result<(), Ended> {
    let frame = try_encode(kind, request, handle, 0, body).expect("a short message fits");
    Ok(stream.send(vec![frame.freeze()]).await?)
}
