//! The cases: all steps of a record's path that do no I/O, in the client and the broker.

use std::hint::black_box;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use ringlog_client::probe::SessionProbe;
use ringlog_kafka::client::request;
use ringlog_kafka::fetch::{self, Fetch, Fetched, Summary};
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{FetchRequest, ProduceRequest, TopicName};
use ringlog_kafka::produce::{Acked, Produce, put_reply};
use ringlog_kafka::reply::text;
use ringlog_kafka::request::LENGTH_BYTES;
use ringlog_protocol::batch::{
    BatchBuilder, BatchHeader, RecordIter, check_records, records_section, split_batches, verify_crc,
};
use ringlog_protocol::messages::{Delivery, Produced};
use ringlog_protocol::{Ack, Kind, encode_into, encode_with_payload, split_frame};
use ringlog_reactor_sim::Simulation;
use ringlog_storage::{
    CommitSeq, Partition, PartitionConfig, PartitionId, PartitionSpec, Store, StoreConfig, recover,
};

/// A step: its name, and a function that runs it several times.
pub struct Case {
    /// The case's name in the file with the budgets.
    pub name: &'static str,
    /// Runs the step this many times.
    pub run: fn(u64),
}

/// All cases, in the order of a record's path. The counts are per batch. A batch has one record, unless the
/// name says otherwise.
pub const CASES: &[Case] = &[
    Case { name: "client: build a batch", run: |count| build(count, 1) },
    Case { name: "client: build a batch of 100", run: |count| build(count, 100) },
    Case { name: "client: send a batch", run: send },
    Case { name: "broker: append a batch", run: |count| append(count, 1) },
    Case { name: "broker: append a batch of 100", run: |count| append(count, 100) },
    Case { name: "broker: acknowledge", run: acknowledge },
    Case { name: "client: take an ack", run: take_ack },
    Case { name: "broker: push a batch", run: push },
    Case { name: "client: take a pushed batch", run: |count| take_pushed(count, 1) },
    Case { name: "client: take a pushed batch of 100", run: |count| take_pushed(count, 100) },
    Case { name: "Kafka: read and answer a produce", run: kafka_produce },
    Case { name: "Kafka: read and answer a fetch", run: kafka_fetch },
];

/// The size of a record. It is small, so that the count shows the work per record, and not the copying of its
/// bytes. The speed goals measure the copying.
const RECORD_BYTES: usize = 100;
const HANDLE: u32 = 7;
const ACK: u8 = Ack::Disk.flags();

/// Callgrind counts only the instructions of this function and its callees.
#[inline(never)]
fn counted_by_callgrind(step: &mut dyn FnMut()) {
    step();
    // Prevents a tail call, which would leave this function before the step starts.
    black_box(());
}

fn builder() -> BatchBuilder {
    BatchBuilder::new(1 << 20)
}

fn fill(builder: &mut BatchBuilder, records: usize) -> Bytes {
    for number in 0..records {
        let pushed = builder.push(number as i64, None, Some(&[0x42; RECORD_BYTES]), []);
        pushed.expect("a hundred records fit");
    }
    builder.finish_plain()
}

fn build(count: u64, records: usize) {
    let mut builder = builder();
    for _ in 0..count {
        counted_by_callgrind(&mut || {
            black_box(fill(&mut builder, records));
        });
    }
}

fn send(count: u64) {
    let batch = fill(&mut builder(), 1);
    let mut client = SessionProbe::new();
    let mut ack = BytesMut::new();
    for request in 1..=count as u32 {
        counted_by_callgrind(&mut || {
            black_box(client.produce(HANDLE, Ack::Disk, batch.clone()));
        });
        // The request is answered, so that the next step starts with none in flight.
        ack.clear();
        encode_ack(&mut ack, request);
        assert_eq!(client.receive(&ack), 1);
    }
}

fn take_ack(count: u64) {
    let batch = fill(&mut builder(), 1);
    let mut client = SessionProbe::new();
    let mut ack = BytesMut::new();
    for request in 1..=count as u32 {
        client.produce(HANDLE, Ack::Disk, batch.clone());
        ack.clear();
        encode_ack(&mut ack, request);
        counted_by_callgrind(&mut || assert_eq!(client.receive(&ack), 1));
    }
}

fn encode_ack(out: &mut BytesMut, request: u32) {
    let produced = Produced { base_offset: i64::from(request), start_offset: 0 };
    encode_into(out, Kind::Produced, request, 0, 0, &produced, 0);
}

fn acknowledge(count: u64) {
    let mut out = BytesMut::with_capacity(1 << 12);
    for request in 1..=count as u32 {
        counted_by_callgrind(&mut || encode_ack(&mut out, request));
        out.clear();
    }
}

fn append(count: u64, records: usize) {
    /// How many producers' batches are in one commit.
    const COMMIT: u64 = 8;
    let batch = fill(&mut builder(), records);
    let head = encode_with_payload(Kind::Produce, 1, HANDLE, ACK, &(), batch.len());
    let request = [&head[..], &batch].concat();
    Simulation::new(1).run(async move {
        let (store, partition) = open_store().await;
        let mut last = CommitSeq::default();
        for number in 1..=count {
            counted_by_callgrind(&mut || {
                let (frame, _) = split_frame(&request).expect("a good frame").expect("a whole frame");
                assert_eq!(Ack::from_flags(frame.header.flags), Some(Ack::Disk));
                let header = store.check(&partition, frame.payload).expect("a good header");
                let walked = check_records(&header, records_section(frame.payload), usize::MAX);
                assert!(walked.is_ok(), "good records");
                last = store
                    .append_checked(&partition, frame.payload, &header)
                    .expect("there is room")
                    .commit
                    .expect("small batches go through the journal");
            });
            while number % COMMIT == 0 && store.durable() < last {
                store.committed(store.durable()).await.expect("a healthy disk");
            }
        }
    });
}

async fn open_store() -> (Store, std::rc::Rc<Partition>) {
    let config = StoreConfig::new(Path::new("/data"), 0, 1);
    let id = PartitionId { topic: 1, partition: 0 };
    let spec = PartitionSpec { id, topic_name: "counted".into(), config: PartitionConfig::default().into() };
    let (recovered, _) = recover(config, Vec::new()).await.expect("nothing to recover");
    let store = recovered.activate().await.expect("a fresh disk");
    let partition = store.create_partition(spec).expect("a new partition");
    (store, partition)
}

fn push(count: u64) {
    let batch = fill(&mut builder(), 1);
    let mut out = BytesMut::with_capacity(1 << 12);
    for number in 0..count {
        counted_by_callgrind(&mut || {
            let delivery = Delivery { high_watermark: number as i64 };
            encode_into(&mut out, Kind::Delivery, 1, 0, 0, &delivery, batch.len());
        });
        out.clear();
    }
}

fn take_pushed(count: u64, records: usize) {
    let batch = fill(&mut builder(), records);
    let mut client = SessionProbe::new();
    let mut left = 0;
    let mut subscription = 0;
    for _ in 0..count {
        if left < batch.len() {
            left = 1 << 30;
            subscription = client.subscribe(HANDLE, left as u32);
        }
        left -= batch.len();
        let delivery = Delivery { high_watermark: 1 };
        let head = encode_with_payload(Kind::Delivery, subscription, 0, 0, &delivery, batch.len());
        let pushed = [&head[..], &batch].concat();
        counted_by_callgrind(&mut || {
            black_box(client.receive(&pushed));
            let (header, bytes) = split_batches(&batch).next().expect("a batch").expect("a good batch");
            assert_eq!(read(&header, bytes), records);
        });
    }
}

fn read(header: &BatchHeader, batch: &[u8]) -> usize {
    verify_crc(header, batch).expect("a good CRC");
    let records = RecordIter::new(header, records_section(batch));
    records.inspect(|record| assert!(record.is_ok(), "a good record")).count()
}

/// The work of a Kafka produce request, in addition to "append a batch".
fn kafka_produce(count: u64) {
    let data = PartitionProduceData::default().with_records(Some(fill(&mut builder(), 1)));
    let topic =
        TopicProduceData::default().with_name(TopicName(text("counted"))).with_partition_data(vec![data]);
    let request = request(9, 1, &ProduceRequest::default().with_topic_data(vec![topic]));
    let mut out = BytesMut::with_capacity(1 << 12);
    for base_offset in 0..count as i64 {
        counted_by_callgrind(&mut || {
            let asked = Produce::read(&request[LENGTH_BYTES..]).expect("a usual request");
            let batch = asked.batches().next().expect("it has one");
            let acked =
                Acked { topic: batch.topic, partition: batch.partition, base_offset, start_offset: 0 };
            put_reply(&mut out, (asked.version, asked.correlation), std::iter::once(acked));
        });
        out.clear();
    }
}

fn kafka_fetch(count: u64) {
    let batch = fill(&mut builder(), 1);
    let topic = FetchTopic::default().with_topic(TopicName(text("counted")));
    let topics = vec![topic.with_partitions(vec![FetchPartition::default()])];
    let request = request(12, 1, &FetchRequest::default().with_topics(topics)).slice(LENGTH_BYTES..);
    let mut out = BytesMut::with_capacity(1 << 12);
    for _ in 0..count {
        counted_by_callgrind(&mut || {
            let asked = Fetch::read(&request).expect("a good request");
            let one = { asked.partitions }.next().expect("it has one");
            let fetched = Fetched { topic: one.topic, bytes: batch.len(), ..Fetched::default() };
            let gap = |gap| _ = black_box(gap);
            fetch::put_reply(&mut out, asked.header, Summary::default(), std::iter::once(fetched), gap);
        });
        out.clear();
    }
}
