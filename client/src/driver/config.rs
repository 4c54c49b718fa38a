use std::sync::Arc;
use std::time::Duration;

use crate::connection::Connections;
use crate::statistics::Counters;

/// The settings of a client's builder, as its driver needs them.
#[derive(Clone, Debug)]
pub(crate) struct DriverConfig {
    pub addresses: Vec<Arc<str>>,
    pub client_id: String,
    pub connect_timeout: Duration,
    pub request_timeout: Duration,
    pub connections: Connections,
    pub counters: Counters,
    #[cfg(feature = "tls")]
    pub tls: Option<crate::security::Tls>,
    #[cfg(feature = "tls")]
    pub login: Option<crate::security::Login>,
}

impl DriverConfig {
    pub fn has_login(&self) -> bool {
        #[cfg(feature = "tls")]
        return self.login.is_some();
        #[cfg(not(feature = "tls"))]
        false
    }
}
