//! An entry in the settings of the cluster that the broker cannot read is an error, and stays as it is.

use std::net::{IpAddr, Ipv4Addr};

use ringlog_broker_base::metadata::cluster_file::{CLUSTER_FILE, ClusterFile};
use ringlog_client::{MirrorAction, MirrorSpec, RemoteRequest, RemoteSpec, StoreAddress};
use ringlog_remote::simulated::SimulatedBucket;

use super::*;
use crate::gateway_clients::amqp::{Amqp, declare, delete};
use crate::gateway_clients::ports;

const IP: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// No type of entries can be parsed from this.
const UNREADABLE: &str = r#""a secret""#;
/// AMQP's code for an internal error.
const INTERNAL_ERROR: u16 = 541;

async fn start() -> SimNode {
    let config = BrokerConfig { further_ports: ports(IP), ..config() };
    SimNode::start_as(config, 2).await
}

async fn cluster_file() -> ClusterFile {
    let file = ringlog_reactor::fs::read(&CLUSTER_FILE.paths(&config().data_dir)[0]).await.unwrap();
    ClusterFile::decode(&file).unwrap()
}

/// Stops the node, makes one entry unreadable, and runs `test` after a new start. No entry may change.
async fn with_unreadable(node: SimNode, key: &str, test: impl AsyncFnOnce(&SimNode)) {
    node.stop().await;
    let mut file = cluster_file().await;
    file.settings.insert(key.to_owned(), UNREADABLE.to_owned());
    file.store(&config().data_dir).await.unwrap();
    let node = start().await;
    test(&node).await;
    node.stop().await;
    assert_eq!(cluster_file().await.settings, file.settings);
}

fn assert_names(error: impl ToString, key: &str) {
    let error = error.to_string();
    assert!(error.contains(&format!("`{key}`")) && !error.contains("secret"), "{error}");
}

#[test]
fn an_unreadable_mirror_is_reported_and_not_created_again() {
    Simulation::new(1).run(async {
        with_unreadable(start().await, "mirror.old", async |node| {
            let admin = node.client().await.admin();
            assert_names(admin.mirrors().await.unwrap_err(), "mirror.old");
            let spec =
                MirrorSpec { from: vec!["127.0.0.1:1".into()], topics: ".*".into(), ..MirrorSpec::default() };
            assert_names(
                admin.change_mirror("old", MirrorAction::Create(spec)).await.unwrap_err(),
                "mirror.old",
            );
        })
        .await;
    });
}

#[test]
fn an_unreadable_entry_of_the_object_store_is_reported_and_not_replaced() {
    for key in ["remote.store", "remote.point", "remote.restore"] {
        Simulation::new(1).run(async {
            let bucket = SimulatedBucket::create("archive");
            with_unreadable(start().await, key, async |node| {
                let address = Some(StoreAddress { url: "sim://archive".into(), ..StoreAddress::default() });
                let set = RemoteRequest::Set(RemoteSpec { address, ..RemoteSpec::default() });
                assert_names(node.client().await.admin().remote(set).await.unwrap_err(), key);
            })
            .await;
            assert!(bucket.names().is_empty());
        });
    }
}

#[test]
fn an_unreadable_queue_confirms_no_message_and_is_not_declared_again() {
    Simulation::new(1).run(async {
        let node = start().await;
        Amqp::connect(IP).await.unwrap().ask_all([declare("jobs", &[]), declare("other", &[])]).await;
        with_unreadable(node, "routing.queue.jobs", async |_| {
            let connect = async || Amqp::connect(IP).await.unwrap();
            assert_eq!(connect().await.publish("", "jobs", "job").await, Err(INTERNAL_ERROR));
            assert_eq!(connect().await.ask(declare("jobs", &[])).await, Err(INTERNAL_ERROR));
            assert_eq!(connect().await.ask(delete("jobs")).await, Err(INTERNAL_ERROR));
            assert_eq!(connect().await.publish("", "other", "job").await, Ok(true));
        })
        .await;
    });
}
