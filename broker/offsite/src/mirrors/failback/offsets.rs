//! The groups of a failback, on shard 0 of each node. In the first stage, they must have no members. In the
//! second, their offsets go back to the cuts, and count as copied, so that those of the source replace them.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::limits::MIRROR_FETCH_WAIT;
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::group::Group;
use ringlog_broker_engine::coordinators::offsets::COPIED;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::topic_id::topic_of;
use ringlog_kafka::group_log::Committed;
use ringlog_reactor::sleep;
use ringlog_storage::PartitionId;

use crate::mirrors::definition::Failback;
use crate::mirrors::groups::own_logs;
use crate::mirrors::progress::GroupProgress;
use crate::mirrors::registry::Run;

/// Goes through the groups of this node in rounds, for as long as the stage lasts.
pub async fn follow(run: Rc<Run>, failback: Failback) {
    let failback = Arc::new(failback);
    while run.is_current() {
        let mut progress = GroupProgress::default();
        for id in own_logs(&run).await.into_iter().take_while(|_| run.is_current()) {
            let core = owner(id.topic, id.partition, run.shard.cores().count());
            let failback = Arc::clone(&failback);
            let work =
                async move |all: Rc<Coordinators<GroupCoordinator>>| take_back(&all, id, &failback).await;
            match run.shard.cores().call(core, work).await {
                Some(Ok(())) => progress.logs += 1,
                Some(Err(why)) => progress.unsettled = why,
                None => {}
            }
        }
        run.groups.replace(progress);
        sleep(MIRROR_FETCH_WAIT).await;
    }
}

/// Does the work of the stage for the groups of one log.
async fn take_back(
    all: &Coordinators<GroupCoordinator>,
    id: PartitionId,
    failback: &Failback,
) -> Result<(), String> {
    let coordinator = all.at(id).await.map_err(|error| error.to_string())?;
    let look = |_: &str, group: &Group| {
        let mut is_concerned = false;
        let mut changes = Vec::new();
        for (place, known) in &group.offsets {
            let Some(topic) = topic_of(known.topic).and_then(|id| failback.topic(id)) else { continue };
            is_concerned = true;
            let Some(cut) = topic.cuts.get(place.1 as usize) else { continue };
            let next = Committed { offset: known.offset.min(cut.at), leader_epoch: COPIED, ..known.clone() };
            if next != *known {
                changes.push((place.clone(), Some(next)));
            }
        }
        (is_concerned && group.has_members(), changes)
    };
    let mut last = String::new();
    let mut turn = Turn::default();
    while let Some((name, (is_in_use, changes))) = coordinator.look_after(ByBroker, &last, look) {
        if is_in_use && !failback.is_cutting {
            return Err(format!("group `{name}` still has members here; stop its consumers"));
        }
        if !changes.is_empty() {
            let stored = coordinator.commit(ByBroker, &name, changes).await;
            stored.map_err(|error| format!("group `{name}`: {error}"))?;
        }
        last = name;
        turn.step().await;
    }
    Ok(())
}
