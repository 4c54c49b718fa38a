//! DescribeAcls, CreateAcls and DeleteAcls: the ACLs. They run on the controller's core.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::access_changes::{before_change, catch_up, check_change, users_and_acls};
use ringlog_broker_engine::ops::permissions::{Action, to};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, invalid, refusal, refused};
use ringlog_kafka::messages::create_acls_request::AclCreation;
use ringlog_kafka::messages::create_acls_response::AclCreationResult;
use ringlog_kafka::messages::delete_acls_request::DeleteAclsFilter;
use ringlog_kafka::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use ringlog_kafka::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ringlog_kafka::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_reactor::cold::ColdCollect;
use ringlog_security::access::{Key, Operation, Pattern, Permission, ResourceKind, Rule};

const UNKNOWN: i8 = 0;
/// In a filter: any value.
const ANY: i8 = 1;
/// As the pattern of a filter: all ACLs that are about a resource with this name.
const MATCH: i8 = 2;

/// Checks the client's permission. Without authentication, the error is the one of a Kafka broker without an
/// authorizer. Tools know that error, and continue without ACLs.
fn check<A: Action>(call: &Call) -> Result<Allowed<A>, Refusal> {
    if !call.shard().security().is_enforced() {
        return Err(Refusal::new(Code::SecurityDisabled, "No Authorizer is configured."));
    }
    Ok(call.check(())?)
}

/// Refuses a filter with UNKNOWN. It would match nothing, and the client would assume there are no ACLs.
fn check_filter(filter: &DeleteAclsFilter) -> Result<(), Refusal> {
    match [filter.resource_type_filter, filter.pattern_type_filter, filter.operation, filter.permission_type]
        .contains(&UNKNOWN)
    {
        true => Err(invalid("a filter cannot have UNKNOWN; use ANY")),
        false => Ok(()),
    }
}

fn matches(filter: &DeleteAclsFilter, rule: &Rule) -> bool {
    let is = |wanted: i8, own: i8| wanted == ANY || wanted == own;
    let has = |wanted: &Option<StrBytes>, own: &str| wanted.as_deref().is_none_or(|wanted| wanted == own);
    let has_name = match filter.pattern_type_filter {
        MATCH => filter.resource_name_filter.as_deref().is_none_or(|name| rule.covers(name)),
        pattern => is(pattern, rule.pattern as i8) && has(&filter.resource_name_filter, &rule.name),
    };
    has_name
        && is(filter.resource_type_filter, rule.resource as i8)
        && has(&filter.principal_filter, &rule.principal)
        && has(&filter.host_filter, &rule.host)
        && is(filter.operation, rule.operation as i8)
        && is(filter.permission_type, rule.permission as i8)
}

/// Lists the ACLs that match a filter.
pub async fn describe(call: &Call, asked: DescribeAclsRequest) -> DescribeAclsResponse {
    let allowed = match check(call) {
        Ok(allowed) => allowed,
        Err(error) => return refused!(DescribeAclsResponse::default(), error),
    };
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(asked.resource_type_filter)
        .with_resource_name_filter(asked.resource_name_filter)
        .with_pattern_type_filter(asked.pattern_type_filter)
        .with_principal_filter(asked.principal_filter)
        .with_host_filter(asked.host_filter)
        .with_operation(asked.operation)
        .with_permission_type(asked.permission_type);
    if let Err(error) = check_filter(&filter) {
        return refused!(DescribeAclsResponse::default(), error);
    }
    let (access, mut by_resource) =
        (users_and_acls(call.shard(), allowed).await, BTreeMap::<_, Vec<_>>::new());
    for rule in access.rules.iter().filter(|rule| matches(&filter, rule)) {
        let described = AclDescription::default()
            .with_principal(text(&rule.principal))
            .with_host(text(&rule.host))
            .with_operation(rule.operation as i8)
            .with_permission_type(rule.permission as i8);
        by_resource.entry((rule.resource as i8, &rule.name, rule.pattern as i8)).or_default().push(described);
    }
    let resources = by_resource.into_iter().map(|((kind, name, pattern), rules)| {
        DescribeAclsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_pattern_type(pattern)
            .with_acls(rules)
    });
    DescribeAclsResponse::default().with_resources(resources.collect())
}

fn rule_of(asked: &AclCreation) -> Option<Rule> {
    Some(Rule {
        resource: ResourceKind::from_number(asked.resource_type)?,
        name: asked.resource_name.to_string(),
        pattern: Pattern::from_number(asked.resource_pattern_type)?,
        principal: asked.principal.to_string(),
        host: asked.host.to_string(),
        operation: Operation::from_number(asked.operation)?,
        permission: Permission::from_number(asked.permission_type)?,
    })
}

/// Adds the valid ACLs.
pub async fn create(call: &Call, asked: CreateAclsRequest) -> CreateAclsResponse {
    let allowed = check::<to::ChangeUsersAndAcls>(call);
    let plan = |asked| {
        allowed.clone()?;
        let rule = rule_of(asked).ok_or_else(|| invalid("a rule cannot have ANY, MATCH or UNKNOWN"))?;
        let put = Key::Rule(rule).put(&());
        check_change(call.shard(), &call.caller, &put).map(|_| put).map_err(|error| refusal(&error))
    };
    let planned: Vec<_> = asked.creations.iter().map(plan).collect();
    let done = call.change_access(planned.iter().flatten().cloned()).await;
    let results = planned.into_iter().map(|planned| match planned.and(done.clone()) {
        Ok(()) => AclCreationResult::default(),
        Err(error) => refused!(AclCreationResult::default(), error),
    });
    CreateAclsResponse::default().with_results(results.collect())
}

/// Removes the ACLs that match any filter.
pub async fn delete(call: &Call, asked: DeleteAclsRequest) -> DeleteAclsResponse {
    catch_up(call.shard()).await;
    let (access, mut done) = match check(call) {
        Ok(allowed) => (before_change(call.shard(), allowed).await, Ok(())),
        Err(error) => (Arc::default(), Err(error)),
    };
    let matching = |filter| access.rules.iter().filter(move |rule| matches(filter, rule));

    if done.is_ok() {
        let all: BTreeSet<&Rule> = asked.filters.iter().flat_map(matching).collect_cold();
        done = call.change_access(all.into_iter().map(|rule| Key::Rule(rule.clone()).remove())).await;
    }
    let describe = |rule: &Rule| {
        DeleteAclsMatchingAcl::default()
            .with_error_message(None)
            .with_resource_type(rule.resource as i8)
            .with_resource_name(text(&rule.name))
            .with_pattern_type(rule.pattern as i8)
            .with_principal(text(&rule.principal))
            .with_host(text(&rule.host))
            .with_operation(rule.operation as i8)
            .with_permission_type(rule.permission as i8)
    };
    let results = asked.filters.iter().map(|filter| match done.clone().and(check_filter(filter)) {
        Ok(()) => DeleteAclsFilterResult::default()
            .with_error_message(None)
            .with_matching_acls(matching(filter).map(describe).collect()),
        Err(error) => refused!(DeleteAclsFilterResult::default(), error),
    });
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

#[cfg(test)]
mod tests {
    use ringlog_security::access::Resource;

    use super::*;

    #[test]
    fn a_filter_finds_rules_by_their_name_or_by_what_they_cover() {
        let (literal, prefixed) = (Pattern::Literal, Pattern::Prefixed);
        let rules = [
            ("ab", literal),
            ("ab", prefixed),
            ("a", literal),
            ("a", prefixed),
            ("*", literal),
            ("*", prefixed),
        ]
        .map(|(name, pattern)| Rule {
            pattern,
            ..Rule::allow("alice", Operation::Read, Resource::topic(name))
        });
        let found = |filter: DeleteAclsFilter| {
            (0..rules.len()).filter(|index| matches(&filter, &rules[*index])).collect::<Vec<_>>()
        };
        let any = DeleteAclsFilter::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        assert_eq!(found(any.clone()), [0, 1, 2, 3, 4, 5]);
        assert!(check_filter(&any).is_ok() && check_filter(&any.clone().with_operation(UNKNOWN)).is_err());
        for (pattern, expected) in [(ANY, &[0, 1][..]), (MATCH, &[0, 1, 3, 4]), (prefixed as i8, &[1])] {
            let named = any.clone().with_resource_name_filter(Some("ab".into()));
            assert_eq!(found(named.with_pattern_type_filter(pattern)), expected);
        }
        // In a filter, `*` and `All` stand only for themselves.
        for filter in [
            any.clone().with_principal_filter(Some("User:*".into())),
            any.clone().with_host_filter(Some("127.0.0.1".into())),
            any.clone().with_operation(Operation::All as i8),
            any.clone().with_permission_type(Permission::Deny as i8),
            any.with_resource_type_filter(ResourceKind::Group as i8),
        ] {
            assert!(found(filter).is_empty());
        }
    }
}
