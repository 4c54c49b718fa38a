//! A consumer with its cursor, for reads and streams.
//!
//! Invariant: the cursor is directly after the last record of each partition that [`Reading::next`] has
//! returned or filtered out. Tested by `a_stream_goes_on_at_another_node_without_a_gap`.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ringlog_broker_base::limits::HTTP_REQUEST_WITHIN;
use ringlog_client::{
    AdminError, Client, ConsumedRecord, Consumer, ConsumerEvent, Header, Position, TopicInfo,
};
use ringlog_reactor::cold::ColdCollect;
use tokio::time::{Instant, timeout};

use crate::call::Call;
use crate::cursor::Cursor;
use crate::describe::position::{self, Place};
use crate::describe::problem::Problem;
use crate::filter::Filter;
use crate::registry::Registry;
use crate::users::User;

/// A read often takes a few records and ends, so less is received in advance than a consumer would.
pub const PREFETCH_BYTES: usize = 256 << 10;
/// No event reports that a reader has reached an open transaction, so the reader checks its positions at this
/// interval.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// The other partitions wait this long for a preferred one, which may have no leader.
const PREFERRED_FOR: Duration = Duration::from_millis(200);

/// The header with the reason why a key or a value is not decoded.
const UNDECODED: &str = "ringlog-undecoded";

/// What a reader gets next.
pub enum Step {
    /// A record that passes the filters.
    Record(ConsumedRecord),
    /// The cursor has moved over this many bytes of other records, or to the end of a partition.
    Passed(usize),
}

pub struct Reading {
    pub cursor: Cursor,
    consumer: Consumer,
    filters: Vec<Filter>,
    /// The partitions that may have more records now.
    unfinished: BTreeSet<u32>,
    /// The registry and the user for decoding, if the request has `decode=schema`.
    decoder: Option<(Registry, User)>,
    /// A record that waits for its schema. It is here so that a dropped future does not lose it.
    undecoded: Option<ConsumedRecord>,
    /// With `committed`: where the first open transaction of each partition began, or else its end.
    stable_ends: BTreeMap<u32, i64>,
    /// The only partition that is read, and until when.
    preferred: Option<(u32, Instant)>,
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
        let chosen: BTreeSet<_> =
            position::parse_partitions(query.all("partition"))?.into_iter().collect_cold();
        let from = query.get("from", position::parse)?.unwrap_or(Place::At(usual));
        let is_committed = query.switch("committed")?;
        let decoder = decoder(call)?;

        let client = call.inner().await?.client;
        let topic = find_topic(&client, name, cursor.as_ref()).await?;
        let has_all = cursor.as_ref().map_or(chosen.is_empty(), |cursor| cursor.has_all);
        let mut partitions =
            cursor.as_ref().map_or(chosen, |cursor| cursor.offsets.keys().copied().collect_cold());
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
        let stable_ends =
            if is_committed { stable_ends(&client, name, &partitions).await? } else { BTreeMap::new() };
        let offsets = match cursor {
            Some(cursor) => partitions
                .iter()
                .map(|&one| (one, cursor.offsets.get(&one).copied().unwrap_or(0)))
                .collect_cold(),
            None => {
                let all = partitions.iter().copied().collect();
                let found = from.find_all(&client.admin(), name, all, HTTP_REQUEST_WITHIN / 3).await?;
                let mut offsets: BTreeMap<_, _> =
                    found.into_iter().map(|(partition, found)| (partition, found.offset)).collect_cold();
                // A later start would deliver a part of a transaction.
                offsets.extend(stable_ends.iter().filter(|_| from == Place::At(Position::End)));
                offsets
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
        Ok(Reading {
            cursor,
            consumer,
            filters,
            unfinished: partitions,
            stable_ends,
            preferred: None,
            decoder,
            undecoded: None,
        })
    }

    /// Reads one partition before the others, and with each cursor another one. Otherwise the one that
    /// answers first could fill every page.
    pub fn prefer_one_partition(&mut self) {
        let (mut hasher, count) = (DefaultHasher::new(), self.unfinished.len().max(1));
        self.cursor.offsets.hash(&mut hasher);
        let Some(&chosen) = self.unfinished.iter().nth(hasher.finish() as usize % count) else { return };
        self.unfinished
            .iter()
            .filter(|other| **other != chosen)
            .for_each(|other| drop(self.consumer.pause(*other)));
        self.preferred = Some((chosen, Instant::now() + PREFERRED_FOR));
    }

    /// Whether all records were read that the partitions had a moment ago.
    pub fn is_at_end(&self) -> bool {
        self.unfinished.is_empty()
    }

    /// Waits for the next step. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Step, Problem> {
        if self
            .preferred
            .take_if(|(one, until)| !self.unfinished.contains(one) || *until < Instant::now())
            .is_some()
        {
            self.unfinished.iter().for_each(|partition| drop(self.consumer.resume(*partition)));
        }
        if self.preferred.is_none() && (self.stable_ends.is_empty() || self.is_at_end()) {
            return self.next_step().await;
        }
        timeout(LOOK_EVERY, self.next_step()).await.unwrap_or_else(|_| {
            let is_stable = |partition: &u32| {
                self.stable_ends.get(partition).is_some_and(|end| {
                    self.undecoded.is_none() && self.consumer.position(*partition) >= Some(*end)
                })
            };
            self.unfinished.retain(|partition| !is_stable(partition));
            Ok(Step::Passed(0))
        })
    }

    async fn next_step(&mut self) -> Result<Step, Problem> {
        match self.next_event().await? {
            ConsumerEvent::Record(record) => {
                self.unfinished.insert(record.partition);
                self.cursor.offsets.insert(record.partition, record.offset + 1);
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
        let reasons = decode(registry, user, &mut record).await;
        record.headers.extend(reasons);
        self.undecoded = None;
        Ok(ConsumerEvent::Record(record))
    }
}

/// Turns the key and the value into JSON, where the schema registry can decode them. Returns a header with
/// the reason for each one that has a schema id and is not decoded.
pub async fn decode(registry: &Registry, user: &User, record: &mut ConsumedRecord) -> Vec<Header> {
    let mut reasons = Vec::new();
    for (part, data) in [("key", &mut record.key), ("value", &mut record.value)] {
        let Some(data) = data else { continue };
        match registry.decode(user, data).await {
            Some(Ok(decoded)) => *data = decoded.json.into(),
            Some(Err(why)) => {
                reasons.push(Header { name: UNDECODED.into(), value: Some(format!("{part}: {why}").into()) });
            }
            None => {}
        }
    }
    reasons
}

fn decoder(call: &Call) -> Result<Option<(Registry, User)>, Problem> {
    call.query.get("decode", |text| match text.trim().eq_ignore_ascii_case("schema") {
        true if call.registry.is_on() => Ok((call.registry.clone(), call.user.clone())),
        true => Err("this broker has no schema registry; give it --registry on"),
        false => Err("expected `schema`"),
    })
}

async fn find_topic(client: &Client, name: &str, cursor: Option<&Cursor>) -> Result<TopicInfo, Problem> {
    let topic = match client.admin().topic(name).await {
        Err(AdminError::UnknownTopic { .. }) if cursor.is_some() => None,
        found => Some(found?).filter(|topic| cursor.is_none_or(|cursor| cursor.topic_id == topic.id)),
    };
    let why = || {
        format!("the cursor is of a deleted topic, or of another one than `{name}`; begin again without it")
    };
    topic.ok_or_else(|| Problem::topic_deleted(why()))
}

async fn stable_ends(
    client: &Client,
    topic: &str,
    partitions: &BTreeSet<u32>,
) -> Result<BTreeMap<u32, i64>, Problem> {
    let consumer = client.consumer(topic).partitions(partitions.iter().copied()).read_committed();
    let consumer = consumer.from(Position::End).build().await?;
    Ok(partitions.iter().filter_map(|one| Some((*one, consumer.position(*one)?))).collect_cold())
}

/// An estimate of the memory that a record takes.
pub fn bytes_of(record: &ConsumedRecord) -> usize {
    let of = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers =
        record.headers.iter().map(|header| size_of_val(header) + header.name.len() + of(&header.value));
    size_of_val(record) + of(&record.key) + of(&record.value) + headers.sum::<usize>()
}
