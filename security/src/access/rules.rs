//! Finds the ACL that decides, as Kafka's StandardAuthorizer does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::rule::{Principal, Resource, Rule, SUBJECT_PREFIX};
use super::words::{Operation, Pattern, Permission, ResourceKind};
use crate::platform::marks::mutant;

/// All ACLs.
#[derive(Debug, Default)]
pub struct Rules {
    by_name: BTreeMap<String, Vec<Rule>>,
    /// The lengths of the names of prefixed ACLs. A decision needs one look-up for each.
    prefix_lengths: BTreeSet<usize>,
}

/// The result of checking an operation of a client against the ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// This ACL decides.
    By(&'a Rule),
    /// The resource has ACLs, but only for other clients or operations.
    NoMatch,
    /// The resource has no ACL at all.
    NoRule,
}

impl Rules {
    /// Adds an ACL.
    pub fn add(&mut self, rule: Rule) {
        if rule.pattern == Pattern::Prefixed {
            self.prefix_lengths.insert(rule.name.len());
        }
        self.by_name.entry(rule.name.clone()).or_default().push(rule);
    }

    /// Whether the set has exactly this ACL.
    pub fn contains(&self, rule: &Rule) -> bool {
        self.by_name.get(&rule.name).is_some_and(|named| named.contains(rule))
    }

    /// All ACLs, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Rule> {
        self.by_name.values().flatten()
    }

    /// Finds the deciding ACL. An ACL that denies wins over all that allow. Among those that allow, one with
    /// the exact name comes first.
    pub fn decide(
        &self,
        (principal, address): (&Principal, IpAddr),
        operation: Operation,
        Resource(kind, name): Resource<'_>,
    ) -> Decision<'_> {
        // A prefix shorter than `subject:`, such as `sub`, is for topics and must not match subjects.
        let is_subject = kind == ResourceKind::Topic && name.starts_with(SUBJECT_PREFIX);
        let shortest = if is_subject { SUBJECT_PREFIX.len() } else { 0 };
        let prefixes =
            self.prefix_lengths.range(shortest..name.len()).filter_map(|length| name.get(..*length));
        let named = [name, "*"].into_iter().chain(prefixes).filter_map(|name| self.by_name.get(name));
        let mut decision = Decision::NoRule;
        for rule in named.flatten().filter(|rule| rule.resource == kind && rule.covers(name)) {
            let fits = includes(rule, operation) && rule.is_for(principal, address);
            decision = match decision {
                _ if fits && rule.permission == Permission::Deny => return Decision::By(rule),
                Decision::By(_) => decision,
                _ if fits => Decision::By(rule),
                _ => Decision::NoMatch,
            };
        }
        decision
    }
}

/// A client that may use a resource may also describe it. An ACL that denies implies nothing.
fn includes(rule: &Rule, operation: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    match (rule.operation, operation) {
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs) => {
            rule.permission == Permission::Allow || mutant("deny-implies-describe")
        }
        (own, _) => own == All || own == operation,
    }
}
