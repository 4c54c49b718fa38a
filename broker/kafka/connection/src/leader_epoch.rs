//! Refuses a reader whose leader epoch differs from the partition's (KIP-320).

use ringlog_kafka::Code;

/// Checks the epoch of the leader that a client knows. Negative: it knows none.
///
/// # Errors
/// If it is not the current one.
pub fn check_epoch(current: i32, known: i32) -> Result<(), Code> {
    match known.cmp(&current) {
        _ if known < 0 => Ok(()),
        std::cmp::Ordering::Less => Err(Code::FencedLeaderEpoch),
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => Err(Code::UnknownLeaderEpoch),
    }
}
