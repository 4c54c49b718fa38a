//! The part of a mirror that one node does for the cluster: topics, ACLs, and the steps of a promotion or
//! a failback.
//!
//! A promotion has two stages. In the first, everything is still copied, so it can be cancelled. In the
//! second, nothing is, and the leaders abort open transactions. Only then do the topics accept producers.
//!
//! Invariant: the first stage ends only when each partition and each group has what the source has, and the
//! source is quiet. Tested by `a_promotion_waits_for_the_source_and_a_group_goes_on_where_it_was`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::limits::{MIRROR_LOOKS_EVERY, MIRROR_RETRY_AFTER};
use ringlog_broker_base::metadata::topic::{Alteration, Topic};
use ringlog_broker_base::metadata::topic_config::{MIRROR_NAME, MIRROR_SOURCE};
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::MirrorStage;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::sleep;
use ringlog_replication::cluster::settings::mirror_key;

use super::beginnings::{self, Beginnings};
use super::definition::Mirror;
use super::registry::{Part, Run};
use super::reports::{GROUPS_ARE_COPIED, Reports};
use super::source::Source;
use super::topics::Plan;
use super::{acls, failback, history, tombstones};

/// Runs on shard 0 of each node, and works while that node is the controller.
pub async fn supervise(run: Rc<Run>) {
    let mut source = Source::new(&run.shard, &run.mirror);
    let mut rounds = None;
    while run.is_current() {
        let decider = run.shard.decider();
        let stage = run.mirror.stage;
        if decider.is_controller() {
            decider.catch_up().await;
        }
        let step = match stage {
            _ if !decider.is_controller() || !run.is_in_settings() => {
                [Part::Topics, Part::Settings, Part::Acls]
                    .into_iter()
                    .for_each(|part| run.note(part, Vec::new()));
                Err(String::new())
            }
            _ if let Some(plan) = &run.mirror.failback => failback::steps::next(&run, plan).await,
            MirrorStage::Ending => end(&run).await,
            MirrorStage::Promoting => promote(&run, &mut source, &mut rounds).await,
            MirrorStage::Running | MirrorStage::Paused => {
                follow(&run, &mut source).await.map_err(|_| String::new())
            }
        };
        run.waits_for.replace(step.err().unwrap_or_default());
        sleep(if stage == MirrorStage::Running && decider.is_controller() {
            MIRROR_LOOKS_EVERY
        } else {
            MIRROR_RETRY_AFTER / 2
        })
        .await;
    }
}

/// Stores the copies that have begun, more often than [`supervise`] asks the source.
pub async fn follow_beginnings(run: Rc<Run>) {
    while run.is_current() {
        if run.shard.decider().is_controller() {
            record_beginnings(&run.shard, &run.mirror).await;
        }
        sleep(MIRROR_RETRY_AFTER).await;
    }
}

/// Stores the copies that have begun. The nodes are asked only if some topic is not stored yet.
pub async fn record_beginnings(shard: &Shard, mirror: &Mirror) {
    let topics = mirror.topics(shard);
    let known = Beginnings::of(shard, &mirror.name);
    let Some(known) = known.filter(|known| !topics.iter().all(|topic| known.has(topic))) else { return };
    let reports = Reports::collect(shard).await;
    let reported = reports.partitions(mirror);
    let next = known
        .updated(&topics, &|topic, number| reported.get(&(topic, number)).is_some_and(|one| one.has_begun));
    if next != *known {
        let _next_round_tries_again = mirror.change(shard, vec![next.stored(&mirror.name)]).await;
    }
}

/// Updates topics and ACLs to match the source. The error explains how they differed before this call.
async fn follow(run: &Run, source: &mut Source) -> Result<(), String> {
    let plan = Plan::of(&run.shard, &run.mirror, source, None).await;
    let plan =
        plan.inspect_err(|why| run.note(Part::Topics, vec![format!("the source cannot be read: {why}")]))?;
    run.note(Part::Settings, plan.unfollowed.clone());
    let was_complete = plan.is_empty();
    let mut problems = if run.is_in_settings() { plan.carry_out(&run.shard).await } else { Vec::new() };
    run.note(Part::Topics, problems.clone());
    let of_acls = acls::follow(run, source).await.err().map(|why| format!("the ACLs are not copied: {why}"));
    run.note(Part::Acls, Vec::from_iter(of_acls.clone()));
    problems.extend(
        of_acls
            .into_iter()
            .chain((!was_complete).then(|| "the topics are changing at the source".to_owned())),
    );
    problems.into_iter().next().map_or(Ok(()), Err)
}

/// The first stage of a promotion. `rounds` has the round of each node's groups when all partitions were
/// first complete.
async fn promote(
    run: &Run,
    source: &mut Source,
    rounds: &mut Option<BTreeMap<u32, u64>>,
) -> Result<(), String> {
    let earlier = rounds.take();
    follow(run, source).await?;
    let reports = Reports::collect(&run.shard).await;
    reports.check_partitions(&run.mirror, &run.topics(), |one| match one.source_end {
        _ if !one.error.is_empty() => Some(one.error.clone()),
        Some(end) if end > one.end => Some(format!("the copy has a lag of {}", end - one.end)),
        _ if !one.is_quiet && !mutant("promote-does-not-wait") => {
            Some("the source was written to a moment ago; stop its producers".to_owned())
        }
        _ if one.lacks_scheduled => {
            Some("its scheduled records are being copied; stop the producers that schedule them".to_owned())
        }
        _ if one.has_open_transaction => {
            Some("a transaction is open; the source ends it at its time-out".to_owned())
        }
        _ => None,
    })?;
    if !run.mirror.spec.groups.is_empty() {
        let nodes = Vec::from_iter(reports.of(&run.mirror).filter(|one| one.groups.round > 0));
        let first = rounds.insert(earlier.unwrap_or_default());
        // The round that ran when the partitions became complete may have capped offsets too low.
        let late = nodes
            .iter()
            .filter(|one| one.groups.round < *first.entry(one.node).or_insert(one.groups.round) + 2)
            .count();
        reports.check_groups(&run.shard, &run.mirror)?;
        if late > 0 {
            return Err(GROUPS_ARE_COPIED.to_owned());
        }
    }
    run.change(vec![Mirror { stage: MirrorStage::Ending, is_complete: true, ..run.mirror.clone() }.stored()])
        .await
}

/// The second stage of a promotion.
async fn end(run: &Run) -> Result<(), String> {
    let reports = Reports::collect(&run.shard).await;
    reports.check_partitions(&run.mirror, &run.topics(), |one| {
        one.has_open_transaction.then(|| format!("its open transactions are being aborted {}", one.error))
    })?;
    if !run.mirror.is_recorded {
        let reported = reports.partitions(&run.mirror);
        let offsets = |topic: &Arc<Topic>| {
            let all = (0..topic.partitions).filter_map(|number| reported.get(&(topic.id, number)));
            (
                (topic.name.clone(), all.map(|one| (one.copied_end.unwrap_or(one.end), 0)).collect()),
                Vec::new(),
            )
        };
        let mut changes =
            history::record(&run.shard, &run.mirror, run.topics().iter().map(offsets).collect());
        changes.push(Mirror { is_recorded: true, ..run.mirror.clone() }.stored());
        return run.change(changes).await;
    }
    let changes = [MIRROR_NAME, MIRROR_SOURCE].map(|key| (key.to_owned(), None)).to_vec();
    let released = Vec::from_iter(
        run.topics().iter().map(|topic| Alteration { name: topic.name.clone(), changes: changes.clone() }),
    );
    if !released.is_empty() && run.is_in_settings() {
        let results = run.shard.decider().alter_topics(&released).await;
        results.into_iter().collect::<Result<(), _>>().map_err(|error| error.to_string())?;
    }
    let name = &run.mirror.name;
    let mut keys = vec![beginnings::key(name), mirror_key(name)];
    for prefix in [acls::prefix(name), tombstones::prefix(name)] {
        run.shard.with_settings(ByBroker, |settings| {
            keys.extend(settings.under(&prefix).map(|(key, _)| format!("{prefix}{key}")));
        });
    }
    run.change(keys.into_iter().map(|key| (key, None)).collect()).await?;
    tracing::info!(mirror = run.mirror.name, "a mirror was promoted: its topics accept producers");
    // A restore of an earlier point would bring the mirror back.
    run.make_point().await;
    Ok(())
}
