//! Workloads that speak Kafka's protocol.

pub mod classic_member;
pub(crate) mod client;
pub mod group;
pub mod member;
pub mod producer;
pub mod reader;
pub mod share_member;
pub mod transactions;
