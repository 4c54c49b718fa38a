//! One broker without a cluster.

use std::path::Path;

use ringlog_client::Client;

use crate::node::Node;
use crate::requests;

/// A broker in this process. Dropping it ends the broker and removes its directory.
#[derive(Debug)]
#[must_use = "the broker ends when this is dropped"]
pub struct TestBroker {
    node: Node,
}

impl TestBroker {
    /// Starts a broker without topics. Returns when it accepts clients.
    pub fn start() -> TestBroker {
        let mut broker = TestBroker { node: Node::new(None) };
        broker.restart();
        broker
    }

    /// The address for Ringlog's clients, such as `127.0.0.1:40123`.
    pub fn address(&self) -> String {
        self.node.native.address.to_string()
    }

    /// The address for Kafka's clients, as `bootstrap.servers` takes it.
    pub fn kafka_address(&self) -> String {
        self.node.kafka.address.to_string()
    }

    /// The data directory.
    pub fn directory(&self) -> &Path {
        self.node.directory()
    }

    /// Connects a new client. For other settings, give [`address`](Self::address) to a builder.
    #[track_caller]
    pub fn client(&self) -> Client {
        requests::connect(vec![self.address()])
    }

    /// Creates a topic with the default settings.
    #[track_caller]
    pub fn create_topic(&self, name: &str, partitions: u32) {
        requests::create_topic(&self.client(), name, partitions);
    }

    /// Ends the broker as a crash of its process does: requests get no reply, and its connections close. Its
    /// data and its ports stay for [`restart`](Self::restart).
    pub fn kill(&mut self) {
        self.node.kill();
    }

    /// Kills the broker if it runs, and starts it with the same data and the same addresses. Returns when it
    /// accepts clients.
    pub fn restart(&mut self) {
        self.node.launch();
        self.node.wait_for_start();
    }
}
