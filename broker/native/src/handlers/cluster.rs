//! DescribeCluster and ChangeCluster. These handlers run on the controller's shard.

use ringlog_broker_engine::ops::cluster;
use ringlog_broker_engine::ops::status::status;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_broker_offsite::remote::elections::log_loss;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{ChangeCluster, ChangeClusterReply, DescribeCluster};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Changes the cluster. The reply is sent when the change is applied on this node.
pub fn handle_change(request: Request<'_>) -> Outcome {
    let change: ChangeCluster = request.message()?;
    let allowed = request.require(())?;
    request.detach(async move |shard, session, number| {
        let moving = cluster::change(&shard, session.caller(), allowed, change.clone()).await;
        if moving.is_ok() {
            log_loss(&shard, &change).await;
        }
        session.answer(Kind::ChangeClusterReply, number, moving.map(|moving| ChangeClusterReply { moving }));
    })
}

/// Replies with the nodes, and the replicas of one topic.
pub fn handle_describe(request: Request<'_>) -> Outcome {
    let DescribeCluster { topic } = request.message()?;
    let topic = topic.map(|name| request.require(name)).transpose()?;
    request.detach(async move |shard, session, number| {
        session.answer_long(
            Kind::DescribeClusterReply,
            number,
            status(&shard, &session.caller().listener, topic).await,
        );
    })
}
