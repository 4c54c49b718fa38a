//! The clusters that have used an address, and their order.
//!
//! Invariant: the order comes from the objects `ended`, which name a successor. The times of the objects do
//! not count, because a copy of the store has new ones. Tested by
//! `homes_are_ordered_by_their_successors_whatever_the_times_of_the_objects`.

use std::cmp::Reverse;

use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::marks::mutant;

use crate::bucket::Error;
use crate::homes;
use crate::names::{self, Listed, Name, PointName, points_of};
use crate::objects::Objects;

/// The folder of one cluster.
#[derive(Clone, Debug)]
pub struct Home {
    /// The number of the home.
    pub id: u64,
    /// The id of its cluster. `None`: the object that names it is missing.
    pub cluster: Option<String>,
    /// The home of the cluster that has taken this one over.
    pub successor: Option<u64>,
    /// The restore points, oldest first.
    pub points: Vec<Listed<PointName>>,
    /// The names of the objects by which its cluster says that it still runs, although it was replaced.
    pub signs: Vec<String>,
}

impl Home {
    /// The cluster's id, or else the number of the home, for messages.
    pub fn label(&self) -> String {
        self.cluster.clone().unwrap_or_else(|| names::home(self.id))
    }
}

/// Homes, each before its successor.
#[derive(Clone, Debug)]
pub struct Lineage(pub Vec<Home>);

impl Lineage {
    /// Reads all homes below the address. A home is found by its folder too, because a rule that expires
    /// objects removes its name first.
    pub async fn read(objects: &Objects) -> Result<Lineage, Error> {
        let mut ids = homes::named(objects).await?;
        for id in objects.folders().await?.iter().filter_map(|folder| names::parse_home(folder)) {
            ids.extend((!ids.contains(&id)).then_some(id));
        }
        Lineage::read_these(objects, &ids).await
    }

    /// Reads some homes.
    pub async fn read_these(objects: &Objects, ids: &[u64]) -> Result<Lineage, Error> {
        let mut all = Lineage(Vec::new());
        for id in ids.iter().copied() {
            let found = objects.list_all(&names::points(id), "").await?;
            let mut successor = None;
            if found.iter().any(|one| one.name == names::ended(id)) {
                successor =
                    homes::text_of(objects, &names::ended(id)).await?.and_then(|to| names::parse_home(&to));
            }
            let signs = found.iter().filter(|one| Name::parse(&one.name) == Some(Name::Sign));
            all.0.push(Home {
                id,
                cluster: homes::text_of(objects, &names::identity(id)).await?,
                successor,
                points: points_of(&found).collect(),
                signs: signs.map(|one| one.name.clone()).collect(),
            });
        }
        let mut sorted = all.0.clone();
        // The time only gives a stable order to homes of which neither comes after the other.
        sorted.sort_cold_by_key(|home| {
            (Reverse(all.successors(home).count()), home.points.last().map(|last| last.name.time_ms))
        });
        if mutant("homes-by-time") {
            sorted.sort_cold_by_key(|home| home.points.last().map(|last| last.written_ms));
        }
        Ok(Lineage(sorted))
    }

    /// The home with this number.
    pub fn home(&self, id: u64) -> Option<&Home> {
        self.0.iter().find(|home| home.id == id)
    }

    /// The numbers of the homes.
    pub fn ids(&self) -> Vec<u64> {
        self.0.iter().map(|home| home.id).collect()
    }

    /// The homes after this one, the next one first. The number is limited, in case they form a circle.
    fn successors<'a>(&'a self, home: &'a Home) -> impl Iterator<Item = &'a Home> {
        std::iter::successors(Some(home), |home| self.home(home.successor?)).skip(1).take(self.0.len())
    }

    /// The homes with points after which no other home has points. If there are several, their clusters have
    /// run side by side, or the objects that give their order are missing.
    pub fn newest(&self) -> impl Iterator<Item = &Home> {
        let is_last = |home: &&Home| self.successors(home).all(|later| later.points.is_empty());
        self.0.iter().filter(|home| !home.points.is_empty()).filter(is_last)
    }

    /// The restore points of all homes, in the order of the homes.
    pub fn points(&self) -> impl DoubleEndedIterator<Item = &Listed<PointName>> {
        self.0.iter().flat_map(|home| &home.points)
    }

    /// Leaves only the points up to a time. The time of a point leaves that point and those that have led to
    /// it, so it names one point whatever the clocks have done since.
    pub fn end_at(&mut self, time_ms: i64) {
        let Some(named) = self.points().rfind(|point| point.name.time_ms == time_ms).map(|point| point.name)
        else {
            return self
                .0
                .iter_mut()
                .for_each(|home| home.points.retain(|point| point.name.time_ms <= time_ms));
        };
        let all = self.clone();
        for home in &mut self.0 {
            if home.id == named.home {
                home.points.retain(|point| point.name.number <= named.number);
            } else if all.successors(home).all(|later| later.id != named.home) {
                home.points.clear();
            }
        }
    }
}
