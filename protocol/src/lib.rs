//! Ringlog's wire protocol: frames, messages, record batches and errors.
//!
//! This crate does no I/O, uses no clock and starts no threads. `docs/wire.md` describes every byte, and the
//! golden tests in `tests/` compare the code with that page. All input is treated as hostile: lengths are
//! checked before use, and no decoder allocates more than a small multiple of its input.
//!
//! - [`frame`]: the 16-byte header, and how received bytes are split into frames;
//! - [`FrameReader`]: returns the frames of a connection, for clients in tests and tools;
//! - [`messages`]: the bodies; [`body`]: their layout and validation;
//! - [`mod@encode`]: encodes frames;
//! - [`errors`]: error codes;
//! - [`batch`]: Kafka's record batch v2, which is sent unchanged after the body;
//! - `codec` (feature `codecs`): the codecs of compressed batches;
//! - [`names`], [`partitioner`], [`producer_ids`], [`internal_topics`], [`limits`], [`schema_id()`]: rules
//!   that clients and brokers share.
#![forbid(unsafe_code)]

pub mod ack;
pub mod batch;
pub mod body;
mod bounds;
#[cfg(feature = "codecs")]
pub mod codec;
pub mod encode;
pub mod errors;
pub mod frame;
mod frame_error;
mod frame_reader;
pub mod headers;
pub mod internal_topics;
pub mod kind;
pub mod limits;
pub mod messages;
pub mod names;
pub mod partitioner;
pub mod producer_ids;
mod schema_id;

pub use ack::Ack;
pub use body::{Body, FixedBody};
pub use encode::{
    EncodeError, encode, encode_error, encode_into, encode_jobs, encode_with_payload, try_encode,
};
pub use errors::{ErrorCode, ErrorReply};
pub use frame::{Frame, FrameHeader, frame_len, split_frame};
pub use frame_error::FrameError;
pub use frame_reader::{FrameReader, OwnedFrame};
pub use kind::Kind;
pub use names::{NameError, TopicName};
pub use schema_id::schema_id;

/// The protocol version that [`Hello::new`](messages::Hello::new) offers.
pub const PROTOCOL_VERSION: u16 = 4;
/// The newest version, which has [`VALIDATE_ONLY`](frame::VALIDATE_ONLY). Earlier messages are unchanged.
pub const VALIDATE_VERSION: u16 = 11;
/// The first version with `Remote`. Earlier messages are unchanged.
pub const REMOTE_VERSION: u16 = 10;
/// The first version with `OpenNear` and `Mirror`. Earlier messages are unchanged.
pub const SITES_VERSION: u16 = 9;
/// The first version with `Operate`. Earlier messages are unchanged.
pub const OPERATE_VERSION: u16 = 8;
/// The first version with queues. Earlier messages are unchanged.
pub const QUEUES_VERSION: u16 = 7;
/// From this version on, the body of `Group` is a [`MemberRequest`](messages::MemberRequest).
pub const MEMBERS_VERSION: u16 = 6;
/// The first version in which a broker states the pauses of a quota, with a `PingReply` for request 0. A
/// client that expects these frames must offer this version explicitly.
pub const PAUSES_VERSION: u16 = 5;
/// The first version with `DescribeHealth`. Earlier messages are unchanged.
pub const HEALTH_VERSION: u16 = 4;
/// The first version with authentication, users, ACLs and quotas. Earlier messages are unchanged.
pub const SECURITY_VERSION: u16 = 3;
/// The oldest protocol version that this broker supports. The messages of that version have not changed.
pub const PROTOCOL_VERSION_MIN: u16 = 1;
