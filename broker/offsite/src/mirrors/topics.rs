//! Keeps the topics of a mirror equal to those of its source: it creates them, and follows their partitions
//! and settings. It deletes none.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use ringlog_broker_base::metadata::remote_config::RESTORED_FROM;
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{
    FOLLOWED, MIRROR_NAME, MIRROR_SOURCE, REPLICAS, RETENTION_QUEUES, SettingChange,
};
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::backlogs;
use ringlog_broker_engine::ops::owners::{has_schedule, named, place};
use ringlog_broker_engine::ops::topic_settings::{Asker, check_new};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Uuid;
use ringlog_kafka::messages::DescribeConfigsRequest;
use ringlog_kafka::messages::describe_configs_request::DescribeConfigsResource;
use ringlog_kafka::messages::metadata_response::MetadataResponseTopic;
use ringlog_kafka::reply::text;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::yield_now;
use ringlog_replication::backlog::Reader;
use ringlog_storage::PartitionId;

use super::definition::{Mirror, Returning, pattern};
use super::failback::retention::{before_source, keeping_flags};
use super::link::{Link, check};
use super::source::Source;
use super::tombstones;
use super::topic_settings::{Settings, changes, hold_policy, refusal};

/// Kafka's number for the settings of a topic.
const OF_TOPIC: i8 = 2;
/// The most topics in one request.
const AT_ONCE: usize = 500;

/// What differs between the source and this cluster.
#[derive(Default)]
pub struct Plan {
    /// The id of the source.
    pub cluster: String,
    create: Vec<NewTopic>,
    alter: Vec<Alteration>,
    grow: Vec<Growth>,
    /// Messages about the topics that cannot be mirrored, and why.
    pub obstacles: Vec<String>,
    /// Messages about the settings that copies may not have. Their records are copied all the same.
    pub unfollowed: Vec<String>,
    /// The topics that need a failback, if one was asked for.
    pub returning: Vec<Returning>,
}

/// Whether the source has another topic with the name of a copy now.
pub fn is_recreated(copy: &Topic, at_source: Uuid) -> bool {
    let known =
        copy.config.get(MIRROR_SOURCE).and_then(|source| source.rsplit_once('/')?.1.parse::<Uuid>().ok());
    known.is_some_and(|known| !known.is_nil() && !at_source.is_nil() && known != at_source)
}

impl Plan {
    /// Compares the topics of the source with those here. `failback` asks for a failback of the topics that
    /// have records and no mirror, and of the mirror's own topics with these ids.
    pub async fn of(
        shard: &Shard,
        mirror: &Mirror,
        source: &mut Source,
        failback: Option<&[u64]>,
    ) -> Result<Plan, String> {
        let found = source.metadata(None).await?;
        let wanted = pattern(&mirror.spec.topics)?;
        let mut plan =
            Plan { cluster: found.cluster_id.as_deref().unwrap_or_default().to_owned(), ..Plan::default() };
        if plan.cluster == shard.node().cluster {
            return Err("the source is this cluster; name the address of another one".to_owned());
        }
        let is_wanted = |topic: &&MetadataResponseTopic| {
            let name = name_of(topic);
            let is_known = named(shard, name).is_some_and(|known| mirror.has(&known));
            // Internal topics have the state of coordinators, in the form of their own cluster.
            is_known || wanted.is_match(name) && !topic.is_internal && !name.starts_with("__")
        };
        let topics = Vec::from_iter(
            found.topics.iter().filter(is_wanted).filter(|topic| !topic.partitions.is_empty()),
        );
        for some in topics.chunks(AT_ONCE) {
            let mut settings = source.anywhere(async |link| settings_of(link, some).await).await?;
            for topic in some {
                let found =
                    settings.remove(name_of(topic)).unwrap_or(Err("the source has not answered".to_owned()));
                let compared = match found {
                    Ok(found) => plan.compare(shard, mirror, source, topic, found, failback).await,
                    Err(why) => Err(format!("its settings cannot be read: {why}")),
                };
                plan.obstacles.extend(
                    compared.err().map(|why| format!("topic `{}` cannot be mirrored: {why}", name_of(topic))),
                );
                yield_now().await;
            }
        }
        Ok(plan)
    }

    async fn compare(
        &mut self,
        shard: &Shard,
        mirror: &Mirror,
        at_source: &mut Source,
        topic: &MetadataResponseTopic,
        mut wanted: Settings,
        failback: Option<&[u64]>,
    ) -> Result<(), String> {
        let name = name_of(topic).to_owned();
        let partitions = topic.partitions.len() as u32;
        let earlier = wanted.remove(MIRROR_SOURCE);
        let origin = earlier
            .as_deref()
            .and_then(|source| source.rsplit_once('/'))
            .map_or(&*self.cluster, |(origin, _)| origin);
        if origin == shard.node().cluster {
            return Err("at the source it is a mirror of this cluster; promote that mirror first".to_owned());
        }
        let source = format!("{origin}/{}", topic.topic_id);
        let marks = [(MIRROR_NAME, &mirror.name), (MIRROR_SOURCE, &source)];
        let marks = marks.map(|(key, value)| (key.to_owned(), value.clone()));
        keep_copied_queues(&mut wanted, mirror)?;
        wanted.extend(mirror.spec.settings.iter().cloned());
        let Some(here) = named(shard, &name) else {
            let set = changes(&Settings::new(), &wanted, mirror).into_iter();
            let config = set.filter_map(|(key, value)| Some((key, value?))).chain(marks).collect_cold();
            self.create.push(checked(shard, NewTopic { name, partitions, config, nodes: Vec::new() })?);
            return Ok(());
        };
        let is_named = failback.is_some_and(|own| own.contains(&here.id));
        if (is_named || !mirror.has(&here))
            && let Some(offsets) =
                used_offsets(shard, mirror, &here, partitions).await?.or(is_named.then_some(0))
        {
            failback.ok_or_else(|| format!(
                "it exists here, and has records at {offsets} offsets; --failback keeps those that the source has too, and moves the others into side files. Or leave it out of --topics"
            ))?;
            if !mirror.has(&here) && offsets > 0 {
                let flags = keeping_flags(&here.config, &wanted, mirror)?;
                if !flags.is_empty() {
                    return Err(self.shortening(shard, at_source, topic, &here, &flags).await);
                }
            }
            let is_whole = tombstones::doubtful(shard, &mirror.name).contains(&here.id);
            self.returning.push(Returning { id: here.id, source, is_whole, cuts: Vec::new() });
            return Ok(());
        }
        if is_recreated(&here, topic.topic_id) && mirror.has(&here) {
            // The copies of the partitions stop, and report why. The new settings could remove the old
            // records.
            return Ok(());
        }
        wanted.retain(|key, _| ![REPLICAS, "ack"].contains(&key.as_str()));
        let changes = if mirror.has(&here) {
            self.allowed_changes(shard, mirror, &here, wanted).await
        } else {
            // The object store has no record of an unused topic, so it is checked like a new one.
            wanted.extend(marks);
            let new = NewTopic { name: name.clone(), partitions, config: wanted, nodes: Vec::new() };
            changes(&here.config, &checked(shard, new)?.config, mirror)
        };
        if !changes.is_empty() {
            self.alter.push(Alteration { name: name.clone(), changes });
        }
        if here.partitions < partitions {
            self.grow.push(Growth { name, partitions, nodes: Vec::new() });
        }
        Ok(())
    }

    /// The refusal of a failback that needs these flags to keep the records of a topic.
    async fn shortening(
        &self,
        shard: &Shard,
        source: &mut Source,
        topic: &MetadataResponseTopic,
        here: &Topic,
        flags: &str,
    ) -> String {
        let mut counts = String::new();
        // Only the first obstacle is printed, and a request for each topic would outlast the client.
        if self.obstacles.is_empty()
            && let Some(logs) = log_ranges(shard, here).await
        {
            let lacking = match before_source(source, topic, &logs).await {
                Ok(count) => format!("the source lacks {count} of them at its start"),
                Err(why) => format!("the start of the source is unknown ({why})"),
            };
            counts = format!(" It has {} offsets here, and {lacking}.", offsets_in(&logs));
        }
        format!(
            "the settings of the source would remove records that it keeps here, without a side file.{counts} `{flags}` keeps them; a --set of such a key with another value accepts the removal. --set applies to all topics of the mirror"
        )
    }

    /// The changes of a copy's settings that the rules of the object store allow. Notes the others.
    async fn allowed_changes(
        &mut self,
        shard: &Shard,
        mirror: &Mirror,
        here: &Topic,
        mut wanted: Settings,
    ) -> Vec<SettingChange> {
        self.unfollowed.extend(hold_policy(shard, here, &mut wanted, mirror).await);
        let changes = changes(&here.config, &wanted, mirror);
        let Some(why) = refusal(shard, here, &changes).await else { return changes };
        self.unfollowed.push(format!("topic `{}` keeps its settings: {why}", here.name));
        Vec::new()
    }

    /// Whether the topics already match those of the source.
    pub fn is_empty(&self) -> bool {
        self.create.is_empty() && self.alter.is_empty() && self.grow.is_empty()
    }

    /// Makes the changes. Returns the obstacles, and the errors.
    pub async fn carry_out(mut self, shard: &Shard) -> Vec<String> {
        let decider = shard.decider();
        let names = self.create.iter().map(|one| &one.name).chain(self.alter.iter().map(|one| &one.name));
        let names = Vec::from_iter(names.chain(self.grow.iter().map(|one| &one.name)));
        let mut results = Vec::new();
        for some in self.create.chunks(AT_ONCE) {
            results.extend(
                decider.create_topics(some.to_vec()).await.into_iter().map(|created| created.map(drop)),
            );
        }
        if !self.alter.is_empty() {
            results.extend(decider.alter_topics(&self.alter).await);
        }
        if !self.grow.is_empty() {
            results.extend(decider.grow_topics(&self.grow).await);
        }
        let failed = names.iter().zip(results).filter_map(|(name, result)| {
            Some(format!("topic `{name}` cannot be mirrored: {}", result.err()?))
        });
        self.obstacles.extend(failed);
        self.obstacles
    }

    /// Checks that the cluster can have the new topics.
    pub fn check_placement(&self, shard: &Shard) -> Result<(), String> {
        let placed = self.create.first().map(|first| shard.decider().check_placement(first));
        placed.transpose().map(drop).map_err(|error| error.to_string())
    }
}

/// Leaves only the copied queues in `retention.queues`. Retention must wait for them, as at the source, or it
/// would remove their jobs. A queue that is not copied would keep all records forever.
fn keep_copied_queues(wanted: &mut Settings, mirror: &Mirror) -> Result<(), String> {
    let Some(mut names) = wanted.remove(RETENTION_QUEUES).filter(|_| !mirror.spec.groups.is_empty()) else {
        return Ok(());
    };
    if !names.is_empty() {
        let copied = pattern(&mirror.spec.groups)?;
        names = Vec::from_iter(names.split(',').filter(|name| copied.is_match(name))).join(",");
    }
    wanted.insert(RETENTION_QUEUES.to_owned(), names);
    Ok(())
}

fn checked(shard: &Shard, new: NewTopic) -> Result<NewTopic, String> {
    check_new(shard, Asker::Mirror, &new).map(|()| new).map_err(|error| error.to_string())
}

fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.as_str())
}

/// The committed offsets of each partition of a topic. `None`: a leader does not answer.
pub async fn log_ranges(shard: &Shard, topic: &Topic) -> Option<Vec<Range<i64>>> {
    let reader = |partition| Reader {
        partition: cluster_id(PartitionId { topic: topic.id, partition }),
        offset: 0,
        known: None,
    };
    let found = backlogs::find(ByBroker, shard.cores(), (0..topic.partitions).map(reader)).await?;
    (found.len() == topic.partitions as usize)
        .then(|| found.values().map(|one| one.next..one.high_watermark).collect())
}

fn offsets_in(logs: &[Range<i64>]) -> i64 {
    logs.iter().map(|log| (log.end - log.start).max(0)).sum()
}

/// Checks that a mirror can continue a topic that exists here. Returns how many offsets its logs have, or
/// `None` if it has never had a record.
async fn used_offsets(
    shard: &Shard,
    mirror: &Mirror,
    here: &Topic,
    partitions: u32,
) -> Result<Option<i64>, String> {
    if let Some(other) = here.config.get(MIRROR_NAME).filter(|_| !mirror.has(here)) {
        return Err(format!("mirror `{other}` writes to it"));
    }
    if here.config.contains_key(RESTORED_FROM) {
        return Err("it is being restored here".to_owned());
    }
    let logs = log_ranges(shard, here).await.ok_or("it exists here, and not all its leaders answer")?;
    let offsets = offsets_in(&logs);
    let (core, first) = place(shard, here, 0).map_err(|error| error.to_string())?;
    let is_scheduled =
        shard.cores().call(core, async move |there: Rc<Shard>| has_schedule(&there, first)).await;
    let why = if is_scheduled != Some(false) {
        // The offsets of these scheduled records would be confused with those at the source.
        "and may have scheduled records"
    } else if here.partitions > partitions {
        "with more partitions"
    } else {
        return Ok(logs.iter().any(|log| log.end > 0).then_some(offsets));
    };
    Err(format!(
        "it exists here, {why}; leave it out of --topics. Deleting it drops up to {offsets} records and all scheduled ones, which the source may lack"
    ))
}

/// The settings that a mirror takes, by the name of the topic.
async fn settings_of(
    link: &mut Link,
    topics: &[&MetadataResponseTopic],
) -> Result<BTreeMap<String, Result<Settings, String>>, String> {
    let keys = Vec::from_iter(FOLLOWED.into_iter().chain([MIRROR_SOURCE, RETENTION_QUEUES]).map(Into::into));
    let resource = |topic: &&MetadataResponseTopic| {
        let resource = DescribeConfigsResource::default().with_resource_type(OF_TOPIC);
        resource.with_resource_name(text(name_of(topic))).with_configuration_keys(Some(keys.clone()))
    };
    let reply = link
        .ask(1..=4, DescribeConfigsRequest::default().with_resources(topics.iter().map(resource).collect()))
        .await?;
    let results = reply.results.into_iter().map(|found| {
        let settings = found.configs.iter().filter(|one| keys.contains(&one.name));
        let settings = settings
            .filter_map(|one| Some((one.name.to_string(), within_limits(&one.name, one.value.as_ref()?))));
        (found.resource_name.to_string(), check(found.error_code).map(|()| settings.collect_cold()))
    });
    Ok(results.collect_cold())
}

/// The nearest value that a topic can have here.
fn within_limits(key: &str, value: &str) -> String {
    match (key, value.parse::<i64>()) {
        ("max.message.bytes", Ok(bytes)) => bytes.clamp(1024, MAX_BATCH_BYTES as i64).to_string(),
        ("retention.ms" | "retention.bytes", Ok(limit)) => limit.max(-1).to_string(),
        _ => value.to_owned(),
    }
}
