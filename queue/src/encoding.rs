//! The bytes of an update in the state log. `docs/on_disk.md` describes them.

use thiserror::Error;

use crate::stored::{Cause, Stored, Update};

pub(crate) const VERSION: u8 = 1;

const DONE: u8 = 0;
const READY: u8 = 1;
const SUSPECT: u8 = 2;
const DELAYED: u8 = 3;
const REJECTED: u8 = 4;
const AT_LIMIT: u8 = 5;
const PARKED: u8 = 6;

/// Why an update cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unreadable {
    /// The update has this version, which is newer than this release can read.
    #[error("a newer version of Ringlog has written it, in format {0}")]
    Newer(u8),
    /// No version has written these bytes.
    #[error("it is malformed")]
    Malformed,
}

impl Update {
    /// Encodes the update, for a leader in this epoch.
    pub fn encode(&self, leader_epoch: i32) -> Vec<u8> {
        let mut out = vec![VERSION, self.is_snapshot.into()];
        out.extend(leader_epoch.to_le_bytes());
        out.extend(self.start.to_le_bytes());
        for (offsets, stored) in &self.spans {
            let (state, deliveries, due_ms) = match *stored {
                Stored::Done => (DONE, None, None),
                Stored::Parked { deliveries } => (PARKED, Some(deliveries), None),
                Stored::Ready { deliveries, is_suspect: false } => (READY, Some(deliveries), None),
                Stored::Ready { deliveries, is_suspect: true } => (SUSPECT, Some(deliveries), None),
                Stored::Delayed { deliveries, due_ms } => (DELAYED, Some(deliveries), Some(due_ms)),
                Stored::Archiving { deliveries, cause: Cause::Rejected } => {
                    (REJECTED, Some(deliveries), None)
                }
                Stored::Archiving { deliveries, cause: Cause::DeliveryLimit } => {
                    (AT_LIMIT, Some(deliveries), None)
                }
            };
            out.extend([offsets.start, offsets.end].into_iter().flat_map(i64::to_le_bytes));
            out.push(state);
            out.extend(deliveries.into_iter().flat_map(u32::to_le_bytes));
            out.extend(due_ms.into_iter().flat_map(i64::to_le_bytes));
        }
        out
    }

    /// Reads an update, and the epoch of its leader.
    ///
    /// # Errors
    /// If this version cannot read the update. The caller must not skip it: done records would be delivered
    /// again.
    pub fn decode(bytes: &[u8]) -> Result<(Update, i32), Unreadable> {
        Fields::of(bytes)?.update().ok_or(Unreadable::Malformed)
    }
}

/// The bytes that are not read yet.
pub(crate) struct Fields<'a>(pub &'a [u8]);

impl Fields<'_> {
    /// The fields of a record, after its version.
    pub fn of(bytes: &[u8]) -> Result<Fields<'_>, Unreadable> {
        match bytes.split_first() {
            Some((&VERSION, rest)) => Ok(Fields(rest)),
            Some((&version, _)) if version > VERSION => Err(Unreadable::Newer(version)),
            _ => Err(Unreadable::Malformed),
        }
    }

    pub fn next<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    pub fn offset(&mut self) -> Option<i64> {
        self.next().map(i64::from_le_bytes).filter(|offset| *offset >= 0)
    }

    fn update(mut self) -> Option<(Update, i32)> {
        let is_snapshot = self.next().filter(|[flag]| *flag <= 1)? == [1];
        let (leader_epoch, start) = (i32::from_le_bytes(self.next()?), self.offset()?);
        let (mut spans, mut end) = (Vec::new(), start);
        while !self.0.is_empty() {
            let first = self.offset().filter(|first| *first >= end)?;
            end = self.offset().filter(|end| *end > first)?;
            spans.push((first..end, self.stored()?));
        }
        Some((Update { is_snapshot, start, spans }, leader_epoch))
    }

    fn stored(&mut self) -> Option<Stored> {
        let [state] = self.next()?;
        if state == DONE {
            return Some(Stored::Done);
        }
        let deliveries = u32::from_le_bytes(self.next()?);
        Some(match state {
            READY | SUSPECT => Stored::Ready { deliveries, is_suspect: state == SUSPECT },
            DELAYED => Stored::Delayed { deliveries, due_ms: i64::from_le_bytes(self.next()?) },
            REJECTED => Stored::Archiving { deliveries, cause: Cause::Rejected },
            AT_LIMIT => Stored::Archiving { deliveries, cause: Cause::DeliveryLimit },
            PARKED => Stored::Parked { deliveries },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update() -> Update {
        let states = [
            Stored::Delayed { deliveries: 2, due_ms: 0x0102 },
            Stored::Done,
            Stored::Ready { deliveries: 1, is_suspect: false },
            Stored::Ready { deliveries: 3, is_suspect: true },
            Stored::Archiving { deliveries: 1, cause: Cause::Rejected },
            Stored::Archiving { deliveries: 5, cause: Cause::DeliveryLimit },
        ];
        Update { is_snapshot: true, start: 9, spans: (9..).map(|at| at..at + 1).zip(states).collect() }
    }

    #[test]
    fn an_update_has_the_bytes_that_the_page_describes() {
        let offset = |at: u8| [at, 0, 0, 0, 0, 0, 0, 0];
        let span = |at: u8, state: &[u8]| [&offset(at)[..], &offset(at + 1), state].concat();
        let expected = [
            [&[1, 1, 7, 0, 0, 0][..], &offset(9)].concat(),
            span(9, &[3, 2, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]),
            span(10, &[0]),
            span(11, &[1, 1, 0, 0, 0]),
            span(12, &[2, 3, 0, 0, 0]),
            span(13, &[4, 1, 0, 0, 0]),
            span(14, &[5, 5, 0, 0, 0]),
        ];
        assert_eq!(update().encode(7), expected.concat());
        assert_eq!(Update::decode(&expected.concat()), Ok((update(), 7)));
    }

    #[test]
    fn changed_or_missing_bytes_are_refused_or_mean_exactly_what_they_say() {
        let good = update().encode(7);
        for (at, byte) in (0..good.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut bytes = good.clone();
            bytes[at] = byte;
            for bytes in [&bytes[..], &bytes[..=at]] {
                if let Ok((update, epoch)) = Update::decode(bytes) {
                    assert_eq!(update.encode(epoch), bytes);
                }
            }
        }
        assert_eq!(Update::decode(&[2]), Err(Unreadable::Newer(2)));
    }
}
