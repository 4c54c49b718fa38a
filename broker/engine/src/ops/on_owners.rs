//! Divides the items of a request among the cores that own their partitions.

use std::collections::BTreeMap;
use std::convert::identity;
use std::rc::Rc;

use crate::shard::state::Shard;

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
        waiting.push((places, shard.cores().start(owner, work).await));
    }
    let mut all: Vec<Option<R>> = (0..count).map(|_| None).collect();
    let mut fill = |places: Vec<usize>, results: Vec<R>| {
        places.into_iter().zip(results).for_each(|(place, result)| all[place] = Some(result));
    };
    if let Some((places, items)) = own {
        fill(places, work(Rc::clone(shard), items).await);
    }
    for (places, results) in waiting {
        fill(places, results.await.into_iter().flatten().map(&unpack).collect());
    }
    all
}

/// As [`on_owners`], for items that may have an error in place of a core. The items of a core that has ended
/// get the error `ended`.
pub async fn ask_owners<T, R, E, F>(
    shard: &Rc<Shard>,
    items: &[Result<(u32, T), E>],
    work: impl FnOnce(Rc<Shard>, Vec<T>) -> F + Copy + Send + 'static,
    ended: E,
) -> impl Iterator<Item = Result<R, E>>
where
    T: Copy + Send + 'static,
    R: Send + 'static,
    E: Copy + Send + 'static,
    F: Future<Output = Vec<Result<R, E>>> + 'static,
{
    let found = items.iter().flatten().copied();
    let mut results = on_owners(shard, found, work, (identity, identity)).await.into_iter();
    let mut next = move || results.next().flatten().unwrap_or(Err(ended));
    items.iter().map(move |item| item.and_then(|_| next()))
}
