//! Users, ACLs and quotas: the types for these methods of [`Admin`].

use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{AccessReply, AccessRequest};
use ringlog_security::access::{Access, Change, Key};
pub use ringlog_security::access::{
    Entity, Name, Operation, Pattern, Permission, Rate, Resource, ResourceKind, Rule,
};
use ringlog_security::sasl::Mechanism;
use ringlog_security::sasl::credential::{Credential, Hash};

use crate::admin::Admin;
use crate::admin::validator::{Proposal, Validator};
use crate::driver::connection::{Connection, unexpected_reply};
use crate::driver::control::{self, too_old};
use crate::driver::pool::Pool;
use crate::error::AdminError;
use crate::platform::boxed_lazily;
use crate::session::Reply;

/// This many of the longest changes fit into one request.
const CHANGES_TOGETHER: usize = 200;

impl Admin {
    #[boxed_lazily(Send + Sync)]
    async fn access(&self, request: AccessRequest) -> Result<AccessReply, AdminError> {
        let work = |pool: Arc<Pool>| async move {
            let send = |connection: &Connection| {
                if !connection.has_security() {
                    return Err(too_old("it is older than version 0.2, and has no users, rules or quotas"));
                }
                connection.send(Kind::Access, 0, &request)
            };
            match control::ask(&pool, &send).await? {
                Reply::Access(found) => Ok(found),
                other => Err(unexpected_reply(&other).into()),
            }
        };
        self.commands.call(work).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn list_access(&self, ask: AccessRequest) -> Result<Access, AdminError> {
        let entries = self.access(ask).await?.entries;
        Access::read(entries.iter().map(|(key, value)| (key, value)))
            .map_err(|why| AdminError::BadAnswer { reason: why.into() })
    }

    #[boxed_lazily(Send + Sync)]
    async fn change_access(&self, changes: Vec<Change>, old_valid: Duration) -> Result<(), AdminError> {
        let old_valid_ms = u64::try_from(old_valid.as_millis()).unwrap_or(u64::MAX);
        for some in changes.chunks(CHANGES_TOGETHER) {
            self.access(AccessRequest::Change { changes: some.to_vec(), old_valid_ms }).await?;
        }
        Ok(())
    }

    /// The users that have a password, with their mechanisms. The broker's first user is not among them.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn users(&self) -> Result<Vec<(String, Vec<&'static str>)>, AdminError> {
        self.list_access(AccessRequest::Users).await.map(mechanisms_by_user)
    }

    /// Adds a user, or replaces its password. The old password stays valid for `old_valid`. The password is
    /// hashed here, which takes some milliseconds, and is not sent.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn set_password(
        &self,
        user: &str,
        password: &[u8],
        old_valid: Duration,
    ) -> Result<(), AdminError> {
        self.store_password(user, password, old_valid).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn store_password(
        &self,
        user: &str,
        password: &[u8],
        old_valid: Duration,
    ) -> Result<(), AdminError> {
        let known = if old_valid.is_zero() {
            Access::default()
        } else {
            self.list_access(AccessRequest::Users).await?
        };
        let changes = Hash::ALL.map(|hash| {
            let old = known.users.get(user).and_then(|own| own.get(&hash));
            let new =
                old.map_or_else(|| Credential::new(hash, password), |old| old.with_password(hash, password));
            Key::User(user.to_owned(), hash).put(&new)
        });
        self.change_access(changes.into(), old_valid).await
    }

    /// Removes the password of a user. The user's ACLs stay. Open connections stay until their authentication
    /// expires.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn remove_user(&self, user: &str) -> Result<(), AdminError> {
        self.change_access(
            Hash::ALL.map(|hash| Key::User(user.to_owned(), hash).remove()).into(),
            Duration::ZERO,
        )
        .await
    }

    /// All ACLs.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn rules(&self) -> Result<Vec<Rule>, AdminError> {
        Ok(self.list_access(AccessRequest::Rules).await?.rules.iter().cloned().collect())
    }

    /// Adds ACLs. An ACL that exists already is unchanged.
    ///
    /// # Cancel safety
    /// If the future is dropped, all, some or none of the changes may be made. It can be repeated.
    pub async fn add_rules(&self, rules: &[Rule]) -> Result<(), AdminError> {
        self.change_access(adding(rules), Duration::ZERO).await
    }

    /// Removes ACLs. The change also applies to clients that are connected.
    ///
    /// # Cancel safety
    /// If the future is dropped, all, some or none of the changes may be made. It can be repeated.
    pub async fn remove_rules(&self, rules: &[Rule]) -> Result<(), AdminError> {
        self.change_access(removing(rules), Duration::ZERO).await
    }

    /// Whether a client may do what `wish` would allow, and the ACL or the other reason that decides.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn test_access(&self, wish: &Rule) -> Result<(bool, String), AdminError> {
        let (rule, _) = Key::Rule(wish.clone()).remove();
        self.access(AccessRequest::Test { rule }).await.map(|reply| (reply.is_allowed, reply.reason))
    }

    /// All quotas, in units a second for each node.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn quotas(&self) -> Result<Vec<(Entity, Rate, f64)>, AdminError> {
        let quotas = self.list_access(AccessRequest::Quotas).await?.quotas.0.into_iter();
        Ok(quotas.map(|((entity, rate), limit)| (entity, rate, limit)).collect())
    }

    /// Sets quotas of some clients. `None` removes one.
    ///
    /// # Cancel safety
    /// If the future is dropped, all, some or none of the changes may be made. It can be repeated.
    pub async fn set_quotas(
        &self,
        clients: &Entity,
        limits: &[(Rate, Option<f64>)],
    ) -> Result<(), AdminError> {
        self.change_access(limiting(clients, limits), Duration::ZERO).await
    }
}

impl Validator {
    /// Validates new ACLs.
    pub async fn add_rules(&self, rules: &[Rule]) -> Result<(), AdminError> {
        self.change_access(adding(rules)).await
    }

    /// Validates the removal of ACLs.
    pub async fn remove_rules(&self, rules: &[Rule]) -> Result<(), AdminError> {
        self.change_access(removing(rules)).await
    }

    /// Validates quotas of some clients. `None` removes one.
    pub async fn set_quotas(
        &self,
        clients: &Entity,
        limits: &[(Rate, Option<f64>)],
    ) -> Result<(), AdminError> {
        self.change_access(limiting(clients, limits)).await
    }

    async fn change_access(&self, changes: Vec<Change>) -> Result<(), AdminError> {
        for some in changes.chunks(CHANGES_TOGETHER) {
            let request = AccessRequest::Change { changes: some.to_vec(), old_valid_ms: 0 };
            self.ask(Proposal::Access(request)).await?;
        }
        Ok(())
    }
}

#[inline]
fn adding(rules: &[Rule]) -> Vec<Change> {
    rules.iter().map(|rule| Key::Rule(rule.clone()).put(&())).collect()
}

#[inline]
fn removing(rules: &[Rule]) -> Vec<Change> {
    rules.iter().map(|rule| Key::Rule(rule.clone()).remove()).collect()
}

#[inline]
fn limiting(clients: &Entity, limits: &[(Rate, Option<f64>)]) -> Vec<Change> {
    let changes = limits.iter().map(|(rate, limit)| {
        let key = Key::Quota(clients.clone(), *rate);
        limit.map_or_else(|| key.remove(), |limit| key.put(&limit))
    });
    changes.collect()
}

#[inline]
fn mechanisms_by_user(access: Access) -> Vec<(String, Vec<&'static str>)> {
    let users = access.users.into_iter();
    users
        .map(|(name, own)| (name, own.into_keys().map(|hash| Mechanism::Scram(hash).name()).collect()))
        .collect()
}
