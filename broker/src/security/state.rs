//! What one core knows for security.

use std::rc::Rc;
use std::sync::Arc;

use super::node::NodeSecurity;
use super::unserved::Unserved;
use crate::config::SecurityConfig;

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

    /// The settings.
    pub fn config(&self) -> &SecurityConfig {
        &self.node.config
    }
}
