//! Checks that the records of a batch can be read. Only such batches are acknowledged.
//!
//! A batch is checked on the shard's thread if that takes at most [`MAX_CHECK_STEPS`] steps, or if it is
//! within [`SHARD_CHECK_BYTES`] and has a fast codec. All other batches are checked by worker threads, so
//! that other connections of the shard do not wait for them. Later requests of the same connection do wait,
//! which keeps the order of a producer's batches.
//!
//! Invariants:
//! - A check needs only as much memory as the codec itself, and stops at the topic's size limit. Only the
//!   search for [schema ids](super::schema_ids) decompresses a whole batch.
//! - Batches over [`QUICK_BATCH_BYTES`], or over [`QUICK_CHECK_BYTES`] after decompression, have a queue of
//!   their own. So short checks wait only for short ones.

use bytes::Bytes;
use ringlog_broker_base::limits::{
    LONG_CHECKERS, MAX_CHECK_STEPS, QUICK_BATCH_BYTES, QUICK_CHECK_BYTES, QUICK_CHECKERS, SHARD_CHECK_BYTES,
};
use ringlog_broker_base::net::lent::Lent;
use ringlog_protocol::batch::{
    BatchError, BatchHeader, Compression, RecordsError, Walked, check_records, records_section, verify_crc,
};
use ringlog_protocol::codec::{check_compressed, check_quickly};

use ringlog_reactor::Workers;
use ringlog_reactor::marks::reached;
use ringlog_storage::SchemaDemand;

use super::error::{ErrorKind, HasKind};
use super::schema_ids::{self, SchemaError};
use crate::shard::decompressed::Decompressed;
use crate::shard::state::Shard;

static QUICK: Workers = Workers::new("check", QUICK_CHECKERS);
static LONG: Workers = Workers::new("check-long", LONG_CHECKERS);

/// The requirements of a topic for the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Check {
    pub(super) topic: u64,
    /// The most bytes that a compressed batch may have after decompression.
    pub(super) limit: u32,
    pub(super) schema_demand: SchemaDemand,
}

/// The result of a check.
pub type Verdict = Result<Walked, Unreadable>;

/// Why a batch is refused.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The checksum is wrong, so the bytes were changed on the way.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The records cannot be read.
    #[error("{0}; nothing of the batch was appended")]
    Records(#[from] RecordsError),
    /// The topic demands schema ids.
    #[error(transparent)]
    Schema(Box<SchemaError>),
    /// The check did not finish.
    #[error("the batch could not be checked ({0}); try again")]
    Unchecked(String),
}

impl HasKind for Unreadable {
    fn kind(&self) -> ErrorKind {
        match self {
            Unreadable::Batch(error) => error.kind(),
            Unreadable::Records(RecordsError::TooLarge(_)) => ErrorKind::BatchTooLarge,
            Unreadable::Records(_) => ErrorKind::InvalidBatch,
            Unreadable::Schema(error) => error.kind(),
            Unreadable::Unchecked(_) => ErrorKind::Overloaded,
        }
    }
}

/// Checks a batch on this thread if that is fast. `None`: use [`check_on_worker`].
#[inline]
pub(super) fn check_here(shard: &Shard, header: &BatchHeader, batch: &[u8], check: Check) -> Option<Verdict> {
    let Check { topic, limit, schema_demand } = check;
    let verdict = read_here(shard.decompressed(), header, batch, limit as usize)?;
    let needs_ids = schema_demand.is_on() && verdict.is_ok();
    (!needs_ids || schema_ids::are_known(shard, topic, schema_demand, batch)).then_some(verdict)
}

#[inline]
fn read_here(done: &Decompressed, header: &BatchHeader, batch: &[u8], limit: usize) -> Option<Verdict> {
    if header.record_count as usize > MAX_CHECK_STEPS {
        return None;
    }
    if header.compression() != Some(Compression::None) {
        return read_compressed_here(done, header, batch, limit);
    }
    match check_records(header, records_section(batch), MAX_CHECK_STEPS) {
        Ok(walked) => walked.map(Ok),
        // A wrong checksum means corruption in transit. Otherwise the producer made an invalid batch.
        Err(error) => Some(Err(verify_crc(header, batch).map_or_else(Unreadable::from, |()| error.into()))),
    }
}

fn read_compressed_here(
    done: &Decompressed,
    header: &BatchHeader,
    batch: &[u8],
    limit: usize,
) -> Option<Verdict> {
    let (most_packed, most_unpacked) = SHARD_CHECK_BYTES;
    let codec = header.compression().filter(|_| batch.len() <= most_packed && done.has_room())?;
    let (walked, bytes) = check_quickly(header, codec, records_section(batch), limit.min(most_unpacked));
    done.add(bytes);
    // A batch that fails here goes to a worker, which finds the reason.
    walked.map(Ok)
}

/// Checks a batch on a worker thread, and returns its memory.
pub async fn check_on_worker<M: Lent>(shard: &Shard, memory: M, check: Check) -> (Option<M>, Verdict) {
    reached("batch checked beside the core");
    let (memory, read) = read_on_worker(memory, check).await;
    let verdict = match read {
        Ok((walked, ids)) if check.schema_demand.is_on() => {
            let confirmed = schema_ids::confirm(shard, check.topic, &ids).await;
            confirmed.map(|()| walked).map_err(|error| Unreadable::Schema(error.into()))
        }
        read => read.map(|(walked, _)| walked),
    };
    if let Err(Unreadable::Schema(error)) = &verdict {
        schema_ids::log_refusal(shard, check.topic, error);
    }
    (memory, verdict)
}

/// The result of a check, and the schema ids that the registry must confirm.
type Read = Result<(Walked, schema_ids::Listed), Unreadable>;

async fn read_on_worker<M: Lent>(memory: M, check: Check) -> (Option<M>, Read) {
    let (limit, demand) = (check.limit as usize, check.schema_demand);
    let quick = memory.batch().len() <= QUICK_BATCH_BYTES;
    let first = if quick { limit.min(QUICK_CHECK_BYTES) } else { limit };
    match run(if quick { &QUICK } else { &LONG }, memory, first, demand).await {
        (Some(memory), Err(Unreadable::Records(RecordsError::TooLarge(_)))) if first < limit => {
            reached("batch with a long check");
            run(&LONG, memory, limit, demand).await
        }
        checked => checked,
    }
}

/// Runs other work on a stored or refused batch, which may decompress it, on a worker thread.
///
/// # Errors
/// The error of the work, or why the work did not finish.
pub async fn on_worker<T: Send + 'static>(
    batch: Bytes,
    work: impl FnOnce(&[u8]) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let is_plain = BatchHeader::parse(&batch).is_ok_and(|one| one.compression() == Some(Compression::None));
    let workers = if is_plain && batch.len() <= QUICK_BATCH_BYTES { &QUICK } else { &LONG };
    workers.run(move || work(&batch)).await.unwrap_or_else(|error| Err(error.to_string()))
}

async fn run<M: Lent>(workers: &Workers, memory: M, limit: usize, demand: SchemaDemand) -> (Option<M>, Read) {
    let is_short = memory.batch().len() <= QUICK_BATCH_BYTES && limit <= QUICK_CHECK_BYTES;
    assert!(is_short || std::ptr::eq(workers, &LONG), "a long check does not hold up the short ones");
    let checked = workers.run(move || {
        let read = check_fully(memory.batch(), limit).and_then(|walked| {
            let ids = demand.is_on().then(|| schema_ids::list(memory.batch(), demand)).transpose();
            Ok((walked, ids.map_err(|error| Unreadable::Schema(error.into()))?.unwrap_or_default()))
        });
        (Some(memory), read)
    });
    checked.await.unwrap_or_else(|error| (None, Err(Unreadable::Unchecked(error.to_string()))))
}

fn check_fully(batch: &[u8], limit: usize) -> Verdict {
    let header = BatchHeader::parse(batch)?;
    verify_crc(&header, batch)?;
    let section = records_section(batch);
    match header.compression() {
        Some(Compression::None) => {
            let walked = check_records(&header, section, usize::MAX)?;
            Ok(walked.expect("a walk with any number of steps comes to its end"))
        }
        Some(codec) => Ok(check_compressed(&header, codec, section, limit)?),
        None => Err(BatchError::Attributes(header.attributes).into()),
    }
}
