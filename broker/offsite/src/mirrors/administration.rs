//! The requests of operators for mirrors. They run on the controller's shard.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::limits::{MAX_MIRRORS, SOURCE_WITHIN};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::topic_checks::check_alone;
use ringlog_broker_engine::ops::access::{Allowed, may};
use ringlog_broker_engine::ops::error::TopicError;
use ringlog_broker_engine::ops::health::without_hidden_topics;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{
    MirrorAction, MirrorSpec, MirrorStage, MirrorState, MirroredPartition, MirroredTopic,
};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{boxed, timeout};
use ringlog_replication::levels;

use super::definition::{Failback, Mirror, check};
use super::history::{self, HISTORY};
use super::progress::PartitionProgress;
use super::reports::Reports;
use super::source::Source;
use super::supervisor::record_beginnings;
use super::topics::Plan;
use super::{beginnings, tombstones};

/// With the value `true` among the settings of a request, this key asks for a failback. It is not stored.
const FAILBACK: &str = "mirror.failback";

/// One mirror, all if the name is empty, or the history. A mirror that does not exist is left out.
///
/// # Errors
/// If the entry of such a mirror cannot be read.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::DescribeCluster>,
    name: &str,
) -> Result<Vec<MirrorState>, TopicError> {
    shard.decider().catch_up().await;
    let may_see = |topic: &str| may::<to::DescribeTopic>(shard, caller, topic);
    if name == HISTORY {
        return Ok(history::describe(shard, &may_see)?);
    }
    let mirrors = if name.is_empty() {
        Mirror::all(shard).into_iter().collect::<Result<_, _>>()?
    } else {
        Vec::from_iter(Mirror::named(shard, name)?)
    };
    if mirrors.is_empty() {
        return Ok(Vec::new());
    }
    let reports = Reports::collect(shard).await;
    let describe = |mirror: &Mirror| {
        let reported = reports.partitions(mirror);
        let table = shard.topics().borrow();
        let topic = |topic: &Topic| MirroredTopic {
            name: topic.name.clone(),
            partitions: (0..topic.partitions)
                .map(|number| of_partition(reported.get(&(topic.id, number)).copied()))
                .collect(),
        };
        let waits_for = reports.of(mirror).map(|one| &one.waits_for).find(|message| !message.is_empty());
        // Clients know a failback by its message.
        let waits_for = waits_for
            .map(String::as_str)
            .or(mirror.failback.as_ref().map(|_| "the nodes are beginning its next step"));
        MirrorState {
            name: mirror.name.clone(),
            spec: mirror.spec.clone(),
            stage: mirror.stage,
            groups: reports.of(mirror).map(|one| one.groups.count).sum(),
            problems: reports
                .problems(mirror)
                .into_iter()
                .map(|message| without_hidden_topics(message, may_see))
                .collect(),
            waits_for: waits_for.map(|message| without_hidden_topics(message, may_see)).unwrap_or_default(),
            topics: table
                .iter()
                .filter(|one| mirror.has(one) && may_see(&one.name))
                .map(|one| topic(one))
                .collect(),
        }
    };
    Ok(mirrors.iter().map(Rc::as_ref).map(describe).collect())
}

fn of_partition(reported: Option<&PartitionProgress>) -> MirroredPartition {
    MirroredPartition {
        end: reported.map_or(-1, |one| one.end),
        source_end: reported.and_then(|one| one.source_end).unwrap_or(-1),
        lag_ms: reported.map_or(0, |one| one.lag_ms),
        is_stopped: reported.is_some_and(|one| one.is_stopped),
        trouble: reported.map(|one| one.error.clone()).unwrap_or_default(),
    }
}

/// Creates or changes a mirror.
///
/// # Errors
/// If the request is wrong, the source cannot be mirrored, or the change cannot be stored.
#[boxed]
pub async fn change(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    name: &str,
    action: MirrorAction,
) -> Result<(), TopicError> {
    let decider = shard.decider();
    decider.catch_up().await;
    if !decider.can_mirror().await {
        return Err(TopicError::LevelTooLow("mirrors need".to_owned(), levels::SITES));
    }
    let before = Mirror::named(shard, name)?;
    let changed_meanwhile =
        || TopicError::Config(format!("mirror `{name}` was changed meanwhile; see `ringlog mirror status`"));
    let Some((verb, next)) = next_revision(shard, name, before.as_deref(), action).await? else {
        return Ok(());
    };
    decider.catch_up().await;
    if Mirror::named(shard, name)? != before {
        return Err(changed_meanwhile());
    }
    let from = next.spec.from.join(",");
    match before {
        Some(known) => {
            known.change(shard, vec![next.stored()]).await?.then_some(()).ok_or_else(changed_meanwhile)?
        }
        // A node of an earlier release may have ended a mirror of this name, and left that entry.
        None => decider.change_entries(vec![(beginnings::key(name), None), next.stored()]).await?,
    }
    shard.security().audit.changed(caller, verb, format_args!("the mirror {name} of {from}"));
    Ok(())
}

/// The mirror after an action, and the verb for the audit record. `None`: nothing changes.
async fn next_revision(
    shard: &Shard,
    name: &str,
    before: Option<&Mirror>,
    action: MirrorAction,
) -> Result<Option<(&'static str, Mirror)>, TopicError> {
    let refused = |why: String| Err(TopicError::Config(why));
    let at = |stage, known: &Mirror| Mirror { stage, failback: None, ..known.clone() };
    Ok(Some(match (action, before) {
        (MirrorAction::Describe, _) => return Ok(None),
        (MirrorAction::Create(_), Some(_)) => {
            return refused(format!("mirror `{name}` exists; `ringlog mirror alter` changes it"));
        }
        (MirrorAction::Create(spec), None) => ("create", created(shard, name, spec).await?),
        (_, None) => {
            return refused(format!("there is no mirror `{name}`; `ringlog mirror status` lists them"));
        }
        (MirrorAction::Promote | MirrorAction::PromoteNow, Some(known))
            if known.stage == MirrorStage::Ending =>
        {
            return Ok(None);
        }
        (_, Some(known)) if known.stage == MirrorStage::Ending => {
            return refused(format!("mirror `{name}` copies nothing any more, and ends in a moment"));
        }
        (_, Some(Mirror { failback: Some(Failback { is_cutting: true, .. }), .. })) => {
            return refused(format!(
                "the failback of mirror `{name}` cuts its logs, and must end first; see `ringlog mirror status`"
            ));
        }
        (MirrorAction::Pause | MirrorAction::Promote, Some(Mirror { failback: Some(_), .. })) => {
            return refused(format!(
                "mirror `{name}` is failing back; `ringlog mirror resume {name}` cancels that"
            ));
        }
        (MirrorAction::Alter(spec), Some(known)) => {
            ("alter", tried(shard, Mirror { spec, ..known.clone() }, false).await?)
        }
        (MirrorAction::Pause, Some(known)) => {
            record_beginnings(shard, known).await;
            ("pause", at(MirrorStage::Paused, known))
        }
        (MirrorAction::Resume, Some(known)) => ("resume", at(MirrorStage::Running, known)),
        (MirrorAction::Promote, Some(known)) => {
            check_has_topics(shard, known).await?;
            ("promote", at(MirrorStage::Promoting, known))
        }
        (MirrorAction::PromoteNow, Some(known)) => ("promote", at(MirrorStage::Ending, known)),
    }))
}

async fn created(shard: &Shard, name: &str, spec: MirrorSpec) -> Result<Mirror, TopicError> {
    if Mirror::all(shard).len() >= MAX_MIRRORS {
        return Err(TopicError::Config(format!(
            "a cluster has at most {MAX_MIRRORS} mirrors; one can have many topics"
        )));
    }
    tried(shard, Mirror::new(name, MirrorStage::Running, spec), true).await
}

/// Checks a mirror against its source, and gives it the id of that cluster. A topic that cannot be mirrored
/// is an error only for a new mirror, and for a failback. A running mirror just reports it.
async fn tried(shard: &Shard, mut mirror: Mirror, is_new: bool) -> Result<Mirror, TopicError> {
    let fails_back =
        mirror.spec.settings.extract_if(.., |(key, value)| key == FAILBACK && value == "true").count() > 0;
    check(&mirror.name, &mirror.spec).map_err(TopicError::Config)?;
    if shard.replicas().is_none() {
        check_alone(&mirror.spec.settings.iter().cloned().collect_cold::<BTreeMap<_, _>>())?;
    }
    let own = if fails_back { Some(to_copy_again(shard, &mirror, is_new).await?) } else { None };
    let plan = planned(shard, &mirror, own.as_deref()).await?;
    plan.check_placement(shard).map_err(TopicError::Config)?;
    match &plan.obstacles[..] {
        _ if !is_new && !fails_back => {}
        [] => {}
        [only] => return Err(TopicError::Config(only.clone())),
        [first, more @ ..] => return Err(TopicError::Config(format!("{first} (and {} more)", more.len()))),
    }
    if !plan.returning.is_empty() {
        mirror.stage = MirrorStage::Paused;
        mirror.failback = Some(Failback { is_cutting: false, topics: plan.returning });
    }
    Ok(Mirror { cluster: plan.cluster, ..mirror })
}

/// Checks that a mirror may fail back. Returns the ids of its own topics that have stopped, or may lack
/// tombstones.
async fn to_copy_again(shard: &Shard, mirror: &Mirror, is_new: bool) -> Result<Vec<u64>, TopicError> {
    if !shard.decider().reaches_level(levels::GATEWAYS).await {
        return Err(TopicError::LevelTooLow("a failback needs".to_owned(), levels::GATEWAYS));
    }
    if mirror.stage != MirrorStage::Running {
        return Err(TopicError::Config(format!(
            "only a mirror that runs knows which copies have stopped; `ringlog mirror resume {}` comes first",
            mirror.name
        )));
    }
    if is_new {
        return Ok(Vec::new());
    }
    let reports = Reports::collect(shard).await;
    let stopped = reports.of(mirror).flat_map(|one| &one.partitions).filter(|one| one.is_stopped);
    Ok(stopped.map(|one| one.topic).chain(tombstones::doubtful(shard, &mirror.name)).collect())
}

/// Compares the topics of the source with those here, in less time than a client waits.
async fn planned(shard: &Shard, mirror: &Mirror, failback: Option<&[u64]>) -> Result<Plan, TopicError> {
    let mut source = Source::new(shard, mirror);
    let planned =
        timeout(2 * SOURCE_WITHIN.0 + SOURCE_WITHIN.0 / 2, Plan::of(shard, mirror, &mut source, failback))
            .await;
    let planned = planned.unwrap_or_else(|_| Err("it does not answer".to_owned()));
    planned.map_err(|why| TopicError::Config(format!("the source cannot be mirrored: {why}")))
}

/// Refuses the promotion of a mirror that has no topic and gets none: its success would mean that the
/// applications can move.
async fn check_has_topics(shard: &Shard, mirror: &Mirror) -> Result<(), TopicError> {
    let has_topics = || !mirror.topics(shard).is_empty();
    // A new mirror may create its topics during the plan.
    if has_topics() || !planned(shard, mirror, None).await?.is_empty() || has_topics() {
        return Ok(());
    }
    let Mirror { name, spec, .. } = mirror;
    Err(TopicError::Config(format!(
        "mirror `{name}` has copied no topic for `{}`; `ringlog mirror status` says why, and `ringlog mirror promote {name} --now` removes the mirror",
        spec.topics
    )))
}
