//! What the registry needs of its node. The registry writes as the node, so no leader checks or records its
//! users.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ringlog_broker_base::security::caller::Caller;
use ringlog_security::access::Operation;

use crate::users::User;

/// The answer of a core. `None`: the node stops.
pub type Asked<'a, T> = BoxFuture<'a, Option<T>>;

/// The node of a registry.
pub trait Host: Send + Sync {
    /// Waits until the node serves clients, and returns the user as which the registry acts.
    fn own_user(&self) -> Asked<'_, User>;

    /// Whether the node enforces ACLs.
    fn has_acls(&self) -> bool;

    /// For each subject, whether the caller may read it. A refusal gets no audit record.
    fn may_read(&self, caller: Caller, subjects: Vec<Arc<str>>) -> Asked<'_, Vec<bool>>;

    /// Checks an operation on a subject, or with `None` on the whole registry. A refusal gets an audit
    /// record.
    fn check(
        &self,
        caller: Caller,
        operation: Operation,
        subject: Option<String>,
    ) -> Asked<'_, Result<(), String>>;

    /// Writes the audit record of a change that is stored.
    fn changed(&self, caller: Caller, action: &'static str, what: String) -> Asked<'_, ()>;
}
