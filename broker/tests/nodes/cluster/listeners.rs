//! Clusters whose nodes have further listeners.

use ringlog_broker::config::NodeConfig;
use ringlog_broker::node::serve_with;
use ringlog_kafka::Code;
use ringlog_kafka::messages::{MetadataRequest, MetadataResponse};

use super::*;
use crate::kafka::KafkaClient;

impl Machines {
    fn start_with_listeners(&self, node: u32) {
        let (mut config, ip) = (NodeConfig::from(config_of(node, begin_of(node))), ip_of(node));
        for (protocol, port) in [("kafka", 2001), ("ringlog", 2002)] {
            let listener = format!("name=outside,protocol={protocol},listen={ip}:{port}");
            config.listeners.push(listener.parse().unwrap());
        }
        self.hosts[&node]
            .start(move || async { serve_with(config, 2, |_| {}, std::future::pending()).await.unwrap() });
        self.running.borrow_mut().push(node);
    }
}

async fn metadata_from_outside(version: i16) -> MetadataResponse {
    let mut client = KafkaClient::connect_to(SocketAddr::new(ip_of(1), 2001)).await.unwrap();
    client.ask(version, &MetadataRequest::default().with_topics(None)).await
}

async fn found_a_cluster(machines: &Machines) {
    (1..=NODES).for_each(|node| machines.start_with_listeners(node));
    machines.create("orders", NODES, "2").await;
    machines.wait_until_sound("orders").await;
    assert_eq!(Vec::from_iter(metadata_from_outside(9).await.brokers.iter().map(|one| one.port)), [2001; 3]);
    let mut client = WireClient::connect(SocketAddr::new(ip_of(2), 2002), None).await;
    let asked = ringlog_protocol::messages::MetadataRequest { topics: None };
    let (_, reply): (_, MetadataReply) = client.ask(Kind::Metadata, 0, &asked).await;
    assert!(
        reply
            .nodes
            .into_iter()
            .map(|node| node.address)
            .eq((1..=NODES).map(|node| format!("10.0.0.{node}:2002")))
    );
}

#[test]
fn a_new_cluster_names_all_nodes_by_the_listener_that_was_asked() {
    run(2, &[], found_a_cluster);
}

#[test]
fn a_leader_that_lacks_the_listener_is_not_named() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        machines.raise_level().await;
        machines.kill(1);
        sleep(Duration::from_secs(5)).await;
        machines.start_with_listeners(1);
        machines.wait_until_sound("orders").await;
        for (version, code) in [(5, Code::LeaderNotAvailable), (6, Code::ListenerNotFound)] {
            let metadata = metadata_from_outside(version).await;
            let orders = metadata.topics.iter().find(|topic| !topic.is_internal).unwrap();
            let (error, leader) = (orders.partitions[0].error_code, *orders.partitions[0].leader_id);
            assert_eq!((metadata.brokers.len(), error, leader), (1, code.code(), -1));
        }
        // The other nodes report the missing listener at their next health check.
        sleep(Duration::from_secs(5)).await;
        let symptoms = machines.client().await.admin().health().await.unwrap().symptoms;
        let lacking = symptoms.iter().filter(|one| one.cause == "listener_missing" && !one.is_fault);
        assert!(lacking.map(|one| one.node).eq([2, 3]), "{symptoms:?}");
        let outside = Client::connect([format!("{}:2002", ip_of(1))]).await.unwrap();
        let error = outside.admin().offsets("orders", 0, Position::End.into()).await.unwrap_err().to_string();
        assert!(error.contains("lack this listener"), "{error}");
    });
}
