//! One cluster takes a store over from another: the wait before it, and what both do if the other still runs.
//!
//! Invariants:
//! - Without a flag, a store is taken over only if no object has appeared there for a whole period of its
//!   points. The node measures that by its own monotonic clock.
//! - A replaced cluster that runs leaves signs, and its successor deletes nothing of it then.
//!
//! Tested by `a_running_cluster_keeps_its_store_and_a_replaced_one_its_records`.

use std::time::Duration;

use ringlog_broker_base::limits::{SIGN_COUNTS_FOR, SIGN_EVERY, WATCH_ASKED_WITHIN};
use ringlog_broker_control::controller::TopicError;
use ringlog_reactor::marks::{mutant, reached, shortened};
use ringlog_reactor::{now, sleep, wall_clock_ms};
use ringlog_remote::bucket::Error;
use ringlog_remote::limits::CALL_WITHIN;
use ringlog_remote::lineage::Lineage;
use ringlog_remote::objects::Objects;
use ringlog_remote::point::Point;
use ringlog_remote::{homes, names};

use super::entries::{DEFAULT_POINT_MS, Definition};
use super::messages::{counted, failed, refused, time};
use super::registry::{Link, Remote, Signs, Watch, Work};

/// Watches a store for signs of life. Returns the time of its newest point, and the milliseconds after which
/// the request must be repeated. `None`: the store has been silent for long enough.
pub async fn wait_for_silence(
    remote: &Remote,
    objects: &Objects,
    lineage: &Lineage,
) -> Result<Option<(i64, u64)>, TopicError> {
    let Some(newest) = lineage.points().next_back() else { return Ok(None) };
    let own_home = Definition::in_use(&remote.shard)?.map(|own| own.home);
    let names = newest_names(objects, lineage, own_home).await.map_err(failed(objects))?;
    let watch = match remote.watch.take().filter(|watch| watch.address == *objects.address()) {
        Some(watch) if watch.names == names => watch,
        Some(watch) if watch.asked_at.elapsed() < WATCH_ASKED_WITHIN => {
            return Err(refused(format!(
                "a cluster still writes to {}, so nothing was changed. Stop it first. `ringlog restore` with --drill or --topic works beside it, and --take-over ends its backup",
                objects.address()
            )));
        }
        _ => {
            let until =
                now() + longest_period(objects, lineage).await.map_err(failed(objects))? + CALL_WITHIN;
            Watch { address: objects.address().clone(), names, until, asked_at: now() }
        }
    };
    if watch.until <= now() || mutant("late-is-dead") && newest.written_ms + 60_000 < wall_clock_ms() {
        return Ok(None);
    }
    let left_ms = (watch.until - now()).as_millis() as u64 + 1;
    remote.watch.replace(Some(Watch { asked_at: now(), ..watch }));
    Ok(Some((newest.name.time_ms, left_ms)))
}

/// The names that change when a cluster makes a point, begins one, or leaves a sign.
async fn newest_names(
    objects: &Objects,
    lineage: &Lineage,
    own_home: Option<u64>,
) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for home in &lineage.0 {
        let last = home.points.last().map_or(0, |point| point.name.number);
        all.push(format!("{}/{last}", names::home(home.id)));
        all.extend(home.signs.iter().filter(|_| Some(home.id) != own_home).cloned());
        for folder in [names::journals(home.id), names::shares(home.id)] {
            let later = objects.list_all(&folder, &format!("{folder}/{:012}", last + 1)).await?;
            all.extend(later.into_iter().map(|object| object.name));
        }
    }
    Ok(all)
}

/// The longest time between two points of the clusters that may run. It comes from the points themselves: the
/// gaps between them do not show it, because operators make extra points.
async fn longest_period(objects: &Objects, lineage: &Lineage) -> Result<Duration, Error> {
    let mut longest_ms = 0;
    for newest in lineage.newest().filter_map(|home| home.points.last()) {
        let every_ms = match Point::read_into(objects, newest, |point| point.times).await {
            Err(error @ Error::Unavailable(_)) => return Err(error),
            times => times.ok().flatten().map_or(DEFAULT_POINT_MS, |(every_ms, _)| every_ms),
        };
        longest_ms = longest_ms.max(every_ms.min(u32::MAX.into()));
    }
    Ok(Duration::from_millis(longest_ms))
}

/// The note for a cluster that takes a store over, and does not go on from its newest point.
pub async fn about_newest_point(objects: &Objects, lineage: &Lineage, keep_ms: u64) -> Option<String> {
    let newest = lineage.points().next_back()?;
    let count = |point: Point| {
        let records = point.topics.iter().map(|topic| point.records_of(topic.id)).sum();
        format!("has {} in {}", counted(records, "record"), counted(point.topics.len() as u64, "topic"))
    };
    let content =
        Point::read_into(objects, newest, count).await.unwrap_or_else(|_| "cannot be read".to_owned());
    Some(format!(
        "the newest restore point {content}, and this cluster does not go on from it. The records that this cluster lacks are lost when that point expires. At least until {}, `ringlog restore --topic TOPIC --as NAME --at {}` brings them back",
        time(newest.name.time_ms.saturating_add(keep_ms as i64)),
        time(newest.name.time_ms),
    ))
}

/// Finds out whether this cluster was replaced, and leaves signs from then on. Runs on shard 0 of each node,
/// because the nodes that are left of a lost cluster may have no controller.
pub async fn sign_if_replaced(link: &Link) {
    let mut last = None;
    loop {
        let _ = link.check_lately().await;
        if link.is_replaced.get() {
            reached("replaced cluster leaves a sign");
            let _ = homes::sign(&link.objects, link.home(), &mut last).await;
        }
        let every = Duration::from_millis(link.definition.borrow().point_ms);
        sleep(every.min(SIGN_EVERY)).await;
    }
}

/// Looks for other clusters at the address, and notes them as a problem.
pub async fn look_for_others(remote: &Remote, link: &Link) -> Result<(), Error> {
    let definition = link.definition.borrow().clone();
    let names = homes::signs(&link.objects, &definition.adopted).await?;
    let signs = match link.signs.take() {
        Some(known) if known.names == names => known,
        known => Signs { names, since: now(), have_changed: known.is_some() },
    };
    let is_running = signs.have_changed && !signs.names.is_empty() && signs.since.elapsed() < 3 * SIGN_EVERY;
    link.signs.replace(Some(signs));
    let mut problem = is_running.then(|| {
        "the cluster that this one has replaced still runs, and its clients write there; stop it".to_owned()
    });
    let mut strangers = homes::named(&link.objects).await?;
    strangers.retain(|home| !definition.homes().contains(home));
    if let Some(other) = Lineage::read_these(&link.objects, &strangers).await?.newest().next() {
        let folder = names::home(other.id);
        problem = Some(format!(
            "cluster {} has points at this address too, so a restore must choose; give it another prefix, and then delete {folder}/ and clusters/{folder}",
            other.label()
        ));
    }
    remote.note(Work::Others, &problem.map_or(Ok(()), Err));
    Ok(())
}

/// Whether a cluster that this one has replaced may still need the objects of the earlier homes.
pub fn may_need_adopted(link: &Link) -> bool {
    let counts_for = shortened(SIGN_COUNTS_FOR, 3 * SIGN_EVERY);
    let is_recent = |signs: &Signs| !signs.names.is_empty() && signs.since.elapsed() < counts_for;
    link.signs.borrow().as_ref().is_none_or(is_recent) && !mutant("late-is-dead")
}
