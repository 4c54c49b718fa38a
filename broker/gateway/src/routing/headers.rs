//! The headers in which a record has the properties of a message. All values are text.

use bytes::Bytes;

/// The prefix of all these headers.
pub const PREFIX: &str = "amqp.";
/// The exchange to which the message was published. The routing key is the key of the record.
pub const EXCHANGE: &str = "amqp.exchange";
pub const CONTENT_TYPE: &str = "amqp.content-type";
pub const CONTENT_ENCODING: &str = "amqp.content-encoding";
pub const DELIVERY_MODE: &str = "amqp.delivery-mode";
pub const PRIORITY: &str = "amqp.priority";
pub const CORRELATION_ID: &str = "amqp.correlation-id";
pub const REPLY_TO: &str = "amqp.reply-to";
/// The time to live of the message, in milliseconds after the timestamp of the record.
pub const EXPIRATION: &str = "amqp.expiration";
pub const MESSAGE_ID: &str = "amqp.message-id";
pub const TIMESTAMP: &str = "amqp.timestamp";
pub const TYPE: &str = "amqp.type";
pub const USER_ID: &str = "amqp.user-id";
pub const APP_ID: &str = "amqp.app-id";
pub const CLUSTER_ID: &str = "amqp.cluster-id";
/// The only binary header: a table of AMQP with the application's headers that are not strings.
pub const TYPED: &str = "amqp.typed";

/// The number in a header.
pub fn number<T: std::str::FromStr>(value: Option<&Bytes>) -> Option<T> {
    str::from_utf8(value?).ok()?.parse().ok()
}
