//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Kafka's protocol for a broker: bytes in, values out.
//!
//! The crate `kafka-protocol` decodes requests and encodes replies. It does not check the counts in a
//! request before it allocates memory for them, so [`shape`] checks them first. The frequent requests are
//! read and answered here, without any allocation: [`produce`], [`fetch`], [`heartbeat`] and
//! [`offset_commit`].
#![forbid(unsafe_code)]

pub mod assignment;
#[cfg(feature = "client")]
pub mod client;
mod cursor;
pub mod fetch;
pub mod fetched;
mod fields;
pub mod group_log;
pub mod heartbeat;
pub mod kinds;
pub mod offset_commit;
pub mod produce;
pub mod reply;
pub mod request;
pub mod schedules;
pub mod shape;
mod shapes;
pub mod share;
pub mod transaction_log;
mod writer;

pub use cursor::{Header, Items, Topic};
pub use fields::{MAX_VARINT_BYTES, varint};
pub use kafka_protocol::ResponseError as Code;
pub use kafka_protocol::messages;
pub use kafka_protocol::protocol::{self, StrBytes};
pub use uuid::Uuid;
