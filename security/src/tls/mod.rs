//! TLS 1.2 and 1.3. Only this folder names `rustls`.

mod apart;
#[cfg(feature = "server")]
pub mod as_client;
#[cfg(feature = "server")]
pub mod certificate;
#[cfg(feature = "server")]
pub mod chain;
mod clients;
mod config;
#[cfg(feature = "more-curves")]
pub(crate) mod curves;
#[cfg(feature = "server")]
mod der;
mod files;
mod key;
#[cfg(feature = "server")]
pub mod names;
mod nodes;
mod provider;
mod session;
#[cfg(feature = "server")]
mod x509;

pub use config::{Acceptor, Authorities, Connector, Identity};
pub use provider::provider;
pub use session::{Session, TlsError, begins_with_tls};
