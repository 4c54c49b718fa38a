//! Sending and receiving bytes, and the memory for it. This module knows the length of a frame, and no
//! topics.

pub mod client;
pub mod freed_memory;
pub mod holder;
pub mod lent;
pub mod outbox;
pub mod ports;
pub mod proxy;
pub mod reassembly;
pub mod reassembly_budget;
pub mod refusal;
pub mod reply_budget;
pub mod sending;
pub mod stream;
mod tls;
