//! Describes the health of the nodes. This module runs on the controller's shard.

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::messages::{DescribeHealthReply, NodeSymptom};
use ringlog_reactor::boxed;
use ringlog_replication::notice::{Severity, Symptom};

use super::access::{Allowed, may};
use super::permissions::to;
use crate::shard::state::Shard;

/// The health of the nodes, as this node knows it. It gets the symptoms of the voters even without a quorum.
#[boxed]
pub async fn describe(
    shard: &Shard,
    caller: &Caller,
    _: Allowed<to::DescribeCluster>,
) -> DescribeHealthReply {
    let survival = match shard.quorum() {
        None => Some((0, "this broker has no cluster".to_owned())),
        Some(quorum) if quorum.catch_up().await => Some(quorum.survival().await),
        Some(_) => None,
    };
    let may_see = |name: &str| may::<to::DescribeTopic>(shard, caller, name);
    let mut symptoms = Vec::new();
    let mut heard = shard.health().all();
    if let Some(cluster) = shard.quorum().filter(|_| survival.is_some()).map(|quorum| quorum.cluster()) {
        let words = "its health is unknown: it reports nothing, as a release without symptoms";
        for node in cluster.nodes.keys().filter(|node| cluster.is_active(**node)) {
            heard.entry(*node).or_insert_with(|| vec![Cause::Unknown.symptom(words.to_owned())]);
        }
    }
    for (node, all) in heard {
        let of_node = |Symptom { severity, cause, words }| NodeSymptom {
            node,
            is_fault: severity >= Severity::Fault,
            cause,
            words: without_hidden_topics(&words, may_see),
        };
        symptoms.extend(all.into_iter().map(of_node));
    }
    let (survives, limit) = survival.unzip();
    DescribeHealthReply {
        survives,
        limit: without_hidden_topics(&limit.unwrap_or_default(), may_see),
        symptoms,
    }
}

/// Leaves out the names of topics that a client may not describe. It searches the text, because other nodes
/// report their symptoms only as text.
pub fn without_hidden_topics(text: &str, may_see: impl Fn(&str) -> bool) -> String {
    let names = text.split("topic `").skip(1).filter_map(|rest| Some(rest.split_once('`')?.0));
    let hide = |shown: String, name| shown.replace(&format!("`{name}`"), "(hidden)");
    names.filter(|name| !may_see(name)).fold(text.to_owned(), hide)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_hidden_topics_are_left_out() {
        let text = "topic `a` and topic `ab`: topic `a` was not created; see `ringlog`";
        let shown = "topic (hidden) and topic `ab`: topic (hidden) was not created; see `ringlog`";
        assert_eq!(without_hidden_topics(text, |name| name == "ab"), shown);
    }
}
