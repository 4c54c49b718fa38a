//! Divides the items of a request among the cores that own their partitions.

use std::collections::BTreeMap;
use std::convert::identity;
use std::rc::Rc;

use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_storage::Partition;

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
    items: &[Located<T>],
    work: impl FnOnce(Rc<Shard>, Vec<T>) -> F + Copy + Send + 'static,
) -> impl Iterator<Item = Result<R, Code>>
where
    T: Copy + Send + 'static,
    R: Send + 'static,
    F: Future<Output = Vec<Result<R, Code>>> + 'static,
{
    let found = items.iter().flatten().copied();
    let mut results = on_owners(shard, found, work, (identity, identity)).await.into_iter();
    let mut next = move || results.next().flatten().unwrap_or(Err(Code::NotLeaderOrFollower));
    items.iter().map(move |item| item.and_then(|_| next()))
}

/// Lets each core work on the items whose partitions it owns. Returns the results in the order of the items,
/// and `None` for those of a core that has ended. Results move between cores in the form that `pack` gives.
pub async fn on_owners<T, R, S, F>(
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
    let count = items.len();
    for (place, (owner, item)) in items.into_iter().enumerate() {
        let (places, items) = by_owner.entry(owner).or_default();
        places.push(place);
        items.push(item);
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
