//! Errors about topics and groups that do not exist. They name the one that is probably meant.

use std::fmt;

use ringlog_broker_http::describe::lacks_topic;
use ringlog_client::{Admin, AdminError, ClusterNode, ErrorCode, OpenError, TopicInfo, block_on};
use ringlog_protocol::TopicName;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::escape::one_line;

use crate::failure::Failure;

/// Names with a higher similarity can be a typing error. Clap uses the same value for its commands.
const SIMILAR: f64 = 0.7;

/// An error that may say that a topic does not exist.
pub trait MayLackTopic: fmt::Display {
    /// Whether the error says that the topic does not exist.
    fn lacks_topic(&self) -> bool;
}

impl MayLackTopic for AdminError {
    fn lacks_topic(&self) -> bool {
        lacks_topic(self)
    }
}

impl MayLackTopic for OpenError {
    fn lacks_topic(&self) -> bool {
        match self {
            OpenError::UnknownTopic { .. } => true,
            OpenError::Refused(refusal) => refusal.code == ErrorCode::UnknownTopic,
            _ => false,
        }
    }
}

/// The failure of a command that reads or changes a topic.
pub fn about(admin: &Admin, topic: &str, error: impl MayLackTopic) -> Failure {
    explain(admin, topic, &error, true)
}

/// The failure of a command that deletes a topic.
pub fn about_deletion(admin: &Admin, topic: &str, error: impl MayLackTopic) -> Failure {
    explain(admin, topic, &error, false)
}

fn explain(admin: &Admin, topic: &str, error: &dyn MayLackTopic, is_wanted: bool) -> Failure {
    if !error.lacks_topic() {
        return Failure::said(error);
    }
    let topics = block_on(admin.topics()).unwrap_or_default();
    let names: Vec<&str> =
        topics.iter().map(|known| &*known.name).filter(|name| !is_internal(name)).collect();
    let (meant, check, topic) = (meant(topic, &names), TopicName::check(topic), one_line(topic));
    Failure::said(match meant {
        Some(meant) => format!("there is no topic `{topic}`; did you mean `{meant}`?"),
        None if let Err(why) = check => format!("there is no topic `{topic}`: {why}"),
        None if !is_wanted => format!("there is no topic `{topic}`; `ringlog topic list` shows all"),
        // The list lacks the topics that the user may not describe.
        None if names.is_empty() && !has_others(admin, &topics) => {
            format!(
                "there is no topic `{topic}`, and no other one; create it with `ringlog topic create {topic}`"
            )
        }
        None => format!(
            "there is no topic `{topic}`; `ringlog topic list` shows all, and `ringlog topic create {topic}` creates it"
        ),
    })
}

/// Whether the cluster has more partitions than these topics.
fn has_others(admin: &Admin, topics: &[TopicInfo]) -> bool {
    block_on(admin.cluster(None)).is_ok_and(|cluster| partitions_besides(&cluster.nodes, topics) > 0)
}

/// How many more partitions the nodes lead than these topics have.
pub fn partitions_besides(nodes: &[ClusterNode], topics: &[TopicInfo]) -> usize {
    let seen: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    nodes.iter().map(|node| node.leads as usize).sum::<usize>().saturating_sub(seen)
}

/// A hint for the end of a message, if there is no group with this name but a similar one.
pub fn hint_for_group(admin: &Admin, group: &str) -> Option<String> {
    let groups = block_on(admin.groups()).ok()?;
    let queues = block_on(admin.queues()).unwrap_or_default();
    let names: Vec<&str> = groups.iter().map(|(name, _)| name).chain(&queues).map(String::as_str).collect();
    let meant = meant(group, &names).filter(|_| !names.contains(&group))?;
    Some(format!("; did you mean `{}`?", one_line(meant)))
}

/// The name that is most similar to `typed`, if there is one.
pub fn meant<'a>(typed: &str, names: &[&'a str]) -> Option<&'a str> {
    let typed = typed.trim().to_lowercase();
    let similar = names.iter().map(|name| (strsim::jaro(&typed, &name.to_lowercase()), *name));
    let best = similar
        .filter(|(similarity, _)| *similarity > SIMILAR)
        .max_by(|one, other| one.0.total_cmp(&other.0));
    best.map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_similar_name_is_meant() {
        let names = ["orders", "order-lines", "billing"];
        for (typed, name) in [
            ("order", Some("orders")),
            ("Orders", Some("orders")),
            ("oders", Some("orders")),
            ("order-line", Some("order-lines")),
            ("biling", Some("billing")),
            ("metrics", None),
        ] {
            assert_eq!(meant(typed, &names), name, "{typed}");
        }
    }
}
