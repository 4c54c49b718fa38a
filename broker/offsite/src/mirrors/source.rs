//! The source of a mirror, as one task sees it: its brokers, and connections to them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use ringlog_broker_base::config::NodeAddress;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::{MetadataRequest, MetadataResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_reactor::cold::ColdCollect;

use super::definition::Mirror;
use super::link::Link;
use super::properties::Entry;

/// The timestamp that asks for the start of a log.
pub const EARLIEST: i64 = -2;
/// The versions of the requests for the start and the end of a log.
pub const RANGE_VERSIONS: RangeInclusive<i16> = 4..=7;

/// The source of a mirror, as one task sees it.
pub struct Source {
    directory: PathBuf,
    mirror: Mirror,
    /// The brokers by their ids, as the last metadata has named them.
    pub brokers: BTreeMap<i32, NodeAddress>,
    links: BTreeMap<NodeAddress, Link>,
    /// The broker that has last answered a request for any broker.
    any: Option<NodeAddress>,
}

impl Source {
    pub fn new(shard: &Shard, mirror: &Mirror) -> Source {
        let directory = shard.security().node().config.mirror_directory();
        Source {
            directory,
            mirror: mirror.clone(),
            brokers: BTreeMap::new(),
            links: BTreeMap::new(),
            any: None,
        }
    }

    /// Does some work on the connection to a broker. After an error, the next work gets a new connection.
    pub async fn at<T>(
        &mut self,
        address: &NodeAddress,
        work: impl AsyncFnOnce(&mut Link) -> Result<T, String>,
    ) -> Result<T, String> {
        let about = |why| format!("{address}: {why}");
        let mut link = match self.links.remove(address) {
            Some(link) => link,
            // The file is read each time, so a new password needs no restart.
            None => Link::open(address, &Entry::read(&self.directory, &self.mirror.spec.properties).await?)
                .await
                .map_err(about)?,
        };
        let done = work(&mut link).await.map_err(about)?;
        self.links.insert(address.clone(), link);
        Ok(done)
    }

    /// Does some work on the connection to the first broker that answers.
    pub async fn anywhere<T>(
        &mut self,
        work: impl AsyncFn(&mut Link) -> Result<T, String>,
    ) -> Result<T, String> {
        let named = self.mirror.spec.from.iter().filter_map(|address| address.parse().ok());
        let all =
            Vec::from_iter(self.any.take().into_iter().chain(named).chain(self.brokers.values().cloned()));
        let mut first_error = None;
        for (at, address) in all.iter().enumerate() {
            // Skip tried addresses, except the first: its connection may just have been idle too long.
            if all.get(1..at).is_some_and(|tried| tried.contains(address)) {
                continue;
            }
            match self.at(address, &work).await {
                Ok(done) => {
                    self.any = Some(address.clone());
                    return Ok(done);
                }
                Err(why) => first_error = first_error.or(Some(why)),
            }
        }
        Err(first_error.unwrap_or_default())
    }

    /// The metadata of these topics, or of all.
    ///
    /// # Errors
    /// If no broker answers, or the answer comes from another cluster than the mirror's source.
    pub async fn metadata(&mut self, topics: Option<Vec<&str>>) -> Result<MetadataResponse, String> {
        let topic = |name| MetadataRequestTopic::default().with_name(Some(TopicName(text(name))));
        let topics = topics.map(|names| names.into_iter().map(topic).collect());
        let request = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
        let hint = if self.mirror.spec.properties.is_empty() && self.mirror.cluster.is_empty() {
            "; if it needs a login, name a file with --properties"
        } else {
            ""
        };
        let ask = async |link: &mut Link| {
            link.ask(7..=12, request.clone()).await.map_err(|why| format!("{why}{hint}"))
        };
        let found = self.anywhere(ask).await?;
        let expected = &self.mirror.cluster;
        let cluster = found.cluster_id.as_deref().unwrap_or_default();
        if !expected.is_empty() && expected != cluster {
            return Err(format!(
                "the source is the cluster `{cluster}` now, and not `{expected}` any more; nothing of it is copied"
            ));
        }
        let address = |one: &ringlog_kafka::messages::metadata_response::MetadataResponseBroker| {
            Some((
                one.node_id.0,
                NodeAddress::new(one.host.trim_matches(['[', ']']), one.port.try_into().ok()?),
            ))
        };
        self.brokers = found.brokers.iter().filter_map(address).collect_cold();
        Ok(found)
    }
}
