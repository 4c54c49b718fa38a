//! What a test broker and a test cluster do with a client.

use ringlog_client::{Client, block_on};

use crate::node::TIME_LIMIT;

#[track_caller]
pub(crate) fn connect(addresses: Vec<String>) -> Client {
    block_on(Client::builder().connect_timeout(TIME_LIMIT).connect(addresses))
        .expect("cannot connect to the test broker; if it was killed, call restart()")
}

#[track_caller]
pub(crate) fn create_topic(client: &Client, name: &str, partitions: u32) {
    if let Err(error) = block_on(client.admin().create_topic(name).partitions(partitions).send()) {
        panic!("cannot create the topic {name:?}: {error}");
    }
}
