//! A real Ringlog broker in the process of a test.
//!
//! ```
//! use ringlog_client::{Record, block_on};
//!
//! let broker = ringlog_testing::TestBroker::start();
//! broker.create_topic("orders", 1);
//! let client = broker.client();
//! let acked = block_on(async {
//!     let producer = client.producer("orders").build().await.unwrap();
//!     producer.send(Record::new("a value")).await.unwrap().await.unwrap()
//! });
//! assert_eq!(acked.offset, 0);
//! ```
//!
//! [`TestBroker`] is one broker, and [`TestCluster`] is three. Each has one shard on a thread of its own,
//! free ports of 127.0.0.1, and a directory in `TMPDIR`, so tests can run at the same time. A broker uses
//! io_uring, or epoll where that is forbidden. It logs with `tracing`, and handles no signals.
//!
//! All methods block their thread, and panic if they fail. They need no runtime, and they also work inside
//! one, as in `#[tokio::test]`.
//!
//! The broker runs on Linux only. A service that is also built on other systems names this crate under
//! `[target.'cfg(target_os = "linux")'.dev-dependencies]`.
#![forbid(unsafe_code)]

mod broker;
mod cluster;
mod node;
mod port;
mod requests;

pub use broker::TestBroker;
pub use cluster::TestCluster;

/// Compiles the examples of the guide.
#[cfg(doctest)]
#[doc = include_str!("../../docs/client.md")]
#[doc = include_str!("../../docs/queues.md")]
struct Guide;
