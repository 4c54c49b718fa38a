//! Parts of the messages for operators.

use std::collections::BTreeSet;

use ringlog_broker_control::controller::TopicError;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::units::grouped;
use ringlog_remote::bucket::Error;
use ringlog_remote::objects::Objects;

/// The most topics, or restore points, that a message names.
pub const MOST_NAMED: usize = 10;

pub fn refused(why: impl ToString) -> TopicError {
    TopicError::Config(why.to_string())
}

/// The error of a request for which the store has failed.
pub fn failed(objects: &Objects) -> impl Fn(Error) -> TopicError + '_ {
    |error| refused(format!("{}: {error}", objects.address()))
}

/// A sentence about some topics, if there are any.
pub fn about<'a>(names: impl Iterator<Item = &'a String>, message: &str) -> Option<String> {
    let names = Vec::from_iter(names.map(String::as_str).collect_cold::<BTreeSet<_>>());
    let (named, more) = names.split_at(names.len().min(MOST_NAMED));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    (!names.is_empty()).then(|| format!("{message}: {}{more}", named.join(", ")))
}

/// A time as `--at` takes it.
pub fn time(unix_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(unix_ms)
        .map_or_else(|_| unix_ms.to_string(), |time| format!("{time:.3}"))
}

/// A number, and what it counts.
pub fn counted(count: u64, what: &str) -> String {
    format!("{} {what}{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// What a restore of these topics brings: their names, each with its number of records.
pub fn contents(topics: &[(&str, u64)], is_whole_cluster: bool) -> String {
    let records = counted(topics.iter().map(|(_, records)| *records).fold(0, u64::saturating_add), "record");
    match topics {
        [(name, _)] if !is_whole_cluster => format!("topic `{name}` with {records}"),
        _ => format!("{} with {records}", counted(topics.len() as u64, "topic")),
    }
}
