//! Deletes the objects that no restore point needs. It is the only code that can destroy the only copy of a
//! record. It has no state, so it can be killed, or run twice at once.
//!
//! Invariants:
//! - An object is deleted only if it is older than the oldest kept point, and no kept point needs it. A
//!   leader needs no old object that its last row does not: its log only gets shorter at the front.
//! - Nothing is deleted unless all kept points were read, and the newest one has a row for each partition.
//! - The newest exact point stays, and so does an object with a name that Ringlog does not write.
//! - Ages are differences of times that the store reports, so no clock of a node counts.
//!
//! Tested by `the_collector_deletes_what_no_kept_point_needs_and_nothing_else`.

use std::collections::BTreeMap;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::yield_now;
use ringlog_storage::PartitionId;

use crate::bucket::{Error, Object};
use crate::homes;
use crate::limits::{MANY_NAMES, PAGE_NAMES};
use crate::names::{self, Folder, Listed, Name, PointName};
use crate::objects::Objects;
use crate::point::Point;

/// The most objects that are deleted between two calls of `may_delete`.
const DELETED_AT_ONCE: usize = 100;

/// What some points need.
#[derive(Default)]
struct Needs {
    /// The first offset that is needed of each branch.
    branches: BTreeMap<Folder, i64>,
    /// The last branch of each log at the newest point. A later one may be a compacted copy that is being
    /// uploaded.
    latest: BTreeMap<(u64, PartitionId), (i32, i64)>,
    /// The first point of each home whose journals are needed.
    journals: BTreeMap<u64, u64>,
    lacks_rows: bool,
}

impl Needs {
    /// Adds the next point.
    fn with(mut self, name: PointName, point: &Point) -> Needs {
        let first_point = self.journals.entry(name.home).or_insert(name.number);
        (self.latest, self.lacks_rows) = (BTreeMap::new(), point.lacks_rows);
        for (id, log) in point.share.rows.iter().flat_map(|row| row.logs()) {
            *first_point = log.first_point.min(*first_point);
            let is_own = |branch: &&ringlog_storage::Branch| {
                branch.topic == id.topic || !mutant("collect-shared-branch")
            };
            for branch in log.part.branches.iter().filter(is_own) {
                let from = self.branches.entry(Folder::of(*branch, id)).or_insert(i64::MAX);
                *from = log.part.start.min(*from);
            }
            let last = Folder::of(log.part.last_branch(), id);
            self.latest.insert((last.home, last.log), last.branch);
        }
        self
    }

    fn has(&self, name: &Name) -> bool {
        match name {
            Name::Segment(segment) => match self.branches.get(&segment.folder) {
                Some(from) => segment.offsets.end > *from,
                None => self
                    .latest
                    .get(&(segment.folder.home, segment.folder.log))
                    .is_some_and(|last| segment.folder.branch > *last),
            },
            Name::Journal(home, point) => self.journals.get(home).is_some_and(|first| point >= first),
            Name::Share => false,
            Name::Point(_) | Name::Ended => true,
        }
    }
}

/// The number of points, oldest first, that are not kept. The last point before the kept time stays, because
/// it has the state at the beginning of that time. It must be one of the cluster's own home, which is the
/// last.
pub fn expired(points: &[Listed<PointName>], home: u64, keep_ms: i64) -> usize {
    let Some(newest) = points.last().filter(|newest| newest.name.home == home) else { return 0 };
    let is_old = |point: &Listed<PointName>| {
        point.name.home == home && point.written_ms.saturating_add(keep_ms) <= newest.written_ms
    };
    let exact = points.iter().rposition(|point| point.name.is_exact).unwrap_or(0);
    points[..=exact].iter().rposition(is_old).unwrap_or(0)
}

/// Deletes unneeded objects in a cluster's home, and in those that it has taken over. `may_delete` is called
/// before each group of deletions. Returns the number of deleted objects.
pub async fn collect(
    objects: &Objects,
    (home, adopted): (u64, &[u64]),
    keep_ms: i64,
    may_delete: &dyn Fn() -> bool,
) -> Result<usize, Error> {
    let all = Vec::from_iter(adopted.iter().copied().chain([home]));
    let points = homes::points(objects, &all).await?;
    let (gone, kept) = points.split_at(expired(&points, home, keep_ms));
    if gone.is_empty() {
        return Ok(0);
    }
    let mut needs = Needs::default();
    for point in kept {
        let name = point.name;
        needs = Point::read_into(objects, point, move |point| needs.with(name, &point)).await?;
    }
    if needs.lacks_rows {
        return Ok(0);
    }
    let mut deleted = 0;
    let mut delete = async |names: Vec<String>| {
        for some in names.chunks(DELETED_AT_ONCE) {
            if !may_delete() {
                return Err(Error::Unavailable("a restore has begun, or another node collects".to_owned()));
            }
            objects.delete(some.to_vec()).await?;
            deleted += some.len();
        }
        Ok(())
    };
    // The points are deleted first, so that none is listed that lacks an object.
    delete(gone.iter().map(|point| point.name.to_string()).collect()).await?;
    let is_garbage = |object: &&Object| {
        (object.written_ms < kept[0].written_ms || mutant("collect-young"))
            && Name::parse(&object.name).is_some_and(|name| !needs.has(&name))
    };
    for folder in all.into_iter().map(names::home) {
        let mut after = String::new();
        loop {
            let found = objects.list(&folder, &after, MANY_NAMES).await?;
            for page in found.chunks(PAGE_NAMES / 10) {
                delete(page.iter().filter(is_garbage).map(|object| object.name.clone()).collect()).await?;
                yield_now().await;
            }
            let Some(last) = found.last().filter(|_| found.len() == MANY_NAMES) else { break };
            after.clone_from(&last.name);
        }
    }
    Ok(deleted)
}
