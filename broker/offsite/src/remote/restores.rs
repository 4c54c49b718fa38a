//! Begins a restore: chooses its point, and checks that the cluster can take it. Also cancels one.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use futures_util::stream::iter;
use futures_util::{StreamExt, TryStreamExt};
use ringlog_broker_base::metadata::remote_config::{RESTORED_FROM, check_limits};
use ringlog_broker_base::metadata::topic::NewTopic;
use ringlog_broker_base::metadata::topic_config::{REPLICAS, is_set_by_broker, partition_config};
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::topic_checks::check_request;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{RemoteReply, RestorePoint, RestoreSpec, StoreAddress};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::wall_clock_ms;
use ringlog_remote::bucket::Error;
use ringlog_remote::limits::POINTS_SEARCHED;
use ringlog_remote::names::{Listed, PointName};
use ringlog_remote::objects::Objects;
use ringlog_remote::point::{Point, Topic};
use ringlog_remote::{collector, homes};

use super::entries::{Definition, Entry, LastPoint, Mode, Restore, replace};
use super::preparation::{fits, may_take_over, new_topics, unfinished};
use super::registry::Remote;
use super::stores::{about, address_of, check_nodes, failed, move_in, read_only, refused, wait_for_silence};
use super::times::time;

/// The most partial points that a restore skips without `--at` or `--partial`.
const MOST_PASSED_POINTS: usize = 5;

/// A store, and the points in it that can be restored.
pub struct Source {
    pub objects: Rc<Objects>,
    homes: Vec<u64>,
    /// The points, oldest first.
    pub points: Vec<Listed<PointName>>,
    /// The cluster reads this store, and knows all these homes.
    is_own: bool,
}

impl Source {
    /// The store at an address, or else that of the cluster.
    pub async fn open(remote: &Remote, from: Option<&StoreAddress>) -> Result<Source, TopicError> {
        let own = Definition::in_use(&remote.shard)?;
        let given = from.map(|from| address_of(&remote.shard, from)).transpose()?;
        let address = given.or(own.as_ref().map(|own| own.address.clone()));
        let objects = remote
            .open(&address.ok_or_else(|| refused("this cluster has no object store; name one with --from"))?);
        let all = homes::all(&objects).await.map_err(failed(&objects))?;
        let own = own.filter(|own| own.homes().iter().any(|home| all.contains(home)));
        let mut points = homes::points(&objects, &all).await.map_err(failed(&objects))?;
        if let Some(own) = &own {
            // The collector may be deleting the expired points.
            points.drain(..collector::expired(&points, own.home, own.keep_ms as i64));
        }
        let is_own = own.is_some_and(|own| points.iter().all(|point| own.homes().contains(&point.name.home)));
        Ok(Source { objects, homes: all, points, is_own })
    }

    /// The newest point that a request allows, and its content.
    async fn choose(&self, spec: &RestoreSpec) -> Result<(Listed<PointName>, Point), TopicError> {
        let address = self.objects.address();
        let early = Vec::from_iter(
            self.points.iter().filter(|point| spec.at_ms.is_none_or(|at| point.name.time_ms <= at)),
        );
        let allowed =
            Vec::from_iter(early.iter().copied().filter(|point| point.name.is_exact || spec.takes_partial));
        let mut names = BTreeSet::new();
        let has_topic = |point: &Point| {
            names.extend(point.topics.iter().map(|one| one.name.clone()));
            spec.topic.as_ref().is_none_or(|name| point.topics.iter().any(|one| one.name == *name))
        };
        let why = match (self.points.first(), early.is_empty(), allowed.is_empty()) {
            (None, ..) => format!("{address} has no restore point; check the address, and its prefix"),
            (Some(oldest), true, _) => format!(
                "the oldest restore point is from {}; those up to {} have expired, or were never made",
                time(oldest.name.time_ms),
                time(spec.at_ms.unwrap_or_default())
            ),
            (_, _, true) => {
                "no restore point of that time is exact; --partial takes one that is not".to_owned()
            }
            // The restore cannot be undone, and the exact point may be days old.
            _ if spec.at_ms.is_none()
                && !spec.takes_partial
                && early.iter().rev().take_while(|one| !one.name.is_exact).count() > MOST_PASSED_POINTS =>
            {
                format!(
                    "the newest exact point is from {0}, and those up to {1} are partial; `--at {0}` takes the exact one, and --partial the newest",
                    time(allowed[allowed.len() - 1].name.time_ms),
                    time(early[early.len() - 1].name.time_ms)
                )
            }
            _ => match self.search(&allowed, has_topic).await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => not_found(spec, &names, allowed.len() < early.len()),
                Err(error @ Error::Damaged(..)) => {
                    format!("{error}; --at takes an earlier point, and --list has their times")
                }
                Err(error) => format!("{address}: {error}"),
            },
        };
        Err(refused(why))
    }

    /// A note for the operator, if an earlier topic had the same name and may be the one that is meant.
    async fn predecessor(&self, shard: &Shard, spec: &RestoreSpec, chosen: &Point) -> Option<String> {
        let present = named(shard, spec.topic.as_ref().filter(|_| spec.at_ms.is_none())?)?;
        chosen.topics.iter().find(|one| one.id == present.id)?;
        let has_other =
            |point: &Point| point.topics.iter().any(|one| one.name == present.name && one.id != present.id);
        let home = Definition::in_use(shard).ok()?.map(|own| own.home);
        let exact = Vec::from_iter(
            self.points.iter().filter(|point| point.name.is_exact && Some(point.name.home) == home),
        );
        let (found, _) = self.newest_with(&exact, has_other).await.ok()??;
        Some(format!(
            "this is the present topic; `--at {}` takes the one that had its name before",
            time(found.name.time_ms)
        ))
    }

    /// As [`Source::newest_with`]. If that finds nothing, the points between its steps are read too.
    async fn search(
        &self,
        points: &[&Listed<PointName>],
        mut has_topic: impl FnMut(&Point) -> bool,
    ) -> Result<Option<(Listed<PointName>, Point)>, Error> {
        if let Some(found) = self.newest_with(points, &mut has_topic).await? {
            return Ok(Some(found));
        }
        let (mut left, at_once) = POINTS_SEARCHED;
        let within_limit = points
            .iter()
            .rev()
            .take_while(|one| left.checked_sub(one.bytes).map(|rest| left = rest).is_some());
        let read = async |listed: &&Listed<PointName>| {
            Ok(((*listed).clone(), Point::read(&self.objects, listed).await?))
        };
        let mut all = iter(within_limit).map(read).buffered(at_once);
        while let Some(found) = all.try_next().await? {
            if has_topic(&found.1) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The newest of these points that has a topic. A deleted topic is searched for in growing steps, and
    /// then by bisection, so that few points are read.
    async fn newest_with(
        &self,
        points: &[&Listed<PointName>],
        mut has_topic: impl FnMut(&Point) -> bool,
    ) -> Result<Option<(Listed<PointName>, Point)>, Error> {
        let mut found = None;
        let mut lacks_from = points.len();
        let mut step = 0.5_f64;
        loop {
            let at = match &found {
                Some((has, _)) if has + 1 < lacks_from => usize::midpoint(*has, lacks_from),
                None if lacks_from > 0 => lacks_from.saturating_sub((step as usize).max(1)),
                _ => return Ok(found.map(|(at, point): (usize, Point)| (points[at].clone(), point))),
            };
            let point = Point::read(&self.objects, points[at]).await?;
            if has_topic(&point) { found = Some((at, point)) } else { (lacks_from, step) = (at, step * 1.3) }
        }
    }
}

/// The message that no point has the topic. It suggests those of `names` that may be meant.
fn not_found(spec: &RestoreSpec, names: &BTreeSet<String>, has_partial: bool) -> String {
    let topic = spec.topic.as_deref().unwrap_or_default();
    let is_similar = |name: &&String| {
        let name = name.to_lowercase();
        let topic = topic.to_lowercase();
        name.contains(&topic) || topic.contains(&name)
    };
    let others = about(names.iter().filter(is_similar), "; the points have")
        .or(about(names.iter(), "; the points have"));
    let advice = match spec.at_ms {
        Some(at) => format!(" up to {}; it may have been created later", time(at)),
        None => "; if it has existed only for a while, name that time with --at".to_owned(),
    };
    let partial = if has_partial { "; --partial also searches the points that are not exact" } else { "" };
    format!(
        "no restore point was found with a topic `{topic}`{advice}{partial}{}",
        others.unwrap_or_default()
    )
}

pub fn listed(point: &Listed<PointName>) -> RestorePoint {
    RestorePoint { time_ms: point.name.time_ms, is_exact: point.name.is_exact }
}

/// Begins a restore. The cluster continues it in the background.
pub async fn begin(remote: &Remote, spec: RestoreSpec) -> Result<RemoteReply, TopicError> {
    let shard = &remote.shard;
    let seen = Definition::of(shard)?;
    // A restore may remove this entry, so it must be readable.
    LastPoint::shared(shard)?;
    check_spec(shard, &spec)?;
    let source = Source::open(remote, spec.from.as_ref()).await?;
    let objects = &source.objects;
    let (chosen, point) = source.choose(&spec).await?;
    let PointName { home, number, time_ms, is_exact } = chosen.name;
    let restore = Restore {
        address: objects.address().clone(),
        point: (home, number, time_ms),
        is_exact,
        point_bytes: chosen.bytes,
        is_foreign: spec.topic.is_some() && !source.is_own,
        topic: spec.topic.clone().map(|name| (name.clone(), spec.new_name.clone().unwrap_or(name))),
        settings: spec.settings.clone(),
        is_prepared: false,
    };
    if spec.topic.is_none()
        && seen.as_ref().is_some_and(|known| known.mode == Mode::ReadOnly && !known.adopted.contains(&home))
    {
        return Err(refused("this cluster reads another store; begin with empty data directories"));
    }
    check_topics(shard, &restore, &point).await?;
    check_nodes(shard, objects.address(), home).await?;
    let mut changes = vec![Restore::change(Some(&restore))];
    if spec.topic.is_none() {
        let mut definition = read_only(shard, objects.address().clone(), source.homes.clone());
        if let Some((point_ms, keep_ms)) = point.times {
            (definition.point_ms, definition.keep_ms) = (point_ms, keep_ms);
        }
        if !spec.is_drill {
            let waits = if spec.is_urgent {
                None
            } else {
                wait_for_silence(objects, &source.homes).await.map_err(failed(objects))?
            };
            if waits.is_some() {
                return Ok(RemoteReply { waits, ..RemoteReply::default() });
            }
            definition = move_in(shard, objects, definition).await?;
        }
        changes.extend([Definition::change(Some(&definition)), LastPoint::change(None)]);
    }
    replace::<Restore>(shard, None, changes).await?;
    let mut notes = notes(shard, &source, &spec, (&restore, &point));
    notes.extend(source.predecessor(shard, &spec, &point).await);
    Ok(RemoteReply { points: vec![listed(&chosen)], notes, ..RemoteReply::default() })
}

fn check_spec(shard: &Shard, spec: &RestoreSpec) -> Result<(), TopicError> {
    let has_store = Definition::of(shard)?.is_some_and(|known| known.mode == Mode::Active);
    let why = match spec {
        _ if Restore::of(shard)?.is_some() => {
            "another restore goes on; `ringlog restore --wait` follows it, and `ringlog restore --cancel` ends it"
        }
        RestoreSpec { topic: Some(_), is_drill: true, .. } => {
            "--drill is for a whole cluster; --as restores one topic beside the present one"
        }
        RestoreSpec { topic: None, new_name: Some(_), .. } => "--as needs --topic",
        RestoreSpec { topic: None, .. } if has_store => {
            "this cluster has an object store, so only single topics are restored into it: name one with --topic. For everything, also for a drill, start a broker with an empty data directory, and name it with --broker"
        }
        RestoreSpec { topic: None, from: None, .. } => {
            "name the store of the lost cluster with --from, or one topic with --topic"
        }
        _ if spec.settings.iter().any(|(key, _)| is_set_by_broker(key)) => {
            "--set names a setting that only the broker sets"
        }
        _ => return Ok(()),
    };
    Err(refused(why))
}

async fn check_topics(shard: &Shard, restore: &Restore, point: &Point) -> Result<(), TopicError> {
    if let Some((name, _)) = &restore.topic
        && point.topics.iter().any(|one| one.name == *name && !one.is_copied)
    {
        return Err(refused(format!(
            "topic `{name}` had no copy at {}, because of remote.storage.enable=false; --at takes an earlier point",
            time(restore.point.2)
        )));
    }
    let mut existing = Vec::new();
    for new in new_topics(shard, restore, point) {
        let wrong = |why: String| refused(format!("topic `{}`: {why}", new.name));
        check_request(&new).map_err(|error| wrong(error.to_string()))?;
        if !restore.settings.is_empty() {
            partition_config(&new.config).and_then(|config| check_limits(&config)).map_err(wrong)?;
        }
        if !fits(shard, &new) {
            return Err(wrong(
                "the cluster has too few nodes for its replicas; see `ringlog cluster status`".to_owned(),
            ));
        }
        if let Some(here) = named(shard, &new.name)
            && !may_take_over(shard, restore, &here, new.partitions).await
        {
            existing.push(new.name);
        }
    }
    let message = match restore.topic {
        Some(_) => "a restore replaces no topic; give it another name with --as, or delete the present one",
        None => {
            "a restore replaces no topic; begin with empty data directories and without clients, or delete these"
        }
    };
    about(existing.iter(), message).map_or(Ok(()), |why| Err(refused(why)))
}

/// Notes about effects of the restore that an operator may not expect.
fn notes(
    shard: &Shard,
    source: &Source,
    spec: &RestoreSpec,
    (restore, point): (&Restore, &Point),
) -> Vec<String> {
    let new = new_topics(shard, restore, point);
    let old: BTreeMap<_, _> = point.topics.iter().map(|topic| (topic.id.to_string(), topic)).collect_cold();
    let pairs = Vec::from_iter(new.iter().map(|new| (new, old[&new.config[RESTORED_FROM]])));
    let those = |message: &str, is_meant: &dyn Fn(&NewTopic, &Topic) -> bool| {
        about(pairs.iter().filter(|(new, old)| is_meant(new, old)).map(|(new, _)| &new.name), message)
    };
    let age_ms = wall_clock_ms().saturating_sub(restore.point.2).max(0) as u64;
    let expires = |config: &BTreeMap<String, String>| {
        partition_config(config).is_ok_and(|config| config.retention_ms.is_some_and(|keep| keep < 2 * age_ms))
    };
    let later = source.points.iter().rfind(|point| spec.at_ms.is_none_or(|at| point.name.time_ms <= at));
    let notes = [
        later.filter(|later| !later.name.is_exact && !spec.takes_partial).map(|later| {
            format!("the point of {} is newer, and not exact; --partial takes it", time(later.name.time_ms))
        }),
        those("these topics had no copy, and come back empty", &|_, old| !old.is_copied),
        those("these topics had a pause of their uploads, and end where that began", &|_, old| {
            partition_config(&old.config).is_ok_and(|config| config.is_copy_paused)
        }),
        those(
            "these topics get the default number of replicas, because their own does not fit",
            &|new, old| old.config.contains_key(REPLICAS) && !new.config.contains_key(REPLICAS),
        ),
        those(
            "retention.ms goes on, and soon removes most records of these topics; --set retention.ms=-1 keeps them",
            &|new, _| expires(&new.config),
        ),
        (restore.topic.is_none() && !point.access.is_empty() && !shard.security().is_enforced()).then(|| {
            "users and ACLs are restored, and have no effect until the brokers get --admin-password-file"
                .to_owned()
        }),
    ];
    notes.into_iter().flatten().collect()
}

/// Ends the restore, and deletes its unfinished topics. Returns whether there was a restore.
pub async fn cancel(shard: &Shard) -> Result<bool, TopicError> {
    let restore = Restore::of(shard)?;
    if let Some(restore) = &restore {
        let mut changes = vec![Restore::change(None)];
        // A cluster that is half restored must not replace the points of the lost one, or collect its
        // objects.
        if let Some(known) = Definition::of(shard)?.filter(|_| restore.topic.is_none()) {
            changes.push(Definition::change(Some(&Definition { mode: Mode::ReadOnly, ..known })));
        }
        replace(shard, Some(restore), changes).await?;
    }
    let names = Vec::from_iter(unfinished(shard).into_values().map(|topic| topic.name.clone()));
    if !names.is_empty() {
        shard.decider().delete_topics(&names).await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(restore.is_some() || !names.is_empty())
}
