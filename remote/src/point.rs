//! A restore point: everything that a restore needs besides the records. It is JSON, compressed with gzip.

use std::collections::BTreeMap;
use std::io::{BufReader, BufWriter, Read};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use ringlog_reactor::marks::mutant;
use ringlog_storage::{PartitionId, RemotePart};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::bucket::Error;
use crate::limits::MAX_POINT_BYTES;
use crate::names::{Listed, PointName};
use crate::objects::{Objects, aside};

/// The version of this format. A point with a later one is refused.
pub const FORMAT_VERSION: u32 = 1;

/// A restore point.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Point {
    /// The time between two points of its cluster, and for how long they are kept, in milliseconds.
    pub times: Option<(u64, u64)>,
    /// All topics, also those without a copy.
    pub topics: Vec<Topic>,
    /// The settings and queues of groups, as the broker stores them.
    pub groups: BTreeMap<String, serde_json::Value>,
    /// Users, ACLs and quotas.
    pub access: BTreeMap<String, String>,
    /// The exchanges, queues and bindings of gateways.
    pub routing: BTreeMap<String, String>,
    /// The partitions, and the offsets of groups.
    pub share: Share,
    /// Some copied partitions have no row, so it is not known which objects they need.
    pub lacks_rows: bool,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// The id of the topic in its cluster.
    pub id: u64,
    /// The name of the topic.
    pub name: String,
    /// The number of the topic's partitions.
    pub partitions: u32,
    /// The settings of the topic.
    pub config: BTreeMap<String, String>,
    /// The topic's records are in the store.
    pub is_copied: bool,
    /// In a partial point: the topic is as an exact point would have it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
}

/// What one shard contributes to a point, or all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The rows of the partitions. In a point, they are sorted by topic and partition.
    pub rows: Vec<Row>,
    /// The offsets of each group.
    pub offsets: BTreeMap<String, Vec<Offset>>,
    /// The logs of the coordinators of groups that took part, each with its leader epoch. Empty in a point.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coordinators: Vec<(u32, i32)>,
}

/// A topic, a partition, the offset that a group has committed there, and its metadata.
pub type Offset = (u64, u32, i64, String);

/// A partition at the time of a point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The id of the partition's topic.
    pub topic: u64,
    /// The number of the partition.
    pub partition: u32,
    /// The epoch of the partition's leader.
    pub epoch: i32,
    /// The store has everything that was committed.
    pub is_complete: bool,
    /// The log of the partition's records.
    pub records: LogRow,
    /// The log of the scheduled records that are not due yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<LogRow>,
    /// The state of the partition's queues and schedule, as keys and values of its state log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub state: Vec<(Blob, Blob)>,
}

/// A log at the time of a point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRow {
    /// The segments of the log. A later segment must not be used, because it may know the end of a
    /// transaction that was open at the point.
    pub part: RemotePart,
    /// The journals have the offsets from the end of the segments up to this one.
    pub end: i64,
    /// The number of the first point whose journals the log needs.
    pub first_point: u64,
    /// The writer of the log's blocks in the journals.
    pub writer: u64,
    /// The named producers at the end of the segments, as a checkpoint has them.
    #[serde(default, skip_serializing_if = "Blob::is_empty")]
    pub producers: Blob,
}

impl LogRow {
    /// Takes the row of the last point instead, if that reaches further. A new leader does not know what the
    /// journals of its predecessor have, and one that uploads nothing does not write them again.
    fn keep_end_of(&mut self, last: &LogRow) {
        // The collector must go on to see all segments that the leader reads.
        let has_all_segments = self.part.spans().all(|(branch, _)| last.part.branches.contains(&branch));
        if self.end < last.end && has_all_segments && !mutant("row-goes-back") {
            let start = self.part.start;
            *self = last.clone();
            self.part.begin_at(start);
            self.end = self.end.max(self.part.end);
        }
    }
}

impl Row {
    /// The id of the log with the partition's records.
    pub fn id(&self) -> PartitionId {
        PartitionId { topic: self.topic, partition: self.partition }
    }

    /// Takes the logs as the last point has them, where they reach further there.
    pub fn keep_ends_of(&mut self, last: &Row) {
        self.records.keep_end_of(&last.records);
        if let Some((schedule, last)) = self.schedule.as_mut().zip(last.schedule.as_ref()) {
            schedule.keep_end_of(last);
        }
    }

    /// The logs of the partition, with their ids.
    pub fn logs(&self) -> impl Iterator<Item = (PartitionId, &LogRow)> {
        [(self.id(), &self.records)]
            .into_iter()
            .chain(self.schedule.iter().map(|log| (self.id().schedule_log(), log)))
    }
}

/// Bytes, written in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blob(pub Vec<u8>);

impl Blob {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'a> Deserialize<'a> for Blob {
    fn deserialize<D: Deserializer<'a>>(from: D) -> Result<Blob, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(from)?).map(Blob).map_err(D::Error::custom)
    }
}

/// Encodes the content as a JSON array that begins with the version, so that a reader gets the version first.
pub(crate) fn encode(content: &impl Serialize) -> Bytes {
    let mut out = BufWriter::new(GzEncoder::new(Vec::new(), Compression::fast()));
    serde_json::to_writer(&mut out, &(FORMAT_VERSION, content)).expect("it is plain data");
    out.into_inner().ok().and_then(|out| out.finish().ok()).expect("memory takes all bytes").into()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let mut text = Vec::new();
    BufReader::new(GzDecoder::new(bytes))
        .take(MAX_POINT_BYTES)
        .read_to_end(&mut text)
        .map_err(|error| error.to_string())?;
    let digits = text.iter().skip(1).take_while(|byte| byte.is_ascii_digit()).take(9);
    match String::from_iter(digits.map(|digit| char::from(*digit))).parse() {
        Ok(FORMAT_VERSION) | Err(_) => serde_json::from_slice::<(u32, T)>(&text)
            .map(|(_, content)| content)
            .map_err(|error| error.to_string()),
        Ok(version) => {
            Err(format!("it has format version {version}, and this release knows {FORMAT_VERSION}"))
        }
    }
}

impl Share {
    fn check(&self) -> Result<(), String> {
        let is_sane = |row: &Row| {
            row.id().is_records() && row.logs().all(|(_, log)| log.part.is_sane() && log.part.end <= log.end)
        };
        if self.rows.iter().all(is_sane) {
            Ok(())
        } else {
            Err("a partition has impossible offsets".to_owned())
        }
    }

    /// Writes the share of a shard.
    pub async fn write(self, objects: &Objects, name: String) -> Result<(), Error> {
        objects.put(name, vec![aside(move || encode(&self)).await?]).await
    }

    /// Reads the share of a shard.
    pub async fn read(objects: &Objects, name: &str) -> Result<Share, Error> {
        let bytes = objects.get(name, 0).await?;
        let read =
            aside(move || decode(&bytes).and_then(|share: Share| share.check().map(|()| share))).await?;
        read.map_err(|why| Error::Damaged(name.to_owned(), why))
    }
}

impl Point {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Point, String> {
        let point: Point = decode(bytes)?;
        if point.share.rows.is_sorted_by(|one, next| one.id() < next.id()) {
            point.share.check().map(|()| point)
        } else {
            Err("its partitions are not sorted".to_owned())
        }
    }

    /// The row of a partition.
    pub fn row(&self, id: PartitionId) -> Option<&Row> {
        self.share.rows.binary_search_by_key(&id, Row::id).ok().map(|at| &self.share.rows[at])
    }

    /// The rows of a topic.
    pub fn rows_of(&self, topic: u64) -> &[Row] {
        let rows = &self.share.rows;
        &rows[rows.partition_point(|row| row.topic < topic)..rows.partition_point(|row| row.topic <= topic)]
    }

    /// The number of a topic's offsets that a restore brings.
    pub fn records_of(&self, topic: u64) -> u64 {
        let counts = self.rows_of(topic).iter().map(|row| (row.records.end - row.records.part.start) as u64);
        counts.fold(0, u64::saturating_add)
    }

    /// The sum of the end offsets of a topic's logs. It is larger in a point that has later records.
    pub fn ends_of(&self, topic: u64) -> u64 {
        self.rows_of(topic)
            .iter()
            .flat_map(Row::logs)
            .map(|(_, log)| log.end as u64)
            .fold(0, u64::saturating_add)
    }

    /// Writes a point. All that it names must be in the store.
    pub async fn write(self, objects: &Objects, name: PointName) -> Result<(), Error> {
        objects.put(name.to_string(), vec![aside(move || encode(&self)).await?]).await
    }

    /// Reads a point.
    pub async fn read(objects: &Objects, listed: &Listed<PointName>) -> Result<Point, Error> {
        Point::read_into(objects, listed, |point| point).await
    }

    /// Reads a point, and takes what is needed of it on another thread.
    pub async fn read_into<T: Send + 'static>(
        objects: &Objects,
        listed: &Listed<PointName>,
        take: impl FnOnce(Point) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let name = listed.name.to_string();
        let bytes = objects.get(&name, listed.bytes).await?;
        aside(move || Point::decode(&bytes).map(take)).await?.map_err(|why| Error::Damaged(name, why))
    }
}
