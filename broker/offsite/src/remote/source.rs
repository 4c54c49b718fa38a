//! The store that a restore reads, and the points that it offers.

use std::rc::Rc;

use ringlog_broker_control::controller::TopicError;
use ringlog_protocol::messages::{RestorePoint, StoreAddress};
use ringlog_reactor::marks::mutant;
use ringlog_remote::collector::expired;
use ringlog_remote::homes;
use ringlog_remote::lineage::Lineage;
use ringlog_remote::names::{Listed, PointName};
use ringlog_remote::objects::Objects;

use super::entries::Definition;
use super::messages::{failed, refused};
use super::registry::Remote;
use super::stores::address_of;

/// A store, and the points in it that can be restored.
pub struct Source {
    pub objects: Rc<Objects>,
    pub lineage: Lineage,
    /// The homes that the cluster reads at this address. A copy of its store has the same homes, but its
    /// consumers do not read there.
    own_homes: Vec<u64>,
}

impl Source {
    /// The store at an address, or else the homes of this cluster.
    pub async fn open(remote: &Remote, from: Option<&StoreAddress>) -> Result<Source, TopicError> {
        let own = Definition::in_use(&remote.shard)?;
        let given = from.map(|from| address_of(&remote.shard, from)).transpose()?;
        let address = given.or(own.as_ref().map(|own| own.address.clone()));
        let address =
            address.ok_or_else(|| refused("this cluster has no object store; name one with --from"))?;
        let objects = remote.open(&address);
        objects.repeat_failed_reads();
        let own = own.filter(|own| own.address.is_same_place(&address) || mutant("copy-is-own-store"));
        let own_homes = own.as_ref().map(Definition::homes).unwrap_or_default();
        let read = match own.as_ref().filter(|_| from.is_none()) {
            Some(own) => {
                homes::find(&objects, own.known_home()).await.map_err(failed(&objects))?;
                Lineage::read_these(&objects, &own_homes).await
            }
            None => Lineage::read(&objects).await,
        };
        let mut lineage = read.map_err(failed(&objects))?;
        if let Some(own) = &own {
            // The collector may be deleting the expired points.
            let points =
                Vec::from_iter(lineage.points().filter(|one| own_homes.contains(&one.name.home)).cloned());
            if let Some(kept) =
                points.get(expired(&points, own.home, own.keep())).filter(|kept| **kept != points[0])
            {
                for home in lineage.0.iter_mut().filter(|home| own_homes.contains(&home.id)) {
                    home.points
                        .retain(|one| one.name.home == own.home && one.name.number >= kept.name.number);
                }
            }
        }
        Ok(Source { objects, lineage, own_homes })
    }

    /// Whether the consumers of this cluster can read the segments of a home.
    pub fn is_own(&self, home: u64) -> bool {
        self.own_homes.contains(&home)
    }

    /// The cluster of a home, for messages.
    pub fn cluster_of(&self, home: u64) -> String {
        self.lineage.home(home).map(|home| home.label()).unwrap_or_default()
    }
}

pub fn listed(point: &Listed<PointName>) -> RestorePoint {
    RestorePoint { time_ms: point.name.time_ms, is_exact: point.name.is_exact }
}
