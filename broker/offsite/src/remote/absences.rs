//! Explains why a partition has no row in a point, or an incomplete one.
//!
//! Tested by `a_corrupt_batch_that_the_store_lacks_is_named_as_the_end_of_the_backup`.

use ringlog_broker_engine::shard::state::Shard;
use ringlog_storage::PartitionId;

use super::corruption::Quarantined;
use super::requests::{Reply, Request, ask, nodes};

/// The corrupt logs. The shards are asked once for a point, and only if a partition has a flaw.
#[derive(Default)]
pub struct Absences(Option<Vec<Quarantined>>);

impl Absences {
    /// The rest of a sentence that begins with the partition. It is `usual`, unless the log is corrupt.
    pub async fn cause(&mut self, shard: &Shard, id: PartitionId, topic: &str, usual: &str) -> String {
        if self.0.is_none() {
            let replies =
                ask(shard, &nodes(shard), Request::Quarantined).await.into_iter().flat_map(|(_, all)| all);
            let logs = |reply| if let Reply::Quarantined(logs) = reply { logs } else { Vec::new() };
            self.0 = Some(replies.flat_map(logs).collect());
        }
        match self.0.iter().flatten().find(|known| (known.0, known.1) == (id.topic, id.partition)) {
            None => usual.to_owned(),
            Some((.., cause)) => format!(
                "{cause}; `ringlog restore --topic {topic} --as {topic}-saved --partial` brings that back, and \"Corruption\" in docs/operating.md has the steps for the later records"
            ),
        }
    }
}
