//! Produce: appends one record batch to a partition, and acknowledges it at the producer's ack level.
//!
//! Invariants:
//! - A batch is appended only after its header, its records and its timestamps are checked. The checks read
//!   the same bytes that are appended.
//! - Only coordinators write to their logs. A client's record there would be read as state at the next start.
//!
//! Tested by `a_batch_that_nobody_could_read_is_refused_and_the_connection_goes_on`,
//! `a_record_that_is_too_new_or_too_old_is_refused_and_nothing_is_appended` and
//! `clients_of_no_protocol_write_to_the_log_of_a_coordinator`.

use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use ringlog_broker_base::limits::MAX_SCHEDULED_RECORDS;
use ringlog_broker_cluster::replica::leading::NotAdmitted;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::{BatchHeader, Compression, Marker, Walked, verify_crc};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::wall_clock_ms;
use ringlog_storage::format::envelope::ENVELOPE_BYTES;
use ringlog_storage::{AppendError, Appended, Partition, SchemaDemand, SequenceError, TimestampType};

use super::error::{ErrorKind, HasKind};
use super::partitions::{AllowedPartition, LedPartition};
use super::permissions::to;
use super::record_checks::{Check, Unreadable, Verdict, check_here};
use super::timestamps::{self, InvalidTimestamp};
use crate::shard::acks::{AckError, AckSink};
use crate::shard::state::Shard;

/// A batch, by where its bytes are.
pub enum Batch<'a> {
    /// The batch is in a receive buffer. The log copies it.
    Received(&'a [u8]),
    /// The batch has its own memory, after room for the envelope. The log may keep this memory.
    Owned(&'a mut BytesMut),
}

/// The checks of a batch in which the protocols differ. By default, all are off.
#[derive(Clone, Copy, Debug, Default)]
pub struct Checks {
    /// The largest timestamp in the header must be that of a record.
    pub largest_timestamp: bool,
    /// Timestamps in the future have Kafka's default limit, if the topic sets none.
    pub future_timestamps: bool,
    /// A gap in the sequence numbers is a retriable error if this node has just refused batches.
    pub passing_gaps: bool,
    /// The records were accepted when they were scheduled, so the topic's limits do not apply again.
    pub was_scheduled: bool,
}

/// The arguments of a produce.
pub struct Produce<'a> {
    /// The ack level of the producer.
    pub ack: Ack,
    pub batch: Batch<'a>,
    /// The result of the record check, if there was one.
    pub verdict: Option<Verdict>,
    /// The producer's transaction has the partition, so this may be its first batch there.
    pub may_begin: bool,
    /// The batch is appended only if the log ends at its base offset.
    pub is_conditional: bool,
    pub checks: Checks,
}

/// The result of a produce.
pub enum Produced {
    /// The batch is in the log and is acknowledged now.
    Acked {
        base_offset: i64,
        /// The first offset that may be read.
        start_offset: i64,
    },
    /// The batch is in the log. The sink is notified when it is committed.
    WhenCommitted,
    /// The batch is in the log, and the producer wants no acknowledgement.
    Unasked,
    /// Nothing was done. Call again with this verdict when the store has room.
    NoRoom(Verdict),
    /// Nothing was done. Check the records, and call again with the verdict.
    Unchecked(Check),
}

/// Why a batch was not appended.
#[derive(Debug, thiserror::Error)]
pub enum ProduceError {
    /// The node is stopping.
    #[error("the broker is shutting down; send it again")]
    Stopping,
    /// The store refused the batch.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// Another node leads the partition, or too few replicas are in sync.
    #[error(transparent)]
    NotAdmitted(#[from] NotAdmitted),
    /// Earlier batches are missing here, but a replica may have them, or this node has just refused them.
    #[error("this node has just begun to serve the partition, and may lack earlier batches; send it again")]
    NewLeader,
    /// The batch is not the next one of its producer.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
    /// The batch's records cannot be read.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// The batch is the first of a transaction, and the transaction may not include this partition.
    #[error("the batch belongs to a transaction that does not have this partition; begin a new one")]
    NotInTransaction,
    /// The batch is not a part of the transaction that its producer has open.
    #[error("the producer has an open transaction, and the batch does not belong to it")]
    InTransaction,
    /// The topic keeps the newest record of each key, and a record has none.
    #[error("a record has no key, and the topic is compacted (`cleanup.policy`); nothing was appended")]
    NoKey,
    /// The topic stores the logs of coordinators.
    #[error("the topic belongs to the broker, which alone writes to it; `ringlog group` changes groups")]
    Internal,
    /// A mirror writes to the topic, with the offsets of another cluster.
    #[error("a mirror writes to this topic, so nothing was appended; `ringlog mirror promote` ends that")]
    Mirrored,
    /// The batch is conditional, and the log does not end at its base offset.
    #[error("the log ends at offset {end}, and not at {wanted}; nothing was appended")]
    OtherEnd {
        /// The offset that the producer wants.
        wanted: i64,
        /// The end of the log.
        end: i64,
    },
    /// The largest timestamp in the batch's header differs from that of its records.
    #[error("no record has the largest timestamp that the batch states; nothing was appended")]
    OtherLargest,
    /// The named producer has used up all its epochs in the partition.
    #[error("this name was used too often in the partition; choose another one")]
    UsedUp,
    /// The core has reached its limit of scheduled records.
    #[error(
        "at most {MAX_SCHEDULED_RECORDS} records can wait for their due time on one core; nothing was appended"
    )]
    ScheduleFull,
    /// A scheduled batch is compressed or transactional, so the broker could not move its records one by one.
    #[error("a scheduled record cannot be compressed, or be a part of a transaction")]
    NotPlain,
    /// The batch was appended, and then not acknowledged.
    #[error(transparent)]
    Unacked(#[from] AckError),
    /// The topic does not allow the timestamp of a record.
    #[error(transparent)]
    Timestamp(#[from] InvalidTimestamp),
}

impl ProduceError {
    /// Whether this node has lost the contact with the metadata quorum, so that another one may lead.
    pub fn is_without_contact(&self) -> bool {
        matches!(self, ProduceError::NotAdmitted(NotAdmitted::NoContact))
    }
}

impl HasKind for ProduceError {
    fn kind(&self) -> ErrorKind {
        match self {
            ProduceError::Stopping => ErrorKind::ShuttingDown,
            ProduceError::Append(error) => error.kind(),
            ProduceError::Sequence(error) => error.kind(),
            ProduceError::Unacked(error) => error.kind(),
            ProduceError::NotAdmitted(NotAdmitted::NotLeader | NotAdmitted::NoContact) => {
                ErrorKind::NotLeader
            }
            ProduceError::NotAdmitted(NotAdmitted::Replicas(_)) | ProduceError::NewLeader => {
                ErrorKind::NotEnoughReplicas
            }
            ProduceError::Unreadable(error) => error.kind(),
            ProduceError::NoKey | ProduceError::OtherLargest | ProduceError::NotPlain => {
                ErrorKind::InvalidBatch
            }
            ProduceError::ScheduleFull => ErrorKind::TooManyScheduled,
            ProduceError::UsedUp => ErrorKind::FencedProducer,
            ProduceError::Internal => ErrorKind::InvalidTopicName,
            ProduceError::Mirrored => ErrorKind::Mirrored,
            ProduceError::OtherEnd { .. } => ErrorKind::OtherLogEnd,
            ProduceError::Timestamp(_) => ErrorKind::InvalidTimestamp,
            ProduceError::NotInTransaction | ProduceError::InTransaction => ErrorKind::InvalidTransaction,
        }
    }
}

impl Batch<'_> {
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        match self {
            Batch::Received(bytes) => bytes,
            Batch::Owned(memory) => &memory[ENVELOPE_BYTES..],
        }
    }

    #[inline]
    fn append(
        self,
        shard: &Shard,
        partition: &Rc<Partition>,
        header: &BatchHeader,
    ) -> Result<Appended, AppendError> {
        match self {
            Batch::Received(bytes) => shard.store().append_checked(partition, bytes, header),
            Batch::Owned(memory) => shard.store().append_owned(partition, memory, header),
        }
    }
}

/// Refuses clients that write to the log of a coordinator, or of a mirror.
///
/// # Errors
/// [`ProduceError::Internal`] or [`ProduceError::Mirrored`].
#[inline]
pub fn check_topic(shard: &Shard, partition: &LedPartition) -> Result<(), ProduceError> {
    match shard.topics().borrow().is_internal(partition.id().topic) {
        true => Err(ProduceError::Internal),
        false if partition.config().is_imported => Err(refusal_of_imported(partition.log())),
        false => Ok(()),
    }
}

/// The error for a log that a mirror or a restore writes to. A producer may have opened the empty topic that
/// a restore has taken over, and must try again.
#[cold]
pub(super) fn refusal_of_imported(partition: &Partition) -> ProduceError {
    if partition.config().is_restoring { NotAdmitted::NotLeader.into() } else { ProduceError::Mirrored }
}

/// Refuses a log that cannot be a part of a transaction.
///
/// # Errors
/// As [`check_topic`], or [`ProduceError::NotPlain`].
pub fn check_for_transaction(shard: &Shard, partition: &LedPartition) -> Result<(), ProduceError> {
    if partition.id().is_records() { check_topic(shard, partition) } else { Err(ProduceError::NotPlain) }
}

/// Whether this node takes batches for the partition now.
#[inline]
pub(super) fn admit(shard: &Shard, partition: &Partition) -> Result<(), ProduceError> {
    match shard.replicas() {
        // Other nodes lead now. Clients must go there, and not wait for this node to restart.
        Some(_) if shard.is_stopping() => Err(NotAdmitted::NotLeader.into()),
        _ if shard.is_stopping() => Err(ProduceError::Stopping),
        Some(replicas) => {
            Ok(replicas.admit(partition).inspect_err(|_| replicas.note_refusal(partition.id()))?)
        }
        None => Ok(()),
    }
}

/// Appends the batch of a client. If it is acknowledged later, `sink` is notified with `ticket`.
pub fn produce(
    shard: &Shard,
    partition: &AllowedPartition<to::Produce>,
    args: Produce<'_>,
    sink: &Rc<impl AckSink + 'static>,
    ticket: u64,
) -> Result<Produced, ProduceError> {
    check_topic(shard, partition)?;
    produce_anywhere(shard, partition.log(), args, sink, ticket)
}

/// As [`produce`], and also to the topics that belong to the broker.
pub(super) fn produce_anywhere(
    shard: &Shard,
    partition: &Rc<Partition>,
    args: Produce<'_>,
    sink: &Rc<impl AckSink + 'static>,
    ticket: u64,
) -> Result<Produced, ProduceError> {
    let Produce { ack, batch, verdict, may_begin, is_conditional, checks } = args;
    admit(shard, partition)?;
    let limit =
        if checks.was_scheduled { MAX_BATCH_BYTES } else { partition.config().max_batch_bytes as usize };
    let mut header = shard.store().check_up_to(partition, batch.bytes(), limit)?;
    let found = shard.store().find_duplicate(partition, &header);
    if !matches!(found, Ok(None)) {
        // The producer relies on this reply, so a corrupt header must not cause it. An append checks the CRC.
        verify_crc(&header, batch.bytes()).map_err(Unreadable::from)?;
    }
    if found.as_ref().is_err_and(|error| may_pass(shard, partition, error, checks)) {
        return Err(ProduceError::NewLeader);
    }
    if let Some(appended) = found? {
        return Ok(acknowledge(shard, partition, appended, ack, sink, ticket));
    }
    if is_conditional {
        let wanted = BatchHeader::parse(batch.bytes()).map_or(-1, |sent| sent.base_offset);
        if wanted != header.base_offset {
            return Err(ProduceError::OtherEnd { wanted, end: header.base_offset });
        }
    }
    check_transaction(partition, &header, may_begin)?;
    let check = check_of(partition, checks);
    let walked = match verdict.or_else(|| check_here(shard, &header, batch.bytes(), check)) {
        Some(verdict) => verdict?,
        None => return Ok(Produced::Unchecked(check)),
    };
    if checks.largest_timestamp && !walked.has_largest {
        return Err(ProduceError::OtherLargest);
    }
    check_for_topic(partition, &mut header, walked, checks)?;
    let is_records = partition.id().is_records();
    if !is_records && !checks.was_scheduled && !partition.id().is_state_log() {
        check_for_schedule(shard, partition, &header, walked)?;
    }
    if shard.replicas().is_some_and(|replicas| replicas.holds_back(partition)) {
        return Ok(Produced::NoRoom(Ok(walked)));
    }
    let bytes = batch.bytes().len();
    let appended = match batch.append(shard, partition, &header) {
        Ok(appended) => appended,
        Err(AppendError::Full) => return Ok(Produced::NoRoom(Ok(walked))),
        Err(error) => return Err(error.into()),
    };
    if is_records {
        shard.meters().appended(partition.id().topic, header.record_count as u64, bytes);
    }
    replicate(shard, partition, &appended, ack);
    Ok(acknowledge(shard, partition, appended, ack, sink, ticket))
}

#[inline]
fn check_of(partition: &Partition, checks: Checks) -> Check {
    let config = partition.config();
    let schema_demand = if checks.was_scheduled { SchemaDemand::default() } else { config.schema_demand };
    Check { topic: partition.id().topic, limit: config.max_decompressed_bytes, schema_demand }
}

/// Checks a batch against the transaction of its producer. The batch must belong to the open transaction,
/// begin one that includes the partition, or be outside of any transaction.
#[inline]
fn check_transaction(
    partition: &Partition,
    header: &BatchHeader,
    may_begin: bool,
) -> Result<(), ProduceError> {
    let is_outside = header.is_transactional() && !may_begin && !mutant("transaction-unasked");
    match partition.transaction_of(header.producer_id) {
        None if is_outside => Err(ProduceError::NotInTransaction),
        Some(_) if !header.is_transactional() => Err(ProduceError::InTransaction),
        _ => Ok(()),
    }
}

/// Whether a batch with a wrong sequence number may be accepted later. If librdkafka learns of a gap, it
/// sends all its open batches again in a new epoch, and those that are in a log already are duplicated.
fn may_pass(shard: &Shard, partition: &Partition, error: &SequenceError, checks: Checks) -> bool {
    let Some(replicas) = shard.replicas() else { return false };
    let is_gap = matches!(error, SequenceError::OutOfOrder { .. } | SequenceError::Unknown(_));
    !replicas.has_compared_logs(partition)
        || checks.passing_gaps && is_gap && replicas.has_just_refused(partition)
}

/// Checks the records against the topic's settings. The header may get the broker's time.
#[inline]
fn check_for_topic(
    partition: &Partition,
    header: &mut BatchHeader,
    walked: Walked,
    checks: Checks,
) -> Result<(), ProduceError> {
    let config = partition.config();
    if checks.was_scheduled && config.timestamp_type == TimestampType::CreateTime {
        return Ok(());
    }
    if walked.lacks_key && config.compaction.is_some() && !checks.was_scheduled {
        return Err(ProduceError::NoKey);
    }
    let checked =
        timestamps::check_or_give(&config, header, walked, wall_clock_ms(), checks.future_timestamps);
    checked.map_err(|error| {
        reached("timestamp refused");
        error.into()
    })
}

/// Checks a batch for a schedule log.
#[cold]
fn check_for_schedule(
    shard: &Shard,
    log: &Partition,
    header: &BatchHeader,
    walked: Walked,
) -> Result<(), ProduceError> {
    let is_compacted = shard
        .store()
        .partition(log.id().records())
        .is_some_and(|records| records.config().compaction.is_some());
    match header.compression() {
        _ if walked.lacks_key && is_compacted => Err(ProduceError::NoKey),
        _ if shard.scheduled().get() + header.record_count as usize > MAX_SCHEDULED_RECORDS => {
            Err(ProduceError::ScheduleFull)
        }
        Some(Compression::None) if !header.is_transactional() => Ok(()),
        _ => Err(ProduceError::NotPlain),
    }
}

/// Appends the end of a transaction. `sink` is notified with `ticket` when it is on stable storage.
///
/// # Errors
/// If nothing was appended.
pub(crate) fn end_transaction(
    shard: &Shard,
    partition: &Rc<Partition>,
    marker: Marker,
    sink: &Rc<impl AckSink + 'static>,
    ticket: u64,
) -> Result<(), ProduceError> {
    admit(shard, partition)?;
    if partition.config().is_imported {
        // The transaction has no records here, and a marker would take an offset of the source.
        sink.acked(ticket, partition.log_end(), partition.start_offset());
        return Ok(());
    }
    let appended = shard.store().append_marker(partition, marker, wall_clock_ms())?;
    shard.joining().ended(partition.id(), marker.producer_id);
    replicate(shard, partition, &appended, Ack::Disk);
    shard.ack_on_disk(partition, appended, (sink.clone(), ticket));
    Ok(())
}

/// Sends a batch that was just appended to the followers, if there are any.
#[inline]
pub(super) fn replicate(shard: &Shard, partition: &Partition, appended: &Appended, ack: Ack) {
    if let Some(replicas) = shard.replicas() {
        // The followers get the batch, so a full disk must not remove it from the log again.
        partition.acked_early(appended);
        replicas.appended(partition, ack);
    }
}

/// Acknowledges a batch that is in the log, now or when it is on stable storage.
fn acknowledge(
    shard: &Shard,
    partition: &Rc<Partition>,
    appended: Appended,
    ack: Ack,
    sink: &Rc<impl AckSink + 'static>,
    ticket: u64,
) -> Produced {
    match ack {
        Ack::Disk if !mutant("ack-before-commit") => {
            shard.ack_on_disk(partition, appended, (sink.clone(), ticket));
            Produced::WhenCommitted
        }
        Ack::Memory if shard.replicas().is_some() => {
            shard.ack_in_memory(partition, appended, (sink.clone(), ticket));
            Produced::WhenCommitted
        }
        Ack::Disk | Ack::Memory => {
            shard.meters().acked(Ack::Memory, Duration::ZERO);
            partition.acked_early(&appended);
            let (base_offset, start_offset) = (appended.base_offset, partition.start_offset());
            Produced::Acked { base_offset, start_offset }
        }
        Ack::None => {
            partition.acked_early(&appended);
            Produced::Unasked
        }
    }
}
