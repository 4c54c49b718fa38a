use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::NodeMetadata;

use crate::connection::Connections;
use crate::statistics::Counters;

/// The settings of a client's builder, as its driver needs them.
#[derive(Clone, Debug)]
pub(crate) struct DriverConfig {
    pub addresses: Vec<Arc<str>>,
    pub client_id: String,
    /// The client's rack. If it is empty, consumers read from the leaders.
    pub rack: String,
    pub connect_timeout: Duration,
    pub request_timeout: Duration,
    pub connections: Connections,
    pub counters: Counters,
    pub dialer: Option<crate::dialer::Dialer>,
    #[cfg(feature = "tls")]
    pub tls: Option<crate::security::Tls>,
    #[cfg(feature = "tls")]
    pub login: Option<crate::security::Login>,
}

impl DriverConfig {
    /// The address of a node that the metadata names. Empty if it has none.
    pub fn address_of(&self, node: &NodeMetadata) -> Arc<str> {
        if self.dialer.is_some() {
            return crate::dialer::Dialer::address_of(node.node).into();
        }
        node.address.as_str().into()
    }

    pub fn has_login(&self) -> bool {
        #[cfg(feature = "tls")]
        return self.login.is_some();
        #[cfg(not(feature = "tls"))]
        false
    }
}
