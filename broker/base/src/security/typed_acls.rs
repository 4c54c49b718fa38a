//! The usual form of an ACL that a person has typed, and its checks, for `ringlog acl` and the console.

use ringlog_protocol::{NameError, TopicName};
use ringlog_security::access::{CLUSTER_NAME, Host, Pattern, Principal, ResourceKind, Rule, SUBJECT_PREFIX};

/// The ACLs of an exchange of AMQP are those of a topic with this before its name.
pub const EXCHANGE_PREFIX: &str = "exchange:";
/// The ACLs of a topic of MQTT are those of a topic with this before its name.
pub const MQTT_PREFIX: &str = "mqtt:";

/// The ACL as it is stored: `bob` becomes `User:bob`, and the cluster needs no name.
pub fn in_usual_form(rule: Rule) -> Rule {
    let name = match rule.resource {
        ResourceKind::Topic => rule.name.trim().to_owned(),
        ResourceKind::Cluster if rule.name.is_empty() => CLUSTER_NAME.to_owned(),
        _ => rule.name,
    };
    let host = rule.host.trim().parse::<Host>().map_or(rule.host.clone(), |host| host.to_string());
    Rule { name, principal: Principal::typed(&rule.principal), host, ..rule }
}

/// Checks the name in a new ACL. An ACL for `orders*` would match no topic, so a denial would protect
/// nothing.
///
/// # Errors
/// What to write instead.
pub fn check_name(rule: &Rule) -> Result<(), String> {
    let name = &rule.name;
    if name.ends_with('*') && (name.len() > 1 || rule.pattern == Pattern::Prefixed) {
        return Err(format!(
            "`{name}` is no pattern; write `*` alone, or the beginning of the names with --prefixed"
        ));
    }
    if name.is_empty() && [ResourceKind::Group, ResourceKind::TransactionalId].contains(&rule.resource) {
        return Err("no group and no transactional id has an empty name; `*` means all".to_owned());
    }
    check_topic_name(rule).map_err(|why| format!("{why}; name each topic by itself"))
}

/// Checks that an ACL for topics can match one. The broker does this for all clients.
///
/// # Errors
/// Why no topic has its name.
pub fn check_topic_name(rule: &Rule) -> Result<(), String> {
    let is_prefix = rule.pattern == Pattern::Prefixed;
    match TopicName::check(&rule.name) {
        _ if rule.resource != ResourceKind::Topic || rule.name == "*" && !is_prefix => Ok(()),
        _ if rule.name.starts_with(MQTT_PREFIX) && rule.name.contains(['+', '#']) => Err(format!(
            "no topic of MQTT has `+` or `#`; write the beginning of the topics, such as `{MQTT_PREFIX}sensors/`, with --prefixed"
        )),
        _ if [SUBJECT_PREFIX, EXCHANGE_PREFIX, MQTT_PREFIX].iter().any(|one| rule.name.starts_with(one)) => {
            Ok(())
        }
        Err(NameError::Dots) if is_prefix => Ok(()),
        checked => {
            checked.map_err(|why| format!("no topic can have the name `{}`: {why}", rule.name.escape_debug()))
        }
    }
}
