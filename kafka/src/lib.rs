//! Kafka's protocol for a broker: bytes in, values out.
//!
//! The crate `kafka-protocol` decodes requests and encodes replies. It does not check the counts in a
//! request before it allocates memory for them, so [`shape`] checks them first. The reply to a fetch is
//! encoded here, because its batches are not copied. [`produce`] reads a produce and writes its usual reply
//! without any allocation.
#![forbid(unsafe_code)]

pub mod assignment;
#[cfg(feature = "client")]
pub mod client;
pub mod fetched;
mod fields;
pub mod group_log;
pub mod kinds;
pub mod produce;
pub mod reply;
pub mod request;
pub mod shape;
mod shapes;
pub mod transaction_log;

pub use kafka_protocol::ResponseError as Code;
pub use kafka_protocol::messages;
pub use kafka_protocol::protocol::{self, StrBytes};
pub use uuid::Uuid;
