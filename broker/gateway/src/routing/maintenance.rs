//! Deletes the queues that have ended while no client could delete them. One node does that for the cluster.
//!
//! Invariant: an exclusive queue ends with the run of its node. Tested by
//! `an_exclusive_queue_ends_with_its_connection_and_with_its_node`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::config::{AMQP, STOMP};
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::gateways;
use ringlog_reactor::{Instant, now, sleep, spawn};

use super::entries::Queue;
use crate::limits::{ABANDONED_AFTER, MAINTENANCE_EVERY};
use crate::refusal::Refusal;
use crate::state::Gateway;

/// Runs for as long as the node, on one of its cores.
pub async fn run(gateway: Rc<Gateway>) {
    // When to check each queue again, by the id of its topic.
    let mut due = BTreeMap::<u64, Instant>::new();
    loop {
        sleep(MAINTENANCE_EVERY).await;
        // Reading the catalog logs unreadable entries, so each node does it.
        drop(gateway.catalog());
        if !gateways::does_maintenance(&gateway.shard, &[AMQP.name, STOMP.name]) {
            continue;
        }
        let may_end = |queue: &&Rc<Queue>| {
            unused_for(queue).is_some() || is_orphan(&gateway, queue) || !gateway.has_queue(queue)
        };
        let queues = Vec::from_iter(gateway.catalog().queues().filter(may_end).cloned());
        let mut earlier = std::mem::take(&mut due);
        for queue in queues {
            let next = match earlier.remove(&queue.topic_id) {
                Some(at) if at > now() && !is_orphan(&gateway, &queue) => at,
                // The topic, the group and the entry of a new queue can arrive at different times.
                None if !gateway.has_queue(&queue) => now() + ABANDONED_AFTER,
                _ => now() + look_at(&gateway, &queue).await.unwrap_or(MAINTENANCE_EVERY),
            };
            due.insert(queue.topic_id, next);
        }
    }
}

fn is_orphan(gateway: &Gateway, queue: &Queue) -> bool {
    queue.owner.is_some_and(|owner| owner.run.has_ended(&gateway.shard))
}

/// For how long a queue may be without use, if that is limited.
fn unused_for(queue: &Queue) -> Option<Duration> {
    queue
        .options
        .expires_ms
        .map(Duration::from_millis)
        .into_iter()
        .chain(queue.used.then_some(ABANDONED_AFTER))
        .min()
}

/// Deletes a queue if it has ended. Returns the time until the next check.
async fn look_at(gateway: &Gateway, queue: &Queue) -> Result<Duration, Refusal> {
    catch_up(&gateway.shard).await;
    let left = match unused_for(queue) {
        _ if !gateway.has_queue(queue) => return gateway.remove_entry(queue).await.map(|()| ABANDONED_AFTER),
        _ if is_orphan(gateway, queue) => Duration::ZERO,
        Some(most) => {
            most.saturating_sub(Duration::from_millis(gateway.measure(queue, false).await?.idle_ms))
        }
        None => MAINTENANCE_EVERY,
    };
    if left.is_zero() {
        gateway.remove_queue(queue).await?;
    }
    Ok(left.min(ABANDONED_AFTER))
}

/// Deletes the exclusive queues of a connection that ends. A deletion that fails is tried again while the
/// node runs.
pub async fn remove_exclusive(gateway: &Rc<Gateway>, queues: Vec<Rc<Queue>>) {
    for queue in queues {
        if gateway.remove_queue(&queue).await.is_err() {
            let gateway = Rc::clone(gateway);
            spawn(async move {
                while gateway.remove_queue(&queue).await.is_err() {
                    sleep(MAINTENANCE_EVERY).await;
                }
            })
            .detach();
        }
    }
}
