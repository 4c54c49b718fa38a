//! Counts how often partitions get another leader. Their epochs show every change, however short.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_client::PartitionReplicas;
use ringlog_reactor::{now, sleep};

use super::connect;
use crate::context::Context;
use crate::history::Place;

/// Without faults, every partition has its preferred leader within this time.
const BALANCED_WITHIN: Duration = Duration::from_secs(90);

/// The replicas of all partitions, at one time.
pub struct Leaders(BTreeMap<Place, PartitionReplicas>);

impl Leaders {
    /// Waits until every partition has its preferred leader. After that, only a fault changes a leader.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn when_balanced(context: &Context) -> Result<Leaders, String> {
        let until = now() + BALANCED_WITHIN;
        loop {
            let leaders = Leaders::now(context).await?;
            match leaders.0.iter().find(|(_, known)| known.replicas.first() != Some(&known.leader)) {
                None => return Ok(leaders),
                Some((place, known)) if now() > until => {
                    return Err(format!("{place} does not get its preferred leader: {known:?}"));
                }
                Some(_) => sleep(Duration::from_secs(2)).await,
            }
        }
    }

    /// Compares with the present leaders. `most` gets the earlier leader of a partition, and returns how
    /// often it may have changed.
    ///
    /// # Errors
    /// If a partition has had more changes.
    pub async fn changed_at_most(&self, context: &Context, most: impl Fn(u32) -> i32) -> Result<(), String> {
        for (place, after) in Leaders::now(context).await?.0 {
            let Some(before) = self.0.get(&place) else { continue };
            let changes = after.leader_epoch - before.leader_epoch;
            if changes > most(before.leader) {
                return Err(format!(
                    "{place} had {changes} changes of its leader: {before:?}, then {after:?}"
                ));
            }
        }
        Ok(())
    }

    async fn now(context: &Context) -> Result<Leaders, String> {
        let admin = connect(&context.addresses()).await.admin();
        let mut all = BTreeMap::new();
        for topic in context.topics() {
            let cluster = admin.cluster(Some(&topic.made.name)).await.map_err(|error| error.to_string())?;
            let place = |known: &PartitionReplicas| context.place(topic.made.id, known.partition);
            all.extend(cluster.partitions.into_iter().map(|known| (place(&known), known)));
        }
        Ok(Leaders(all))
    }
}
