//! Decides what a client may do, for all protocols. `permissions.rs` has the table.
//!
//! Invariant: an [`Allowed`] value was checked for the resource that it names. Only this file makes one, and
//! operations take one or make the check themselves. So a handler that forgets a check does not compile.

use std::cell::Cell;
use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;

use ringlog_broker_base::config::RegistryMode;
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::secrets::ADMIN;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_base::security::typed_acls::MQTT_PREFIX;
use ringlog_protocol::internal_topics::{AUDIT_TOPIC, SCHEMAS_TOPIC, is_of_gateways};
use ringlog_protocol::messages::GroupOffset;
use ringlog_reactor::marks::mutant;
use ringlog_security::access::{
    Decision, Operation, Pattern, Permission, Resource, ResourceKind, Rule, Rules,
};

use super::error::{ErrorKind, HasKind};
use super::permissions::{Action, to};
use crate::shard::state::Shard;

/// A value, and the proof that a client may do the action `A` with it. For the cluster, the value is `()`.
#[derive(Clone, Copy, Debug)]
pub struct Allowed<A, T = ()>(T, PhantomData<A>);

impl<A, T> Deref for Allowed<A, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<A, T> Allowed<A, T> {
    /// The value without the proof.
    pub fn into_inner(self) -> T {
        self.0
    }

    /// The proof for a part of the same resource, such as a partition of the topic.
    pub(crate) fn for_part<U>(&self, part: U) -> Allowed<A, U> {
        Allowed(part, PhantomData)
    }
}

impl<A, T: Subject> Allowed<A, T> {
    /// The proof for the name alone.
    pub fn by_name(&self) -> Allowed<A, &str> {
        self.for_part(self.0.name())
    }

    /// The proof for another value that names the same resource.
    ///
    /// # Panics
    /// If it names another one.
    pub fn with<U: Subject>(&self, other: U) -> Allowed<A, U> {
        assert_eq!(self.0.name(), other.name(), "the check was for another resource");
        self.for_part(other)
    }

    /// The proof for a copy of the name.
    pub fn owned(&self) -> Allowed<A, String> {
        self.for_part(self.0.name().to_owned())
    }
}

/// A value that names the resource of an action.
pub trait Subject: sealed::Sealed {
    fn name(&self) -> &str;
}

mod sealed {
    /// Only this file adds subjects: one whose name changes would make a proof fit another resource.
    pub trait Sealed {}
}

macro_rules! subjects {
    ($($type:ty => |$value:pat_param| $name:expr;)*) => {
        $(impl sealed::Sealed for $type {}

        impl Subject for $type {
            fn name(&self) -> &str {
                let $value = self;
                $name
            }
        })*
    };
}

subjects! {
    () => |_| Resource::CLUSTER.1;
    &str => |name| name;
    String => |name| name;
    &Topic => |topic| &topic.name;
    Arc<Topic> => |topic| &topic.name;
    NewTopic => |new| &new.name;
    Growth => |growth| &growth.name;
    Alteration => |alteration| &alteration.name;
    GroupOffset => |offset| &offset.topic;
}

/// A refusal by the ACLs. The client does not learn which ACL refused it, or whether the resource exists.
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

/// In an ACL for MQTT, this stands for the user's name.
const OWN_NAME: &str = "%u";
/// The user's name is looked for only in this many first levels of an MQTT topic.
const OWN_NAME_LEVELS: usize = 32;

/// Why no user may change the topic of the schema registry.
const OF_THE_REGISTRY: &str =
    "the schema registry alone changes this topic while the broker has --registry on";

/// Why no user may write to a topic of the gateways.
const OF_THE_GATEWAYS: &str =
    "the broker alone writes to this topic while it listens for AMQP, MQTT or STOMP";

/// Why no user may do something: a running schema registry could give an id twice, or a gateway would trust
/// forged sessions and dead letters.
fn reserved(security: &Security, operation: Operation, resource: Resource<'_>) -> Option<&'static str> {
    use Operation::{Alter, AlterConfigs, Delete, Write};
    let config = &security.node().config;
    match (operation, resource) {
        (Write | Delete | Alter | AlterConfigs, Resource(ResourceKind::Topic, SCHEMAS_TOPIC)) => {
            (config.registry.mode == RegistryMode::On).then_some(OF_THE_REGISTRY)
        }
        (Write | Delete | Alter, Resource(ResourceKind::Topic, name)) if is_of_gateways(name) => {
            config.has_gateways().then_some(OF_THE_GATEWAYS)
        }
        _ => None,
    }
}

/// Whether a client may do something, and the ACL or the other reason that decides.
pub(super) fn decide<'a>(
    security: &Security,
    rules: &'a Rules,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> (bool, Result<&'a Rule, &'static str>) {
    let (config, principal) = (security.config(), &caller.principal);
    if caller.proof == Proof::Registry {
        let is_needed = resource == Resource::topic(SCHEMAS_TOPIC) || operation == Operation::IdempotentWrite;
        return (is_needed, Err("the schema registry uses its own topic, and no other"));
    }
    if caller.proof == Proof::Gateway {
        return (true, Err("a gateway checks its own clients"));
    }
    if let Some(why) = reserved(security, operation, resource) {
        return (false, Err(why));
    }
    if !security.is_enforced() {
        return (true, Err("the broker runs without authentication"));
    }
    let is_admin = principal.user == ADMIN && config.admin_password_file.is_some();
    if is_admin || config.super_users.iter().flatten().any(|one| principal.is(one)) {
        return (true, Err("a super user may do everything"));
    }
    let is_open =
        config.allow_if_no_rule == Some(true) && security.version() > 0 || mutant("unruled-resource-open");
    match by_rules(rules, caller, operation, resource) {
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

/// Decides by the ACLs. There is no room for one ACL for each MQTT device. So a level of an MQTT topic that
/// equals the user's name is also tried as `%u`, and an ACL that denies any of these names wins.
fn by_rules<'a>(
    rules: &'a Rules,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> Decision<'a> {
    let decide =
        |name: &str| rules.decide((&caller.principal, caller.address), operation, Resource(resource.0, name));
    let Some(topic) = resource.1.strip_prefix(MQTT_PREFIX).filter(|_| resource.0 == ResourceKind::Topic)
    else {
        return decide(resource.1);
    };
    if topic.contains(OWN_NAME) {
        // A literal `%u` would match the ACLs that are meant for each user's own topics.
        return Decision::NoMatch;
    }
    let levels = Vec::from_iter(topic.split('/'));
    let general =
        (0..levels.len().min(OWN_NAME_LEVELS)).filter(|at| levels[*at] == caller.principal.user).map(|at| {
            let mut levels = levels.clone();
            levels[at] = OWN_NAME;
            decide(&format!("{MQTT_PREFIX}{}", levels.join("/")))
        });
    let weight = |decision: &Decision<'_>| match decision {
        Decision::NoRule => 0,
        Decision::NoMatch => 1,
        Decision::By(rule) => 2 + u8::from(rule.permission == Permission::Deny),
    };
    general.chain([decide(resource.1)]).max_by_key(weight).expect("there is one")
}

fn is_allowed(shard: &Shard, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool {
    decide(shard.security(), &shard.security().access().rules, caller, operation, resource).0
}

/// Checks what a client has not asked for by name, such as an item of a list. A refusal gets no audit record.
pub fn allows<A: Action, T: Subject>(shard: &Shard, caller: &Caller, subject: T) -> Option<Allowed<A, T>> {
    let resource = Resource(A::RESOURCE, subject.name());
    let creates_audit = || A::OPERATION == Operation::Create && resource.1 == AUDIT_TOPIC;
    let by_cluster = |operation| is_allowed(shard, caller, operation, Resource::CLUSTER) && !creates_audit();
    let may = A::ON_CLUSTER.is_some_and(by_cluster) || is_allowed(shard, caller, A::OPERATION, resource);
    may.then_some(Allowed(subject, PhantomData))
}

/// Whether [`allows`] allows the action for this name.
pub fn may<A: Action>(shard: &Shard, caller: &Caller, name: &str) -> bool {
    allows::<A, _>(shard, caller, name).is_some()
}

/// Checks what a client has asked for. A refusal gets an audit record.
pub fn check<A: Action, T: Subject>(
    shard: &Shard,
    caller: &Caller,
    subject: T,
) -> Result<Allowed<A, T>, Denied> {
    match may::<A>(shard, caller, subject.name()) {
        true => Ok(Allowed(subject, PhantomData)),
        false => Err(deny(shard, caller, A::OPERATION, Resource(A::RESOURCE, subject.name()))),
    }
}

/// Whether an ACL explicitly denies the action. That counts even where no allowing ACL is needed.
pub fn is_denied<A: Action>(shard: &Shard, caller: &Caller, name: &str) -> bool {
    let access = shard.security().access();
    matches!(
        decide(shard.security(), &access.rules, caller, A::OPERATION, Resource(A::RESOURCE, name)),
        (false, Ok(_))
    )
}

/// The operations among `operations` that a client may do with a resource, for its own information.
pub fn allowed_operations<'a>(
    shard: &'a Shard,
    caller: &'a Caller,
    operations: &'a [Operation],
    resource: Resource<'a>,
) -> impl Iterator<Item = Operation> {
    operations.iter().copied().filter(move |operation| is_allowed(shard, caller, *operation, resource))
}

/// Whether a client may do something, and why.
pub(super) fn decide_with_reason(
    shard: &Shard,
    caller: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> (bool, String) {
    let access = shard.security().access();
    let (is_allowed, reason) = decide(shard.security(), &access.rules, caller, operation, resource);
    let in_words =
        |rule: &Rule| match rule.principal.starts_with("Group:") && !caller.principal.is(&rule.principal) {
            true => format!("rule: {rule}; the token does not name all groups of its user"),
            false => format!("rule: {rule}"),
        };
    (is_allowed, reason.map_or_else(str::to_owned, in_words))
}

#[cold]
pub(super) fn deny(shard: &Shard, caller: &Caller, operation: Operation, resource: Resource<'_>) -> Denied {
    let (_, reason) = decide_with_reason(shard, caller, operation, resource);
    shard.security().audit.tried(caller, operation, resource, Some(&reason));
    if let Some(why) = reserved(shard.security(), operation, resource) {
        return Denied(resource.0, format!("no user may {operation} {resource}: {why}"));
    }
    let words = format!(
        "{} has no right to {operation} {resource}; an administrator sees why with `ringlog acl test`",
        caller.principal
    );
    Denied(resource.0, words)
}

/// Whether there is a topic to which a client may write.
pub(super) fn may_write_any(shard: &Shard, caller: &Caller) -> bool {
    let may_write = |name: &str| may::<to::Produce>(shard, caller, name);
    let access = shard.security().access();
    let mut own =
        access.rules.iter().filter(|rule| rule.principal == "User:*" || caller.principal.is(&rule.principal));
    // No topic has a space in its name, so only wildcard and prefix ACLs match such a name.
    may_write(" ")
        || own.any(|rule| {
            may_write(&rule.name)
                || rule.pattern == Pattern::Prefixed && may_write(&format!("{} ", rule.name))
        })
}

/// What a client may do with an open partition. While the ACLs stay the same, a check is one comparison.
#[derive(Clone)]
pub(super) struct PartitionPermissions {
    topic: Arc<Topic>,
    /// The version of the ACLs, and a bit for each operation that they allow.
    allowed: Cell<(u64, u32)>,
}

impl PartitionPermissions {
    /// Creates the cached permissions for a partition of this topic.
    pub fn new(topic: Arc<Topic>) -> PartitionPermissions {
        PartitionPermissions { topic, allowed: Cell::default() }
    }

    /// As [`check`], always for the same client.
    pub fn check<A: Action>(&self, shard: &Shard, caller: &Caller) -> Result<Allowed<A, &Topic>, Denied> {
        // The bits stand for operations on the topic, and for nothing else.
        const { assert!(matches!((A::RESOURCE, A::ON_CLUSTER), (ResourceKind::Topic, None))) };
        let (version, (known, bits), bit) =
            (shard.security().version(), self.allowed.get(), 1 << A::OPERATION as u32);
        let bits = if known == version || mutant("rights-kept") { bits } else { 0 };
        if bits & bit == 0 {
            check::<A, _>(shard, caller, &*self.topic)?;
            self.allowed.set((version, bits | bit));
        }
        Ok(Allowed(&self.topic, PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use ringlog_broker_base::config::{BrokerConfig, Mode, SecurityConfig};
    use ringlog_broker_base::security::node::NodeSecurity;
    use ringlog_reactor::fs;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn a_resource_without_a_rule_is_open_only_when_the_rules_are_known() {
        Simulation::new(1).run(async {
            fs::replace("/password", b"a long password").await.unwrap();
            let security = SecurityConfig {
                admin_password_file: Some("/password".into()),
                authentication: Some(Mode::Optional),
                allow_if_no_rule: Some(true),
                ..SecurityConfig::default()
            };
            let config = BrokerConfig { security, ..BrokerConfig::default() }.into();
            let security = Security::new(NodeSecurity::load(&config).await.unwrap().0);
            let (caller, mut rules) = (Caller::new(Arc::default(), [1; 4].into(), false), Rules::default());
            rules.add(Rule::allow("bob", Operation::Read, Resource::topic("ruled")));
            let may_read =
                |topic| decide(&security, &rules, &caller, Operation::Read, Resource::topic(topic)).0;
            assert!(!may_read("other"));
            security.set_access(Arc::default());
            assert_eq!(["other", "ruled", AUDIT_TOPIC].map(may_read), [true, false, false]);
        });
    }
}
