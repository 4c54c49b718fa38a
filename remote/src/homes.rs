//! Each cluster writes into a folder of its own below the address, its home. A restored cluster takes the
//! homes of the lost one over.
//!
//! Invariant: a cluster writes and deletes only while its home has no point that it has not announced, and
//! no other cluster has ended it. Tested by `a_copy_of_a_cluster_stops_at_a_point_that_it_has_not_made`.

use ringlog_reactor::marks::mutant;
use ringlog_reactor::random_u64;

use crate::bucket::Error;
use crate::limits::PAGE_NAMES;
use crate::names::{self, CLUSTERS, Listed, Name, PointName, points_of};
use crate::objects::Objects;

/// The number and the time of the last point that a cluster has begun.
pub type Announced = (u64, i64);

/// Checks that the keys may write, list, read and delete, and that a listing can begin after a name.
pub async fn try_out(objects: &Objects) -> Result<(), Error> {
    let name = format!("trial/{:016x}", random_u64());
    let doing = |what: &'static str| move |error: Error| Error::Unavailable(format!("{what} fails: {error}"));
    objects
        .put(name.clone(), vec!["Ringlog tries this address out.\n".into()])
        .await
        .map_err(doing("a write"))?;
    let read = async {
        objects.list("trial", &name, 1).await.map_err(doing("a listing"))?;
        objects.get(&name, 0).await.map_err(doing("a read"))
    };
    read.await.and(objects.delete(vec![name.clone()]).await.map_err(doing("a delete")))
}

/// Creates a home for a cluster. `known` are the homes that it has seen at the address. Of two clusters that
/// do this at once, at least one sees the other, and gives up.
pub async fn create(objects: &Objects, cluster: &str, known: &[u64]) -> Result<u64, Error> {
    let home = random_u64();
    put_name(objects, home, cluster).await?;
    if named(objects).await?.iter().all(|other| *other == home || known.contains(other)) {
        return Ok(home);
    }
    objects.delete(vec![names::identity(home)]).await?;
    Err(Error::Taken(
        "another cluster has begun to use it at the same time; each needs a prefix of its own".to_owned(),
    ))
}

/// Writes the object that names the cluster of a home.
pub async fn put_name(objects: &Objects, home: u64, cluster: &str) -> Result<(), Error> {
    objects.put(names::identity(home), vec![format!("{cluster}\n").into()]).await
}

/// The homes that have an object with the name of their cluster.
pub async fn named(objects: &Objects) -> Result<Vec<u64>, Error> {
    let found = objects.list_all(CLUSTERS, "").await?;
    Ok(found.iter().filter_map(|one| names::parse_home(one.name.rsplit('/').next()?)).collect())
}

/// The line in a small object. `None`: it is missing.
pub(crate) async fn text_of(objects: &Objects, name: &str) -> Result<Option<String>, Error> {
    match objects.get(name, 0).await {
        Ok(content) => Ok(Some(String::from_utf8_lossy(&content).trim().to_owned())),
        Err(Error::Missing(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The cluster of a home for a message: its id if that can be read, or else the number of the home.
pub async fn label(objects: &Objects, home: u64) -> String {
    text_of(objects, &names::identity(home)).await.ok().flatten().unwrap_or_else(|| names::home(home))
}

/// Checks that the address has a home: a wrong endpoint or a missing mount only looks empty. Returns false if
/// it lacks the object that names the cluster.
pub async fn find(objects: &Objects, home: u64) -> Result<bool, Error> {
    let name = names::identity(home);
    let is_named = text_of(objects, &name).await?.is_some();
    if is_named || !objects.list(&names::points(home), "", 1).await?.is_empty() {
        return Ok(is_named);
    }
    Err(Error::Unavailable(format!(
        "{} has no object {name}, so it is not the store of this cluster; check the endpoint, or the mount",
        objects.address()
    )))
}

/// As [`find`], for a writer. It stops at a missing name, because whatever has removed it will remove
/// records.
pub async fn check_name(objects: &Objects, home: u64) -> Result<(), Error> {
    if find(objects, home).await? {
        return Ok(());
    }
    let address = objects.address();
    Err(Error::Unavailable(format!(
        "{address} has no object {}; remove any rule that expires objects there, and run `ringlog remote set` with the address and then `ringlog remote check`",
        names::identity(home)
    )))
}

/// The restore points of these homes, in the order of the homes.
pub async fn points(objects: &Objects, homes: &[u64]) -> Result<Vec<Listed<PointName>>, Error> {
    let mut all = Vec::new();
    for home in homes {
        all.extend(points_of(&objects.list_all(&names::points(*home), "").await?));
    }
    Ok(all)
}

/// Checks that a cluster may write into its home. `announced` is called again after the listing.
pub async fn check_own(
    objects: &Objects,
    home: u64,
    announced: impl Fn() -> Result<Announced, Error>,
) -> Result<(), Error> {
    check_name(objects, home).await?;
    let folder = names::points(home);
    let found = objects.list(&folder, &format!("{folder}/{:012}", announced()?.0), PAGE_NAMES).await?;
    let (number, time_ms) = announced()?;
    let is_foreign = |point: Listed<PointName>| {
        point.name.number > number || point.name.number == number && point.name.time_ms != time_ms
    };
    if found.iter().any(|one| one.name == names::ended(home)) {
        return Err(Error::Replaced);
    }
    if points_of(&found).any(is_foreign) && !mutant("old-copy-uploads") {
        let why = "it has a restore point that this cluster does not know: these data directories are an old copy, or a second cluster runs with copies of them. Nothing is written there. `ringlog restore` gets the newer records, and `ringlog remote set` goes on from these";
        return Err(Error::Taken(why.to_owned()));
    }
    Ok(())
}

/// Stops the uploads and the collector of the cluster that has this home.
pub async fn end(objects: &Objects, home: u64, successor: u64) -> Result<(), Error> {
    objects.put(names::ended(home), vec![format!("{}\n", names::home(successor)).into()]).await
}

/// Says that the replaced cluster of this home still runs. Each sign has a new name, so its reader needs no
/// clock of the store. `last` is the sign that the same node has written before.
pub async fn sign(objects: &Objects, home: u64, last: &mut Option<String>) -> Result<(), Error> {
    let name = names::sign(home, random_u64());
    objects.put(name.clone(), vec!["This cluster was replaced, and still runs.\n".into()]).await?;
    objects.delete(Vec::from_iter(last.replace(name))).await
}

/// The names of the signs in these homes.
pub async fn signs(objects: &Objects, homes: &[u64]) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for home in homes {
        let found = objects.list_all(&names::points(*home), &names::ended(*home)).await?;
        all.extend(
            found.into_iter().map(|one| one.name).filter(|name| Name::parse(name) == Some(Name::Sign)),
        );
    }
    Ok(all)
}
