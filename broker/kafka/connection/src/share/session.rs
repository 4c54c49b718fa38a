//! The share session of a connection: its member, its partitions, and the links to its workers. Another
//! connection cannot use it, so it belongs to the user who has opened it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::limits::MAX_PARTITIONS;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::Code;
use ringlog_kafka::share::{Partition, ShareRequest};

use super::workers::{Link, Member};
use crate::errors::{Refusal, invalid};

/// The epochs of the first and the last request of a session.
const OPEN: i32 = 0;
pub const CLOSE: i32 = -1;

pub struct ShareSession {
    id: String,
    pub member: Member,
    /// The epoch of the next request.
    pub epoch: i32,
    /// Each fetch reads from these partitions.
    pub partitions: BTreeSet<Partition>,
    /// The links to the session's workers, by core.
    links: BTreeMap<u32, Link>,
}

impl ShareSession {
    /// Checks the epoch of a request, and gives its partitions to the session, which it may open.
    pub fn advance<'a>(
        slot: &'a mut Option<Box<ShareSession>>,
        asked: &ShareRequest,
        member: Member,
    ) -> Result<&'a mut ShareSession, Refusal> {
        let is_asked = |one: &ShareSession| one.id == asked.member && *one.member.group == asked.group;
        if asked.epoch == OPEN {
            if asked.limits.is_none() {
                return Err(Code::InvalidShareSessionEpoch.into());
            }
            if asked.partitions.iter().any(|(_, acknowledgements)| !acknowledgements.is_empty()) {
                return Err(invalid("the first request of a session has no acknowledgements"));
            }
            // A member that opens its session again keeps its records.
            let (member, links) = match slot.take().filter(|earlier| is_asked(earlier)) {
                Some(earlier) => (earlier.member, earlier.links),
                None => (member, BTreeMap::new()),
            };
            let (id, partitions) = (asked.member.clone(), BTreeSet::new());
            *slot = Some(Box::new(ShareSession { id, member, epoch: OPEN, partitions, links }));
        }
        let session = slot.as_deref_mut().filter(|one| is_asked(one)).ok_or(Code::ShareSessionNotFound)?;
        if ![session.epoch, CLOSE].contains(&asked.epoch) {
            return Err(Code::InvalidShareSessionEpoch.into());
        }
        if asked.limits.is_some() {
            let new =
                asked.partitions.iter().filter(|(partition, _)| !session.partitions.contains(partition));
            if session.partitions.len() + new.count() > MAX_PARTITIONS {
                return Err(invalid("the session has more partitions than a broker can have"));
            }
            session.partitions.extend(asked.partitions.iter().map(|(partition, _)| *partition));
            asked.forgotten.iter().for_each(|partition| _ = session.partitions.remove(partition));
        }
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        Ok(session)
    }

    /// The link to the session's workers on a core.
    pub async fn link(&mut self, shard: &Shard, core: u32) -> &Link {
        match self.links.entry(core) {
            Entry::Occupied(link) => link.into_mut(),
            Entry::Vacant(none) => none.insert(Link::new(shard, core, self.member.clone()).await),
        }
    }

    /// Releases the session's records, and waits for that.
    pub async fn close(self) {
        for link in self.links.into_values() {
            link.close().await;
        }
    }
}
