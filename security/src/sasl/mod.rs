//! The SASL mechanisms. Names and passwords are taken byte by byte, without SASLprep, as the clients of Kafka
//! send them.

#[cfg(feature = "server")]
mod claims;
pub mod credential;
#[cfg(feature = "server")]
pub mod jwt;
mod mechanism;
pub mod scram;
pub mod single;

pub use mechanism::{Mechanism, SaslError};
