//! Errors of changes of topics.

use ringlog_broker_base::cores::CoreError;
use ringlog_broker_base::limits::MAX_PARTITIONS;
use ringlog_protocol::limits::MAX_PARTITIONS_PER_TOPIC;

use crate::quorum_error::QuorumError;

/// Why a topic was not created, changed or deleted.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TopicError {
    /// The name is invalid.
    #[error("{0}")]
    Name(#[from] ringlog_protocol::NameError),
    /// The number of partitions is not allowed.
    #[error("a topic has 1 to {MAX_PARTITIONS_PER_TOPIC} partitions, not {0}")]
    PartitionCount(u32),
    /// The node would have too many partitions.
    #[error("a node can have {MAX_PARTITIONS} partitions; only {left} more are possible")]
    TooManyPartitions {
        /// How many more partitions are allowed.
        left: usize,
    },
    /// The topic has as many partitions as wanted, or more.
    #[error("topic `{topic}` has {present} partitions already; their number can only grow")]
    OnlyGrows {
        /// The topic.
        topic: String,
        /// How many partitions the topic has.
        present: u32,
    },
    /// A setting is unknown, or its value is invalid.
    #[error("{0}")]
    Config(String),
    /// A topic with this name exists.
    #[error("topic `{0}` exists already")]
    Exists(String),
    /// No topic has this name.
    #[error("there is no topic `{0}`")]
    Unknown(String),
    /// The disk is full. The request may succeed later.
    #[error("{0}")]
    DiskFull(String),
    /// The cluster has fewer nodes than the topic has replicas.
    #[error(
        "the topic needs {wanted} replicas on different nodes, and {known} nodes have joined the cluster; start more, or set `replication.factor`"
    )]
    TooFewNodes {
        /// The number of replicas.
        wanted: usize,
        /// The number of nodes.
        known: usize,
    },
    /// All nodes that run are drained.
    #[error(
        "all nodes that run are drained, so none may lead the new partitions; let one lead again with `ringlog cluster drain NODE --undo`"
    )]
    AllDrained,
    /// The cluster has not made the change.
    #[error(transparent)]
    Quorum(QuorumError),
    /// The cluster's feature level is below this one. The text names what needs it.
    #[error("{0} level {1} of the cluster; `ringlog cluster upgrade` shows what holds it back")]
    LevelTooLow(String, u8),
    /// The node is stopping.
    #[error("the broker is shutting down; try again later")]
    Stopping,
    /// The change could not be made durable.
    #[error("{0}")]
    Storage(String),
}

impl From<CoreError> for TopicError {
    fn from(error: CoreError) -> Self {
        match error {
            CoreError::DiskFull(why) => TopicError::DiskFull(why),
            CoreError::Ended(_) => TopicError::Stopping,
            CoreError::Failed(why) => TopicError::Storage(why),
        }
    }
}

/// A metadata file could not be written.
pub(crate) struct StoreFailure {
    pub why: CoreError,
    /// The new file may be on disk nevertheless.
    pub replaced: bool,
}

impl StoreFailure {
    /// The error for a topic that was to be created.
    pub fn about(&self, topic: &str) -> TopicError {
        let why = &self.why;
        if self.replaced {
            return TopicError::Storage(format!("topic `{topic}` may have been created or not: {why}"));
        }
        let words = format!("topic `{topic}` was not created: {why}");
        match why {
            CoreError::DiskFull(_) => TopicError::DiskFull(words),
            CoreError::Ended(_) => TopicError::Stopping,
            CoreError::Failed(_) => TopicError::Storage(words),
        }
    }
}

impl From<StoreFailure> for TopicError {
    fn from(error: StoreFailure) -> Self {
        error.why.into()
    }
}
