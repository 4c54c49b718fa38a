//! The offsets of groups, as clients of all protocols commit and read them.

use std::collections::BTreeSet;
use std::rc::Rc;

use ringlog_broker_base::limits::{COPIED_OFFSET_RENEWED_AFTER_MS, MAX_METADATA_BYTES};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::ByBroker;
use ringlog_kafka::group_log::Committed;
use ringlog_reactor::{boxed, wall_clock_ms};
use ringlog_security::access::Resource;
use ringlog_storage::PartitionId;

use super::groups::coordinator::GroupCoordinator;
use super::groups::group::Group;
use super::groups::in_place::Offset;
use super::groups::member::CommitAs;
use super::registry::ask;
use super::topic_id::{topic_of, uuid_of};
use super::transactions::coordinator::{Place, Producer};
use super::transactions::joining::{JoinTransaction, TransactionOf, join_transaction};
use crate::coordinators::state_machine::Coordinator;
use crate::ops::access::{Allowed, check, may};
use crate::ops::error::{ErrorKind, HasKind};
use crate::ops::owners::locate;
use crate::ops::permissions::to;
use crate::ops::restored::{check_restored, check_unknown};
use crate::shard::state::Shard;

/// A partition for which a client may commit.
pub type AllowedPlace = Allowed<to::CommitOffset, Place>;

/// An offset to commit.
pub type NewOffset = (AllowedPlace, Committed);

/// Partitions by the name of their topic.
pub type ByTopic<T> = Vec<(String, Vec<T>)>;

/// A partition, and the offset that a group has committed for it.
pub type Found = (i32, Result<Option<Committed>, ErrorKind>);

/// The next offset that a group reads from a partition, with its leader epoch and the client's metadata.
///
/// # Errors
/// If the partition does not exist or is being restored, or the metadata is too long.
pub fn new_offset<'a>(
    shard: &Shard,
    (topic, partition): (Allowed<to::CommitOffset, &'a str>, i32),
    (offset, leader_epoch): (i64, i32),
    metadata: &'a str,
) -> Result<Offset<'a>, ErrorKind> {
    let (_, id) = locate(shard, *topic, partition)?;
    check_restored(shard, *topic)?;
    if metadata.len() > MAX_METADATA_BYTES {
        return Err(ErrorKind::LongMetadata);
    }
    let committed =
        Committed { topic: uuid_of(id.topic), offset, leader_epoch, metadata, committed_ms: wall_clock_ms() };
    Ok((topic.for_part((*topic, partition)), committed))
}

/// Copies an offset out of its request.
pub fn into_owned((place, committed): Offset<'_>) -> NewOffset {
    let (topic, partition) = *place;
    (place.for_part((topic.to_owned(), partition)), committed.into_owned())
}

fn without_proofs<T>(offsets: Vec<(AllowedPlace, T)>) -> Vec<(Place, T)> {
    offsets.into_iter().map(|(place, offset)| (place.into_inner(), offset)).collect()
}

fn id_of(((_, partition), new): &(Place, Committed)) -> Option<PartitionId> {
    Some(PartitionId { topic: topic_of(new.topic)?, partition: *partition as u32 })
}

/// Stores offsets. `None`: the group forgets the one that it has.
///
/// # Errors
/// If the client may not commit, or they cannot be stored now.
pub async fn commit(
    coordinator: &GroupCoordinator,
    group: Allowed<to::UseGroup, &str>,
    client: CommitAs<'_>,
    offsets: Vec<(AllowedPlace, Option<Committed>)>,
) -> Result<(), ErrorKind> {
    let offsets = admit(coordinator, *group, client, offsets)?;
    if offsets.is_empty() { Ok(()) } else { coordinator.commit(ByBroker, *group, offsets).await }
}

/// Checks that the client may commit these offsets. Outside of the future, this is compiled only once.
fn admit(
    coordinator: &GroupCoordinator,
    group: &str,
    client: CommitAs<'_>,
    offsets: Vec<(AllowedPlace, Option<Committed>)>,
) -> Result<Vec<(Place, Option<Committed>)>, ErrorKind> {
    let offsets = without_proofs(offsets);
    let id = |(place, new): &(Place, Option<Committed>)| id_of(&(place.clone(), new.clone()?));
    let partitions = offsets.iter().map(id).collect::<Option<Vec<_>>>().unwrap_or_default();
    coordinator.admit_commit(group, client, &partitions)?;
    Ok(offsets)
}

/// Stored as the leader epoch of an offset that a mirror has copied. Clients get -1, which means no epoch.
pub const COPIED: i32 = -2;

/// Stores offsets that a mirror has read at its source. They replace offsets that were copied before. A
/// commit of the group in this cluster is replaced only by a higher offset, and only for the partitions in
/// `renewed`, where the group has committed at the source again.
///
/// # Errors
/// [`ErrorKind::GroupInUse`] if the group has members, or why the offsets cannot be stored now.
#[boxed]
pub async fn store_copied(
    _: ByBroker,
    coordinator: &GroupCoordinator,
    name: &str,
    mut offsets: Vec<(Place, Committed)>,
    renewed: &BTreeSet<Place>,
) -> Result<(), ErrorKind> {
    let has_members = coordinator.look_at(name, |group| {
        offsets.retain(|(place, new)| {
            match group.offsets.get(place).filter(|known| known.topic == new.topic) {
                Some(known) if known.leader_epoch == COPIED => {
                    (known.offset, &known.metadata) != (new.offset, &new.metadata)
                        || new.committed_ms - known.committed_ms >= COPIED_OFFSET_RENEWED_AFTER_MS
                }
                Some(known) => known.offset < new.offset && renewed.contains(place),
                None => true,
            }
        });
        group.size_and_epoch().0 > 0
    });
    let copied = |(place, new)| (place, Some(Committed { leader_epoch: COPIED, ..new }));
    match offsets.is_empty() {
        _ if has_members => Err(ErrorKind::GroupInUse),
        true => Ok(()),
        false => coordinator.commit(ByBroker, name, offsets.into_iter().map(copied).collect()).await,
    }
}

/// Stores offsets that a transaction commits when it ends.
///
/// # Errors
/// If the client may not commit, the transaction is not open, or they cannot be stored now.
#[boxed]
pub async fn commit_in_transaction(
    coordinator: Rc<GroupCoordinator>,
    group: Allowed<to::UseGroup, &str>,
    client: CommitAs<'_>,
    offsets: Vec<NewOffset>,
    (transaction, producer): (TransactionOf, Producer),
) -> Result<(), ErrorKind> {
    let (group, offsets) = (*group, without_proofs(offsets));
    let partitions: Vec<_> = offsets.iter().filter_map(id_of).collect();
    let checked = coordinator.look(group, |group| group.check_transaction(client, &partitions));
    checked.unwrap_or_else(|| client.check_without_group())?;
    let (shard, partition) = (coordinator.log().shard(), coordinator.log().id());
    let join = JoinTransaction { transaction, producer, partition };
    let join = async || join_transaction(shard, join.clone()).await;
    coordinator.commit_in_transaction(group, producer, offsets, join).await
}

/// Deletes offsets in topics that no member of the group reads. Returns a result for each partition.
///
/// # Errors
/// If the group does not exist, has members whose subscriptions are unknown, or cannot be stored now.
#[boxed]
pub async fn delete(
    coordinator: &GroupCoordinator,
    caller: &Caller,
    name: Allowed<to::DeleteGroup, &str>,
    places: &[(&str, i32)],
) -> Result<Vec<Result<(), ErrorKind>>, ErrorKind> {
    let shard = coordinator.shard();
    let mut visible = places.iter().filter(|(topic, _)| may::<to::DescribeTopic>(shard, caller, topic));
    visible.try_for_each(|(topic, _)| check_restored(shard, topic))?;
    let check_one = |group: &Group, &(topic, partition): &(&str, i32)| {
        check::<to::CommitOffset, _>(shard, caller, topic).map_err(|denied| denied.kind())?;
        let (_, id) = locate(shard, topic, partition)?;
        if group.reads(topic, id.topic) { Err(ErrorKind::TopicInUse) } else { Ok(()) }
    };
    let check_all = |group: &Group| {
        group.check_delete().map(|()| Vec::from_iter(places.iter().map(|place| check_one(group, place))))
    };
    let results = coordinator.look(*name, check_all).ok_or(ErrorKind::UnknownGroup)??;
    let valid = places.iter().zip(&results).filter(|(_, result)| result.is_ok());
    let deleted = valid.map(|(&(topic, partition), _)| ((topic.to_owned(), partition), None));
    coordinator.commit(ByBroker, *name, deleted.collect()).await?;
    shard.security().audit.changed(caller, "delete", format_args!("offsets of {}", Resource::group(*name)));
    Ok(results)
}

/// Whether the group has no offset of this partition, and none is about to be stored.
pub fn has_none(
    coordinator: &GroupCoordinator,
    group: Allowed<to::UseGroup, &str>,
    topic: &str,
    partition: i32,
) -> bool {
    let wanted = vec![(topic.to_owned(), vec![partition])];
    read_here(coordinator, *group, Some(wanted), None, true)
        .is_ok_and(|found| matches!(found[0].1[0].1, Ok(None)))
}

/// Reads committed offsets: of these partitions, or all. `member` has the id and the epoch of a client that
/// reads as a member. If `is_stable`, an offset that is about to be replaced is an error.
///
/// A topic that the client may not describe has an error if the client has named it, and is left out if not.
///
/// # Errors
/// If the client is not that member, or a restore may still change the answer.
#[boxed]
pub async fn read(
    shard: &Shard,
    caller: &Caller,
    group: Allowed<to::DescribeGroup, &str>,
    wanted: Option<ByTopic<i32>>,
    member: Option<(String, i32)>,
    is_stable: bool,
) -> Result<ByTopic<Found>, ErrorKind> {
    let is_named = wanted.is_some();
    let names = wanted.iter().flatten().map(|(topic, _)| topic);
    let visible = Vec::from_iter(names.filter(|one| may::<to::DescribeTopic>(shard, caller, one)).cloned());
    let read = async move |groups: Rc<GroupCoordinator>, name: Allowed<_, String>| {
        if is_named {
            check_unknown(groups.shard(), visible.clone()).await?;
            // A coordinator that was replaced during that wait has forgotten its groups.
            groups.log().is_current().then_some(()).ok_or(ErrorKind::NotCoordinator)?;
            visible.iter().try_for_each(|topic| check_restored(groups.shard(), topic))?;
        } else {
            groups.check_restored(&name)?;
        }
        read_here(&groups, &name, wanted, member.as_ref(), is_stable)
    };
    let mut all = ask(shard, group, read).await?;
    all.retain(|(topic, _)| is_named || may::<to::DescribeTopic>(shard, caller, topic));
    for (topic, partitions) in &mut all {
        if let Err(denied) = check::<to::DescribeTopic, _>(shard, caller, topic.as_str()) {
            partitions.iter_mut().for_each(|(_, found)| *found = Err(denied.kind()));
        }
    }
    Ok(all)
}

fn read_here(
    coordinator: &GroupCoordinator,
    name: &str,
    wanted: Option<ByTopic<i32>>,
    member: Option<&(String, i32)>,
    is_stable: bool,
) -> Result<ByTopic<Found>, ErrorKind> {
    let table = coordinator.log().shard().topics().borrow();
    // Offsets of a deleted topic are not those of a new one with its name.
    let id_of = |topic: &str| table.get(topic).map(|topic| uuid_of(topic.id));
    coordinator.look_at(name, |group| {
        group.check_read(member)?;
        let wanted = wanted.unwrap_or_else(|| {
            let known = group.offsets.iter().filter(|((topic, _), one)| id_of(topic) == Some(one.topic));
            let places: Vec<&Place> = known.map(|(place, _)| place).collect();
            let topics = places.chunk_by(|a, b| a.0 == b.0);
            topics.map(|of| (of[0].0.clone(), of.iter().map(|(_, partition)| *partition).collect())).collect()
        });
        let find = |(topic, partitions): (String, Vec<i32>)| {
            let id = id_of(&topic);
            let find = |partition| {
                if is_stable && coordinator.is_unstable(name, &topic, partition) {
                    return (partition, Err(ErrorKind::UnstableOffsets));
                }
                let committed = group.offsets.get(&(topic.clone(), partition));
                let shown =
                    |one: &Committed| Committed { leader_epoch: one.leader_epoch.max(-1), ..one.clone() };
                (partition, Ok(committed.filter(|committed| Some(committed.topic) == id).map(shown)))
            };
            let found = partitions.into_iter().map(find).collect();
            (topic, found)
        };
        Ok(wanted.into_iter().map(find).collect())
    })
}
