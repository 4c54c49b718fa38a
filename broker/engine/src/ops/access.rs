//! Decides what a client may do, for all protocols.

use std::cell::Cell;
use std::sync::Arc;

use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::secrets::ADMIN;
use ringlog_broker_base::security::state::Security;
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_reactor::marks::mutant;
use ringlog_security::access::{
    Decision, Operation, Pattern, Permission, Resource, ResourceKind, Rule, Rules,
};

use super::error::{ErrorKind, HasKind};
use crate::shard::state::Shard;

/// A client may not do something. It does not learn which rule says so, or whether the resource exists.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{1}")]
pub struct Denied(ResourceKind, String);

impl HasKind for Denied {
    fn kind(&self) -> ErrorKind {
        match self.0 {
            ResourceKind::Topic => ErrorKind::TopicDenied,
            ResourceKind::Group => ErrorKind::GroupDenied,
            ResourceKind::TransactionalId => ErrorKind::TransactionDenied,
            _ => ErrorKind::ClusterDenied,
        }
    }
}

/// Whether a client may do something, and the rule or the other reason that decides.
fn decide<'a>(
    security: &Security,
    rules: &'a Rules,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> (bool, Result<&'a Rule, &'static str>) {
    let (config, principal) = (security.config(), &caller.principal);
    if !security.is_enforced() {
        return (true, Err("the broker runs without authentication"));
    }
    let is_admin = principal.user == ADMIN && config.admin_password_file.is_some();
    if is_admin || config.super_users.iter().flatten().any(|one| principal.is(one)) {
        return (true, Err("a super user may do everything"));
    }
    let is_open =
        config.allow_if_no_rule == Some(true) && security.version() > 0 || mutant("unruled-resource-open");
    match rules.decide((principal, caller.address), operation, resource) {
        Decision::By(rule) if rule.permission == Permission::Deny => (false, Ok(rule)),
        Decision::By(rule) if rule.name == resource.1 => (true, Ok(rule)),
        _ if resource == Resource::topic(AUDIT_TOPIC) => {
            (false, Err("the audit topic needs a rule with its whole name"))
        }
        Decision::By(rule) => (true, Ok(rule)),
        Decision::NoRule if is_open => (true, Err("the resource has no rule, and --allow-if-no-rule is set")),
        Decision::NoRule | Decision::NoMatch => (false, Err("no rule allows it")),
    }
}

/// Whether a client may do something. For lists, from which the rest is left out.
pub fn allows(shard: &Shard, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool {
    decide(shard.security(), &shard.security().access().rules, caller, operation, resource).0
}

/// The same with the reason, for operators.
pub fn explain(
    shard: &Shard,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> (bool, String) {
    let access = shard.security().access();
    let (is_allowed, reason) = decide(shard.security(), &access.rules, caller, operation, resource);
    (is_allowed, reason.map_or_else(str::to_owned, |rule| format!("rule: {rule}")))
}

/// Checks what a client has asked for. A refusal gets an audit record.
pub fn check(
    shard: &Shard,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> Result<(), Denied> {
    if allows(shard, caller, operation, resource) {
        return Ok(());
    }
    let (_, reason) = explain(shard, caller, operation, resource);
    shard.security().audit.tried(caller, operation, resource, Some(&reason));
    let words = format!(
        "{} has no right to {operation} {resource}; an administrator sees why with `ringlog acl test`",
        caller.principal
    );
    Err(Denied(resource.0, words))
}

/// A new topic needs the right for its name, or for the cluster.
pub fn check_create(shard: &Shard, caller: &Caller, topic: &str) -> Result<(), Denied> {
    match allows(shard, caller, Operation::Create, Resource::CLUSTER) && topic != AUDIT_TOPIC {
        true => Ok(()),
        false => check(shard, caller, Operation::Create, Resource::topic(topic)),
    }
}

/// Whether a group is in the list for a client.
pub fn may_list_group(shard: &Shard, caller: &Caller, group: &str) -> bool {
    [Resource::CLUSTER, Resource::group(group)]
        .into_iter()
        .any(|one| allows(shard, caller, Operation::Describe, one))
}

/// Whether there is a topic to which a client may write.
pub fn may_write_any(shard: &Shard, caller: &Caller) -> bool {
    let may_write = |name: &str| allows(shard, caller, Operation::Write, Resource::topic(name));
    let access = shard.security().access();
    let mut own =
        access.rules.iter().filter(|rule| rule.principal == "User:*" || caller.principal.is(&rule.principal));
    // No topic has a space in its name, so only rules for many topics decide about such a name.
    may_write(" ")
        || own.any(|rule| {
            may_write(&rule.name)
                || rule.pattern == Pattern::Prefixed && may_write(&format!("{} ", rule.name))
        })
}

/// What a client may do with an open partition. While the rules stay the same, a check is one comparison.
#[derive(Clone)]
pub struct Rights {
    topic: Arc<Topic>,
    /// The version of the rules, and a bit for each operation that they allow.
    allowed: Cell<(u64, u32)>,
}

impl Rights {
    /// For a partition of this topic.
    pub fn new(topic: Arc<Topic>) -> Rights {
        Rights { topic, allowed: Cell::default() }
    }

    /// As [`check`], always for the same client.
    pub fn check(&self, shard: &Shard, caller: &Caller, operation: Operation) -> Result<(), Denied> {
        let (version, (known, bits), bit) =
            (shard.security().version(), self.allowed.get(), 1 << operation as u32);
        let bits = if known == version || mutant("rights-kept") { bits } else { 0 };
        if bits & bit == 0 {
            check(shard, caller, operation, Resource::topic(&self.topic.name))?;
            self.allowed.set((version, bits | bit));
        }
        Ok(())
    }
}
