//! What the client knows of topics, and of the leaders of their partitions.
//!
//! Invariants:
//! - The leader of a partition is never replaced by an earlier one, which a node that was cut off from the
//!   cluster still names. That one lacks records, and would refuse later batches as if they had a gap before
//!   them (KIP-320).
//! - At most one look-up of an outdated topic runs. All callers wait for it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ringlog_protocol::Kind;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_protocol::messages::{
    MetadataReply, MetadataRequest, NodeMetadata, PartitionMetadata, TopicMetadata,
};

use super::backoff::Backoff;
use super::connection::{RequestError, unexpected_reply};
use super::known_topic::{KnownTopic, LookUp, keep_later_leaders, metadata_of};
use super::node_shard::NodeShard;
use super::pool::Pool;
use super::race::first_success;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::limits::{DISTRUSTED_FOR, NEXT_BROKER_AFTER, NODES_ASKED_EVERY, TOPIC_KNOWN_WITHIN};
use crate::platform::cold::ColdSort;
use crate::platform::now;
use crate::session::Reply;

impl Pool {
    /// A topic from the cache, or from a broker if it is not cached.
    pub async fn topic(self: &Arc<Self>, name: &Arc<str>) -> Result<Arc<TopicMetadata>, AdminError> {
        if let Some(known) = self.topics.lock().get(name).filter(|known| !known.is_outdated) {
            return Ok(Arc::clone(&known.metadata));
        }
        let running = {
            let mut look_ups = self.look_ups.lock();
            match look_ups.get(name) {
                Some(running) => Arc::clone(running),
                None => {
                    let look_up = Arc::new(LookUp::default());
                    look_ups.insert(Arc::clone(name), Arc::clone(&look_up));
                    let (pool, name, running) = (Arc::clone(self), Arc::clone(name), Arc::clone(&look_up));
                    self.runtime.spawn(async move {
                        let found = pool.fresh_topic(&name).await;
                        let ended = pool.look_ups.lock().remove(&name);
                        let is_own = ended.is_none_or(|ended| Arc::ptr_eq(&ended, &running));
                        assert!(is_own, "at most one look-up of a topic runs");
                        running.complete(found);
                    });
                    look_up
                }
            }
        };
        running.wait().await
    }

    /// A topic from the broker. If it is new, a node of a cluster may not know it yet.
    pub async fn fresh_topic(self: &Arc<Self>, name: &Arc<str>) -> Result<Arc<TopicMetadata>, AdminError> {
        let found = self.metadata(Some(vec![name.to_string()])).await?;
        match found.into_iter().find(|topic| *topic.name == **name) {
            Some(topic) => Ok(self.remember(topic)),
            None if self.is_cluster() => self.current_topic(name).await,
            None => Err(self.unknown(name)),
        }
    }

    /// A topic from a node with the newest state of the cluster.
    pub async fn current_topic(self: &Arc<Self>, name: &Arc<str>) -> Result<Arc<TopicMetadata>, AdminError> {
        let (until, mut backoff) = (now() + TOPIC_KNOWN_WITHIN, Backoff::default());
        loop {
            let found = self.current_metadata(Some(vec![name.to_string()])).await?;
            match found.into_iter().find(|topic| *topic.name == **name) {
                Some(topic) => return Ok(self.remember(topic)),
                // An internal topic is created when it is first needed.
                None if self.is_cluster() && !is_internal(name) && now() < until => {
                    self.runtime.sleep(backoff.next_pause()).await;
                }
                None => return Err(self.unknown(name)),
            }
        }
    }

    /// Topics from a node with the newest state of the cluster; those that do not exist are left out.
    pub async fn current_metadata(
        self: &Arc<Self>,
        topics: Option<Vec<String>>,
    ) -> Result<Vec<TopicMetadata>, AdminError> {
        if !self.is_cluster() {
            // The first reply shows whether there are other nodes.
            let found = self.metadata(topics.clone()).await?;
            if !self.is_cluster() {
                return Ok(found);
            }
        }
        let (node, request) = (self.current().await?.shard(), MetadataRequest { topics });
        let asked = [Some(node)].into_iter().chain(self.informants());
        self.first_metadata(asked, &request).await
    }

    /// The error for a topic that a broker does not know. A node with an old state may just not know the
    /// topic yet, so its answer does not end the producers and consumers of that topic.
    fn unknown(&self, name: &Arc<str>) -> AdminError {
        let is_certain = !self.is_cluster() || self.current.lock().is_some();
        let mut topics = self.topics.lock();
        if !is_certain && topics.contains_key(name) {
            let message =
                format!("it does not know topic `{name}`, and no broker can reach a majority").into();
            return Refusal { code: ErrorCode::NoQuorum, retryable: true, message }.into();
        }
        topics.remove(name);
        AdminError::UnknownTopic { topic: Arc::clone(name) }
    }

    fn remember(&self, mut topic: TopicMetadata) -> Arc<TopicMetadata> {
        let is_cluster = self.is_cluster();
        let mut topics = self.topics.lock();
        let known = topics.get(&*topic.name);
        if let Some(known) = known.filter(|known| is_cluster && known.metadata.id == topic.id) {
            keep_later_leaders(&mut topic, &known.metadata);
        }
        let metadata = Arc::new(topic);
        let known = KnownTopic { metadata: Arc::clone(&metadata), is_outdated: false };
        topics.insert(Arc::from(metadata.name.as_str()), known);
        metadata
    }

    /// Topics as a connected broker knows them. Does not update the cache.
    pub async fn look_at(self: &Arc<Self>, names: Vec<String>) -> Result<Vec<TopicMetadata>, AdminError> {
        Ok(self.ask_for_metadata(None, &MetadataRequest { topics: Some(names) }).await?.topics)
    }

    /// Asks for these topics again. Those that do not exist are left out.
    pub async fn refresh(
        self: &Arc<Self>,
        names: Vec<String>,
    ) -> Result<Vec<Arc<TopicMetadata>>, AdminError> {
        let found = self.metadata(Some(names)).await?;
        Ok(found.into_iter().map(|topic| self.remember(topic)).collect())
    }

    /// Asks from time to time where the nodes are. Otherwise, a client that uses few of them would not find
    /// the others any more after they have moved.
    pub fn refresh_nodes(self: &Arc<Self>) {
        let is_due = self.nodes_asked_at.lock().is_none_or(|at| now() - at >= NODES_ASKED_EVERY);
        if is_due {
            *self.nodes_asked_at.lock() = Some(now());
            let pool = Arc::clone(self);
            self.runtime.spawn(async move { drop(pool.refresh(Vec::new()).await) });
        }
    }

    /// The cached metadata of a partition.
    pub fn cached(&self, name: &str, partition: u32) -> Option<PartitionMetadata> {
        metadata_of(&self.topics.lock().get(name)?.metadata, partition).copied()
    }

    /// Marks the cached metadata of a topic as outdated, unless it was looked up again after `known`.
    pub fn forget(&self, known: &Arc<TopicMetadata>) {
        let mut topics = self.topics.lock();
        for topic in topics.values_mut().filter(|topic| Arc::ptr_eq(&topic.metadata, known)) {
            topic.is_outdated = true;
        }
    }

    /// The leader of a partition has refused, or does not answer. Asks for the topic again when it is next
    /// needed, and other nodes first.
    pub fn distrust(&self, known: &Arc<TopicMetadata>, partition: u32) {
        self.forget(known);
        if let Some(leader) = metadata_of(known, partition) {
            self.distrust_node(leader.leader);
        }
    }

    /// The cached leader of a partition has refused. The next look-up asks other nodes first.
    pub fn distrust_leader(&self, name: &str, partition: u32) {
        if let Some(known) = self.cached(name, partition) {
            self.distrust_node(known.leader);
        }
    }

    /// Asks other nodes for metadata for a while, if there are any.
    pub fn distrust_node(&self, node: u32) {
        if let Some(node) = self.nodes.lock().get_mut(&node) {
            node.distrusted_at = Some(now());
        }
    }

    /// Marks the cached metadata of a topic as outdated, so that its next use looks it up again.
    pub fn forget_name(&self, name: &str) {
        if let Some(known) = self.topics.lock().get_mut(name) {
            known.is_outdated = true;
        }
    }

    /// Topics from a broker; those that do not exist are left out.
    pub async fn metadata(
        self: &Arc<Self>,
        topics: Option<Vec<String>>,
    ) -> Result<Vec<TopicMetadata>, AdminError> {
        self.first_metadata(self.informants().into_iter(), &MetadataRequest { topics }).await
    }

    /// Topics from the first of these nodes that answers.
    async fn first_metadata(
        self: &Arc<Self>,
        informants: impl Iterator<Item = Option<NodeShard>>,
        request: &MetadataRequest,
    ) -> Result<Vec<TopicMetadata>, AdminError> {
        *self.nodes_asked_at.lock() = Some(now());
        let asked = informants.map(|informant| self.ask_for_metadata(informant, request));
        match first_success(&self.runtime, NEXT_BROKER_AFTER, asked).await {
            Ok(found) => {
                self.learn(&found.nodes);
                Ok(found.topics)
            }
            Err(mut errors) => Err(errors.swap_remove(0)),
        }
    }

    async fn ask_for_metadata(
        self: &Arc<Self>,
        informant: Option<NodeShard>,
        request: &MetadataRequest,
    ) -> Result<MetadataReply, AdminError> {
        let mut answer = self.connection(informant).await?.ask(Kind::Metadata, 0, request).await;
        if let Err(RequestError::Lost { .. }) = answer {
            // The connection may have been stale, and repeating this request is safe.
            answer = self.connection(informant).await?.ask(Kind::Metadata, 0, request).await;
        }
        match answer? {
            Reply::Metadata(found) => Ok(found),
            other => Err(unexpected_reply(&other).into()),
        }
    }

    /// Where to ask about topics, in this order. Every other time, it begins with the next node of the
    /// cluster, because a node that was cut off from the others names an old leader.
    pub(super) fn informants(&self) -> Vec<Option<NodeShard>> {
        let turn = self.asked.fetch_add(1, Ordering::Relaxed);
        let connected = self.connected_shards();
        let nodes = self.nodes.lock();
        let mut order: Vec<_> = nodes
            .iter()
            .map(|(node, known)| {
                let is_distrusted = known.distrusted_at.is_some_and(|at| now() - at < DISTRUSTED_FOR);
                let shard = connected.iter().find(|shard| shard.node == *node).copied();
                let needs_connection = turn.is_multiple_of(2) && shard.is_none();
                (is_distrusted, needs_connection, shard.unwrap_or(NodeShard { node: *node, shard: 0 }))
            })
            .collect();
        if order.len() < 2 {
            return vec![None];
        }
        let first = turn / 2 % order.len();
        order.rotate_left(first);
        order.sort_cold_by_key(|(is_distrusted, needs_connection, _)| (*is_distrusted, *needs_connection));
        order.into_iter().map(|(_, _, shard)| Some(shard)).chain([None]).collect()
    }

    /// Whether there are several nodes.
    pub fn is_cluster(&self) -> bool {
        self.nodes.lock().len() > 1
    }

    fn learn(&self, advertised: &[NodeMetadata]) {
        let mut nodes = self.nodes.lock();
        // A node that is missing in the metadata has left the cluster.
        nodes.retain(|number, _| advertised.is_empty() || advertised.iter().any(|node| node.node == *number));
        for node in advertised {
            // A node without an address may have one of those that the application gave.
            let known = nodes.entry(node.node).or_default();
            let address = self.config.address_of(node);
            if !address.is_empty() {
                known.advertised = Some(address);
            }
        }
    }
}
