//! Minimal clients, as simple as the echo client. They send frames from one thread, with blocking sockets or
//! on a reactor core.

mod connection;
mod frames;
mod kafka;
mod kafka_connection;
mod many;
mod open_loop;
mod pipeline;
mod socket;
mod subscriber;
mod tls;

use std::time::Duration;

pub use connection::Connection;
pub use frames::{RECORD_BYTES, batch_of, compressed_batch, large_batch};
pub use kafka::{KafkaPipeline, run_kafka_producers};
pub use kafka_connection::KafkaConnection;
pub use many::{ManyProducers, run_many};
pub use open_loop::{OpenLoop, run_open_loop};
pub use pipeline::{Done, Pipeline, Until};
pub use subscriber::Subscriber;
pub use tls::TlsClient;

/// If the broker does not respond for this long, the measurement fails.
const SILENCE: Duration = Duration::from_secs(20);
