//! What one core knows for security.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_security::access::Access;
use ringlog_security::sasl::credential::{Credential, Hash};

use super::audit::Audit;
use super::counts::Counts;
use super::node::NodeSecurity;
use super::secrets::ADMIN;
use super::unserved::Unserved;
use crate::config::SecurityConfig;

/// What one core knows for security.
pub struct Security {
    node: Arc<NodeSecurity>,
    /// Access rules count.
    is_enforced: bool,
    has_quotas: Cell<bool>,
    access: RefCell<Arc<Access>>,
    /// Grows with each change of `access`. 0: it is not known yet.
    version: Cell<u64>,
    /// What waits to be written into the audit topic.
    pub audit: Audit,
    /// The connections that could not be served.
    pub unserved: Unserved,
    /// For metrics.
    pub counts: RefCell<Counts>,
}

impl Security {
    /// For a core of this node.
    pub fn new(node: Arc<NodeSecurity>) -> Rc<Security> {
        let is_enforced = node.config.has_authentication();
        let audit = Audit::new(node.config.broker.security.audit.unwrap_or(is_enforced));
        let (has_quotas, access, version, unserved, counts) = Default::default();
        Rc::new(Security { node, is_enforced, has_quotas, access, version, audit, unserved, counts })
    }

    /// What all cores share.
    pub fn node(&self) -> &Arc<NodeSecurity> {
        &self.node
    }

    /// The credentials of a user. Empty if there is no such user.
    pub fn credentials(&self, user: &str) -> BTreeMap<Hash, Credential> {
        match self.config().admin_password_file {
            Some(_) if user == ADMIN => self.node.secrets().admin.clone(),
            _ => self.access.borrow().users.get(user).cloned().unwrap_or_default(),
        }
    }

    /// The users, rules and quotas.
    pub fn access(&self) -> Ref<'_, Arc<Access>> {
        self.access.borrow()
    }

    /// Decides by these from now on.
    pub fn set_access(&self, access: Arc<Access>) {
        self.has_quotas.set(!access.quotas.0.is_empty());
        self.access.replace(access);
        self.version.set(self.version.get() + 1);
    }

    /// What was decided is valid while this stays the same.
    pub fn version(&self) -> u64 {
        self.version.get()
    }

    /// Whether access rules count.
    pub fn is_enforced(&self) -> bool {
        self.is_enforced
    }

    /// Whether any client has a quota.
    pub fn has_quotas(&self) -> bool {
        self.has_quotas.get()
    }

    pub fn config(&self) -> &SecurityConfig {
        &self.node.config.broker.security
    }
}
