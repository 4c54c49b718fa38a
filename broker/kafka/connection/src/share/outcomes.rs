//! Turns the acknowledgements of a member into outcomes for its queue.

use ringlog_broker_engine::queues::{Outcome, Settlement};
use ringlog_kafka::Code;
use ringlog_kafka::share::Acknowledgement;

use crate::errors::{Refusal, invalid};

/// The outcomes for one partition. `renewal_ms` is how long a renewed lock lasts, if the group allows that.
pub fn settlements(all: &[Acknowledgement], renewal_ms: Option<u64>) -> Result<Vec<Settlement>, Refusal> {
    let mut settlements = Vec::new();
    for Acknowledgement { offsets, types } in all {
        let (mut start, end) = (*offsets.start(), offsets.end().saturating_add(1));
        let has_one_for_each = end.checked_sub(start) == Some(types.len() as i64);
        if start >= end || types.len() != 1 && !has_one_for_each {
            return Err(invalid("an acknowledgement has one type for all its offsets, or one for each"));
        }
        for equal in types.chunk_by(i8::eq) {
            let offsets = start..if has_one_for_each { start + equal.len() as i64 } else { end };
            start = offsets.end;
            settlements.push(Settlement {
                offsets,
                deliveries: None,
                outcome: outcome(equal[0], renewal_ms)?,
            });
        }
    }
    Ok(settlements)
}

fn outcome(number: i8, renewal_ms: Option<u64>) -> Result<Outcome, Refusal> {
    match number {
        // A gap is an offset whose record compaction has removed.
        0 | 1 => Ok(Outcome::Acknowledge),
        2 => Ok(Outcome::Release),
        3 => Ok(Outcome::Reject),
        4 => renewal_ms.map(Outcome::Extend).ok_or_else(|| {
            Refusal::new(Code::InvalidRecordState, "the group has `share.renew.acknowledge.enable=false`")
        }),
        _ => Err(invalid("the type of an acknowledgement is a number from 0 to 4")),
    }
}
