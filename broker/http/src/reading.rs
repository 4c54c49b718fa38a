//! A consumer with its cursor, for reads and streams.
//!
//! Invariant: the cursor is directly after the last record of each partition that [`Reading::next`] has
//! returned or filtered out. Tested by `a_stream_goes_on_at_another_node_without_a_gap`.

use std::collections::BTreeSet;

use ringlog_broker_base::limits::HTTP_REQUEST_WITHIN;
use ringlog_client::{AdminError, ConsumedRecord, Consumer, ConsumerEvent, Header, Position};
use ringlog_reactor::marks::mutant;

use crate::call::Call;
use crate::cursor::Cursor;
use crate::filter::Filter;
use crate::position::{self, Place};
use crate::problem::Problem;
use crate::registry::Registry;
use crate::users::User;

/// A read often takes a few records and ends, so less is received in advance than a consumer would.
const PREFETCH_BYTES: usize = 256 << 10;

/// The header with the reason why a key or a value is not decoded.
const UNDECODED: &str = "ringlog-undecoded";

/// What a reader gets next.
pub enum Step {
    /// A record that it wants.
    Record(ConsumedRecord),
    /// The cursor has moved over so many bytes of other records, or to the end of a partition.
    Passed(usize),
}

pub struct Reading {
    pub cursor: Cursor,
    consumer: Consumer,
    filters: Vec<Filter>,
    /// The partitions that may have more records now.
    unfinished: BTreeSet<u32>,
    /// With `decode=schema`.
    decoder: Option<(Registry, User)>,
    /// A record that waits for its schema. It is here so that a dropped future does not lose it.
    undecoded: Option<ConsumedRecord>,
}

impl Reading {
    /// Begins at `cursor`, or else where the parameters say, or else at `usual`.
    pub async fn open(
        call: &Call,
        cursor: Option<Cursor>,
        usual: Position,
        most_partitions: usize,
    ) -> Result<Reading, Problem> {
        let (query, name) = (&call.query, call.part("topic"));
        let filters = query.all("filter").map(str::parse).collect::<Result<_, _>>();
        let filters = filters.map_err(|why| Problem::invalid(format!("`filter`: {why}")))?;
        let chosen = query.all("partition").flat_map(|list| list.split(',')).map(position::parse_partition);
        let chosen: BTreeSet<_> = chosen
            .collect::<Result<_, _>>()
            .map_err(|why| Problem::invalid(format!("`partition`: {why}")))?;
        let from = query.get("from", position::parse)?.unwrap_or(Place::At(usual));
        let is_committed = query.switch("committed")?;
        let decoder = query.get("decode", |text| match text.trim().eq_ignore_ascii_case("schema") {
            true if call.registry.is_on() => Ok((call.registry.clone(), call.user.clone())),
            true => Err("this broker has no schema registry; give it --registry on"),
            false => Err("expected `schema`"),
        })?;

        let client = call.inner().await?.client;
        let topic = match client.admin().topic(name).await {
            Err(AdminError::UnknownTopic { .. }) if cursor.is_some() => None,
            found => {
                Some(found?).filter(|topic| cursor.as_ref().is_none_or(|cursor| cursor.topic_id == topic.id))
            }
        };
        let topic = topic.ok_or_else(|| {
            Problem::topic_deleted(format!(
                "the cursor is of a deleted topic, or of another one than `{name}`; begin again without it"
            ))
        })?;
        let has_all = cursor.as_ref().map_or(chosen.is_empty(), |cursor| cursor.has_all);
        let mut partitions =
            cursor.as_ref().map_or(chosen, |cursor| cursor.offsets.keys().copied().collect());
        if has_all {
            partitions.extend(0..topic.partitions.len() as u32);
        }
        if partitions.len() > most_partitions {
            let why = format!(
                "this request reads at most {most_partitions} partitions, and not {}; choose some with `partition`",
                partitions.len()
            );
            return Err(Problem::invalid(why));
        }
        let offsets = match cursor {
            Some(cursor) => {
                partitions.iter().map(|&one| (one, cursor.offsets.get(&one).copied().unwrap_or(0))).collect()
            }
            None => {
                let all = partitions.iter().copied().collect();
                let found = from.find_all(&client.admin(), name, all, HTTP_REQUEST_WITHIN / 3).await?;
                found.into_iter().map(|(partition, found)| (partition, found.offset)).collect()
            }
        };
        let cursor = Cursor { topic_id: topic.id, has_all, offsets };

        let mut consumer =
            client.consumer(name).topic_id(topic.id).prefetch_bytes(PREFETCH_BYTES).end_events();
        consumer = consumer.from(Position::Begin).from_offsets(cursor.offsets.clone());
        if !has_all {
            consumer = consumer.partitions(partitions.iter().copied());
        }
        if is_committed {
            consumer = consumer.read_committed();
        }
        let consumer = consumer.build().await?;
        Ok(Reading { cursor, consumer, filters, unfinished: partitions, decoder, undecoded: None })
    }

    /// Whether all records were read that the partitions had a moment ago.
    pub fn is_at_end(&self) -> bool {
        self.unfinished.is_empty()
    }

    /// Waits for the next step. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Step, Problem> {
        match self.next_event().await? {
            ConsumerEvent::Record(record) => {
                self.unfinished.insert(record.partition);
                let gap = i64::from(mutant("stream-resumes-with-gap"));
                self.cursor.offsets.insert(record.partition, record.offset + 1 + gap);
                let is_wanted = self.filters.iter().all(|filter| filter.matches(&record));
                Ok(if is_wanted { Step::Record(record) } else { Step::Passed(bytes_of(&record)) })
            }
            ConsumerEvent::End { partition, offset } => {
                self.unfinished.remove(&partition.partition);
                let next = self.cursor.offsets.entry(partition.partition).or_default();
                *next = offset.max(*next);
                Ok(Step::Passed(0))
            }
            _ => Ok(Step::Passed(0)),
        }
    }

    /// The next event of the consumer, with its record decoded if that is wanted.
    async fn next_event(&mut self) -> Result<ConsumerEvent, Problem> {
        let ended = || Problem::unavailable("the broker's inner client has ended");
        let Some((registry, user)) = &self.decoder else {
            return Ok(self.consumer.next_event().await.ok_or_else(ended)??);
        };
        let mut record = match &self.undecoded {
            Some(record) => record.clone(),
            None => match self.consumer.next_event().await.ok_or_else(ended)?? {
                ConsumerEvent::Record(record) => self.undecoded.insert(record).clone(),
                other => return Ok(other),
            },
        };
        for data in [&mut record.key, &mut record.value].into_iter().flatten() {
            match registry.decode(user, data).await {
                Some(Ok(decoded)) => *data = decoded.json.into(),
                Some(Err(why)) => {
                    record.headers.push(Header { name: UNDECODED.into(), value: Some(why.into()) })
                }
                None => {}
            }
        }
        self.undecoded = None;
        Ok(ConsumerEvent::Record(record))
    }
}

/// About the memory of a record.
pub fn bytes_of(record: &ConsumedRecord) -> usize {
    let of = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers =
        record.headers.iter().map(|header| size_of_val(header) + header.name.len() + of(&header.value));
    size_of_val(record) + of(&record.key) + of(&record.value) + headers.sum::<usize>()
}
