//! Decides what a client may do with a subject of the schema registry.
//!
//! A subject is a resource of the kind topic with the name `subject:NAME`, which no topic can have. The ACLs
//! of topic T count for `T-key` and `T-value` too, so most clients need no further ones.
//!
//! Invariant: an ACL that denies wins, on the subject or on its topic. Tested by
//! `subjects_have_the_permissions_of_their_topics_and_their_own`.

use ringlog_broker_base::security::caller::Caller;
use ringlog_protocol::TopicName;
use ringlog_security::access::{Operation, Resource, SUBJECT_PREFIX};

use super::access::{Denied, decide, deny};
use crate::shard::state::Shard;

/// Whether the ACLs allow the operation on a subject. `None`: nothing allows it, and no ACL denies it.
fn verdict(shard: &Shard, caller: &Caller, operation: Operation, subject: &str) -> Option<bool> {
    let own = format!("{SUBJECT_PREFIX}{subject}");
    let topic = ["-key", "-value"].into_iter().find_map(|end| subject.strip_suffix(end));
    let topic = topic.filter(|name| TopicName::check(name).is_ok());
    let (security, mut has_rule, mut is_open) = (shard.security(), false, true);
    let access = security.access();
    for name in [Some(&*own), topic].into_iter().flatten() {
        match decide(security, &access.rules, caller, operation, Resource::topic(name)) {
            (false, Ok(_)) => return Some(false),
            (true, Ok(_)) => has_rule = true,
            // `--allow-if-no-rule` must not open the subjects of a topic that has ACLs.
            (is_allowed, Err(_)) => is_open &= is_allowed,
        }
    }
    (has_rule || is_open).then_some(true)
}

/// Whether a client may do something with a subject. A serializer reads what it may write, and some read
/// the configuration of a subject before they register.
pub fn may(shard: &Shard, caller: &Caller, operation: Operation, subject: &str) -> bool {
    verdict(shard, caller, operation, subject).unwrap_or_else(|| match operation {
        Operation::Read => may(shard, caller, Operation::Write, subject),
        Operation::DescribeConfigs => may(shard, caller, Operation::Read, subject),
        _ => false,
    })
}

/// Checks a client's request for a subject. Without a subject, the request is for the whole registry, and the
/// ACLs of the cluster decide. A refusal gets an audit record.
pub fn check(
    shard: &Shard,
    caller: &Caller,
    operation: Operation,
    subject: Option<&str>,
) -> Result<(), Denied> {
    let Some(subject) = subject else {
        let rules = &shard.security().access().rules;
        let (is_allowed, _) = decide(shard.security(), rules, caller, operation, Resource::CLUSTER);
        return if is_allowed { Ok(()) } else { Err(deny(shard, caller, operation, Resource::CLUSTER)) };
    };
    match may(shard, caller, operation, subject) {
        true => Ok(()),
        false => Err(deny(shard, caller, operation, Resource::topic(&format!("{SUBJECT_PREFIX}{subject}")))),
    }
}
