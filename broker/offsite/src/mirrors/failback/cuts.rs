//! The second stage of a failback, at each replica: copies the end of its log into a side file, and cuts it.

use std::rc::Rc;

use ringlog_broker_base::limits::MIRROR_FETCH_WAIT;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::reached;
use ringlog_reactor::sleep;
use ringlog_storage::{CutError, Partition, Role, StoreError};

use crate::mirrors::definition::{Failback, Returning};
use crate::mirrors::registry::{Part, Run};

/// Cuts the replicas of this shard. After a restart, it finds those that are cut already.
pub async fn follow(run: Rc<Run>, failback: Failback) {
    let shard = &run.shard;
    let mut open = Vec::from_iter(failback.topics.iter().flat_map(Returning::shortened));
    while run.is_current() {
        let mut problems = Vec::new();
        for (id, at) in std::mem::take(&mut open) {
            // A move may bring a replica here later.
            let is_due = run.is_current() && shard.replicas().is_none_or(|all| all.has_suspended(id));
            let Some(log) = shard.store().partition(id).filter(|_| is_due) else {
                open.push((id, at));
                continue;
            };
            match cut(shard, &log, at).await {
                Ok(()) => run.cut.borrow_mut().push((id.topic, id.partition)),
                Err(error) => {
                    let (node, topic) = (shard.node().number, log.topic_name());
                    problems.push(format!(
                        "node {node} cannot cut partition {} of topic `{topic}`: {error}",
                        id.partition
                    ));
                    open.push((id, at));
                }
            }
        }
        run.note(Part::Cuts, problems);
        sleep(MIRROR_FETCH_WAIT).await;
    }
}

/// Returns when the cut is on stable storage, with the new end of the log's part in the object store.
async fn cut(shard: &Shard, log: &Rc<Partition>, at: i64) -> Result<(), CutError> {
    let store = shard.store();
    let is_longer = log.log_end() > at;
    if is_longer && let Some(kept) = store.keep_all_aside(log, at).await? {
        tracing::warn!(
            "a failback removes {} records from offset {} on from partition {} of topic `{}`; they are kept: `ringlog side-file print {}`",
            kept.records,
            kept.first_offset,
            log.id().partition,
            log.topic_name(),
            kept.path.display()
        );
    }
    // A node that is alone still leads. The end of its role for the state log also ends the queues.
    let logs = [Some(Rc::clone(log)), store.partition(log.id().state_log())];
    let roles = Vec::from_iter(logs.iter().flatten().map(|one| (one, one.role())));
    let set_role = |one: &Partition, role| one.set_role(role).expect("the log has no batch of a later epoch");
    roles.iter().for_each(|(one, _)| set_role(one, Role::Follows));
    let done = if !is_longer {
        Ok(())
    } else if at <= log.local_start() {
        store.reset(log, at).await
    } else {
        store.cut(log, at, true).await
    };
    // A leader ends the remote part in its log. Each replica needs that before the offsets get other records.
    // The collector keeps a branch that no point names only if it is the latest, so its epoch must not fall.
    let leader_epoch = log.remote_part().map_or(0, |part| part.last_branch().epoch).max(log.leader_epoch());
    set_role(log, Role::Leads { leader_epoch });
    roles.iter().for_each(|(one, role)| set_role(one, *role));
    done?;
    // Restore points name the old records at these offsets, and a segment with them may be on its way.
    log.change_remote_part(|part| {
        part.fork(part.last_branch().renewed(leader_epoch));
    });
    reached("log cut for a failback");
    store.sync().await.map_err(StoreError::from)?;
    Ok(store.store_remote_parts().await?)
}
