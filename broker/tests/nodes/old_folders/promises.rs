//! What an earlier version has acknowledged, and whether the broker of today keeps it.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_client::{Client, ConsumedRecord, Position, Record};
use serde::Deserialize;

/// One line of a list. `compat/load` prints them.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Promise {
    Topic {
        name: String,
        partitions: u32,
    },
    Record(Promised),
    /// A record that was sent, but whose acknowledgement did not arrive. It may be in the log or not.
    Unknown(Promised),
    /// A record that is in the log, but whose transaction was not committed.
    Aborted(Promised),
    /// A log begins here, or later.
    Start {
        topic: String,
        partition: u32,
        offset: i64,
    },
    /// The name of a topic that was deleted.
    Deleted(String),
    /// The name of a topic in which only the last record of each key has to stay.
    Compacted(String),
    /// How many records a named producer has written to each partition.
    Producer {
        name: String,
        topic: String,
        written: Vec<u32>,
    },
    /// The next offset of a consumer group.
    Group {
        name: String,
        topic: String,
        partition: u32,
        offset: i64,
    },
    /// A user with a password, and its quota of requests a second.
    User {
        name: String,
        requests: f64,
    },
}

#[derive(Clone, Debug, Deserialize)]
struct Promised {
    topic: String,
    partition: u32,
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    /// If this is not 0, the value consists of this many zeros.
    zeros: usize,
    headers: Vec<(String, String)>,
}

impl Promised {
    fn has_content_of(&self, record: &ConsumedRecord) -> bool {
        let bytes = |text: &Option<String>| text.clone().map(String::into_bytes);
        let value = if self.zeros > 0 { Some(vec![0; self.zeros]) } else { bytes(&self.value) };
        let headers = record.headers.iter().map(|header| (&*header.name, header.value.as_deref()));
        let own_headers = self.headers.iter().map(|(name, value)| (name.as_str(), Some(value.as_bytes())));
        (&*record.topic, record.partition, record.timestamp_ms)
            == (&self.topic, self.partition, self.timestamp)
            && record.key.as_deref() == bytes(&self.key).as_deref()
            && record.value.as_deref() == value.as_deref()
            && headers.eq(own_headers)
    }
}

/// What an earlier version has acknowledged, and whether the broker of today keeps it.
#[derive(Clone, Default)]
pub struct Promises {
    topics: BTreeMap<String, u32>,
    records: Vec<Promised>,
    unknown: Vec<Promised>,
    aborted: Vec<Promised>,
    starts: BTreeMap<(String, u32), i64>,
    deleted: BTreeSet<String>,
    compacted: BTreeSet<String>,
    producers: BTreeMap<(String, String), Vec<u32>>,
    offsets: BTreeMap<String, BTreeMap<(String, u32), i64>>,
    users: BTreeMap<String, f64>,
}

impl Promises {
    pub fn read(list: &[u8]) -> Promises {
        #[derive(Deserialize)]
        struct List {
            found: Vec<Promise>,
        }
        let mut promises = Promises::default();
        for promise in serde_json::from_slice::<List>(list).unwrap().found {
            promises.add(promise);
        }
        assert!(!promises.records.is_empty());
        promises
    }

    fn add(&mut self, promise: Promise) {
        match promise {
            Promise::Topic { name, partitions } => drop(self.topics.insert(name, partitions)),
            Promise::Record(record) => self.records.push(record),
            Promise::Unknown(record) => self.unknown.push(record),
            Promise::Aborted(record) => self.aborted.push(record),
            Promise::Start { topic, partition, offset } => {
                self.starts.insert((topic, partition), offset);
            }
            Promise::Deleted(name) => drop(self.deleted.insert(name)),
            Promise::Compacted(name) => drop(self.compacted.insert(name)),
            Promise::Producer { name, topic, written } => {
                self.producers.insert((name, topic), written);
            }
            Promise::Group { name, topic, partition, offset } => {
                self.offsets.entry(name).or_default().insert((topic, partition), offset);
            }
            Promise::User { name, requests } => drop(self.users.insert(name, requests)),
        }
    }

    /// Fails the test unless everything is as it was promised.
    pub async fn check(&self, client: &Client) {
        let topics = client.admin().topics().await.unwrap();
        // The topics of mirrors and gateways have checks of their own.
        let is_apart = |topic: &ringlog_client::TopicInfo| {
            topic.name == "mqtt"
                || topic.config.iter().any(|(key, _)| key == "mirror.name" || key == "queue.name")
        };
        let topics = topics.iter().filter(|topic| !topic.name.starts_with("__") && !is_apart(topic));
        let topics: BTreeMap<_, _> =
            topics.map(|topic| (topic.name.clone(), topic.partitions.len() as u32)).collect();
        assert_eq!(topics, self.topics, "the topics and their partitions");
        for topic in topics.keys() {
            self.check_records(client, topic, false).await;
        }
        for topic in self.aborted.iter().map(|record| &record.topic).collect::<BTreeSet<_>>() {
            self.check_records(client, topic, true).await;
        }
        for (group, expected) in &self.offsets {
            let found = client.admin().group(group).await.unwrap().offsets;
            for (place, offset) in expected {
                assert_eq!(found.get(place), Some(offset), "{group} in {place:?}");
            }
        }
        for ((name, topic), written) in &self.producers {
            let producer = client.producer(topic).name(name).build().await.unwrap();
            assert_eq!(&producer.written(), written, "{name} in {topic}");
        }
        let users = client.admin().users().await.unwrap();
        assert!(users.iter().map(|(name, _)| name).eq(self.users.keys()), "{users:?}");
        let quotas = client.admin().quotas().await.unwrap();
        assert!(quotas.iter().map(|(.., limit)| limit).eq(self.users.values()), "{quotas:?}");
    }

    async fn check_records(&self, client: &Client, topic: &str, committed: bool) {
        let (found, starts) = read(client, topic, committed).await;
        let mut expected: BTreeMap<(u32, i64), &Promised> = BTreeMap::new();
        let aborted = self.aborted.iter().filter(|_| !committed);
        for record in self.records.iter().chain(aborted).filter(|record| record.topic == topic) {
            if self.compacted.contains(topic) {
                // Only the last record of a key has to stay.
                expected.retain(|_, earlier| earlier.key != record.key);
            }
            expected.insert((record.partition, record.offset), record);
        }
        for (partition, start) in starts {
            let promised = self.starts.get(&(topic.to_owned(), partition)).copied();
            match promised {
                None => assert_eq!(start, 0, "{topic}/{partition} has lost its first records"),
                Some(_) => expected.retain(|(of, offset), _| *of != partition || *offset >= start),
            }
        }
        for (place, record) in &expected {
            let found = found.get(place).unwrap_or_else(|| panic!("{record:?} is missing"));
            assert!(record.has_content_of(found), "{record:?} has become {found:?}");
        }
        let others = found.iter().filter(|(place, _)| !expected.contains_key(place));
        for (_, record) in others.filter(|_| !self.compacted.contains(topic)) {
            let was_sent = self.unknown.iter().any(|sent| sent.has_content_of(record));
            assert!(was_sent, "this was not acknowledged: {record:?}");
        }
    }

    /// Writes a record to each partition.
    pub async fn write_more(&mut self, client: &Client) {
        for (topic, partitions) in &self.topics {
            let producer = client.producer(topic).build().await.unwrap();
            for partition in 0..*partitions {
                let (key, value, timestamp) = ("new".to_owned(), format!("new {}", self.records.len()), 1);
                let record = Record::new(value.clone()).key(key.clone()).partition(partition);
                let acked = producer.send(record.timestamp_ms(timestamp)).await.unwrap().await.unwrap();
                self.records.push(Promised {
                    topic: topic.clone(),
                    partition,
                    offset: acked.offset,
                    timestamp,
                    key: Some(key),
                    value: Some(value),
                    zeros: 0,
                    headers: Vec::new(),
                });
            }
        }
    }
}

/// All records of a topic, and the first offset of each partition.
async fn read(
    client: &Client,
    topic: &str,
    committed: bool,
) -> (BTreeMap<(u32, i64), ConsumedRecord>, BTreeMap<u32, i64>) {
    let admin = client.admin();
    let (mut starts, mut ends) = (BTreeMap::new(), BTreeMap::new());
    for partition in admin.topic(topic).await.unwrap().partitions.iter().map(|info| info.partition) {
        let end = admin.offsets(topic, partition, Position::End).await.unwrap();
        starts.insert(partition, end.start_offset);
        if end.offset > end.start_offset {
            ends.insert(partition, end.offset);
        }
    }
    let mut records = BTreeMap::new();
    if ends.is_empty() {
        return (records, starts);
    }
    let builder = client.consumer(topic).partitions(ends.keys().copied()).from(Position::Begin);
    let builder = if committed { builder.read_committed() } else { builder };
    let mut consumer = builder.build().await.unwrap();
    let mut batches = consumer.batches();
    while !ends.is_empty() {
        let batch = batches.next().await.expect("it goes on").unwrap();
        if ends.get(&batch.partition).is_some_and(|end| batch.next_offset >= *end) {
            ends.remove(&batch.partition);
        }
        records.extend(batch.records.into_iter().map(|record| ((record.partition, record.offset), record)));
    }
    (records, starts)
}
