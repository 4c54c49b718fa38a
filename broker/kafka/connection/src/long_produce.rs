//! Produce requests that are larger than other requests may be. A client can put batches for many partitions
//! into one request, up to 100 MiB in all. They are appended as they arrive, so only one batch is in memory.

use bytes::{Buf, Bytes};
use ringlog_broker_base::limits::{MAX_PARTITIONS, REASSEMBLY_FREE_BYTES};
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{ApiKey, ProduceRequest, TopicName, TransactionalId};
use ringlog_kafka::request::RequestError;
use ringlog_kafka::{MAX_VARINT_BYTES, StrBytes, varint};
use ringlog_protocol::limits::MAX_FRAME_BYTES;

use super::client::Client;
use super::handlers::produce::append_all;
use super::produced::Begun;
use super::quota::hold_produce;
use super::receiver::{Ending, Received, Receiver};
use super::reply::Answer;

/// The first and the last version, and the first one in which lengths are compact.
const VERSIONS: std::ops::RangeInclusive<i16> = 3..=12;
const FLEXIBLE: i16 = 9;

/// Receives the rest of a request of `length` bytes, and appends its batches.
///
/// # Errors
/// If the client must be disconnected. Some batches may be in the log then.
pub async fn begin(client: &Client, receiver: &mut Receiver<'_>, length: usize) -> Result<Answer, Ending> {
    let mut from = Fields { receiver, left: length, elements: 0, is_flexible: false };
    let (key, version, correlation) = (from.number(2).await?, from.number(2).await?, from.number(4).await?);
    let version = version as i16;
    if key != i64::from(ApiKey::Produce as i16) || !VERSIONS.contains(&version) {
        return Err(Ending::Length(length as i32));
    }
    // The client's name. Its length is never compact.
    client.set_name(&from.text().await?);
    let call = client.call(ApiKey::Produce, version);
    from.is_flexible = version >= FLEXIBLE;
    from.tags().await?;
    let transaction = Some(from.text().await?).filter(|id| !id.is_empty()).map(TransactionalId);
    let acks = from.number(2).await? as i16;
    let _within = from.number(4).await?;
    // The request waits only here, so that its client cannot time out between two of its batches.
    let admitted = hold_produce(client, acks, length).await?;
    let mut begun = Begun::default();
    for _ in 0..from.length(4).await? {
        from.count_one()?;
        let name = TopicName(from.text().await?);
        for _ in 0..from.length(4).await? {
            let index = from.number(4).await? as i32;
            let bytes = from.length(4).await?;
            from.count_one()?;
            let Received { bytes: batch, memory } = from.take(bytes).await?;
            from.tags().await?;
            let data = PartitionProduceData::default().with_index(index).with_records(Some(batch));
            let topic = TopicProduceData::default().with_name(name.clone()).with_partition_data(vec![data]);
            let request = ProduceRequest::default()
                .with_transactional_id(transaction.clone())
                .with_acks(acks)
                .with_topic_data(vec![topic]);
            begun.add(append_all(&call, &client.throttle(), request).await);
            drop(memory);
        }
        from.tags().await?;
    }
    from.tags().await?;
    while from.left > 0 {
        from.take(from.left.min(REASSEMBLY_FREE_BYTES)).await?;
    }
    Ok(admitted.complete(begun.reply(call.shard().meters().clone(), version, correlation as i32)))
}

/// The fields of a request that is still arriving.
struct Fields<'a, 'b> {
    receiver: &'a mut Receiver<'b>,
    left: usize,
    /// Topics and partitions so far.
    elements: usize,
    /// Lengths are compact, and there are tagged fields.
    is_flexible: bool,
}

impl Fields<'_, '_> {
    fn count_one(&mut self) -> Result<(), Ending> {
        self.elements += 1;
        match self.elements > 2 * MAX_PARTITIONS {
            true => Err(RequestError::Field("there are too many partitions".to_owned()).into()),
            false => Ok(()),
        }
    }

    async fn take(&mut self, bytes: usize) -> Result<Received, Ending> {
        if bytes > MAX_FRAME_BYTES {
            return Err(Ending::Length(bytes as i32));
        }
        let too_short = || RequestError::Field("a length does not fit".to_owned());
        self.left = self.left.checked_sub(bytes).ok_or_else(too_short)?;
        let received = self.receiver.take(bytes).await?;
        received.ok_or_else(|| std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into())
    }

    /// A signed number of this many bytes.
    async fn number(&mut self, bytes: usize) -> Result<i64, Ending> {
        Ok(self.take(bytes).await?.bytes.get_int(bytes))
    }

    async fn varint(&mut self) -> Result<usize, Ending> {
        let mut bytes = [0; MAX_VARINT_BYTES];
        for byte in &mut bytes {
            *byte = self.number(1).await? as u8;
            if *byte < 0x80 {
                break;
            }
        }
        // The last possible byte ends the number, whatever its highest bit is.
        bytes[MAX_VARINT_BYTES - 1] &= 0x7f;
        Ok(varint(&mut &bytes[..]).expect("the last byte ends the number"))
    }

    /// The length of a text, an array or a batch. The field has `bytes` bytes, unless it is compact. Null has
    /// none.
    async fn length(&mut self, bytes: usize) -> Result<usize, Ending> {
        match self.is_flexible {
            true => Ok(self.varint().await?.saturating_sub(1)),
            false => Ok(usize::try_from(self.number(bytes).await?).unwrap_or(0)),
        }
    }

    async fn text(&mut self) -> Result<StrBytes, Ending> {
        let length = self.length(2).await?;
        if length > i16::MAX as usize {
            return Err(RequestError::Field("a name is too long".to_owned()).into());
        }
        let bytes = Bytes::copy_from_slice(&self.take(length).await?.bytes);
        Ok(StrBytes::from_utf8(bytes).map_err(|error| RequestError::Field(error.to_string()))?)
    }

    async fn tags(&mut self) -> Result<(), Ending> {
        let count = if self.is_flexible { self.varint().await? } else { 0 };
        for _ in 0..count {
            self.varint().await?;
            let length = self.varint().await?;
            self.take(length).await?;
        }
        Ok(())
    }
}
