//! Several listeners of one protocol, each with its own address, TLS and authentication.

use std::net::SocketAddr;

use ringlog_broker::config::{AdminConfig, BrokerConfig, KafkaConfig, NodeConfig, SecurityConfig};
use ringlog_client::{Client, ClientBuilder, Login, Tls};
use ringlog_credentials::Authority;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_configs_request::DescribeConfigsResource;
use ringlog_kafka::messages::*;
use ringlog_reactor::fs;

use super::{FOR_CLIENTS, PASSWORD, client_of, log_in, required, simulate, write_secrets};
use crate::kafka::{ADDRESS, KafkaClient};
use crate::{SimNode, config};

pub(super) fn at(port: u16) -> SocketAddr {
    SocketAddr::new(ADDRESS.ip(), port)
}

/// A node with these settings for security, and these further listeners.
pub(super) async fn start(security: SecurityConfig, listeners: &[&str]) -> SimNode {
    write_secrets("127.0.0.1").await;
    let mut all =
        NodeConfig::from(BrokerConfig { kafka: Some(KafkaConfig::on(ADDRESS)), security, ..config() });
    all.listeners = listeners.iter().map(|text| text.parse().unwrap()).collect();
    SimNode::start_as(all, 2).await
}

/// Why the client is refused. Empty if it is not.
pub(super) async fn refusal(client: ClientBuilder, port: u16) -> String {
    client.connect([at(port).to_string()]).await.err().map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn replies_name_the_addresses_of_the_listener_that_was_asked() {
    simulate(&[], async |_| {
        let outside = [
            "name=outside,protocol=kafka,listen=127.0.0.1:2001,advertise=far:1",
            "name=outside,protocol=ringlog,listen=127.0.0.1:2002,advertise=far:2",
        ];
        let node = start(SecurityConfig::default(), &outside).await;
        for (address, expected) in [(ADDRESS, ("127.0.0.1", 9092)), (at(2001), ("far", 1))] {
            let mut client = KafkaClient::connect_to(address).await.unwrap();
            let broker = client.ask(9, &MetadataRequest::default()).await.brokers.remove(0);
            let described = client.ask(0, &DescribeClusterRequest::default()).await.brokers.remove(0);
            let found = client.ask(3, &FindCoordinatorRequest::default().with_key("g".into())).await;
            let named =
                [(&*broker.host, broker.port), (&described.host, described.port), (&found.host, found.port)];
            assert_eq!(named, [expected; 3]);
        }
        let of_broker =
            DescribeConfigsResource::default().with_resource_type(4).with_resource_name("1".into());
        let asked =
            DescribeConfigsRequest::default().with_resources(vec![of_broker.with_configuration_keys(None)]);
        let first = KafkaClient::connect().await.ask(4, &asked).await.results.remove(0).configs.remove(0);
        assert_eq!(first.value.as_deref(), Some("PLAINTEXT://127.0.0.1:9092,OUTSIDE://far:1"));
        for (address, expected) in [(node.address, node.address.to_string()), (at(2002), "far:2".into())] {
            let client = Client::connect([address.to_string()]).await.unwrap();
            assert_eq!(client.admin().cluster(None).await.unwrap().nodes[0].address, expected);
        }
    });
}

#[test]
fn each_listener_has_its_own_certificate_and_mechanisms() {
    simulate(&[], async |_| {
        let public = Authority::new("public");
        fs::replace("/public", public.issue("far", &["127.0.0.1"]).as_bytes()).await.unwrap();
        let outside =
            "name=a,protocol=ringlog,listen=127.0.0.1:2001,tls-cert=/public,sasl-mechanisms=SCRAM-SHA-512";
        let node = start(required(), &[outside]).await;
        let from_outside = || client_of("admin").tls(Tls::new(public.pem()).unwrap());
        assert_eq!(refusal(client_of("admin"), node.address.port()).await, "");
        assert!(refusal(from_outside(), node.address.port()).await.contains("trusted authority"));
        assert!(refusal(client_of("admin"), 2001).await.contains("trusted authority"));
        assert!(refusal(from_outside(), 2001).await.contains("offers SCRAM-SHA-512"));
        assert_eq!(refusal(from_outside().login(Login::password_sha512("admin", PASSWORD)), 2001).await, "");
    });
}

#[test]
fn clients_of_a_listener_without_authentication_are_anonymous_and_the_acls_hold() {
    simulate(&[], async |_| {
        let inside = [
            "name=a,protocol=kafka,listen=127.0.0.1:2001,tls=off,authentication=off",
            "name=a,protocol=ringlog,listen=127.0.0.1:2002,tls=off,authentication=off",
            "name=b,protocol=kafka,listen=127.0.0.1:2003,tls=off",
        ];
        let _node = start(required(), &inside).await;
        let mut client = KafkaClient::connect_to(at(2001)).await.unwrap();
        let begun = client.ask(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await;
        assert_eq!((begun.error_code, begun.mechanisms.len()), (Code::IllegalSaslState.code(), 0));
        let users = DescribeUserScramCredentialsRequest::default();
        assert_eq!(client.ask(0, &users).await.error_code, Code::ClusterAuthorizationFailed.code());
        let with_login = Client::builder().login(Login::password("admin", PASSWORD));
        assert!(refusal(with_login, 2002).await.contains("this listener has no logins"));
        assert_eq!(KafkaClient::connect_to(at(2003)).await.unwrap().try_ask(0, &users).await, None);
        let mut client = KafkaClient::connect_to(at(2003)).await.unwrap();
        assert_eq!((log_in(&mut client, "admin").await, client.ask(0, &users).await.error_code), (0, 0));
    });
}

#[test]
fn a_listener_can_require_a_certificate_and_a_password() {
    simulate(&["certificate-replaces-login"], async |_| {
        let both = "name=a,protocol=ringlog,listen=127.0.0.1:2001,tls-client-cert=required,require-sasl=on";
        let node =
            start(SecurityConfig { tls_ca: Some("/keys/clients".into()), ..required() }, &[both]).await;
        let own = FOR_CLIENTS.issue("shop", &[]);
        let tls = || Tls::new(FOR_CLIENTS.pem()).unwrap().certificate(&own, &own).unwrap();
        assert_eq!(refusal(Client::builder().tls(tls()), node.address.port()).await, "");
        assert!(refusal(Client::builder().tls(tls()), 2001).await.contains("requires a login"));
        assert!(refusal(client_of("admin"), 2001).await.contains("client certificate"));
        assert_eq!(refusal(client_of("admin").tls(tls()), 2001).await, "");
    });
}

#[test]
fn clients_of_version_0_1_begin_at_the_port_of_any_core() {
    simulate(&[], async |_| {
        let kafka = Some(KafkaConfig { port_per_core: true, ..KafkaConfig::on(ADDRESS) });
        // These two ports have got another use since.
        let (listen, admin) = (at(9093), Some(AdminConfig { listen: at(9094), names: Vec::new() }));
        let _node = SimNode::start_as(BrokerConfig { kafka, listen, admin, ..config() }, 4).await;
        let mut client = KafkaClient::connect_to(at(9095)).await.unwrap();
        assert_eq!(client.ask(9, &MetadataRequest::default()).await.brokers[0].port, 9092);
        assert!(
            KafkaClient::connect_to(at(9094)).await.is_err()
                && KafkaClient::connect_to(at(9096)).await.is_err()
        );
    });
}
