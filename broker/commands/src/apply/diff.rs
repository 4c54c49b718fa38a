//! Compares a file with a cluster. This does no I/O. It refuses only what needs no broker, since an earlier
//! broker cannot validate; `validate.rs` asks for the rest.

use std::collections::BTreeSet;

use ringlog_broker_base::metadata::topic_config::{
    REPLICAS, change_settings, check_new, has_no_effect, partition_config,
};
use ringlog_broker_base::metadata::topic_defaults::meaning;
use ringlog_broker_base::security::typed_acls::{check_name, in_usual_form};
use ringlog_client::access::{Pattern, ResourceKind, Rule};
use ringlog_reactor::cold::{ColdCollect, ColdSort};

use super::change::{Change, NewValue};
use super::file::{Kind, Mistake, Wanted, WantedTopic, refused_setting};
use super::present::{Present, PresentTopic};
use super::values::Settings;
use crate::output::counted;

/// The differences between a file and a cluster.
#[derive(Debug, Default)]
pub struct Diff {
    /// The changes, in the order in which they are made.
    pub changes: Vec<Change>,
    /// The deletions that `--delete` does not ask for.
    pub kept: Vec<Change>,
    pub warnings: Vec<String>,
    /// Whether there are several nodes.
    pub is_cluster: bool,
}

/// The changes that make the cluster equal to the file, or all reasons why that is not possible.
pub fn compare(wanted: &Wanted, present: &Present, delete: &[Kind]) -> Result<Diff, Vec<Mistake>> {
    let mut diff = Diff { is_cluster: present.nodes > 1, ..Diff::default() };
    let (mut mistakes, mut deletions) = (Vec::new(), Vec::new());
    for (name, topic) in &wanted.topics {
        let compared = match present.topics.get(name) {
            Some(old) => diff.alter(name, topic, old),
            None => diff.create(name, topic, present.nodes),
        };
        mistakes.extend(compared.err());
    }
    let other_topics =
        present.managed_topics().map(|(name, _)| name).filter(|name| !wanted.topics.contains_key(*name));
    deletions.extend(other_topics.map(|name| Change::DeleteTopic(name.clone())));

    let stored: BTreeSet<Rule> = present.acls.iter().map(with_usual_host).collect_cold();
    let mut named = BTreeSet::new();
    for (typed, at) in &wanted.acls {
        // Other tools store texts such as `user:bob`, and an export has them as they are.
        let usual = in_usual_form(typed.clone());
        let of_user = Rule { principal: usual.principal.clone(), ..typed.clone() };
        let found = [typed, &of_user].into_iter().find(|rule| present.acls.contains(rule));
        let rule = found.map_or(usual, with_usual_host);
        if named.insert(rule.clone()) && !stored.contains(&rule) {
            mistakes.extend(check_acl(&rule).err().map(|why| Mistake { at: *at, why }));
            diff.changes.push(Change::AddAcl(rule));
        }
    }
    let other_acls = present.acls.iter().filter(|rule| !named.contains(&with_usual_host(rule)));
    deletions.extend(other_acls.cloned().map(Change::RemoveAcl));

    for (key, limit) in &wanted.quotas {
        let from = present.quotas.get(key).copied();
        if from != Some(*limit) {
            diff.changes.push(Change::SetQuota { key: key.clone(), from, to: *limit });
        }
    }
    let other_quotas = present.quotas.iter().filter(|(key, _)| !wanted.quotas.contains_key(*key));
    deletions.extend(other_quotas.map(|(key, limit)| Change::RemoveQuota { key: key.clone(), from: *limit }));

    for deletion in deletions {
        if delete.contains(&deletion.kind()) { diff.changes.push(deletion) } else { diff.kept.push(deletion) }
    }
    diff.changes.sort_cold_by_key(Change::rank);
    if mistakes.is_empty() { Ok(diff) } else { Err(mistakes) }
}

/// Kafka's tools write `::1` as `0:0:0:0:0:0:0:1`. Other spellings of a name or a principal are not
/// equivalent.
fn with_usual_host(rule: &Rule) -> Rule {
    Rule { host: in_usual_form(rule.clone()).host, ..rule.clone() }
}

fn check_acl(rule: &Rule) -> Result<(), String> {
    if rule.resource == ResourceKind::Cluster && rule.pattern == Pattern::Prefixed {
        return Err("an ACL for the cluster cannot be `prefixed`; give it its own [[acl]]".to_owned());
    }
    check_name(rule).map_err(|why| why.replace("--prefixed", "`prefixed = true`"))?;
    rule.check().and_then(|()| rule.check_clients())
}

impl Diff {
    fn create(&mut self, name: &str, topic: &WantedTopic, nodes: usize) -> Result<(), Mistake> {
        check_new(&topic.settings).map_err(|why| refused_setting(topic, &why))?;
        if let Some(replicas) = topic.replicas().filter(|replicas| *replicas as usize > nodes) {
            let why = format!(
                "the topic `{name}` cannot have {replicas} replicas on {}; \
                 without `replicas`, it gets up to 3",
                counted(nodes, "node")
            );
            return Err(Mistake { at: topic.place_of(REPLICAS), why });
        }
        self.warn_without_effect(name, topic.settings.keys());
        let partitions = topic.partitions.map_or(1, |(count, _)| count);
        let (name, settings) = (name.to_owned(), topic.settings.clone());
        self.changes.push(Change::CreateTopic { name, partitions, settings });
        Ok(())
    }

    fn alter(&mut self, name: &str, topic: &WantedTopic, old: &PresentTopic) -> Result<(), Mistake> {
        check_fixed(name, topic, old)?;
        let keys: BTreeSet<&String> = old.settings.keys().chain(topic.settings.keys()).collect_cold();
        let new_value = |key: &String| {
            let (from, to) = (old.settings.get(key), topic.settings.get(key));
            let differs = meaning(key, from, old.replicas) != meaning(key, to, old.replicas);
            differs.then(|| NewValue { key: key.clone(), from: from.cloned(), to: to.cloned() })
        };
        let values: Vec<_> = keys.into_iter().filter(|key| *key != REPLICAS).filter_map(new_value).collect();
        if !values.is_empty() {
            let changes: Vec<_> = values.iter().map(|value| value.request(old.replicas)).collect();
            let new = change_settings(&old.settings, &changes).map_err(|why| refused_setting(topic, &why))?;
            if let Some(cause) = cause_of_loss(&old.settings, &new) {
                self.warnings.push(format!("topic {name}: {cause}, and that can delete records"));
            }
            self.warn_without_effect(name, values.iter().filter(|one| one.to.is_some()).map(|one| &one.key));
            self.changes.push(Change::AlterTopic { name: name.to_owned(), replicas: old.replicas, values });
        }
        if let Some((to, _)) = topic.partitions.filter(|(count, _)| *count > old.partitions) {
            self.warnings
                .push(format!("topic {name}: records with a key may go to other partitions than before"));
            self.changes.push(Change::AddPartitions { name: name.to_owned(), from: old.partitions, to });
        }
        Ok(())
    }

    fn warn_without_effect<'a>(&mut self, name: &str, keys: impl Iterator<Item = &'a String>) {
        let warning = |key| format!("topic {name}: `{key}` is stored for Kafka's tools, and has no effect");
        self.warnings.extend(keys.filter(|key| has_no_effect(key)).map(warning));
    }
}

/// Refuses what `apply` cannot change in a topic.
fn check_fixed(name: &str, topic: &WantedTopic, old: &PresentTopic) -> Result<(), Mistake> {
    let again = format!("`ringlog topic delete {name}` deletes it with all its records");
    if let Some((count, at)) = topic.partitions.filter(|(count, _)| *count < old.partitions) {
        let has = old.partitions;
        let why = format!(
            "the topic `{name}` has {has} partitions, and cannot go down to {count}; \
             write `partitions = {has}`, or create it again: {again}"
        );
        return Err(Mistake { at, why });
    }
    if let Some(count) = topic.replicas().filter(|count| *count != old.replicas) {
        let why = format!(
            "the topic `{name}` has {}, not {count}; \
             `ringlog cluster reassign {name} --to NODES` changes that",
            counted(old.replicas as usize, "replica")
        );
        return Err(Mistake { at: topic.place_of(REPLICAS), why });
    }
    let ack = |settings: &Settings| meaning("ack", settings.get("ack"), old.replicas).unwrap_or_default();
    let has = ack(&old.settings);
    if has != ack(&topic.settings) {
        let why = format!(
            "`ack` of the topic `{name}` cannot be changed; write `ack = \"{has}\"` in its settings, \
             or create it again: {again}"
        );
        return Err(Mistake { at: topic.place_of("ack"), why });
    }
    Ok(())
}

/// Why a topic keeps fewer records with the new settings, if it does.
fn cause_of_loss(old: &Settings, new: &Settings) -> Option<String> {
    let (old, new) = (partition_config(old).ok()?, partition_config(new).ok()?);
    let is_less = |new: Option<u64>, old: Option<u64>| new.unwrap_or(u64::MAX) < old.unwrap_or(u64::MAX);
    let is_compacted_earlier = match (&old.compaction, &new.compaction) {
        (Some(old), Some(new)) => {
            new.min_lag_ms < old.min_lag_ms || new.keep_deletes_ms < old.keep_deletes_ms
        }
        _ => false,
    };
    let causes = [
        (is_less(new.retention_ms, old.retention_ms), "retention gets shorter"),
        (is_less(new.retention_bytes, old.retention_bytes), "retention keeps fewer bytes"),
        (new.compaction.is_some() && old.compaction.is_none(), "compaction begins"),
        (is_compacted_earlier, "compaction keeps records for a shorter time"),
        (new.retention_consumed && !old.retention_consumed, "retention removes what the queues have done"),
        (
            old.retention_queues.iter().any(|queue| !new.retention_queues.contains(queue)),
            "retention waits for fewer queues",
        ),
    ];
    let causes = Vec::from_iter(causes.into_iter().filter_map(|(holds, cause)| holds.then_some(cause)));
    (!causes.is_empty()).then(|| causes.join(", "))
}

#[cfg(test)]
mod tests {
    use ringlog_client::access::{Operation, Resource};

    use super::super::{export, file};
    use super::*;

    const ALL: [Kind; 3] = [Kind::Topics, Kind::Acls, Kind::Quotas];

    /// A cluster with the topic `t`, which has these settings and those that a cluster adds.
    fn cluster(settings: &[(&str, &str)]) -> Present {
        let added = [(REPLICAS, "3"), ("min.insync.replicas", "2")];
        let settings = added.iter().chain(settings).map(|(key, value)| ((*key).into(), (*value).into()));
        let topic =
            PresentTopic { partitions: 4, replicas: 3, settings: settings.collect(), is_of_queue: false };
        Present { nodes: 3, topics: [("t".to_owned(), topic)].into(), ..Present::default() }
    }

    fn diff(text: &str, present: &Present) -> Result<Diff, Vec<Mistake>> {
        compare(&file::parse(text).unwrap(), present, &ALL)
    }

    fn topic(rest: &str) -> String {
        format!("[[topic]]\nname = 't'\n{rest}")
    }

    #[test]
    fn other_spellings_and_defaults_are_no_change() {
        for (stored, typed) in [
            (("preallocate", "True"), "preallocate = true"),
            (("cleanup.policy", "delete, compact"), "cleanup.policy = ['Compact', 'delete']"),
            (("min.cleanable.dirty.ratio", "0.10"), "min.cleanable.dirty.ratio = 0.1"),
            (("retention.ms", "+086400000"), "retention.ms = '1d'"),
            (("retention.ms", "604800000"), "ack = 'disk', min.insync.replicas = 2"),
            (("confluent.key.subject.name.strategy", "TopicNameStrategy"), ""),
        ] {
            let found = diff(&topic(&format!("settings = {{ {typed} }}")), &cluster(&[stored]));
            assert_eq!(found.unwrap().changes, [], "{typed}");
        }
    }

    #[test]
    fn a_copy_that_is_switched_off_differs_from_the_default() {
        let off = diff(&topic("settings.remote.storage.enable = false"), &cluster(&[])).unwrap();
        assert_eq!(off.changes[0].to_string(), "~ topic t\n    remote.storage.enable: (default) -> false");
        let on = diff(&topic(""), &cluster(&[("remote.storage.enable", "false")])).unwrap();
        assert_eq!(on.changes[0].to_string(), "~ topic t\n    remote.storage.enable: false -> (default)");
    }

    #[test]
    fn a_change_that_deletes_records_has_a_warning() {
        for (stored, typed, is_loss) in [
            (("retention.ms", "-1"), "", true),
            (("retention.ms", "1000"), "", false),
            (("cleanup.policy", "compact"), "", true),
            (("cleanup.policy", "delete"), "cleanup.policy = 'compact'", true),
            (("retention.bytes", "-1"), "retention.bytes = '1GiB'", true),
            (("retention.queues", "a,b"), "retention.queues = 'b'", true),
            (("min.insync.replicas", "1"), "", false),
            (("message.timestamp.after.max.ms", "3600000"), "", false),
        ] {
            let found = diff(&topic(&format!("settings = {{ {typed} }}")), &cluster(&[stored])).unwrap();
            assert_eq!((found.changes.len(), found.warnings.len()), (1, is_loss.into()), "{stored:?}");
        }
    }

    #[test]
    fn what_cannot_be_done_is_refused() {
        let acl = |rest: &str| format!("[[acl]]\nwho = 'a'\noperations = 'read'\n{rest}");
        for (text, cause) in [
            (topic("partitions = 3"), "cannot go down to 3"),
            (topic("replicas = 2"), "ringlog cluster reassign t"),
            (topic("settings.ack = 'memory'"), "write `ack = \"disk\"`"),
            (topic("settings.segment.ms = 0"), "a number from 1"),
            ("[[topic]]\nname = 'new'\nreplicas = 4".to_owned(), "on 3 nodes"),
            (acl("topic = 'shop*'"), "`prefixed = true`"),
            (acl("topic = 't'\nhost = 'db.example'"), "db.example"),
        ] {
            let mistakes = diff(&text, &cluster(&[])).unwrap_err();
            assert!(mistakes[0].why.contains(cause), "{mistakes:?}");
        }
    }

    #[test]
    fn no_step_allows_more_than_the_old_or_the_new_acls() {
        let acls = |who: &str| {
            let table = format!("[[acl]]\nwho = '{who}'\noperations = 'read'\ntopic = 't'\n");
            format!("{table}{table}deny = true\n")
        };
        let mut present = cluster(&[]);
        present.acls = file::parse(&acls("User:old")).unwrap().acls.into_keys().collect();
        let changes = diff(&format!("{}[[topic]]\nname = 'u'", acls("new")), &present).unwrap().changes;
        let lines: Vec<_> = changes.iter().map(ToString::to_string).collect();
        let expected = ["+ ACL deny", "+ ACL allow", "+ topic u", "- topic t", "- ACL allow", "- ACL deny"];
        assert_eq!(lines.len(), expected.len());
        assert!(lines.iter().zip(expected).all(|(line, begin)| line.starts_with(begin)), "{lines:?}");
    }

    #[test]
    fn an_export_equals_its_cluster_also_with_the_values_of_other_tools() {
        let mut present = cluster(&[("segment.ms", "0"), ("retention.queues", "a \"b\"\n,c")]);
        let usual = Rule::allow("bob", Operation::Read, Resource::topic("t"));
        present.acls = BTreeSet::from([
            Rule { principal: "user:bob".into(), ..usual.clone() },
            Rule { principal: "User:a:b".into(), ..usual.clone() },
            Rule { name: "t ".into(), ..usual.clone() },
            Rule { host: "db.example".into(), ..usual.clone() },
            Rule { host: "0:0:0:0:0:0:0:1".into(), ..usual.clone() },
            Rule { resource: ResourceKind::User, ..usual },
            Rule::allow("*", Operation::All, Resource::CLUSTER),
        ]);
        let quotas =
            "[[quota]]\nwho = '*'\nclient-id = ''\nproduce = 0.5\nconsume = 1e30\nrequest-percentage = 5";
        present.quotas = file::parse(quotas).unwrap().quotas;
        assert_eq!(diff(&export::text(&present), &present).unwrap().changes, []);
    }
}
