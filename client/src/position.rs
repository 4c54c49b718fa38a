//! Where a consumer starts to read, or what an offset is looked up for.

use ringlog_protocol::messages;

use crate::admin::cluster::conversions;

/// A position in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// The first record in the log.
    Begin,
    /// After the last record that may be read. With `read_committed`, that is before any open transaction.
    End,
    /// A given offset.
    Offset(i64),
    /// The first record with this timestamp or a later one, in Unix milliseconds. If there is none, the end.
    Time(i64),
}

conversions! { Position [ Begin {} End {} Offset(offset) Time(time_ms) ] }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_converts_in_both_directions() {
        for position in [Position::Begin, Position::End, Position::Offset(1), Position::Time(2)] {
            assert_eq!(Position::from(messages::Position::from(position)), position);
        }
    }
}
