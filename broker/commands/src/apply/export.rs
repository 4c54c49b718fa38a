//! Writes what a cluster has as a file for `ringlog apply`.

use std::collections::BTreeMap;

use ringlog_broker_base::metadata::topic_config::{MIN_IN_SYNC, REPLICAS};
use ringlog_broker_base::metadata::topic_defaults::default_of;
use ringlog_client::access::{Entity, Name, Operation, Pattern, Permission, ResourceKind, Rule};
use ringlog_reactor::escape;
use ringlog_security::access::Principal;

use super::file::{RATES, RESOURCES};
use super::present::{Present, PresentTopic};
use super::values::{limit_text, with_unit};
use crate::output::joined;

/// The text of the file.
pub fn text(present: &Present) -> String {
    let mut tables: Vec<Vec<String>> = present.managed_topics().map(|(name, one)| topic(name, one)).collect();
    let mut acls: BTreeMap<Rule, Vec<Operation>> = BTreeMap::new();
    for rule in &present.acls {
        acls.entry(Rule { operation: Operation::All, ..rule.clone() }).or_default().push(rule.operation);
    }
    tables.extend(acls.iter().map(|(rule, operations)| acl(rule, operations)));
    let mut quotas: BTreeMap<&Entity, Vec<String>> = BTreeMap::new();
    for ((clients, rate), limit) in &present.quotas {
        let keys = RATES.iter().filter(|(_, known)| known == rate);
        let lines = quotas.entry(clients).or_insert_with(|| quota_head(clients));
        lines.extend(keys.map(|(key, _)| format!("{key} = {}", value(&limit_text(*rate, *limit)))));
    }
    tables.extend(quotas.into_values());
    joined(tables.iter().map(|lines| lines.join("\n") + "\n"), "\n")
}

fn topic(name: &str, topic: &PresentTopic) -> Vec<String> {
    let mut lines = vec![format!("[[topic]]\nname = {}\npartitions = {}", quoted(name), topic.partitions)];
    // A single broker stores no number of replicas, so its file does not limit a cluster to one.
    lines.extend(topic.settings.contains_key(REPLICAS).then(|| format!("replicas = {}", topic.replicas)));
    for (key, stored) in &topic.settings {
        let is_added = key == MIN_IN_SYNC && default_of(key, topic.replicas).as_ref() == Some(stored);
        if key != REPLICAS && !is_added {
            lines.push(format!("settings.{key} = {}", value(&with_unit(key, stored))));
        }
    }
    lines
}

fn acl(rule: &Rule, operations: &[Operation]) -> Vec<String> {
    let is_enough = |user: &&str| !user.contains(':') && Principal::typed(user) == rule.principal;
    let who = rule.principal.strip_prefix("User:").filter(is_enough).unwrap_or(&rule.principal);
    let operations = joined(operations.iter().map(|operation| format!("\"{operation}\"")), ", ");
    let mut lines = vec![format!("[[acl]]\nwho = {}\noperations = [{operations}]", quoted(who))];
    lines.push(match RESOURCES.iter().find(|(_, kind)| *kind == rule.resource) {
        Some((key, _)) => format!("{key} = {}", quoted(&rule.name)),
        None if rule.resource == ResourceKind::Cluster => "cluster = true".to_owned(),
        None => format!("resource = {}", quoted(&format!("{}:{}", rule.resource, rule.name))),
    });
    lines.extend((rule.pattern == Pattern::Prefixed).then(|| "prefixed = true".to_owned()));
    lines.extend((rule.host != "*").then(|| format!("host = {}", quoted(&rule.host))));
    lines.extend((rule.permission == Permission::Deny).then(|| "deny = true".to_owned()));
    lines
}

fn quota_head(Entity { user, client }: &Entity) -> Vec<String> {
    let line = |(key, name): (&str, &Name)| match name {
        Name::Any => None,
        Name::Default => Some(format!("{key} = \"*\"")),
        Name::Is(name) => Some(format!("{key} = {}", quoted(name))),
    };
    let names = [("who", user), ("client-id", client)].into_iter().filter_map(line);
    ["[[quota]]".to_owned()].into_iter().chain(names).collect()
}

/// Numbers and booleans need no quotes.
fn value(text: &str) -> String {
    let is_number = text.parse::<i64>().is_ok_and(|number| number.to_string() == text);
    if is_number || ["true", "false"].contains(&text) { text.to_owned() } else { quoted(text) }
}

/// A string of TOML on one line, without control characters.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        _ if letter.is_control() || escape::is_special(letter) => format!("\\U{:08X}", u32::from(letter)),
        _ => letter.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}
