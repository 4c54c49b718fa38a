//! Reads what the cluster has now. That takes four requests, for any number of topics.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ringlog_broker_base::metadata::topic_config::{QUEUE_NAME, ReplicaSettings, is_set_by_broker};
use ringlog_broker_http::describe::has_code;
use ringlog_client::access::{Entity, Rate, Rule};
use ringlog_client::{Admin, AdminError, ErrorCode, block_on};
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_reactor::cold::ColdCollect;

use super::file::{Kind, Wanted, is_reserved};
use super::values::Settings;
use crate::failure::Failure;
use crate::misspelled;

/// This many requests are sent before their replies are awaited. A broker refuses more than 64 waiting
/// changes, and other clients need some of those.
pub const REQUESTS_TOGETHER: usize = 16;

/// What the user may see of a cluster.
#[derive(Default)]
pub struct Present {
    pub nodes: usize,
    /// The topics by name, without the reserved ones.
    pub topics: BTreeMap<String, PresentTopic>,
    pub acls: BTreeSet<Rule>,
    pub quotas: BTreeMap<(Entity, Rate), f64>,
    /// The kinds of which the user may not see all.
    pub hidden: Vec<Kind>,
}

impl Present {
    /// The topics that a file stands for.
    pub fn managed_topics(&self) -> impl Iterator<Item = (&String, &PresentTopic)> {
        self.topics.iter().filter(|(_, topic)| !topic.is_of_queue)
    }
}

pub struct PresentTopic {
    pub partitions: u32,
    /// The number of replicas of the topic's first partition.
    pub replicas: u32,
    pub settings: Settings,
    /// A client of a gateway has declared it as a queue. So it is not exported, and not deleted.
    pub is_of_queue: bool,
}

/// Reads the topics, the ACLs and the quotas.
pub fn read(admin: &Admin) -> Result<Present, Failure> {
    let (nodes, listed) = (block_on(admin.cluster(None))?.nodes, block_on(admin.topics())?);
    let mut present = Present { nodes: nodes.len(), ..Present::default() };
    // An ACL for all topics does not cover the audit topic, which has one partition.
    let unseen_audit = usize::from(listed.iter().all(|topic| topic.name != AUDIT_TOPIC));
    if misspelled::partitions_besides(&nodes, &listed) > unseen_audit {
        present.hidden.push(Kind::Topics);
    }
    for topic in listed.into_iter().filter(|topic| !is_reserved(&topic.name)) {
        let is_of_queue = topic.config.iter().any(|(key, _)| key == QUEUE_NAME);
        let settings = topic.config.into_iter().filter(|(key, _)| !is_set_by_broker(key)).collect_cold();
        let partitions = topic.partitions.len() as u32;
        let replicas = ReplicaSettings::of(&settings).replicas.unwrap_or(1);
        present.topics.insert(topic.name, PresentTopic { partitions, replicas, settings, is_of_queue });
    }
    present.acls =
        if_allowed(block_on(admin.rules()), Kind::Acls, &mut present.hidden)?.into_iter().collect_cold();
    let quotas = if_allowed(block_on(admin.quotas()), Kind::Quotas, &mut present.hidden)?;
    present.quotas = quotas.into_iter().map(|(entity, rate, limit)| ((entity, rate), limit)).collect_cold();
    Ok(present)
}

fn if_allowed<T>(
    listed: Result<Vec<T>, AdminError>,
    kind: Kind,
    hidden: &mut Vec<Kind>,
) -> Result<Vec<T>, AdminError> {
    match listed {
        Err(error) if has_code(&error, ErrorCode::NOT_AUTHORIZED) => {
            hidden.push(kind);
            Ok(Vec::new())
        }
        listed => listed,
    }
}

/// Refuses a file with a topic that the user may not describe. The diff would show that topic as new.
pub fn check_visible(admin: &Admin, wanted: &Wanted, present: &Present) -> Result<(), Failure> {
    let missing: Vec<_> = wanted.topics.keys().filter(|name| !present.topics.contains_key(*name)).collect();
    if !present.hidden.contains(&Kind::Topics) {
        return Ok(());
    }
    for some in missing.chunks(REQUESTS_TOGETHER) {
        let answers = block_on(join_all(some.iter().map(|name| admin.topic(name))));
        for (name, answer) in some.iter().zip(answers) {
            if answer.is_err_and(|error| has_code(&error, ErrorCode::NOT_AUTHORIZED)) {
                return Err(Failure::refused(format!(
                    "this user may not see the topic `{name}` of the file: that needs `describe` on it; \
                     nothing was changed"
                )));
            }
        }
    }
    Ok(())
}
