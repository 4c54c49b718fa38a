//! Checks that the metadata has room for a changed group, or for entries of gateways.

use std::collections::BTreeMap;

use ringlog_broker_base::limits::{MAX_ACCESS_BYTES, MAX_GROUP_ENTRY_BYTES, MAX_QUEUES_OF_GROUP};
use ringlog_broker_base::metadata::group::Group;
use ringlog_replication::cluster::settings::ROUTING;
use ringlog_security::access::Entries;

use crate::topic_error::TopicError;

/// The space that these groups take in the metadata, with the entries of gateways among these settings.
pub(crate) fn bytes_of<'a>(
    groups: impl Iterator<Item = (&'a str, &'a Group)>,
    settings: &BTreeMap<String, String>,
) -> usize {
    let entries = settings.iter().filter(|(key, _)| key.starts_with(ROUTING));
    groups.map(|(name, group)| group.bytes(name)).chain(entries.map(bytes_of_entry)).sum()
}

/// The space of an entry. An archive has eight more bytes for each text.
fn bytes_of_entry((key, value): (&String, &String)) -> usize {
    key.len() + value.len() + 16
}

fn room_beside(access: &Entries) -> usize {
    let of_access: usize = access.iter().map(|(key, value)| key.len() + value.len()).sum();
    MAX_GROUP_ENTRY_BYTES.min(MAX_ACCESS_BYTES.saturating_sub(of_access))
}

/// Checks that there is room for new entries of gateways. `taken` is the result of [`bytes_of`].
pub(crate) fn check_entries(
    changes: &[(String, Option<String>)],
    taken: usize,
    access: &Entries,
) -> Result<(), TopicError> {
    let added = changes.iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
    match (added.map(bytes_of_entry).sum::<usize>(), room_beside(access)) {
        (more, most) if more > 0 && taken + more > most => Err(TopicError::Config(format!(
            "all queues, exchanges and bindings together may have {} KiB; delete some",
            most >> 10
        ))),
        _ => Ok(()),
    }
}

/// Whether a change makes a group larger, which needs room. `taken` is the space of all groups before it.
pub(crate) fn check_growth(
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
    let most = room_beside(access);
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
