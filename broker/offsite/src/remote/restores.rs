//! Begins a restore: checks that the cluster can take its point, and says what it brings. Also cancels one.

use std::collections::BTreeMap;

use ringlog_broker_base::metadata::remote_config::{RESTORED_FROM, check_limits};
use ringlog_broker_base::metadata::topic::NewTopic;
use ringlog_broker_base::metadata::topic_config::{REPLICAS, is_set_by_broker, partition_config};
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::topic_checks::check_request;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{RemoteReply, RestoreSpec};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::wall_clock_ms;
use ringlog_remote::names::PointName;
use ringlog_remote::point::{Point, Topic};

use super::choice::choose;
use super::entries::{Definition, Entry, LastPoint, Mode, Outcome, Restore, replace};
use super::messages::{about, refused};
use super::preparation::{fits, may_take_over, new_topics, summary, unfinished};
use super::registry::Remote;
use super::source::{Source, listed};
use super::stores::{check_nodes, move_in, read_only};
use super::takeover::{about_newest_point, wait_for_silence};

/// Begins a restore. The cluster continues it in the background.
pub async fn begin(remote: &Remote, spec: RestoreSpec) -> Result<RemoteReply, TopicError> {
    let shard = &remote.shard;
    let seen = Definition::of(shard)?;
    // A restore may remove this entry, so it must be readable.
    LastPoint::shared(shard)?;
    check_spec(shard, &spec)?;
    let source = Source::open(remote, spec.from.as_ref()).await?;
    let objects = &source.objects;
    let (chosen, point) = choose(&source, &spec).await.map_err(refused)?;
    let PointName { home, number, time_ms, is_exact } = chosen.name;
    let restore = Restore {
        address: objects.address().clone(),
        point: (home, number, time_ms),
        is_exact,
        point_bytes: chosen.bytes,
        is_foreign: spec.topic.is_some() && !source.is_own(home),
        topic: spec.topic.clone().map(|name| (name.clone(), spec.new_name.clone().unwrap_or(name))),
        settings: spec.settings.clone(),
        takes_gaps: spec.takes_partial,
        is_prepared: false,
    };
    if spec.topic.is_none()
        && seen.as_ref().is_some_and(|known| known.mode == Mode::ReadOnly && !known.adopted.contains(&home))
    {
        return Err(refused("this cluster reads another store; begin with empty data directories"));
    }
    check_topics(shard, &restore, &point).await?;
    check_nodes(shard, objects.address(), home).await?;
    let mut changes = vec![Restore::change(Some(&restore)), Outcome::change(None)];
    let mut given_up = None;
    if spec.topic.is_none() {
        let mut definition = read_only(shard, objects.address().clone(), source.lineage.ids());
        if let Some((point_ms, keep_ms)) = point.times {
            (definition.point_ms, definition.keep_ms) = (point_ms, keep_ms);
        }
        if spec.is_drill {
            definition.drilled = spec.at_ms.map(|_| (home, number));
        } else {
            if !spec.is_urgent
                && let Some(waits) = wait_for_silence(remote, objects, &source.lineage).await?
            {
                return Ok(RemoteReply { waits: Some(waits), ..RemoteReply::default() });
            }
            if source.lineage.points().next_back().is_some_and(|newest| newest.name != chosen.name) {
                given_up = about_newest_point(objects, &source.lineage, definition.keep_ms).await;
            }
            definition = move_in(shard, objects, &source.lineage, definition).await?;
        }
        changes.extend([Definition::change(Some(&definition)), LastPoint::change(None)]);
    }
    replace::<Restore>(shard, None, changes).await?;
    let brings = summary(&restore, &point, &source.cluster_of(home), &|_| true);
    let notes = brings.into_iter().chain(notes(shard, &restore, &point)).chain(given_up).collect();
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
        Some(_) => "a restore replaces no topic; give it another name with --as, because this one is in use",
        None => {
            "a restore replaces no topic; begin with empty data directories and without clients. These exist, with records or another number of partitions"
        }
    };
    about(existing.iter(), message).map_or(Ok(()), |why| Err(refused(why)))
}

/// Notes about effects of the restore that an operator may not expect.
fn notes(shard: &Shard, restore: &Restore, point: &Point) -> Vec<String> {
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
    let notes = [
        those(
            "these topics are not exact: partitions may be older, and transactions half there",
            &|_, old| !restore.is_exact && !old.is_exact,
        ),
        those("these topics had no copy, and come back empty", &|_, old| !old.is_copied),
        those(
            "these topics had a pause of their uploads, and end where that began; the pause ends with the restore",
            &|_, old| partition_config(&old.config).is_ok_and(|config| config.is_copy_paused),
        ),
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
        let mut changes = Outcome::end(restore, None);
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
