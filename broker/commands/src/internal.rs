//! Topics that the broker has for itself: the offsets of consumer groups, and the states of transactions.

use ringlog_protocol::internal_topics::{AUDIT_TOPIC, is_internal};

use crate::failure::Failure;

/// Refuses records for an internal topic. They would count as the state of groups and transactions.
pub fn check_writable(topic: &str) -> Result<(), Failure> {
    if !is_internal(topic) {
        return Ok(());
    }
    Err(Failure::refused(format!(
        "{topic} belongs to the broker, which alone writes to it; see `ringlog group` to change a group"
    )))
}

/// Refuses a change of an internal topic, unless the user asks for it.
pub fn check(topic: &str, is_asked: bool) -> Result<(), Failure> {
    if !is_internal(topic) || is_asked {
        return Ok(());
    }
    if topic == AUDIT_TOPIC {
        return Err(Failure::refused(format!(
            "{topic} has the broker's audit records; use --internal if you are sure"
        )));
    }
    Err(Failure::refused(format!(
        "{topic} belongs to the broker: without it, consumer groups lose their positions, and transactions their outcomes; \
         see `ringlog group` to change a group, or use --internal if you are sure"
    )))
}
