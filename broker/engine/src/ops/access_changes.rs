//! Reads and changes users, ACLs and quotas, on the controller's core.

use std::sync::Arc;

use ringlog_broker_base::limits::{MAX_ACCESS_BYTES, MAX_ACCESS_ENTRY_BYTES};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::secrets::ADMIN;
use ringlog_broker_base::security::typed_acls::check_topic_name;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_reactor::{boxed, wall_clock_ms};
use ringlog_security::access::{Access, Change, Entries, Key, Operation, Quotas, Resource, Rule};
use ringlog_security::sasl::credential::Credential;

use super::access::{Allowed, check, decide_with_reason};
use super::error::{ErrorKind, HasKind};
use super::permissions::to;
use crate::shard::state::Shard;

/// Why a change was not made.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{1}")]
pub struct NotChanged(ErrorKind, String);

impl HasKind for NotChanged {
    fn kind(&self) -> ErrorKind {
        self.0
    }
}

impl NotChanged {
    /// The error for an invalid request.
    pub fn invalid(why: impl ToString) -> NotChanged {
        NotChanged(ErrorKind::InvalidAccess, why.to_string())
    }

    /// Converts any other error.
    pub fn of(error: impl HasKind) -> NotChanged {
        NotChanged(error.kind(), error.to_string())
    }
}

/// The users and the ACLs.
#[boxed]
pub async fn users_and_acls(shard: &Shard, _: Allowed<to::ListUsersAndAcls>) -> Arc<Access> {
    newest(shard).await
}

/// The users and the ACLs, for a client that plans a change of them.
pub async fn before_change(shard: &Shard, _: Allowed<to::ChangeUsersAndAcls>) -> Arc<Access> {
    newest(shard).await
}

/// Whether any client may do something, and why.
#[boxed]
pub async fn explain(
    shard: &Shard,
    _: Allowed<to::ListUsersAndAcls>,
    client: &Caller,
    operation: Operation,
    resource: Resource<'_>,
) -> (bool, String) {
    newest(shard).await;
    decide_with_reason(shard, client, operation, resource)
}

/// The quotas.
#[boxed]
pub async fn quotas(shard: &Shard, _: Allowed<to::ListQuotas>) -> Quotas {
    Quotas(newest(shard).await.quotas.0.clone())
}

/// Waits until this node has the newest users and ACLs, so that a check sees a permission that was just
/// granted.
#[boxed]
pub async fn catch_up(shard: &Shard) {
    shard.decider().catch_up().await;
}

/// The users, ACLs and quotas with all changes that any node has confirmed. Without a quorum, what this node
/// knows.
async fn newest(shard: &Shard) -> Arc<Access> {
    catch_up(shard).await;
    shard.security().access().clone()
}

/// Checks one change, and that the client may make it.
pub fn check_change(shard: &Shard, caller: &Caller, (text, value): &Change) -> Result<Key, NotChanged> {
    let (key, security) = (Key::read(text).map_err(NotChanged::invalid)?, shard.security());
    let allowed = match key {
        Key::Quota(..) => check::<to::ChangeQuotas, _>(shard, caller, ()).map(drop),
        _ => check::<to::ChangeUsersAndAcls, _>(shard, caller, ()).map(drop),
    };
    allowed.map_err(NotChanged::of)?;
    let why = match &key {
        _ if bytes(text, value.as_ref()).max(text.len()) > MAX_ACCESS_ENTRY_BYTES => {
            format!("a user, a rule or a quota may have {MAX_ACCESS_ENTRY_BYTES} bytes; choose shorter names")
        }
        Key::User(name, _)
            if name == ADMIN && value.is_some() && security.config().admin_password_file.is_some() =>
        {
            "the password of `admin` is in the broker's --admin-password-file; change that file on all nodes"
                .to_owned()
        }
        Key::Rule(_) if !security.is_enforced() => {
            "this broker has no logins, so rules would have no effect; start it with --admin-password-file"
                .to_owned()
        }
        _ => {
            Access::read(value.iter().map(|value| (text, value))).map_err(NotChanged::invalid)?;
            // A stored ACL is not checked: a program that created it with an earlier version may resend it.
            let is_stored = |rule: &Rule| security.access().rules.contains(rule);
            if let (Key::Rule(rule), Some(_)) = (&key, value)
                && !is_stored(rule)
            {
                check_new_rule(rule).map_err(NotChanged::invalid)?;
            }
            return Ok(key);
        }
    };
    Err(NotChanged::invalid(why))
}

/// An ACL that can never match is refused, because one that denies would protect nothing.
pub fn check_new_rule(rule: &Rule) -> Result<(), String> {
    rule.check_clients()?;
    check_topic_name(rule).map_err(|why| format!("{why}; `*` alone or a prefixed ACL is for many topics"))
}

fn bytes(key: &str, value: Option<&String>) -> usize {
    value.map_or(0, |value| key.len() + value.len())
}

/// Makes changes. When this returns, they are durable, and all cores of this node follow them.
#[boxed]
pub async fn change(shard: &Shard, caller: &Caller, changes: Vec<Change>) -> Result<(), NotChanged> {
    let keys = changes.iter().map(|one| check_change(shard, caller, one)).collect::<Result<Vec<_>, _>>()?;
    let stored = if changes.is_empty() { Ok(()) } else { store(ByBroker, shard, &changes).await };
    if stored.is_ok() {
        for (key, (_, value)) in keys.iter().zip(&changes) {
            let limit =
                value.as_ref().filter(|_| matches!(key, Key::Quota(..))).map(|limit| format!(": {limit}"));
            let action = if value.is_some() { "set" } else { "remove" };
            shard.security().audit.changed(
                caller,
                action,
                format_args!("{key}{}", limit.unwrap_or_default()),
            );
        }
    }
    stored
}

/// As [`change`]. The old password of each changed user stays valid for `old_valid_ms`.
#[boxed]
pub async fn change_keeping_passwords(
    shard: &Shard,
    caller: &Caller,
    mut changes: Vec<Change>,
    old_valid_ms: u64,
) -> Result<(), NotChanged> {
    let access = newest(shard).await;
    for one in changes.iter_mut().filter(|_| old_valid_ms > 0) {
        keep_old_password(&access, check_change(shard, caller, one)?, one, old_valid_ms)?;
    }
    change(shard, caller, changes).await
}

fn keep_old_password(
    access: &Access,
    key: Key,
    change: &mut Change,
    valid_ms: u64,
) -> Result<(), NotChanged> {
    let (Key::User(name, hash), Some(value)) = (&key, &change.1) else { return Ok(()) };
    let Some(old) = access.users.get(name).and_then(|own| own.get(hash)) else { return Ok(()) };
    let mut new: Credential = serde_json::from_str(value).expect("the change was checked");
    if (&new.salt, new.rounds) != (&old.salt, old.rounds) {
        return Err(NotChanged::invalid("the password was changed meanwhile; try again"));
    }
    new.keep_old(old, wall_clock_ms().saturating_add_unsigned(valid_ms));
    *change = key.put(&new);
    Ok(())
}

/// Checks that [`change`] would make these changes.
#[boxed]
pub async fn validate(shard: &Shard, caller: &Caller, changes: &[Change]) -> Result<(), NotChanged> {
    catch_up(shard).await;
    changes.iter().try_for_each(|one| check_change(shard, caller, one).map(drop))?;
    if changes.is_empty() { Ok(()) } else { check_storable(shard, changes).await }
}

#[boxed]
pub async fn store(_: ByBroker, shard: &Shard, changes: &[Change]) -> Result<(), NotChanged> {
    check_storable(shard, changes).await?;
    shard.decider().change_access(changes).await.map_err(NotChanged::of)
}

async fn check_storable(shard: &Shard, changes: &[Change]) -> Result<(), NotChanged> {
    let decider = shard.decider();
    if !decider.can_store_access().await {
        return Err(NotChanged::of(ErrorKind::LevelTooLow));
    }
    decider.with_access(|entries| check_room(entries, changes, decider.bytes_of_groups()))
}

fn check_room(entries: &Entries, changes: &[Change], of_groups: usize) -> Result<(), NotChanged> {
    let present: usize = entries.iter().map(|(key, value)| bytes(key, Some(value))).sum();
    let more: usize = changes
        .iter()
        .map(|(key, value)| bytes(key, value.as_ref()).saturating_sub(bytes(key, entries.get(key))))
        .sum();
    match more > 0 && of_groups + present + more > MAX_ACCESS_BYTES {
        true => Err(NotChanged::invalid(format!(
            "users, rules, quotas and queues may have {} MiB together; remove some, or use prefixed rules",
            MAX_ACCESS_BYTES >> 20
        ))),
        false => Ok(()),
    }
}
