//! The changes of a cluster: their order, their text in a diff, and their requests.

use std::fmt;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use ringlog_broker_base::metadata::topic_config::{MIN_IN_SYNC, SettingChange};
use ringlog_broker_base::metadata::topic_defaults::default_of;
use ringlog_client::access::{Entity, Name, Permission, Rate, ResourceKind, Rule};
use ringlog_client::{Admin, AdminError, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;
use serde_json::{Value, json};

use super::file::{Kind, RATES};
use super::present::REQUESTS_TOGETHER;
use super::values::{Settings, limit_text, with_unit};
use crate::output::counted;

/// The library sends this many ACLs in one request, so they have one outcome.
pub const ACLS_TOGETHER: usize = 200;
/// How often progress is printed. Creating thousands of topics takes minutes.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// One change of a cluster.
#[derive(Debug, PartialEq)]
pub enum Change {
    AddAcl(Rule),
    SetQuota { key: (Entity, Rate), from: Option<f64>, to: f64 },
    CreateTopic { name: String, partitions: u32, settings: Settings },
    AlterTopic { name: String, replicas: u32, values: Vec<NewValue> },
    AddPartitions { name: String, from: u32, to: u32 },
    RemoveQuota { key: (Entity, Rate), from: f64 },
    DeleteTopic(String),
    RemoveAcl(Rule),
}

/// The change of one setting. `None` is its default.
#[derive(Debug, PartialEq, serde::Serialize)]
pub struct NewValue {
    pub key: String,
    pub from: Option<String>,
    pub to: Option<String>,
}

impl NewValue {
    /// The change for a topic with this many replicas. The default of `min.insync.replicas` is sent as a
    /// value: a broker would take it from the partition with the fewest replicas, so after a move of single
    /// partitions the diff would never be empty.
    pub fn request(&self, replicas: u32) -> SettingChange {
        let named_default = || default_of(&self.key, replicas).filter(|_| self.key == MIN_IN_SYNC);
        (self.key.clone(), self.to.clone().or_else(named_default))
    }
}

/// Makes the changes, and stops after a failure. Returns the outcomes of those that were tried, which are the
/// first ones.
pub fn make_all(admin: &Admin, changes: &[Change], is_cluster: bool) -> Vec<Result<(), AdminError>> {
    let (mut outcomes, mut said_at) = (Vec::new(), Instant::now());
    for step in changes.chunk_by(|one, next| one.rank() == next.rank()) {
        let together = match step[0] {
            Change::AddAcl(_) | Change::RemoveAcl(_) => ACLS_TOGETHER,
            // Placement depends on the existing partitions, so concurrent requests would get the same nodes.
            Change::CreateTopic { .. } | Change::AddPartitions { .. } if is_cluster => 1,
            _ => REQUESTS_TOGETHER,
        };
        for some in step.chunks(together) {
            if said_at.elapsed() >= PROGRESS_EVERY {
                say!("made {} of {} changes so far", outcomes.len(), changes.len());
                said_at = Instant::now();
            }
            let rules: Vec<Rule> = some.iter().filter_map(Change::rule).cloned().collect();
            let made = match some[0] {
                Change::AddAcl(_) => vec![block_on(admin.add_rules(&rules)); some.len()],
                Change::RemoveAcl(_) => vec![block_on(admin.remove_rules(&rules)); some.len()],
                _ => block_on(join_all(some.iter().map(|change| change.make(admin)))),
            };
            let has_failed = made.iter().any(Result::is_err);
            outcomes.extend(made);
            if has_failed {
                return outcomes;
            }
        }
    }
    outcomes
}

impl Change {
    pub fn kind(&self) -> Kind {
        match self {
            Change::AddAcl(_) | Change::RemoveAcl(_) => Kind::Acls,
            Change::SetQuota { .. } | Change::RemoveQuota { .. } => Kind::Quotas,
            _ => Kind::Topics,
        }
    }

    /// Lower ranks are made first, so that a failure leaves a safe state. Deny ACLs are added before allow
    /// ACLs and removed after them, and a topic is never without its ACLs. Deletions follow all additions.
    pub fn rank(&self) -> u8 {
        match self {
            Change::AddAcl(rule) if rule.permission == Permission::Deny => 0,
            Change::AddAcl(_) => 1,
            Change::SetQuota { .. } => 2,
            Change::CreateTopic { .. } => 3,
            Change::AlterTopic { .. } => 4,
            Change::AddPartitions { .. } => 5,
            Change::RemoveQuota { .. } => 6,
            Change::DeleteTopic(_) => 7,
            // One of these may be the user's own permission to remove ACLs.
            Change::RemoveAcl(rule) if rule.resource == ResourceKind::Cluster => 10,
            Change::RemoveAcl(rule) if rule.permission == Permission::Deny => 9,
            Change::RemoveAcl(_) => 8,
        }
    }

    /// `create`, `change` or `delete`.
    pub fn action(&self) -> &'static str {
        match self {
            Change::AddAcl(_) | Change::CreateTopic { .. } | Change::SetQuota { from: None, .. } => "create",
            Change::SetQuota { .. } | Change::AlterTopic { .. } | Change::AddPartitions { .. } => "change",
            Change::RemoveQuota { .. } | Change::DeleteTopic(_) | Change::RemoveAcl(_) => "delete",
        }
    }

    pub fn rule(&self) -> Option<&Rule> {
        match self {
            Change::AddAcl(rule) | Change::RemoveAcl(rule) => Some(rule),
            _ => None,
        }
    }

    async fn make(&self, admin: &Admin) -> Result<(), AdminError> {
        match self {
            Change::AddAcl(_) | Change::RemoveAcl(_) => unreachable!("`make_all` sends ACLs together"),
            Change::SetQuota { key: (clients, rate), to, .. } => {
                admin.set_quotas(clients, &[(*rate, Some(*to))]).await
            }
            Change::RemoveQuota { key: (clients, rate), .. } => {
                admin.set_quotas(clients, &[(*rate, None)]).await
            }
            Change::CreateTopic { name, partitions, settings } => {
                let request = admin.create_topic(name).partitions(*partitions);
                let request =
                    settings.iter().fold(request, |request, (key, value)| request.config(key, value));
                request.send().await.map(drop)
            }
            Change::AlterTopic { name, replicas, values } => {
                admin.alter_topic(name, values.iter().map(|value| value.request(*replicas))).await
            }
            Change::AddPartitions { name, to, .. } => admin.add_partitions(name, *to).await,
            Change::DeleteTopic(name) => admin.delete_topic(name).await,
        }
    }

    /// What is changed, on one line.
    pub fn subject(&self) -> String {
        let subject = match self {
            Change::AddAcl(rule) | Change::RemoveAcl(rule) => format!("ACL {rule}"),
            Change::SetQuota { key, .. } | Change::RemoveQuota { key, .. } => {
                let (Entity { user, client }, rate) = key;
                let names = [("user", user), ("client id", client)].into_iter();
                let named = names.filter(|(_, name)| **name != Name::Any);
                let clients: Vec<_> = named.map(|(what, name)| format!("{what} {name}")).collect();
                let word = RATES.iter().find(|(_, known)| known == rate).map_or("", |(word, _)| word);
                format!("quota {word} of {}", clients.join(" and "))
            }
            Change::CreateTopic { name, .. }
            | Change::AlterTopic { name, .. }
            | Change::AddPartitions { name, .. }
            | Change::DeleteTopic(name) => format!("topic {name}"),
        };
        one_line(&subject).into_owned()
    }

    pub fn json(&self) -> Value {
        let quota = |(Entity { user, client }, rate): &(Entity, Rate), from: Option<f64>, to: Option<f64>| {
            let quota = json!({"user": user, "client": client, "rate": rate});
            json!({"quota": quota, "from": from, "to": to})
        };
        let mut object = match self {
            Change::AddAcl(rule) | Change::RemoveAcl(rule) => json!({"acl": rule}),
            Change::SetQuota { key, from, to } => quota(key, *from, Some(*to)),
            Change::RemoveQuota { key, from } => quota(key, Some(*from), None),
            Change::CreateTopic { name, partitions, settings } => {
                let value = |(key, to)| json!({"key": key, "from": null, "to": to});
                let settings: Vec<_> = settings.iter().map(value).collect();
                json!({"topic": name, "partitions": {"from": null, "to": partitions}, "settings": settings})
            }
            Change::AlterTopic { name, values, .. } => json!({"topic": name, "settings": values}),
            Change::AddPartitions { name, from, to } => {
                json!({"topic": name, "partitions": {"from": from, "to": to}})
            }
            Change::DeleteTopic(name) => json!({"topic": name}),
        };
        object["action"] = self.action().into();
        object
    }
}

/// The lines of the change in a diff.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject();
        let shown = |key: &str, value: &str| match value {
            "" => "\"\"".to_owned(),
            _ => one_line(&with_unit(key, value)).into_owned(),
        };
        match self {
            Change::AddAcl(_) => write!(f, "+ {subject}"),
            Change::RemoveAcl(_) => write!(f, "- {subject}"),
            Change::DeleteTopic(_) => write!(f, "- {subject}, with all its records"),
            Change::RemoveQuota { key, from } => write!(f, "- {subject}: {}", limit_text(key.1, *from)),
            Change::SetQuota { key, from: None, to } => write!(f, "+ {subject}: {}", limit_text(key.1, *to)),
            Change::SetQuota { key, from: Some(from), to } => {
                write!(f, "~ {subject}: {} -> {}", limit_text(key.1, *from), limit_text(key.1, *to))
            }
            Change::AddPartitions { from, to, .. } => write!(f, "~ {subject}: {from} -> {to} partitions"),
            Change::CreateTopic { partitions, settings, .. } => {
                write!(f, "+ {subject}: {}", counted(*partitions as usize, "partition"))?;
                settings.iter().try_for_each(|(key, value)| write!(f, "\n    {key} = {}", shown(key, value)))
            }
            Change::AlterTopic { replicas, values, .. } => {
                write!(f, "~ {subject}")?;
                values.iter().try_for_each(|NewValue { key, from, to }| {
                    let [from, to] = [from, to].map(|value| match (value, default_of(key, *replicas)) {
                        (Some(value), _) => shown(key, value),
                        (None, Some(default)) => format!("{} (default)", shown(key, &default)),
                        (None, None) => "(default)".to_owned(),
                    });
                    write!(f, "\n    {}: {from} -> {to}", one_line(key))
                })
            }
        }
    }
}
