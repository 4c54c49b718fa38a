//! The requests of operators for the object store. They run on the controller's shard.

use ringlog_broker_base::limits::OTHER_POINT_AWAITED;
use ringlog_broker_base::metadata::replica_restore::ReplicaRestore;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{RemoteReply, RemoteRequest, RestorePoint};
use ringlog_reactor::boxed;
use ringlog_replication::levels;

use super::entries::{Definition, Entry};
use super::messages::refused;
use super::registry::{Remote, Work};
use super::source::{Source, listed};
use super::{checking, elections, points, restores, stores};

/// Executes a request. The store has all records and the keys of all users, so even a listing needs the
/// permission to change the cluster.
///
/// # Errors
/// If the request is wrong, the store fails, or the change cannot be stored.
#[boxed]
pub async fn change(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::ChangeCluster>,
    request: RemoteRequest,
) -> Result<RemoteReply, TopicError> {
    let remote = shard.service::<Remote>().ok_or(TopicError::Stopping)?;
    shard.decider().catch_up().await;
    if matches!(request, RemoteRequest::Set(_) | RemoteRequest::Restore(_))
        && !shard.decider().reaches_level(levels::REMOTE).await
    {
        return Err(TopicError::LevelTooLow("an object store needs".to_owned(), levels::REMOTE));
    }
    if let Some(asked) = ReplicaRestore::of(&request) {
        return Box::pin(elections::answer(shard, asked)).await;
    }
    let audit = &shard.security().audit;
    let mut reply = RemoteReply::default();
    match request {
        RemoteRequest::Describe => {}
        RemoteRequest::Set(spec) => {
            reply = Box::pin(stores::set(&remote, spec)).await?;
            if let Some(definition) = Definition::of(shard)?.filter(|_| reply.waits.is_none()) {
                audit.changed(caller, "set", format_args!("the object store {}", definition.address));
            }
        }
        RemoteRequest::Unset => {
            stores::unset(shard).await?;
            audit.changed(caller, "unset", "the object store");
        }
        RemoteRequest::ListPoints(from) => {
            let source = Source::open(&remote, from.as_ref()).await?;
            reply.points.extend(source.lineage.points().map(listed));
            reply.notes.extend(source.lineage.points().map(|point| source.cluster_of(point.name.home)));
        }
        RemoteRequest::MakePoint => {
            let link = remote.active().ok_or_else(|| {
                refused("this cluster writes to no object store; see `ringlog remote set --help`")
            })?;
            let outcome = Box::pin(points::make_next(&link, OTHER_POINT_AWAITED)).await;
            if shard.decider().is_controller() {
                remote.note(Work::Point, &outcome);
            }
            let (name, flaw) = outcome.map_err(refused)?;
            reply.points.push(RestorePoint { time_ms: name.time_ms, is_exact: name.is_exact });
            reply.notes.extend((!name.is_exact).then_some(flaw));
        }
        RemoteRequest::Restore(spec) => {
            let what = spec.topic.as_ref().map_or("the cluster".to_owned(), |name| format!("topic {name}"));
            reply = Box::pin(restores::begin(&remote, spec)).await?;
            if reply.waits.is_none() {
                audit.changed(caller, "restore", what);
            }
        }
        RemoteRequest::CancelRestore if restores::cancel(shard).await? => {
            audit.changed(caller, "cancel", "the restore")
        }
        RemoteRequest::CancelRestore => return Err(refused("no restore goes on")),
        RemoteRequest::BeginCheck(reads) => {
            checking::begin(&remote, reads).await?;
            reply.check = remote.check.borrow().clone();
        }
        RemoteRequest::DescribeCheck => reply.check = remote.check.borrow().clone(),
    }
    Ok(reply)
}
