//! Each cluster writes into a folder of its own below the address, its home. A restored cluster takes the
//! homes of the lost one over.
//!
//! Invariant: a cluster writes and deletes only while its home has no point that it has not announced, and
//! no other cluster has ended it. Tested by `a_copy_of_a_cluster_stops_at_a_point_that_it_has_not_made`.

use ringlog_reactor::marks::mutant;
use ringlog_reactor::random_u64;

use crate::bucket::Error;
use crate::limits::PAGE_NAMES;
use crate::names::{self, CLUSTERS, Listed, PointName, points_of};
use crate::objects::Objects;

/// The number and the time of the last point that a cluster has begun.
pub type Announced = (u64, i64);

/// Checks that the keys may write, list, read and delete.
pub async fn try_out(objects: &Objects) -> Result<(), Error> {
    let name = format!("trial/{:016x}", random_u64());
    let doing = |what: &'static str| move |error: Error| Error::Unavailable(format!("{what} fails: {error}"));
    objects
        .put(name.clone(), vec!["Ringlog tries this address out.\n".into()])
        .await
        .map_err(doing("a write"))?;
    let read = async {
        objects.list("trial", "", 1).await.map_err(doing("a listing"))?;
        objects.get(&name, 0).await.map_err(doing("a read"))
    };
    read.await.and(objects.delete(vec![name.clone()]).await.map_err(doing("a delete")))
}

/// Creates a home for a cluster.
pub async fn create(objects: &Objects, cluster: &str) -> Result<u64, Error> {
    let home = random_u64();
    objects.put(names::identity(home), vec![format!("{cluster}\n").into()]).await.map(|()| home)
}

/// All homes below the address.
pub async fn all(objects: &Objects) -> Result<Vec<u64>, Error> {
    let found = objects.list_all(CLUSTERS, "").await?;
    Ok(found.iter().filter_map(|one| u64::from_str_radix(one.name.rsplit('/').next()?, 16).ok()).collect())
}

/// The id of the cluster that has created a home. Writers read it first, so that no data goes to a wrong
/// endpoint or a missing mount.
pub async fn owner(objects: &Objects, home: u64) -> Result<String, Error> {
    match objects.get(&names::identity(home), 0).await {
        Ok(content) => Ok(String::from_utf8_lossy(&content).trim().to_owned()),
        Err(Error::Missing(name)) => Err(Error::Unavailable(format!(
            "{} has no object {name}, so it is not the store of this cluster; check the endpoint, or the mount",
            objects.address()
        ))),
        Err(error) => Err(error),
    }
}

/// The restore points of these homes, oldest first.
pub async fn points(objects: &Objects, homes: &[u64]) -> Result<Vec<Listed<PointName>>, Error> {
    let mut of_homes = Vec::new();
    for home in homes {
        of_homes.push(Vec::from_iter(points_of(&objects.list_all(&names::points(*home), "").await?)));
    }
    // Homes are sorted by time, but points within a home by number: the clocks of its nodes may differ.
    of_homes.sort_by_key(|points| points.last().map(|last| last.written_ms));
    Ok(of_homes.concat())
}

/// Checks that a cluster may write into its home. `announced` is called again after the listing.
pub async fn check_own(
    objects: &Objects,
    home: u64,
    announced: impl Fn() -> Result<Announced, Error>,
) -> Result<(), Error> {
    owner(objects, home).await?;
    let folder = names::points(home);
    let found = objects.list(&folder, &format!("{folder}/{:012}", announced()?.0), PAGE_NAMES).await?;
    let (number, time_ms) = announced()?;
    let is_foreign = |point: Listed<PointName>| {
        point.name.number > number || point.name.number == number && point.name.time_ms != time_ms
    };
    let why = if found.iter().any(|one| one.name == names::ended(home)) {
        "another cluster was restored from it, and has taken it over; this one writes nothing there"
    } else if points_of(&found).any(is_foreign) && !mutant("old-copy-uploads") {
        "it has a restore point that this cluster does not know: these data directories are an old copy, or a second cluster runs with copies of them. Nothing is written there. `ringlog restore` gets the newer records, and `ringlog remote set` goes on from these"
    } else {
        return Ok(());
    };
    Err(Error::Taken(why.to_owned()))
}

/// Stops the uploads and the collector of the cluster that has this home.
pub async fn end(objects: &Objects, home: u64, successor: u64) -> Result<(), Error> {
    objects.put(names::ended(home), vec![format!("{}\n", names::home(successor)).into()]).await
}
