//! STOMP 1.0 to 1.2, with the destinations of RabbitMQ. `docs/stomp.md` says what works.
//!
//! # Map
//! - `codec`: frames, without I/O. `content` makes records of them, and back.
//! - `handshake`: CONNECT. `connection` then handles the frames of a client.
//! - `destination`: what a client sends to, or subscribes to. `subscription` delivers from there.

pub mod codec;
mod connection;
mod content;
mod destination;
mod handshake;
mod limits;
mod session;
mod subscription;

pub use handshake::accept;
