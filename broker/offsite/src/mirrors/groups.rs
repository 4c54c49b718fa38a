//! Copies the offsets of groups. Each node does that for the groups that it coordinates, on shard 0.
//!
//! Invariant: no copied offset is after the end of the copy. The source may be lost before the records up to
//! there arrive, and other records would get their offsets. Tested by
//! `a_group_goes_on_after_a_lost_source_and_skips_no_record`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_broker_base::limits::{
    MAX_METADATA_BYTES, MIRROR_LOOKS_EVERY, MIRROR_RETRY_AFTER, MIRRORED_GROUPS_AT_ONCE,
};
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::offsets::store_copied;
use ringlog_broker_engine::coordinators::registry::{Coordinators, create_logs};
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::backlogs::ends;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::owners::{is_elsewhere, log_of, named};
use ringlog_kafka::Code;
use ringlog_kafka::group_log::Committed;
use ringlog_kafka::messages::metadata_response::MetadataResponseTopic;
use ringlog_kafka::messages::{ListGroupsRequest, OffsetFetchRequest};
use ringlog_protocol::internal_topics::GROUPS_TOPIC;
use ringlog_protocol::messages::MirrorStage;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{sleep, wall_clock_ms};
use ringlog_storage::PartitionId;

use super::definition::pattern;
use super::link::{Link, check};
use super::progress::GroupProgress;
use super::queues::{self, QueuesByGroup};
use super::registry::{Part, Run};
use super::source::Source;
use super::topics::is_recreated;

/// The offsets of one group with their metadata, by the partitions here.
type Offsets = BTreeMap<PartitionId, (i64, String)>;
type ByGroup = BTreeMap<String, Offsets>;

/// What one round has read at the source.
#[derive(Default)]
struct Found {
    groups: ByGroup,
    queues: QueuesByGroup,
    /// The groups that have members there.
    active: BTreeSet<String>,
}

impl Found {
    /// Why the offsets and the starts may not be final, as a message. `None` if they have not changed.
    fn unsettled(&self, before: Option<&Found>) -> Option<String> {
        let Some(before) = before else {
            return Some("the offsets of the groups are being copied".to_owned());
        };
        if let Some((name, _)) = self.groups.iter().find(|(name, now)| before.groups.get(*name) != Some(now))
        {
            return Some(format!("group `{name}` still commits at the source; stop its consumers there"));
        }
        if let Some((name, _)) = self.queues.iter().find(|(name, now)| before.queues.get(*name) != Some(now))
        {
            return Some(format!("queue `{name}` still changes at the source; stop its workers there"));
        }
        // An active member still commits its offsets when it leaves.
        let is_copied = |name: &&String| self.groups.contains_key(*name) || self.queues.contains_key(*name);
        self.active.iter().find(is_copied).map(|name| {
            format!("group `{name}` still has members at the source; stop its consumers there, or leave it out of --groups")
        })
    }
}

/// Copies the offsets in rounds, for as long as this revision of the mirror runs.
pub async fn follow(run: Rc<Run>) {
    let mut source = Source::new(&run.shard, &run.mirror);
    let mut before = None;
    for round in (1..).take_while(|_| run.is_current()) {
        let logs = own_logs(&run).await;
        let (found, mut problems) = read(&run, &mut source, &logs).await;
        let groups_before = before.as_ref().map(|before: &Found| &before.groups);
        problems.extend(store(&run, &found.groups, groups_before).await);
        problems.extend(queues::store(&run, &found.queues).await);
        let unsettled =
            problems.first().cloned().or_else(|| found.unsettled(before.as_ref())).unwrap_or_default();
        run.groups.replace(GroupProgress {
            count: (found.groups.len() + found.queues.len()) as u32,
            round,
            logs: logs.len() as u32,
            unsettled,
        });
        run.note(
            Part::Groups,
            problems.iter().map(|why| format!("the offsets of groups are not copied: {why}")).collect(),
        );
        before = Some(found);
        sleep(if run.mirror.stage == MirrorStage::Promoting {
            MIRROR_RETRY_AFTER
        } else {
            MIRROR_LOOKS_EVERY
        })
        .await;
    }
}

/// The logs of groups that this node leads.
pub async fn own_logs(run: &Run) -> BTreeSet<PartitionId> {
    create_logs(&run.shard, GROUPS_TOPIC).await;
    let all = named(&run.shard, GROUPS_TOPIC).into_iter();
    let all = all.flat_map(|topic| {
        (0..topic.partitions).map(move |partition| PartitionId { topic: topic.id, partition })
    });
    all.filter(|id| !is_elsewhere(&run.shard, *id)).collect_cold()
}

/// Reads at the source the offsets of the groups that these logs coordinate. Also returns the errors.
async fn read(run: &Run, source: &mut Source, logs: &BTreeSet<PartitionId>) -> (Found, Vec<String>) {
    let mut found = Found::default();
    let mut problems = Vec::new();
    if let Err(why) = source.metadata(Some(Vec::new())).await {
        return (found, vec![why]);
    }
    for address in source.brokers.clone().values() {
        problems
            .extend(source.at(address, async |link| read_at(run, link, logs, &mut found).await).await.err());
    }
    // The topic ids are read after the offsets, because a topic may be created again in between. Its offsets
    // then do not fit the copy.
    let copies = run.topics();
    match source.metadata(Some(copies.iter().map(|copy| copy.name.as_str()).collect())).await {
        Ok(known) => {
            let recreated = |topic: &MetadataResponseTopic| {
                named(&run.shard, topic.name.as_ref()?)
                    .filter(|copy| is_recreated(copy, topic.topic_id))
                    .map(|copy| copy.id)
            };
            let recreated: BTreeSet<_> = known.topics.iter().filter_map(recreated).collect_cold();
            found
                .groups
                .values_mut()
                .for_each(|offsets| offsets.retain(|id, _| !recreated.contains(&id.topic)));
            found.groups.retain(|_, offsets| !offsets.is_empty());
            found.queues.retain(|_, queues| {
                queues.starts.retain(|id, _| !recreated.contains(&id.topic));
                !queues.starts.is_empty()
            });
            (found, problems)
        }
        Err(why) => (Found::default(), vec![why]),
    }
}

/// Reads the offsets and queues of the groups that one broker of the source coordinates.
async fn read_at(
    run: &Run,
    link: &mut Link,
    logs: &BTreeSet<PartitionId>,
    found: &mut Found,
) -> Result<(), String> {
    let listed = link.ask(0..=4, ListGroupsRequest::default()).await?;
    let wanted = pattern(&run.mirror.spec.groups)?;
    check(listed.error_code)?;
    let is_here = |name: &str| log_of(&run.shard, GROUPS_TOPIC, name).is_ok_and(|(_, id)| logs.contains(&id));
    let groups = listed.groups.iter().filter(|group| group.protocol_type.as_str() != "connect");
    // Before Kafka 2.6, the state is empty.
    let active = groups.clone().filter(|group| !["", "Empty", "Dead"].contains(&group.group_state.as_str()));
    found.active.extend(active.map(|group| group.group_id.to_string()));
    let names = |of_queues: bool| {
        let of_kind =
            groups.clone().filter(move |group| (group.protocol_type.as_str() == "share") == of_queues);
        of_kind
            .map(|group| group.group_id.clone())
            .filter(|name| !name.is_empty() && wanted.is_match(name) && is_here(name))
    };
    let requests = Vec::from_iter(
        names(false).map(|name| OffsetFetchRequest::default().with_group_id(name).with_topics(None)),
    );
    let mut outcome = Ok(());
    for some in requests.chunks(MIRRORED_GROUPS_AT_ONCE) {
        for (request, reply) in some.iter().zip(link.ask_all(5..=7, some).await?) {
            let name = request.group_id.to_string();
            let mut offsets = Offsets::new();
            if reply.error_code != Code::GroupIdNotFound.code() {
                outcome =
                    outcome.and(check(reply.error_code).map_err(|why| format!("group `{name}`: {why}")));
            }
            for topic in reply.topics {
                let Some(here) = named(&run.shard, &topic.name).filter(|here| run.mirror.has(here)) else {
                    continue;
                };
                for one in
                    topic.partitions.iter().filter(|one| one.error_code == 0 && one.committed_offset >= 0)
                {
                    let metadata = one.metadata.as_deref().filter(|text| text.len() <= MAX_METADATA_BYTES);
                    let id = PartitionId { topic: here.id, partition: one.partition_index as u32 };
                    if id.partition < here.partitions {
                        offsets.insert(id, (one.committed_offset, metadata.unwrap_or_default().to_owned()));
                    }
                }
            }
            found.groups.extend((!offsets.is_empty()).then_some((name, offsets)));
        }
    }
    if queues::has_queues(link) {
        outcome =
            outcome.and(queues::read_at(run, link, &Vec::from_iter(names(true)), &mut found.queues).await);
    }
    outcome
}

/// Stores the offsets that the groups lack here: they may also have been deleted. Returns the errors.
async fn store(run: &Run, found: &ByGroup, before: Option<&ByGroup>) -> Vec<String> {
    let ids: BTreeSet<_> = found.values().flat_map(|offsets| offsets.keys().copied()).collect_cold();
    let ends = ends(ByBroker, &run.shard, ids.into_iter()).await;
    let mut problems = Vec::new();
    for (name, offsets) in found.iter().take_while(|_| run.is_current()) {
        let within_copy = |(id, (offset, metadata)): (&PartitionId, &(i64, String))| {
            let end = *ends.get(id)?;
            Some((*id, (end.min(*offset), metadata.clone())))
        };
        let new: BTreeMap<_, _> = offsets.iter().filter_map(within_copy).collect_cold();
        let is_complete = new.len() == offsets.len();
        let is_renewed = |id: &PartitionId| {
            before.and_then(|all| all.get(name)?.get(id)).is_some_and(|old| *old != offsets[id])
        };
        match store_one(run, name, &new, is_renewed).await {
            Ok(()) if is_complete => {}
            Ok(()) => problems.push(format!("group `{name}`: a partition has no leader here")),
            // The group's consumers have moved to this cluster.
            Err(ErrorKind::GroupInUse) => {}
            Err(error) => problems.push(format!("group `{name}`: {error}")),
        }
    }
    problems
}

async fn store_one(
    run: &Run,
    name: &str,
    offsets: &Offsets,
    is_renewed: impl Fn(&PartitionId) -> bool,
) -> Result<(), ErrorKind> {
    let place = |id: &PartitionId| {
        Some((run.shard.topics().borrow().find(id.topic)?.name.clone(), id.partition as i32))
    };
    let renewed: BTreeSet<_> = offsets.keys().filter(|id| is_renewed(id)).filter_map(place).collect_cold();
    let committed = |(id, (offset, metadata)): (&PartitionId, &(i64, String))| {
        let place = place(id)?;
        let topic = uuid_of(id.topic);
        let offset = *offset;
        let metadata = metadata.clone();
        Some((place, Committed { topic, offset, leader_epoch: -1, metadata, committed_ms: wall_clock_ms() }))
    };
    let offsets = Vec::from_iter(offsets.iter().filter_map(committed));
    let name = name.to_owned();
    let (core, _) = log_of(&run.shard, GROUPS_TOPIC, &name)?;
    let store = async move |all: Rc<Coordinators<GroupCoordinator>>| {
        store_copied(ByBroker, &*all.of(&name).await?, &name, offsets, &renewed).await
    };
    run.shard.cores().call(core, store).await.unwrap_or(Err(ErrorKind::NotCoordinator))
}
