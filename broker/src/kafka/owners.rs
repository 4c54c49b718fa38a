//! Divides the items of a request among the cores that own their partitions.

use std::collections::BTreeMap;
use std::convert::identity;
use std::rc::Rc;

use ringlog_kafka::{Code, Uuid};
use ringlog_security::access::{Operation, Resource};
use ringlog_storage::{Partition, PartitionId};

use super::client::Call;
use crate::coordinators::topic_id::topic_of;
use crate::ops::owners::place;
use crate::shard::state::Shard;

/// Finds a partition by the id of its topic, and the core that owns it, if the client may read it.
pub fn locate_by_id(call: &Call, topic: Uuid, partition: i32) -> Result<(u32, PartitionId), Code> {
    let table = call.shard().topics().borrow();
    let topic = topic_of(topic).and_then(|topic| table.find(topic)).ok_or(Code::UnknownTopicId)?;
    call.check(Operation::Read, Resource::topic(&topic.name))?;
    Ok(place(call.shard(), topic, partition)?)
}

/// Checks the epoch of the leader that a client knows. Negative: it knows none.
///
/// # Errors
/// If it is not the current one.
pub fn check_epoch(partition: &Partition, known: i32) -> Result<(), Code> {
    match known.cmp(&partition.leader_epoch()) {
        _ if known < 0 => Ok(()),
        std::cmp::Ordering::Less => Err(Code::FencedLeaderEpoch),
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => Err(Code::UnknownLeaderEpoch),
    }
}

/// An item of a request and the core that owns its partition, or why there is none.
pub type Located<T> = Result<(u32, T), Code>;

/// The same as [`on_owners`], for items that may have an error already. Their results may also be errors.
pub async fn ask_owners<T, R, F>(
    shard: &Rc<Shard>,
    items: impl IntoIterator<Item = Located<T>>,
    work: impl FnOnce(Rc<Shard>, Vec<T>) -> F + Copy + Send + 'static,
) -> Vec<Result<R, Code>>
where
    T: Copy + Send + 'static,
    R: Send + 'static,
    F: Future<Output = Vec<Result<R, Code>>> + 'static,
{
    let items: Vec<Located<T>> = items.into_iter().collect();
    let found = items.iter().filter_map(|item| item.ok());
    let mut results = on_owners(shard, found, work).await.into_iter();
    let result = |item: Located<T>| {
        item.and_then(|_| results.next().flatten().unwrap_or(Err(Code::NotLeaderOrFollower)))
    };
    items.into_iter().map(result).collect()
}

/// Lets each core work on the items whose partitions it owns. Returns the results in the order of the items,
/// and `None` for those of a core that has ended.
pub async fn on_owners<T, R, F>(
    shard: &Rc<Shard>,
    items: impl IntoIterator<Item = (u32, T)>,
    work: impl FnOnce(Rc<Shard>, Vec<T>) -> F + Copy + Send + 'static,
) -> Vec<Option<R>>
where
    T: Send + 'static,
    R: Send + 'static,
    F: Future<Output = Vec<R>> + 'static,
{
    on_owners_as(shard, items, work, (identity, identity)).await
}

/// The same, for results that need another form to move between cores.
pub async fn on_owners_as<T, R, S, F>(
    shard: &Rc<Shard>,
    items: impl IntoIterator<Item = (u32, T)>,
    work: impl FnOnce(Rc<Shard>, Vec<T>) -> F + Copy + Send + 'static,
    (pack, unpack): (fn(R) -> S, impl Fn(S) -> R),
) -> Vec<Option<R>>
where
    T: Send + 'static,
    R: 'static,
    S: Send + 'static,
    F: Future<Output = Vec<R>> + 'static,
{
    let items: Vec<(u32, T)> = items.into_iter().collect();
    if items.iter().all(|(owner, _)| *owner == shard.index()) {
        let results = work(Rc::clone(shard), items.into_iter().map(|(_, item)| item).collect()).await;
        return results.into_iter().map(Some).collect();
    }
    let mut by_owner: BTreeMap<u32, (Vec<usize>, Vec<T>)> = BTreeMap::new();
    let mut count = 0;
    for (place, (owner, item)) in items.into_iter().enumerate() {
        let (places, items) = by_owner.entry(owner).or_default();
        places.push(place);
        items.push(item);
        count = place + 1;
    }
    let own = by_owner.remove(&shard.index());
    let mut waiting = Vec::new();
    for (owner, (places, items)) in by_owner {
        let work = async move |there| work(there, items).await.into_iter().map(pack).collect::<Vec<_>>();
        waiting.push((places, shard.peers().start(owner, work).await));
    }
    let mut all: Vec<Option<R>> = (0..count).map(|_| None).collect();
    let mut fill = |places: Vec<usize>, results: Vec<R>| {
        places.into_iter().zip(results).for_each(|(place, result)| all[place] = Some(result));
    };
    if let Some((places, items)) = own {
        fill(places, work(Rc::clone(shard), items).await);
    }
    for (places, results) in waiting {
        fill(places, results.recv().await.into_iter().flatten().map(&unpack).collect());
    }
    all
}
