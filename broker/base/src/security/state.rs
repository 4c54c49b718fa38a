//! What one core knows for security.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_replication::cluster::state::NODES;
use ringlog_security::access::Access;
use ringlog_security::sasl::credential::{Credential, Hash};

use super::audit::Audit;
use super::caller::Caller;
use super::counts::Counts;
use super::node::NodeSecurity;
use super::secrets::ADMIN;
use super::turns::Turns;
use super::unserved::Unserved;
use crate::config::SecurityConfig;

/// In audit records and metrics, the mechanism of a client that is known by its certificate.
pub const CERTIFICATE: &str = "certificate";
/// In audit records and metrics, the mechanism of a client that is refused before it has shown who it is.
pub const NO_LOGIN: &str = "none";

/// What one core knows for security.
pub struct Security {
    node: Arc<NodeSecurity>,
    /// Whether ACLs are enforced.
    is_enforced: bool,
    has_quotas: Cell<bool>,
    access: RefCell<Arc<Access>>,
    /// Grows with each change of `access`. 0: it is not known yet.
    version: Cell<u64>,
    /// What waits to be written into the audit topic.
    pub audit: Audit,
    /// The clients that could not be served.
    pub unserved: Unserved,
    /// The peer connections that could not be served. Clients cannot use up their log lines.
    unserved_nodes: Unserved,
    /// The clients that wait for the worker threads.
    pub turns: Turns,
    /// The counters for metrics.
    pub counts: RefCell<Counts>,
}

impl Security {
    /// Creates the state for one core of this node.
    pub fn new(node: Arc<NodeSecurity>) -> Rc<Security> {
        let is_enforced = node.config.has_authentication();
        let audit = Audit::new(node.config.broker.security.audit.unwrap_or(is_enforced));
        Rc::new(Security {
            node,
            is_enforced,
            has_quotas: Default::default(),
            access: Default::default(),
            version: Default::default(),
            audit,
            unserved: Default::default(),
            unserved_nodes: Default::default(),
            turns: Default::default(),
            counts: Default::default(),
        })
    }

    /// What all cores share.
    pub fn node(&self) -> &Arc<NodeSecurity> {
        &self.node
    }

    /// Audits and counts a successful authentication.
    pub fn admit(&self, caller: &Caller, mechanism: &'static str) {
        self.record(caller, mechanism, None);
    }

    /// Logs, records and counts that a connection is refused. `who` is its name in the log.
    pub fn refuse(&self, who: &str, caller: &Caller, mechanism: &'static str, reason: &str) {
        let lines = if caller.listener.protocol == NODES { &self.unserved_nodes } else { &self.unserved };
        lines.note(who, caller.address, reason);
        self.record(caller, mechanism, Some(reason));
    }

    pub(super) fn record(&self, caller: &Caller, mechanism: &'static str, refusal: Option<&str>) {
        self.audit.tried(caller, "login", mechanism, refusal);
        let logins = &mut self.counts.borrow_mut().logins;
        logins.entry((caller.listener.protocol, mechanism)).or_default()[usize::from(refusal.is_some())] += 1;
    }

    /// A credential that no password fits. It looks like that of some user, so that a client cannot find out
    /// which users exist.
    pub(super) fn credential_of_unknown(&self, hash: Hash, user: &str) -> Credential {
        let secret = self.node.cluster_id.get().expect("clients log in after the start");
        let users = &self.access.borrow().users;
        let like = |choice: usize| users.values().nth(choice.checked_rem(users.len())?)?.get(&hash);
        Credential::of_unknown(hash, user, secret.as_bytes(), like)
    }

    /// The credentials of a user. Empty if there is no such user.
    pub fn credentials(&self, user: &str) -> BTreeMap<Hash, Credential> {
        match self.config().admin_password_file {
            Some(_) if user == ADMIN => self.node.secrets().admin.clone(),
            _ => self.access.borrow().users.get(user).cloned().unwrap_or_default(),
        }
    }

    /// The users, ACLs and quotas.
    pub fn access(&self) -> Ref<'_, Arc<Access>> {
        self.access.borrow()
    }

    /// Uses these users, ACLs and quotas for all later decisions.
    pub fn set_access(&self, access: Arc<Access>) {
        self.has_quotas.set(!access.quotas.0.is_empty());
        self.access.replace(access);
        self.version.set(self.version.get() + 1);
    }

    /// Changes with the users, ACLs and quotas. A cached decision is valid while this stays the same.
    #[inline]
    pub fn version(&self) -> u64 {
        self.version.get()
    }

    /// Whether ACLs are enforced.
    pub fn is_enforced(&self) -> bool {
        self.is_enforced
    }

    /// Whether any client has a quota.
    #[inline]
    pub fn has_quotas(&self) -> bool {
        self.has_quotas.get()
    }

    pub fn config(&self) -> &SecurityConfig {
        &self.node.config.broker.security
    }
}
