//! DescribeReplicas: the replicas of a topic on this node.

use ringlog_broker_engine::ops::access::check;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::replicas::on_node;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeReplicas, DescribeReplicasReply};
use ringlog_security::access::{Operation, Resource};

use crate::request::{Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the replicas of all shards.
pub fn handle(request: Request<'_>) -> Outcome {
    let DescribeReplicas { topic_id } = request.message()?;
    let topic = request.shard.topics().borrow().find(topic_id).cloned();
    let resource = topic.as_ref().map_or(Resource::CLUSTER, |topic| Resource::topic(&topic.name));
    if check(request.shard, request.session.caller(), Operation::Describe, resource).is_err() {
        // Without the name, which the client does not know.
        return Err(request.refuse(ErrorKind::TopicDenied));
    }
    request.park(async move |shard, session, number| {
        let reply = on_node(&shard, topic_id).await.map(|replicas| DescribeReplicasReply { replicas });
        session.answer_long(Kind::DescribeReplicasReply, number, reply);
    })
}
