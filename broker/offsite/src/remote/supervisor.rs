//! The work that one node does for the cluster: restore points, the collector, and the steps of a restore. It
//! runs on shard 0 of each node, and works while that node is the controller.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join;
use ringlog_broker_base::limits::{REMOTE_LOOKS_EVERY, REMOTE_RETRY_AFTER};
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, Notify, now, sleep, wall_clock_ms};
use ringlog_remote::collector::collect;

use super::entries::{Entry, LastPoint, Restore};
use super::registry::{Link, Remote, Work};
use super::{points, preparation};

/// Writes restore points, and deletes unused objects. Runs until it is dropped.
pub async fn keep_points(remote: Rc<Remote>, link: Rc<Link>) {
    let made = Notify::new();
    join(make_points(&remote, &link, &made), collect_twice_a_period(&remote, &link, &made)).await;
}

async fn make_points(remote: &Remote, link: &Link, made: &Notify) {
    let shard = &link.shard;
    let mut has_failed = false;
    // A restore reads the interval of the points from the newest point, so a longer interval needs a new
    // point.
    let mut known_ms = link.definition.borrow().point_ms;
    loop {
        let every_ms = link.definition.borrow().point_ms;
        // If the entry is unreadable, a point is due. `points::make` then fails with that error.
        let begun_ms = LastPoint::announced(shard).map_or(0, |(_, time_ms)| time_ms);
        // The clock of another node, or a jump of this one, may have put the last point into the future.
        let left_ms = every_ms.saturating_sub(wall_clock_ms().abs_diff(begun_ms));
        // Writes no restore point during a restore of the whole cluster: a point of the half-restored cluster
        // would become the newest one in the object store.
        let may_be_restored = match Restore::shared(shard) {
            Ok(restore) => restore.is_some_and(|restore| restore.topic.is_none()),
            Err(_) => true,
        };
        if !shard.decider().is_controller() || may_be_restored {
            has_failed = false;
            [Work::Point, Work::Collection].into_iter().for_each(|work| remote.forget(work));
            sleep(REMOTE_LOOKS_EVERY).await;
        } else if left_ms > 0 && !has_failed && every_ms <= known_ms {
            sleep(REMOTE_LOOKS_EVERY.min(Duration::from_millis(left_ms))).await;
        } else {
            known_ms = every_ms;
            let outcome = points::make(link).await;
            remote.note(Work::Point, &outcome);
            has_failed = outcome.is_err();
            if has_failed {
                sleep(Duration::from_millis(every_ms).min(3 * REMOTE_RETRY_AFTER)).await
            } else {
                made.notify_all()
            }
        }
    }
}

/// Runs the collector. It begins directly after a point, when the store is known to belong to this cluster.
async fn collect_twice_a_period(remote: &Remote, link: &Link, made: &Notify) {
    let shard = &link.shard;
    let mut next = None::<Instant>;
    let may_delete =
        || link.is_current() && shard.decider().is_controller() && Restore::shared(shard) == Ok(None);
    loop {
        made.notified().await;
        if next.is_some_and(|next| now() < next) || !may_delete() {
            continue;
        }
        let definition = link.definition.borrow().clone();
        let homes = (definition.home, &definition.adopted[..]);
        let outcome = collect(&link.objects, homes, definition.keep_ms as i64, &may_delete).await;
        if may_delete() {
            remote.note(Work::Collection, &outcome);
        }
        if let Ok(objects @ 1..) = outcome {
            reached("objects collected");
            tracing::info!(objects, "objects that no restore point needs were deleted");
        }
        // A round without expired points costs only one listing, so the next one comes sooner.
        let parts = if outcome.is_ok_and(|objects| objects > 0) { 2 } else { 20 };
        next = Some(now() + Duration::from_millis(definition.keep_ms / parts));
    }
}

/// Takes a restore to its next stage.
pub async fn lead_restore(remote: Rc<Remote>, restore: Restore) {
    let shard = &remote.shard;
    let goes_on = || !shard.is_stopping() && restore.goes_on(shard);
    while goes_on() {
        let mut pause = REMOTE_LOOKS_EVERY / 10;
        if shard.decider().is_controller() {
            shard.decider().catch_up().await;
            let outcome = if goes_on() { preparation::step(&remote, &restore).await } else { Ok(()) };
            if goes_on() {
                remote.note(Work::Preparation, &outcome);
            }
            pause = if outcome.is_ok() { pause } else { REMOTE_RETRY_AFTER };
        }
        sleep(pause).await;
    }
}
