//! Deletes the objects that no restore point needs. It is the only code that can destroy the only copy of a
//! record. It has no state, so it can be killed, or run twice at once.
//!
//! Invariants:
//! - An object is deleted only if it is older than the oldest kept point, and no kept point needs it. A
//!   leader needs no old object that its last row does not: its log only gets shorter at the front.
//! - Nothing is deleted unless all kept points were read, and the newest one has a row for each partition.
//! - The newest exact point stays, and so does an object with a name that Ringlog does not write.
//! - No jump of a clock deletes anything. A point expires only if the clocks of the store and of the cluster,
//!   and the number of later points, all say so. An object goes only if a point that began after it does not
//!   need it.
//!
//! Tested by `the_collector_deletes_what_no_kept_point_needs_and_nothing_else` and
//! `no_jump_of_a_clock_deletes_a_point_or_a_new_segment`.

use std::collections::BTreeMap;

use futures_util::future::LocalBoxFuture;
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
            Name::Share | Name::Sign => false,
            Name::Point(_) | Name::Ended => true,
        }
    }
}

/// How many restore points a cluster keeps.
#[derive(Clone, Copy)]
pub struct Keep {
    /// For how long a point is kept.
    pub ms: i64,
    /// The number of timed points that are made in that time.
    pub points: usize,
}

/// The number of points, oldest first, that are not kept. The last point before the kept time stays, because
/// it has the state at the beginning of that time. It must be one of the cluster's own home, which is the
/// last.
pub fn expired(points: &[Listed<PointName>], home: u64, keep: Keep) -> usize {
    let Some(newest) = points.last().filter(|newest| newest.name.home == home) else { return 0 };
    let is_old = |point: &Listed<PointName>| {
        point.name.home == home
            && point.written_ms.saturating_add(keep.ms) <= newest.written_ms
            && point.name.time_ms.saturating_add(keep.ms) <= newest.name.time_ms
    };
    let exact = points.iter().rposition(|point| point.name.is_exact).unwrap_or(0);
    points[..=exact.min(points.len().saturating_sub(keep.points + 1))].iter().rposition(is_old).unwrap_or(0)
}

/// One round of the collector.
pub struct Collector<'a> {
    /// The store.
    pub objects: &'a Objects,
    /// The home of the cluster.
    pub home: u64,
    /// The homes that it has taken over, and in which it may delete.
    pub adopted: &'a [u64],
    /// The points that stay.
    pub keep: Keep,
    /// Called before each group of deletions.
    pub may_delete: &'a dyn Fn() -> bool,
    /// Ends when a point is written that has begun after the call.
    pub next_point: &'a dyn Fn() -> LocalBoxFuture<'a, ()>,
}

impl Collector<'_> {
    /// Deletes the unneeded objects. Returns their number.
    pub async fn collect(&self) -> Result<usize, Error> {
        let all = Vec::from_iter(self.adopted.iter().copied().chain([self.home]));
        let points = homes::points(self.objects, &all).await?;
        let (gone, kept) = points.split_at(expired(&points, self.home, self.keep));
        if gone.is_empty() {
            return Ok(0);
        }
        let mut needs = self.add_needs(Needs::default(), kept).await?;
        if needs.lacks_rows {
            return Ok(0);
        }
        // The points are deleted first, so that none is listed that lacks an object.
        let mut deleted = self.delete(gone.iter().map(|point| point.name.to_string()).collect()).await?;
        let mut newest = kept[kept.len() - 1].name.number;
        for folder in all.into_iter().map(names::home) {
            let mut after = String::new();
            loop {
                let found = self.objects.list(&folder, &after, MANY_NAMES).await?;
                (self.next_point)().await;
                let mut later = homes::points(self.objects, &[self.home]).await?;
                later.retain(|point| point.name.number > newest);
                newest = later.last().map_or(newest, |last| last.name.number);
                needs = self.add_needs(needs, &later).await?;
                let is_garbage = |object: &&Object| {
                    (object.written_ms < kept[0].written_ms || mutant("collect-young"))
                        && Name::parse(&object.name).is_some_and(|name| !needs.has(&name))
                };
                for page in found.chunks(PAGE_NAMES / 10).filter(|_| !needs.lacks_rows) {
                    let garbage = page.iter().filter(is_garbage);
                    deleted += self.delete(garbage.map(|object| object.name.clone()).collect()).await?;
                    yield_now().await;
                }
                let Some(last) = found.last().filter(|_| found.len() == MANY_NAMES) else { break };
                after.clone_from(&last.name);
            }
        }
        Ok(deleted)
    }

    async fn add_needs(&self, mut needs: Needs, points: &[Listed<PointName>]) -> Result<Needs, Error> {
        for point in points {
            let name = point.name;
            needs = Point::read_into(self.objects, point, move |point| needs.with(name, &point)).await?;
        }
        Ok(needs)
    }

    async fn delete(&self, names: Vec<String>) -> Result<usize, Error> {
        for some in names.chunks(DELETED_AT_ONCE) {
            if !(self.may_delete)() {
                return Err(Error::Unavailable("a restore has begun, or another node collects".to_owned()));
            }
            self.objects.delete(some.to_vec()).await?;
        }
        Ok(names.len())
    }
}
