//! Copies the ACLs of a source that concern the topics and groups of a mirror, and transactional ids. ACLs
//! for the cluster itself are not copied.
//!
//! Invariant: a mirror removes only ACLs that it has added. The settings of the cluster name them, and do so
//! before they are added. Tested by `acls_follow_their_source_and_those_of_this_cluster_stay`.

use std::collections::BTreeSet;

use ringlog_broker_base::limits::{MAX_ACCESS_ENTRY_BYTES, MAX_MIRRORED_ACL_BYTES};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::access_changes::{check_new_rule, store};
use ringlog_kafka::Code;
use ringlog_kafka::messages::{DescribeAclsRequest, DescribeAclsResponse};
use ringlog_reactor::cold::ColdCollect;
use ringlog_security::access::{Key, Operation, Pattern, Permission, ResourceKind, Rule};

use super::definition::pattern;
use super::link::check;
use super::registry::Run;
use super::source::Source;

/// In a filter: any value.
const ANY: i8 = 1;

/// The keys of the ACLs that a mirror has added begin with this, in the settings of the cluster.
pub fn prefix(mirror: &str) -> String {
    format!("mirrored-acl.{mirror}/")
}

/// Updates the ACLs here to match those of the source.
pub async fn follow(run: &Run, source: &mut Source) -> Result<(), String> {
    let shard = &run.shard;
    let prefix = prefix(&run.mirror.name);
    if !run.mirror.spec.copies_acls || !shard.security().is_enforced() {
        return Ok(());
    }
    let any = DescribeAclsRequest::default().with_resource_type_filter(ANY).with_pattern_type_filter(ANY);
    let any = any.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
    let any = any.with_operation(ANY).with_permission_type(ANY);
    let found = source.anywhere(async |link| link.ask(1..=3, any.clone()).await).await?;
    if found.error_code == Code::SecurityDisabled.code() {
        return Ok(());
    }
    check(found.error_code)
        .map_err(|why| format!("{why}; allow Describe on its cluster, or use --acls off"))?;
    let wanted = wanted(run, &found)?;
    let own = shard.with_settings(ByBroker, |settings| {
        settings.under(&prefix).map(|(key, _)| key.to_owned()).collect_cold::<BTreeSet<_>>()
    });
    let added = shard
        .decider()
        .with_access(|present| Vec::from_iter(wanted.iter().filter(|key| !present.contains_key(*key))));
    let removed = Vec::from_iter(own.difference(&wanted));
    let note = async |keys: &[&String], value: Option<&str>| {
        let changes =
            Vec::from_iter(keys.iter().map(|key| (format!("{prefix}{key}"), value.map(str::to_owned))));
        if changes.is_empty() {
            Ok(())
        } else {
            shard.decider().change_entries(changes).await.map_err(|error| error.to_string())
        }
    };
    if added.is_empty() && removed.is_empty() || !run.is_current() {
        return Ok(());
    }
    note(&added, Some("")).await?;
    let rules = |keys: &[&String]| Vec::from_iter(keys.iter().filter_map(|key| Key::read(key).ok()));
    let changes = rules(&added).into_iter().map(|key| (key.put(&()), "set", key));
    let changes =
        Vec::from_iter(changes.chain(rules(&removed).into_iter().map(|key| (key.remove(), "remove", key))));
    store(ByBroker, shard, &Vec::from_iter(changes.iter().map(|(change, ..)| change.clone())))
        .await
        .map_err(|error| error.to_string())?;
    let mut caller = Caller::node([127, 0, 0, 1].into());
    caller.principal.user = format!("Mirror:{}", run.mirror.name);
    changes.iter().for_each(|(_, action, key)| shard.security().audit.changed(&caller, action, key));
    note(&removed, None).await
}

/// The keys of the source's ACLs that this cluster should have.
fn wanted(run: &Run, found: &DescribeAclsResponse) -> Result<BTreeSet<String>, String> {
    let topics = run.topics();
    let groups = pattern(&run.mirror.spec.groups)?;
    let names: BTreeSet<_> = topics.iter().map(|topic| topic.name.as_str()).collect_cold();
    let is_wanted = |rule: &Rule| match rule.resource {
        ResourceKind::Topic if rule.name == "*" => !names.is_empty(),
        ResourceKind::Topic => names.range(rule.name.as_str()..).next().is_some_and(|name| rule.covers(name)),
        ResourceKind::Group if run.mirror.spec.groups.is_empty() => false,
        ResourceKind::Group => {
            rule.pattern == Pattern::Prefixed || rule.name == "*" || groups.is_match(&rule.name)
        }
        resource => resource == ResourceKind::TransactionalId,
    };
    let rules = found.resources.iter().flat_map(|resource| {
        resource.acls.iter().filter_map(|acl| {
            Some(Rule {
                resource: ResourceKind::from_number(resource.resource_type)?,
                name: resource.resource_name.to_string(),
                pattern: Pattern::from_number(resource.pattern_type)?,
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                operation: Operation::from_number(acl.operation)?,
                permission: Permission::from_number(acl.permission_type)?,
            })
        })
    });
    // An ACL that is refused here matches no client at the source either.
    let keys = rules
        .filter(|rule| is_wanted(rule) && check_new_rule(rule).is_ok())
        .map(|rule| Key::Rule(rule).remove().0);
    let keys: BTreeSet<_> = keys.filter(|key| Key::read(key).is_ok()).collect_cold();
    let sizes = || keys.iter().map(String::len);
    if sizes().sum::<usize>() > MAX_MIRRORED_ACL_BYTES || sizes().any(|bytes| bytes > MAX_ACCESS_ENTRY_BYTES)
    {
        Err(format!(
            "they are too long, or more than {} KiB; use --acls off, and `ringlog apply`",
            MAX_MIRRORED_ACL_BYTES >> 10
        ))
    } else {
        Ok(keys)
    }
}
