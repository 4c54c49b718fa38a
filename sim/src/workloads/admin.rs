//! The administrator creates the topics. Sometimes it deletes a topic and creates the next one for the same
//! place in the plan.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Admin, AdminError, Client, ErrorCode, PartitionInfo, TopicInfo};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::{marks, sleep};

use super::compaction::SETTINGS;
use super::services::JOBS;
use super::{queues, transactions};
use crate::context::{Context, LiveTopic};
use crate::history::{Event, TopicMade};
use crate::plan::{Plan, TopicPlan};
use crate::random::Rng;

/// Creates the topics of the plan. If the plan says so, then replaces some of them in each life.
pub async fn run(context: Rc<Context>, plan: Rc<Plan>, mut rng: Rng, client: Client) {
    let _guard = context.begin_workload();
    let admin = client.admin();
    // An earlier administrator may have been killed during a deletion.
    for topic in context.leaving_topics() {
        context.give_up_name(topic.number);
        delete(&context, &admin, &topic).await;
    }
    for (number, topic) in plan.topics.iter().enumerate() {
        make(&context, &admin, number, topic).await;
    }
    let mut life = context.life();
    while plan.admin && context.next_life(life).await {
        life = context.life();
        for _ in 0..plan.topic_changes {
            replace_one(&context, &plan, &mut rng, &admin).await;
        }
    }
}

/// Deletes a topic and creates the next one.
async fn replace_one(context: &Context, plan: &Plan, rng: &mut Rng, admin: &Admin) {
    context.pause(Duration::from_micros(rng.any_magnitude(100..1_000_000))).await;
    let topics = context.topics();
    if topics.is_empty() {
        return;
    }
    let topic = rng.pick(&topics).clone();
    topic.leaving.set(true);
    // Some of its producers and consumers end before the deletion.
    context.pause(Duration::from_micros(rng.any_magnitude(1..20_000))).await;
    if delete(context, admin, &topic).await {
        make(context, admin, topic.number, &plan.topics[topic.number]).await;
    }
}

async fn make(context: &Context, admin: &Admin, number: usize, plan: &TopicPlan) {
    let name = context.topic_name(number);
    while !context.is_finishing() {
        let ack = if plan.volatile { "memory" } else { "disk" };
        let limit = |limit: Option<u64>| limit.map_or("-1".to_owned(), |limit| limit.to_string());
        // Some topics get their other partitions later.
        let first = if number.is_multiple_of(2) { plan.partitions } else { 1 };
        let made = admin
            .create_topic(&name)
            .partitions(first)
            .config("ack", ack)
            .config("segment.bytes", plan.segment_bytes.to_string())
            .config("message.timestamp.type", if plan.brokers_time { "LogAppendTime" } else { "CreateTime" })
            // Without this setting, the limit applies only to Kafka clients.
            .config("message.timestamp.after.max.ms", "3600000")
            .config("retention.bytes", limit(plan.retention_bytes))
            .config("retention.ms", limit(plan.retention_ms))
            .send();
        let Some(made) = context.in_time("creating a topic", made).await else { return };
        let found = match made {
            Ok(topic) => Some(topic),
            // The topic may exist, if the reply to an earlier request was lost.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::TopicExists => {
                let looked = context.in_time("looking up a topic", admin.topic(&name)).await;
                looked.and_then(Result::ok)
            }
            Err(_) => None,
        };
        if let Some(topic) = found {
            if !grow(context, admin, &name, plan.partitions).await {
                return;
            }
            let TopicPlan { volatile, brokers_time, retention_bytes, retention_ms, .. } = *plan;
            let (node, id) = (context.node(), context.place(topic.id, 0).topic);
            let made = TopicMade { node, id, name, volatile, brokers_time, retention_bytes, retention_ms };
            return context.add_topic(made, number, plan.partitions);
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Adds partitions to a topic if it has fewer. Returns false if that was not possible.
async fn grow(context: &Context, admin: &Admin, name: &str, partitions: u32) -> bool {
    while !context.is_finishing() {
        let grown = context.in_time("adding partitions", admin.add_partitions(name, partitions)).await;
        match grown {
            None => return false,
            Some(Ok(())) => {
                marks::reached("topic grown");
                return true;
            }
            Some(Err(AdminError::Refused(refusal))) if refusal.code == ErrorCode::InvalidPartitionCount => {
                return true;
            }
            Some(Err(_)) => sleep(Duration::from_millis(50)).await,
        }
    }
    false
}

/// Deletes the topic. Returns false if that was not possible.
async fn delete(context: &Context, admin: &Admin, topic: &LiveTopic) -> bool {
    let TopicMade { id, name, .. } = &topic.made;
    context.saw(Event::Deleting(*id));
    marks::note(&format!("deleting topic `{name}`, id {id}"));
    while !context.is_finishing() {
        let Some(deleted) = context.in_time("deleting a topic", admin.delete_topic(name)).await else {
            return false;
        };
        match deleted {
            Ok(()) | Err(AdminError::UnknownTopic { .. }) => {
                marks::reached("topic deleted");
                context.saw(Event::Deleted(*id));
                context.remove_topic(*id);
                return true;
            }
            // The request may arrive later, and would then delete the next topic with this name.
            Err(AdminError::OutcomeUnknown) => context.give_up_name(topic.number),
            Err(_) => {}
        }
        sleep(Duration::from_millis(50)).await;
    }
    false
}

/// Lists all topics, and records the list. `copy` is as in [`Census`](crate::history::Census).
pub async fn list(context: &Context, client: &Client, copy: u32) -> Option<Vec<TopicInfo>> {
    let begun = ringlog_reactor::now().as_nanos();
    let mut topics = context.in_time("listing the topics", client.admin().topics()).await?.ok()?;
    // The records of these topics have their own checkers.
    let has_own_checks = |name: &str| {
        [SETTINGS, JOBS].contains(&name)
            || transactions::TOPICS.contains(&name)
            || queues::TOPICS.contains(&name)
    };
    topics.retain(|topic| !is_internal(&topic.name) && !has_own_checks(&topic.name));
    let of_topic = |topic: &TopicInfo| {
        let epoch = |info: &PartitionInfo| (context.place(topic.id, info.partition), info.leader_epoch);
        topic.partitions.iter().map(epoch).collect::<Vec<_>>()
    };
    // In a cluster, the answer may come from a broker that does not know the newest leaders.
    let epochs = topics.iter().filter(|_| !context.is_cluster()).flat_map(of_topic).collect();
    let ids = topics.iter().map(|topic| context.place(topic.id, 0).topic).collect();
    context.saw(Event::Listed { node: context.node(), begun, copy, topics: ids, epochs });
    Some(topics)
}
