//! DescribeReplicas: the replicas of a topic on this node.

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeReplicas, DescribeReplicasReply};
use ringlog_security::access::{Operation, Resource};

use crate::native::request::{Handled, Request};
use crate::ops::access::check;
use crate::ops::error::ErrorKind;
use crate::ops::replicas::on_node;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the replicas of all shards.
pub fn handle(request: Request<'_>) -> Handled {
    let Some(DescribeReplicas { topic_id }) = request.message::<DescribeReplicas>() else {
        return Handled::Done;
    };
    let topic = request.shard.topics().borrow().find(topic_id).cloned();
    let resource = topic.as_ref().map_or(Resource::CLUSTER, |topic| Resource::topic(&topic.name));
    if check(request.shard, request.session.caller(), Operation::Describe, resource).is_err() {
        // Without the name, which the client does not know.
        request.session.refuse(request.number(), &ErrorKind::TopicDenied);
        return Handled::Done;
    }
    let (shard, session, number) = (request.shard.clone(), request.session.clone(), request.number());
    request.session.park(async move {
        match on_node(&shard, topic_id).await {
            Ok(replicas) => {
                session.reply_long(Kind::DescribeReplicasReply, number, &DescribeReplicasReply { replicas });
            }
            Err(error) => session.refuse(number, &error),
        }
    });
    Handled::Done
}
