//! Ringlog's addition to DescribeProducers, with which a mirror reads scheduled records. `docs/wire.md`
//! describes the bytes.
//!
//! The addition is a tagged field of the request and of the reply. So no other client sees it, and a broker
//! that does not know it answers without it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use uuid::Uuid;

/// The tag of the field. Kafka counts its own tags from 0.
pub const TAG: i32 = 0x524c;
/// The most partitions of one request.
pub const MAX_REQUESTS: usize = 1_000;

/// A request for the schedule of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduleRequest {
    /// The id of the topic, and the number of the partition.
    pub partition: (Uuid, i32),
    /// The epoch of the leader that the mirror knows.
    pub leader_epoch: i32,
    /// The first wanted offset of the schedule log.
    pub from: i64,
}

/// The schedule of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceSchedule {
    /// The start and the high watermark of the schedule log.
    pub range: (i64, i64),
    /// The ends of the log of records and of the schedule log. All moved records are before these ends.
    pub ends: (i64, i64),
    /// Which records are moved, as the state log has it.
    pub progress: Bytes,
    /// Whole batches of the schedule log, from the wanted offset or from its start on.
    pub batches: Bytes,
}

/// The answer for one partition. `None`: it has no schedule log. The error is a Kafka error code.
pub type Answer = Result<Option<SourceSchedule>, i16>;

/// Encodes the tagged field of a request.
pub fn encode_requests(all: impl Iterator<Item = ScheduleRequest>) -> Bytes {
    let mut field = BytesMut::new();
    for ScheduleRequest { partition: (topic, partition), leader_epoch, from } in all {
        field.put_u128(topic.as_u128());
        field.put_i32(partition);
        field.put_i32(leader_epoch);
        field.put_i64(from);
    }
    field.freeze()
}

/// Reads the field of a request. `None` if it is invalid.
pub fn decode_requests(field: Bytes) -> Option<Vec<ScheduleRequest>> {
    list(field, |field| {
        let partition = (Uuid::from_u128(field.try_get_u128().ok()?), field.try_get_i32().ok()?);
        Some(ScheduleRequest {
            partition,
            leader_epoch: field.try_get_i32().ok()?,
            from: field.try_get_i64().ok()?,
        })
    })
}

/// Encodes the tagged field of a reply.
pub fn encode_answers(all: &[Answer]) -> Bytes {
    let mut field = BytesMut::new();
    for answer in all {
        field.put_i16(answer.as_ref().err().copied().unwrap_or(0));
        field.put_u8(matches!(answer, Ok(Some(_))).into());
        if let Ok(Some(SourceSchedule { range, ends, progress, batches })) = answer {
            [range.0, range.1, ends.0, ends.1].into_iter().for_each(|offset| field.put_i64(offset));
            for bytes in [progress, batches] {
                field.put_u32(bytes.len() as u32);
                field.put_slice(bytes);
            }
        }
    }
    field.freeze()
}

/// Reads the field of a reply. `None` if it is invalid.
pub fn decode_answers(field: Bytes) -> Option<Vec<Answer>> {
    let offset = |field: &mut Bytes| field.try_get_i64().ok().filter(|offset| *offset >= 0);
    let bytes = |field: &mut Bytes| {
        let length = field.try_get_u32().ok()? as usize;
        (length <= field.len()).then(|| field.split_to(length))
    };
    list(field, |field| match (field.try_get_i16().ok()?, field.try_get_u8().ok()?) {
        (0, 0) => Some(Ok(None)),
        (0, 1) => {
            let (range, ends) = ((offset(field)?, offset(field)?), (offset(field)?, offset(field)?));
            Some(Ok(Some(SourceSchedule { range, ends, progress: bytes(field)?, batches: bytes(field)? })))
        }
        (error, 0) => Some(Err(error)),
        _ => None,
    })
}

fn list<T>(mut field: Bytes, read: impl Fn(&mut Bytes) -> Option<T>) -> Option<Vec<T>> {
    let mut all = Vec::new();
    while !field.is_empty() && all.len() < MAX_REQUESTS {
        all.push(read(&mut field)?);
    }
    field.is_empty().then_some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn questions_have_the_documented_bytes_and_a_limit() {
        let request = ScheduleRequest { partition: (Uuid::from_u128(1), 2), leader_epoch: 3, from: 4 };
        let field = encode_requests([request].into_iter());
        assert_eq!(field, [&[0; 15][..], &[1, 0, 0, 0, 2, 0, 0, 0, 3], &4_i64.to_be_bytes()].concat());
        assert_eq!((decode_requests(field.slice(1..)), decode_requests(field)), (None, Some(vec![request])));
        assert_eq!(decode_requests(encode_requests(std::iter::repeat_n(request, MAX_REQUESTS + 1))), None);
    }

    #[test]
    fn answers_have_the_documented_bytes_and_a_part_of_one_is_refused() {
        let schedule =
            SourceSchedule { range: (1, 2), ends: (3, 4), progress: "p".into(), batches: "b".into() };
        let answers = vec![Ok(Some(schedule)), Ok(None), Err(6)];
        let (field, offsets) = (encode_answers(&answers), [1_i64, 2, 3, 4].map(i64::to_be_bytes).concat());
        assert_eq!(
            field,
            [&[0, 0, 1][..], &offsets, b"\0\0\0\x01p\0\0\0\x01b", &[0, 0, 0, 0, 6, 0]].concat()
        );
        assert!((1..45).all(|length| decode_answers(field.slice(..length)).is_none()));
        assert_eq!(decode_answers(field), Some(answers));
    }
}
