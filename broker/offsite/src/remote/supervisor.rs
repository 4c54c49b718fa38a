//! The work that one node does for the cluster: restore points, the collector, and the steps of a restore. It
//! runs on shard 0 of each node, and works while that node is the controller.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join3;
use ringlog_broker_base::limits::{REMOTE_LOOKS_EVERY, REMOTE_RETRY_AFTER};
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Instant, Notify, now, sleep, wall_clock_ms};
use ringlog_remote::check::check;
use ringlog_remote::collector::Collector;
use ringlog_remote::homes;

use super::entries::{Definition, Entry, LastPoint, Restore, replace};
use super::points::Failure;
use super::registry::{Link, Remote, Work};
use super::{points, preparation, takeover};

/// Writes restore points, and deletes unused objects. Runs until it is dropped.
pub async fn keep_points(remote: Rc<Remote>, link: Rc<Link>) {
    let made = Notify::new();
    let collecting = collect_twice_a_period(&remote, &link, &made);
    join3(make_points(&remote, &link, &made), collecting, takeover::sign_if_replaced(&link)).await;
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
        if !shard.decider().is_controller() || points::may_be_half_restored(shard) {
            has_failed = false;
            [Work::Point, Work::Collection, Work::Others, Work::Move]
                .into_iter()
                .for_each(|work| remote.forget(work));
            sleep(REMOTE_LOOKS_EVERY).await;
        } else if left_ms > 0 && !has_failed && every_ms <= known_ms {
            sleep(REMOTE_LOOKS_EVERY.min(Duration::from_millis(left_ms))).await;
        } else {
            known_ms = every_ms;
            let outcome = points::make(link).await;
            if matches!(outcome, Err(Failure::Overtaken)) {
                has_failed = false;
                continue;
            }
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
    loop {
        made.notified().await;
        let has_looked = takeover::look_for_others(remote, link).await.is_ok();
        let definition = link.definition.borrow().clone();
        if definition.is_unchecked {
            remote.note(Work::Move, &check_moved(link, &definition).await);
            continue;
        }
        let adopted = if takeover::may_need_adopted(link) { &[][..] } else { &definition.adopted };
        let may_delete = || {
            link.is_current()
                && !link.is_replaced.get()
                && shard.decider().is_controller()
                && Restore::shared(shard) == Ok(None)
        };
        if next.is_some_and(|next| now() < next) || !has_looked || !may_delete() {
            continue;
        }
        // The first of these points may have begun earlier.
        let next_point = &|| made.notified().then(|()| made.notified()).boxed_local();
        let (objects, home, keep) = (&link.objects, definition.home, definition.keep());
        let outcome =
            Collector { objects, home, adopted, keep, may_delete: &may_delete, next_point }.collect().await;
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

/// Checks the newest point at a new address, and notes in the settings when it is complete there.
async fn check_moved(link: &Link, definition: &Definition) -> Result<(), String> {
    let findings = RefCell::default();
    let checked = async {
        match homes::points(&link.objects, &[definition.home]).await?.last() {
            Some(newest) => check(&link.objects, newest, false, &findings).await,
            None => Ok(()),
        }
    };
    checked.await.map_err(|error| error.to_string())?;
    if let Some(fault) = findings.into_inner().faults.first() {
        return Err(format!("{fault}; copy the rest from the old address. `ringlog remote check` lists all"));
    }
    let checked = Definition::change(Some(&Definition { is_unchecked: false, ..definition.clone() }));
    replace(&link.shard, Some(definition), vec![checked]).await.map_err(|error| error.to_string())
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
