//! Checks that the metadata has room for a changed group.

use ringlog_broker_base::limits::{MAX_ACCESS_BYTES, MAX_GROUP_ENTRY_BYTES, MAX_QUEUES_OF_GROUP};
use ringlog_broker_base::metadata::group::Group;
use ringlog_security::access::Entries;

use super::topic_error::TopicError;

/// The space that these groups take in the metadata.
pub(super) fn bytes_of<'a>(groups: impl Iterator<Item = (&'a str, &'a Group)>) -> usize {
    groups.map(|(name, group)| group.bytes(name)).sum()
}

/// Whether a change makes a group larger, which needs room. `taken` is the space of all groups before it.
pub(super) fn check_growth(
    name: &str,
    (before, after): (&Group, &Group),
    taken: usize,
    access: &Entries,
) -> Result<bool, TopicError> {
    let before = if *before == Group::default() { 0 } else { before.bytes(name) };
    let more = after.bytes(name).saturating_sub(before);
    if more == 0 || *after == Group::default() {
        return Ok(false);
    }
    let of_access: usize = access.iter().map(|(key, value)| key.len() + value.len()).sum();
    let most = MAX_GROUP_ENTRY_BYTES.min(MAX_ACCESS_BYTES.saturating_sub(of_access));
    Err(TopicError::Config(match after.queues.len() {
        count if count > MAX_QUEUES_OF_GROUP => {
            format!("a group can have queues on {MAX_QUEUES_OF_GROUP} topics; use a second group")
        }
        _ if taken + more > most => format!(
            "the names and settings of all queues may have {} KiB; delete some with `ringlog group delete`",
            most >> 10
        ),
        _ => return Ok(true),
    }))
}
