//! Writes the audit records of a core into the first partition of the audit topic.

use std::rc::Rc;

use bytes::Bytes;
use jiff::Timestamp;
use ringlog_broker_base::limits::{DISK_RETRY_AFTER, PEER_RETRY_AFTER};
use ringlog_broker_base::metadata::topic::NewTopic;
use ringlog_broker_base::security::audit::Record;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_protocol::batch::BatchBuilder;
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_protocol::limits::DEFAULT_MAX_BATCH_BYTES;
use ringlog_reactor::{boxed, sleep};
use ringlog_replication::levels;
use ringlog_replication::packet::TransactionRequest;
use serde::Serialize;

use super::append::{acknowledged, append_own};
use super::error::{ErrorKind, HasKind};
use super::owners::{elsewhere, led, locate};
use super::topics::create_anywhere;
use crate::shard::state::Shard;

/// This many of the longest records fit into a packet between nodes.
const RECORDS_TOGETHER: usize = 64;

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    node: u32,
    #[serde(flatten)]
    record: &'a Record,
}

/// Writes audit records for as long as the core runs. A batch whose outcome is unknown is written again.
#[boxed]
pub async fn write(shard: Rc<Shard>) {
    loop {
        for records in shard.security().audit.take().await.chunks(RECORDS_TOGETHER) {
            let mut batch = BatchBuilder::new(DEFAULT_MAX_BATCH_BYTES);
            for record in records {
                let time = format!("{:.3}", Timestamp::from_millisecond(record.at_ms).unwrap_or_default());
                let line = serde_json::to_vec(&Line { time, node: shard.node().number, record })
                    .expect("it is plain data");
                batch.push(record.at_ms, None, Some(&line), []).expect("its texts are short");
            }
            let (batch, mut failures) = (batch.finish_plain(), 0_u64);
            while let Err(error) = store(&shard, batch.clone()).await {
                failures += 1;
                // Early failures get no warning: a new topic, or a failover, needs a moment.
                if failures == 20 {
                    tracing::warn!(%error, "audit records cannot be written; the broker tries again");
                }
                sleep(if failures < 10 { PEER_RETRY_AFTER } else { DISK_RETRY_AFTER }).await;
            }
        }
    }
}

async fn store(shard: &Shard, batch: Bytes) -> Result<(), ErrorKind> {
    // A new cluster gets the needed feature level in its first seconds, and an older one at the end of its
    // upgrade.
    while shard.replicas().is_some_and(|replicas| replicas.cluster().level < levels::SECTIONS) {
        sleep(PEER_RETRY_AFTER).await;
    }
    if locate(shard, AUDIT_TOPIC, 0).is_err() {
        create_anywhere(shard, NewTopic::internal(AUDIT_TOPIC)).await.map_err(|error| error.kind())?;
    }
    let (owner, partition) = locate(shard, AUDIT_TOPIC, 0)?;
    match elsewhere(shard, partition) {
        Some(replicas) => replicas
            .send_transaction_request(partition, TransactionRequest::Audit { batch: batch.into() })
            .await
            .map_err(|_| ErrorKind::NotLeader),
        None => shard
            .cores()
            .call(owner, |there| append_here(there, batch))
            .await
            .ok_or(ErrorKind::ShuttingDown)?,
    }
}

/// Appends on the core that leads the partition.
pub(crate) async fn append_here(shard: Rc<Shard>, batch: Bytes) -> Result<(), ErrorKind> {
    let partition = led(ByBroker, &shard, locate(&shard, AUDIT_TOPIC, 0)?.1)?;
    let stored = async { acknowledged(append_own(&shard, &partition, &batch).await?).await };
    stored.await.map(drop).map_err(|error| error.kind())
}
