//! DescribeHealth: what is wrong with which node. It runs on the controller's shard.

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeHealthReply, NodeSymptom};
use ringlog_replication::notice::{Severity, Symptom};
use ringlog_security::access::{Operation, Resource};

use crate::native::request::{Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with what this node knows. It hears the symptoms of the voters also without a quorum.
pub fn handle(request: Request<'_>) -> Outcome {
    request.require(Operation::Describe, Resource::CLUSTER)?;
    request.detach(async move |shard, session, number| {
        let survival = match shard.quorum() {
            None => Some((0, "this broker has no cluster".to_owned())),
            Some(quorum) if quorum.catch_up().await => Some(quorum.survival().await),
            Some(_) => None,
        };
        let mut symptoms = Vec::new();
        for (node, all) in shard.health().all() {
            let of_node = |Symptom { severity, cause, words }| NodeSymptom {
                node,
                is_fault: severity >= Severity::Fault,
                cause,
                words,
            };
            symptoms.extend(all.into_iter().map(of_node));
        }
        let (survives, limit) = survival.unzip();
        let reply = DescribeHealthReply { survives, limit: limit.unwrap_or_default(), symptoms };
        session.reply_long(Kind::DescribeHealthReply, number, &reply);
    })
}
