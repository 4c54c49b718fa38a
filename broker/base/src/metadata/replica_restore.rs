//! The request that compares a replica with the object store before an unclean election, or fills it from
//! there.
//!
//! The request travels as the drill of a single topic, which a broker of an earlier release refuses.

use ringlog_protocol::messages::{RemoteRequest, RestoreSpec};

const PARTITION: &str = "replica.partition";
const NODE: &str = "replica.node";
const COPIES: &str = "replica.copies";

/// A replica of a partition that has no leader. The reply has `waits` until the work has ended, and then
/// `notes`. It has the restore point in `points` if the replica lacked records of the store.
#[derive(Clone, Debug)]
pub struct ReplicaRestore {
    pub topic: String,
    pub partition: u32,
    pub node: u32,
    /// The replica gets the records that it lacks. Otherwise nothing changes.
    pub copies: bool,
}

impl ReplicaRestore {
    pub fn to_request(&self) -> RemoteRequest {
        let settings = vec![
            (PARTITION.to_owned(), self.partition.to_string()),
            (NODE.to_owned(), self.node.to_string()),
            (COPIES.to_owned(), self.copies.to_string()),
        ];
        let topic = Some(self.topic.clone());
        RemoteRequest::Restore(RestoreSpec { topic, is_drill: true, settings, ..RestoreSpec::default() })
    }

    /// `None` for any other request.
    pub fn of(request: &RemoteRequest) -> Option<ReplicaRestore> {
        let RemoteRequest::Restore(spec @ RestoreSpec { is_drill: true, .. }) = request else { return None };
        let value = |key: &str| spec.settings.iter().find(|(known, _)| known == key).map(|(_, value)| value);
        Some(ReplicaRestore {
            topic: spec.topic.clone()?,
            partition: value(PARTITION)?.parse().ok()?,
            node: value(NODE)?.parse().ok()?,
            copies: value(COPIES)?.parse().ok()?,
        })
    }
}
