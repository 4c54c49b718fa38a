//! DescribeReplicas: the replicas of a topic on this node.

use ringlog_broker_base::cores::CoreError;
use ringlog_broker_engine::ops::access::check;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::replicas::{of_any_topic, of_topic};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeReplicas, DescribeReplicasReply, ReplicaState};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the replicas of all shards.
pub fn handle(request: Request<'_>) -> Outcome {
    let DescribeReplicas { topic_id } = request.message()?;
    let (shard, caller) = (request.shard, request.session.caller());
    // The error leaves out the topic's name, which the client does not know.
    let refuse = |_| request.refuse(ErrorKind::TopicDenied);
    let topic = shard.topics().borrow().find(topic_id).cloned();
    match topic {
        Some(topic) => {
            let topic = check(shard, caller, topic).map_err(refuse)?;
            answer(&request, async move |shard| of_topic(shard, topic).await)
        }
        None => {
            let allowed = check(shard, caller, ()).map_err(refuse)?;
            answer(&request, async move |shard| of_any_topic(shard, allowed, topic_id).await)
        }
    }
}

fn answer(
    request: &Request<'_>,
    find: impl AsyncFnOnce(&Shard) -> Result<Vec<ReplicaState>, CoreError> + 'static,
) -> Outcome {
    request.park(async move |shard, session, number| {
        let reply = find(&shard).await.map(|replicas| DescribeReplicasReply { replicas });
        session.answer_long(Kind::DescribeReplicasReply, number, reply);
    })
}
