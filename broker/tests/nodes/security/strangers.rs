//! What unauthenticated clients can do to others, and what is recorded of them.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker::config::{BrokerConfig, KafkaConfig, Mode, NodeConfig, SecurityConfig};
use ringlog_broker::limits::{GUESS_EVERY, MAX_HANDSHAKES, QUICK_GUESSES};
use ringlog_client::{Client, Login, Position, Tls};
use ringlog_credentials::Authority;
use ringlog_kafka::Code;
use ringlog_kafka::messages::*;
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_protocol::messages::Hello;
use ringlog_protocol::{ErrorCode, Kind, try_encode};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{now, sleep, spawn, timeout};
use ringlog_reactor_sim::SimDisk;
use serde_json::{Value, json};

use super::listeners::{at, refusal, start};

use super::{FOR_CLIENTS, PASSWORD, client_of, log_in, required, simulate, write_secrets};
use crate::kafka::{ADDRESS, KafkaClient};
use crate::wire_client::WireClient;
use crate::{SimNode, config};

const SECOND: Duration = Duration::from_secs(1);
/// A listener behind a proxy, so its clients can have any address.
const BEHIND_PROXY: &str =
    "name=a,protocol=kafka,listen=127.0.0.1:2001,tls=off,proxy-from=127.0.0.0/8,insecure=on";

async fn through_proxy(port: u16, client: &str) -> TcpStream {
    let socket = TcpStream::connect(at(port)).await.unwrap();
    socket.send(vec![format!("PROXY TCP4 {client} 192.0.2.1 5 9092\r\n").into()]).await.unwrap();
    socket
}

async fn kafka_at(client: &str) -> KafkaClient {
    KafkaClient::on(through_proxy(2001, client).await)
}

/// The error code. `None`: the connection was closed without one.
async fn try_password(mut client: KafkaClient, user: &str, password: &str) -> Option<i16> {
    client.try_ask(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await?;
    let token = format!("\0{user}\0{password}").into();
    Some(client.try_ask(2, &SaslAuthenticateRequest::default().with_auth_bytes(token)).await?.error_code)
}

async fn mechanisms_of(mut client: KafkaClient) -> usize {
    client.ask(1, &SaslHandshakeRequest::default().with_mechanism("?".into())).await.mechanisms.len()
}

/// The records of the audit topic with this result, as `PRINCIPAL ADDRESS RESOURCE: REASON`.
pub(super) async fn audited(node: &SimNode, result: &str) -> String {
    let admin = client_of("admin").connect([node.address.to_string()]).await.unwrap();
    sleep(5 * SECOND).await;
    let (mut consumer, mut lines) =
        (admin.consumer(AUDIT_TOPIC).from(Position::Begin).build().await.unwrap(), String::new());
    while let Ok(Some(record)) = timeout(SECOND, consumer.next()).await {
        let record: Value = serde_json::from_slice(&record.unwrap().value.unwrap()).unwrap();
        let [who, address, what, why] = ["principal", "address", "resource", "reason"]
            .map(|key| record[key].as_str().unwrap_or_default());
        if record["result"] == result {
            lines += &format!("{who} {address} {what}: {why}\n");
        }
    }
    lines
}

#[test]
fn only_a_named_proxy_can_name_the_address_of_a_client() {
    simulate(&["any-proxy-trusted"], async |_| {
        let of_others = [
            "name=b,protocol=kafka,listen=127.0.0.1:2002,tls=off,proxy-from=192.0.2.9",
            "name=b,protocol=ringlog,listen=127.0.0.1:2003,tls=off,proxy-from=none",
        ];
        let node = start(required(), &[BEHIND_PROXY, of_others[0], of_others[1]]).await;
        assert_eq!(try_password(kafka_at("192.0.2.7").await, "admin", PASSWORD).await, Some(0));
        assert_eq!(
            try_password(KafkaClient::connect_to(at(2002)).await.unwrap(), "admin", PASSWORD).await,
            Some(0)
        );
        assert_eq!(
            try_password(KafkaClient::connect_to(at(2001)).await.unwrap(), "admin", PASSWORD).await,
            None
        );
        for (port, count) in [2002, 2003, ADDRESS.port()].into_iter().zip(1..) {
            let stranger = KafkaClient::on(through_proxy(port, "192.0.2.8").await);
            assert_eq!(try_password(stranger, "admin", PASSWORD).await, None);
            sleep(30 * SECOND).await;
            assert_eq!(audited(&node, "refused").await.matches("is not in --proxy-from").count(), count);
        }
        assert!(audited(&node, "refused").await.contains("127.0.0.1 none: its address is in --proxy-from"));
        assert!(audited(&node, "done").await.contains("User:admin 192.0.2.7 PLAIN"));
    });
}

#[test]
fn a_password_itself_is_taken_only_with_tls_or_from_this_machine() {
    simulate(&["loopback-always-trusted"], async |_| {
        write_secrets("127.0.0.1").await;
        let (jwks, issuer) = (Some("/keys/tokens".into()), Some("issuer".to_owned()));
        let security = SecurityConfig {
            oauth_jwks: jwks,
            oauth_issuer: issuer.clone(),
            oauth_audience: issuer,
            tls: Some(Mode::Off),
            ..required()
        };
        for (is_trusted, of_loopback) in [(true, 4), (false, 2)] {
            let kafka = Some(KafkaConfig::on(ADDRESS));
            let mut all = NodeConfig::from(BrokerConfig { kafka, security: security.clone(), ..config() });
            all.trust.trust_loopback = Some(is_trusted);
            all.listeners = vec![BEHIND_PROXY.replace(",insecure=on", "").parse().unwrap()];
            let node = SimNode::start_as(all, 1).await;
            assert_eq!(mechanisms_of(KafkaClient::connect().await).await, of_loopback);
            assert_eq!(mechanisms_of(kafka_at("192.0.2.7").await).await, 2);
            assert_eq!(mechanisms_of(kafka_at("127.0.0.1").await).await, 2, "that is the proxy's machine");
            node.stop().await;
        }
    });
}

#[test]
fn tls_is_enough_for_a_token_from_any_machine() {
    simulate(&[], async |_| {
        write_secrets("127.0.0.1").await;
        let security = SecurityConfig {
            oauth_jwks: Some("/keys/tokens".into()),
            oauth_issuer: Some("issuer".into()),
            oauth_audience: Some("ringlog".into()),
            ..required()
        };
        let mut all = NodeConfig::from(BrokerConfig { security, ..config() });
        all.trust.trust_loopback = Some(false);
        let node = SimNode::start_as(all, 1).await;
        let claims = json!({"iss": "issuer", "aud": "ringlog", "sub": "a", "exp": 1_u64 << 40});
        let login = Login::token(move || Ok(FOR_CLIENTS.token("EdDSA", &claims)));
        assert_eq!(refusal(client_of("alice").login(login), node.address.port()).await, "");
    });
}

#[test]
fn connections_count_for_their_address_before_their_login() {
    simulate(&[], async |_| {
        let native = "name=a,protocol=ringlog,listen=127.0.0.1:2002,tls=off,proxy-from=127.0.0.1";
        let security = SecurityConfig { max_connections_per_address: 2.try_into().ok(), ..required() };
        let node = start(security, &[BEHIND_PROXY, native]).await;
        let idle = [kafka_at("192.0.2.7").await, kafka_at("192.0.2.7").await];
        sleep(SECOND).await;
        assert_eq!(try_password(kafka_at("192.0.2.7").await, "admin", PASSWORD).await, None);
        let refused =
            WireClient::introduce_on(through_proxy(2002, "192.0.2.7").await, Hello::new("", None)).await;
        assert_eq!(refused.err(), Some(ErrorCode::Overloaded));
        assert_eq!(try_password(kafka_at("192.0.2.8").await, "admin", PASSWORD).await, Some(0));
        drop(idle);
        sleep(SECOND).await;
        assert_eq!(try_password(kafka_at("192.0.2.7").await, "admin", PASSWORD).await, Some(0));
        assert!(audited(&node, "refused").await.contains("192.0.2.7 kafka.a: one address may have 2"));
    });
}

#[test]
fn a_flood_from_one_machine_ends_no_login_of_another() {
    simulate(&[], async |simulation| {
        let address = SocketAddr::from(([10, 0, 0, 1], 7171));
        let [broker, stranger] =
            [1, 2].map(|last| simulation.host("", [10, 0, 0, last].into(), SimDisk::new(0)));
        broker.start(move || async move {
            let _node =
                SimNode::start_as(BrokerConfig { listen: address, open_files: 200, ..config() }, 1).await;
            std::future::pending().await
        });
        sleep(SECOND).await;
        let slow = TcpStream::connect(address).await.unwrap();
        stranger.start(move || async move {
            let mut silent = Vec::new();
            for _ in 0..300 {
                silent.push(TcpStream::connect(address).await.unwrap());
            }
            WireClient::connect(address, None).await;
            assert!(silent[0].recv().await.is_ok_and(|bytes| bytes.is_none()), "the oldest one was dropped");
        });
        timeout(5 * SECOND, stranger.ended()).await.unwrap();
        assert_eq!(stranger.panicked(), None);
        let hello: Bytes = try_encode(Kind::Hello, 0, 0, 0, &Hello::new("", None)).unwrap().freeze();
        slow.send(vec![hello]).await.unwrap();
        assert!(slow.recv().await.unwrap().is_some());
    });
}

#[test]
fn more_clients_than_a_full_node_has_handshakes_log_in_together_after_a_start() {
    simulate(&[], async |_| {
        let _node = start(SecurityConfig { tls: Some(Mode::Off), ..required() }, &[]).await;
        let mut clients = Vec::new();
        for _ in 0..2 * MAX_HANDSHAKES {
            clients.push(KafkaClient::connect().await);
        }
        assert_eq!(log_in(&mut clients[0], "admin").await, 0);
    });
}

#[test]
fn a_login_does_not_wait_for_all_those_of_another_machine() {
    simulate(&[], async |_| {
        let _node = start(required(), &[BEHIND_PROXY]).await;
        let log_in_from =
            |address| spawn(async move { try_password(kafka_at(address).await, "admin", PASSWORD).await });
        let mut flood = Vec::from_iter((0..100).map(|_| log_in_from("192.0.2.7")));
        let other = log_in_from("192.0.2.8");
        flood.extend((0..100).map(|_| log_in_from("192.0.2.7")));
        assert_eq!(other.await, Some(0));
        let before = flood.iter().filter(|login| login.is_finished()).count();
        assert!(before < 50, "{before}");
    });
}

#[test]
fn a_right_password_among_many_guesses_is_not_noticed() {
    simulate(&[], async |_| {
        let node = start(required(), &[BEHIND_PROXY]).await;
        let admin = client_of("admin").connect([node.address.to_string()]).await.unwrap();
        admin.admin().set_password("alice", PASSWORD.as_bytes(), Duration::ZERO).await.unwrap();
        let mut connected = kafka_at("192.0.2.7").await;
        assert_eq!(log_in(&mut connected, "alice").await, 0);
        let guess = |password| {
            spawn(async move { try_password(kafka_at("192.0.2.7").await, "alice", password).await })
        };
        let mut guesses = Vec::from_iter((0..QUICK_GUESSES + 4).map(|_| guess("wrong")));
        sleep(GUESS_EVERY).await;
        let begun = now();
        assert_eq!(guess(PASSWORD).await, Some(0));
        assert!(now() - begun > 2 * GUESS_EVERY, "a right password waits too");
        guesses.extend((0..30).map(|_| guess("wrong")));
        sleep(GUESS_EVERY / 2).await;
        let (right, begun) = (guess(PASSWORD), now());
        for (address, user) in [("192.0.2.7", "admin"), ("192.0.2.8", "alice")] {
            assert_eq!(try_password(kafka_at(address).await, user, PASSWORD).await, Some(0));
        }
        assert_eq!((log_in(&mut connected, "alice").await, now() - begun < GUESS_EVERY / 2), (0, true));
        assert_eq!(right.await, None, "a client tries it again after that");
        assert_eq!(guesses.remove(0).await, Some(Code::SaslAuthenticationFailed.code()));
        assert_eq!(guess(PASSWORD).await, Some(0));
    });
}

#[test]
fn each_refusal_has_an_audit_record_with_the_subject_that_was_shown() {
    simulate(&[], async |_| {
        let rules = "RULE:CN=(shop)/$1/".parse().ok();
        let security =
            SecurityConfig { tls_ca: Some("/keys/clients".into()), tls_principal: rules, ..required() };
        let node =
            start(security, &["name=a,protocol=ringlog,listen=127.0.0.1:2001,authentication=optional"]).await;
        let (port, tls) = (node.address.port(), || Tls::new(FOR_CLIENTS.pem()).unwrap());
        let showing = |own: String| Client::builder().tls(tls().certificate(&own, &own).unwrap());
        let nameless = || showing(FOR_CLIENTS.issue("nameless", &[]));
        for (client, port, record) in [
            (
                showing(Authority::new("other").issue("far", &[])),
                port,
                "User:CN=far 127.0.0.1 certificate: TLS: its certificate is not signed",
            ),
            (
                showing(FOR_CLIENTS.issue_until("old", &[], 1971)),
                port,
                "User:CN=old 127.0.0.1 certificate: TLS: its certificate has expired",
            ),
            (nameless(), 2001, "User:CN=nameless 127.0.0.1 certificate: --tls-principal has no user"),
            (nameless(), port, "User:ANONYMOUS 127.0.0.1 none: it does not log in"),
            (Client::builder(), port, "none: it does not use TLS"),
            (
                Client::builder().tls(tls()).login(Login::token(|| Ok("a".to_owned()))),
                port,
                "none: the client wants to log in with `OAUTHBEARER`, but the broker offers",
            ),
        ] {
            assert_ne!(refusal(client, port).await, "");
            let records = audited(&node, "refused").await;
            assert!(records.contains(record), "{record} in {records}");
        }
        assert_eq!(refusal(nameless().login(Login::password("admin", PASSWORD)), port).await, "");
    });
}
