//! A topic, as the client knows it.

use std::sync::Arc;

use ringlog_protocol::messages::{PartitionMetadata, TopicMetadata};

use super::shared::Shared;
use crate::error::AdminError;

/// The cached metadata of a topic.
pub(crate) struct KnownTopic {
    pub metadata: Arc<TopicMetadata>,
    /// An error has shown that a leader may have changed.
    pub is_outdated: bool,
}

/// The result of a look-up.
pub(crate) type LookUp = Shared<Result<Arc<TopicMetadata>, AdminError>>;

/// The metadata of a partition. Brokers list partitions by number, so the first look-up normally finds it.
pub(crate) fn metadata_of(topic: &TopicMetadata, partition: u32) -> Option<&PartitionMetadata> {
    let is_it = |known: &&PartitionMetadata| known.partition == partition;
    let by_number = topic.partitions.get(partition as usize).filter(is_it);
    by_number.or_else(|| topic.partitions.iter().find(is_it))
}

/// Takes over those leaders from `known` that are later than the ones in `topic`, and the partitions that
/// were added later.
pub(crate) fn keep_later_leaders(topic: &mut TopicMetadata, known: &TopicMetadata) {
    for partition in &mut topic.partitions {
        let later = metadata_of(known, partition.partition)
            .filter(|known| known.leader_epoch > partition.leader_epoch);
        *partition = later.copied().unwrap_or(*partition);
    }
    let count = topic.partitions.len();
    topic.partitions.extend(known.partitions.iter().filter(|known| known.partition as usize >= count));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_was_cut_off_does_not_bring_an_earlier_leader_back() {
        let topic = |leaders: [(u32, i32); 3]| {
            let partition = |(partition, (leader, leader_epoch))| PartitionMetadata {
                partition,
                shard: leader,
                leader,
                leader_epoch,
            };
            let partitions = (0..).zip(leaders).map(partition).collect();
            TopicMetadata { name: "orders".to_owned(), id: 1, partitions, config: Vec::new() }
        };
        let mut found = topic([(1, 4), (2, 7), (3, 5)]);
        keep_later_leaders(&mut found, &topic([(2, 5), (2, 7), (1, 4)]));
        assert_eq!(found, topic([(2, 5), (2, 7), (3, 5)]));
        let mut earlier = found.clone();
        earlier.partitions.pop();
        keep_later_leaders(&mut earlier, &found);
        assert_eq!(earlier, found, "a topic never loses partitions");
    }
}
