//! Metadata: the topics, and the shard of each partition.

use std::rc::Rc;

use ringlog_broker_base::limits::{MAX_WAITING_NAMES_BYTES, SHORT_REPLY_BYTES};
use ringlog_broker_base::metadata::topic::{Topic, owner};
use ringlog_broker_base::metadata::topic_config::REPLICAS;
use ringlog_broker_engine::ops::access::may;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::topics::{Listing, list};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Handled, Outcome, Request};
use ringlog_broker_native_connection::session::Session;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use ringlog_protocol::messages::{
    MetadataReply, MetadataRequest, NodeMetadata, PartitionMetadata, TopicMetadata,
};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_replication::cluster::state::PartitionId;

/// No node has this number: the partition has no leader now.
const NO_LEADER: u32 = 0;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies from this shard's copy of the topic table. A long reply may have to wait for memory from the
/// shard's budget.
pub fn handle(request: Request<'_>) -> Outcome {
    let MetadataRequest { topics: mut wanted } = request.message()?;
    if let Some(names) = &mut wanted {
        names.sort_unstable();
        names.dedup();
        // With these two topics, clients find the coordinators of their groups and transactions.
        let guarded =
            names.iter().filter(|name| ![GROUPS_TOPIC, TRANSACTIONS_TOPIC].contains(&name.as_str()));
        for name in guarded {
            request.require::<to::DescribeTopic, _>(name.as_str())?;
        }
    }
    answer(request.shard, request.session, request.number(), wanted);
    Ok(Handled::Done)
}

fn answer(shard: &Rc<Shard>, session: &Rc<Session>, number: u32, wanted: Option<Vec<String>>) {
    let addresses: usize = nodes(shard, session).iter().map(|node| 32 + node.address.len()).sum();
    let most = addresses + most_bytes(shard, wanted.as_deref());
    if most <= SHORT_REPLY_BYTES {
        return session.reply_long(Kind::MetadataReply, number, &reply(shard, session, wanted));
    }
    if let Some(permit) = shard.reply_budget().try_take(most, session.outbox()) {
        return session.reply_within(Kind::MetadataReply, number, &reply(shard, session, wanted), permit);
    }
    let names_bytes: usize = wanted.iter().flatten().map(String::len).sum();
    if names_bytes > MAX_WAITING_NAMES_BYTES {
        let message = "too many replies wait to be sent; try again later, or ask for fewer topics";
        return session.reply_error(number, ErrorCode::Overloaded, message);
    }
    let (shard, waiting) = (shard.clone(), session.clone());
    session.park(async move {
        let permit = shard.reply_budget().take(most, waiting.outbox()).await;
        waiting.reply_within(Kind::MetadataReply, number, &reply(&shard, &waiting, wanted), permit);
    });
}

fn reply(shard: &Shard, session: &Session, wanted: Option<Vec<String>>) -> MetadataReply {
    let (is_checked, Listing { mut topics, unknown }) = (wanted.is_some(), list(shard, wanted));
    topics.retain(|topic| is_checked || may::<to::DescribeTopic>(shard, session.caller(), &topic.name));
    let topics = topics.iter().map(|topic| topic_metadata(shard, topic)).collect();
    MetadataReply { nodes: nodes(shard, session), shards: shard.cores().count(), topics, unknown }
}

fn nodes(shard: &Shard, session: &Session) -> Vec<NodeMetadata> {
    let listener = &session.caller().listener.key();
    let Some(layout) = Layout::of(shard) else {
        let (node, address) = (shard.node().number, shard.node().addresses.of(listener).to_owned());
        return vec![NodeMetadata { node, shards: shard.cores().count(), address }];
    };
    let nodes = layout.nodes().iter().map(|(&node, known)| NodeMetadata {
        node,
        shards: known.info.shards,
        address: known.info.address(listener).to_owned(),
    });
    nodes.collect()
}

pub fn topic_metadata(shard: &Shard, topic: &Topic) -> TopicMetadata {
    let partitions = (0..topic.partitions).map(|partition| leader_of(shard, topic.id, partition)).collect();
    let mut config = topic.config.clone();
    if let Some(layout) = Layout::of(shard)
        && let Some(first) = layout.partition(PartitionId { topic: topic.id, index: 0 })
    {
        // The number of replicas may have changed since the topic was created.
        config.insert(REPLICAS.to_owned(), first.target().count().to_string());
    }
    TopicMetadata { name: topic.name.clone(), id: topic.id, partitions, config: config.into_iter().collect() }
}

/// The leader of a partition. A node without a cluster leads all partitions, in the same leader epoch.
fn leader_of(shard: &Shard, topic: u64, partition: u32) -> PartitionMetadata {
    let Some(layout) = Layout::of(shard) else {
        let at = owner(topic, partition, shard.cores().count());
        let (leader, leader_epoch) = (shard.node().number, shard.leader_epoch_alone());
        return PartitionMetadata { partition, shard: at, leader, leader_epoch };
    };
    let known = layout.partition(PartitionId { topic, index: partition });
    let leader = known.and_then(|known| known.leader).unwrap_or(NO_LEADER);
    let shards = layout.nodes().get(&leader).map_or(1, |node| node.info.shards);
    let leader_epoch = known.map_or(0, |known| known.leader_epoch);
    PartitionMetadata { partition, shard: owner(topic, partition, shards), leader, leader_epoch }
}

/// An upper limit for the size of the topics in the reply.
fn most_bytes(shard: &Shard, wanted: Option<&[String]>) -> usize {
    let of_topic = |topic: &Topic| {
        let settings: usize = topic.config.iter().map(|(key, value)| 32 + key.len() + value.len()).sum();
        64 + topic.name.len() + settings + 24 * topic.partitions as usize
    };
    let all = match wanted {
        None => list(shard, None).topics.iter().map(|topic| of_topic(topic)).sum::<usize>(),
        Some(names) => names
            .iter()
            .map(|name| named(shard, name).map_or(16 + name.len(), |topic| of_topic(&topic)))
            .sum(),
    };
    64 + all
}
