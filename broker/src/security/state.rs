//! What one core knows for security.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_reactor::marks::mutant;
use ringlog_security::sasl::credential::{Credential, Hash};

use super::caller::{Caller, Proof};
use super::node::NodeSecurity;
use super::secrets::ADMIN;
use super::unserved::Unserved;
use crate::config::{Mode, SecurityConfig};

/// See the head of this file.
pub struct Security {
    node: Arc<NodeSecurity>,
    /// The connections that could not be served.
    pub unserved: Unserved,
}

impl Security {
    /// For a core of this node.
    pub fn new(node: Arc<NodeSecurity>) -> Rc<Security> {
        Rc::new(Security { node, unserved: Unserved::default() })
    }

    /// What all cores share.
    pub fn node(&self) -> &Arc<NodeSecurity> {
        &self.node
    }

    /// Whether the client must log in before its first request.
    pub fn needs_login(&self, caller: &Caller) -> bool {
        self.config().authentication() == Mode::Required
            && caller.proof == Proof::None
            && !mutant("served-before-login")
    }

    /// The credentials of a user. Empty if there is no such user.
    pub fn credentials(&self, user: &str) -> BTreeMap<Hash, Credential> {
        match self.config().admin_password_file {
            Some(_) if user == ADMIN => self.node.secrets().admin.clone(),
            _ => BTreeMap::new(),
        }
    }

    /// The settings.
    pub fn config(&self) -> &SecurityConfig {
        &self.node.config
    }
}
