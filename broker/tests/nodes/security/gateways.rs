//! Authentication, ACLs and quotas for the clients of AMQP, MQTT and STOMP.

use ringlog_broker::config::NodeConfig;
use ringlog_reactor::{now, sleep};
use ringlog_security::access::Operation::{Read, Write};
use ringlog_security::access::{Entity, Name, Pattern, Permission, Rate};

use super::gateway_requests::{AS_ALICE, amqp_of, hello_of};
use super::*;
use crate::gateway_clients::amqp::{self, Amqp, Method};
use crate::gateway_clients::mqtt::{Connect, Mqtt, Properties, connect_from_page, hello, message};
use crate::gateway_clients::ports;
use crate::gateway_clients::stomp::Stomp;

async fn mqtt_of(user: &str, client: &str) -> Mqtt {
    Mqtt::connect(ADDRESS.ip(), hello_of(user, client)).await.unwrap()
}

#[test]
fn a_wrong_or_missing_password_gets_the_error_of_each_protocol() {
    run_with_gateways(&[], async |_| {
        let ip = ADDRESS.ip();
        assert_eq!(Amqp::connect(ip).await.err(), Some(403));
        assert_eq!(Mqtt::connect(ip, hello("c", 0)).await.err(), Some(0x87));
        assert_eq!(Mqtt::connect(ip, hello_of("mallory", "c")).await.err(), Some(0x86));
        assert!(Stomp::connect(ip, &AS_ALICE[..1]).await.err().unwrap().contains("authentication failed"));
    });
}

#[test]
fn a_connection_ends_with_its_login_unless_that_is_renewed() {
    run_with_gateways(&[], async |_| {
        let (mut renewing, mut device, began) = (amqp_of("alice").await, mqtt_of("alice", "d").await, now());
        sleep(LIFETIME / 2).await;
        renewing
            .send_on(0, Method::ConnectionUpdateSecret { secret: PASSWORD.into(), reason: String::new() })
            .await;
        assert_eq!(renewing.reply().await, Ok(Method::ConnectionUpdateSecretOk {}));
        assert_eq!(
            (device.next().await, (now() - began).as_secs().div_ceil(10)),
            (None, LIFETIME.as_secs() / 10)
        );
        assert_eq!(renewing.reply().await, Err(0));
        assert!(now() - began >= LIFETIME * 3 / 2);
    });
}

#[test]
fn a_client_of_a_gateway_loses_a_permission_at_once() {
    run_with_gateways(&["gateway-rights-kept"], async |secured| {
        let (queue, topic) = (Resource::topic("q"), Resource::topic("mqtt:a"));
        secured
            .allow(&[
                (Read, queue),
                (Write, queue),
                (Read, Resource::group("q")),
                (Read, topic),
                (Write, topic),
            ])
            .await;
        let (mut admin, mut writer, mut reader) =
            (amqp_of("admin").await, amqp_of("alice").await, amqp_of("alice").await);
        admin.ask_all([amqp::declare("q", &[])]).await;
        reader.ask_all([amqp::consume("q", false)]).await;
        writer.fill("q", &["allowed"]).await;
        let mut device = mqtt_of("alice", "d").await;
        assert_eq!(
            (device.subscribe("a", 1).await, device.publish(message("a", 1, "allowed")).await),
            (Some(1), Some(0))
        );
        assert_eq!([reader.bodies().await, device.payloads().await], [["allowed"]; 2]);

        secured.allow(&[]).await;
        assert_eq!(
            (writer.publish("", "q", "a").await, device.publish(message("a", 1, "a")).await),
            (Err(403), Some(0x87))
        );
        admin.fill("q", &["secret"]).await;
        assert_eq!(mqtt_of("admin", "a").await.publish(message("a", 1, "secret")).await, Some(0));
        assert_eq!((reader.delivery().await.err(), device.payloads().await.len()), (Some(403), 0));
    });
}

#[test]
fn the_own_queue_of_a_client_does_not_hide_it_from_later_acls() {
    run_with_gateways(&[], async |secured| {
        secured.allow(&[(Read, Resource::topic("exchange:amq.fanout"))]).await;
        let (mut page, mut worker) =
            (Stomp::connect(ADDRESS.ip(), &AS_ALICE).await.unwrap(), amqp_of("alice").await);
        page.subscribe("/exchange/amq.fanout").await.unwrap();
        worker
            .ask_all([
                amqp::declare_as("", [false, true, false]),
                amqp::bind("", "amq.fanout", ""),
                amqp::consume("", false),
            ])
            .await;
        secured.allow(&[]).await;
        let mut admin = amqp_of("admin").await;
        admin.publish("amq.fanout", "", "bound").await.unwrap();
        assert!(page.message().await.unwrap_err().contains("has no right"));
        assert_eq!(worker.bodies().await, ["bound"]);
        let denied =
            Rule { permission: Permission::Deny, ..Rule::allow("alice", Read, Resource::topic("*")) };
        secured.admin.admin().add_rules(&[denied]).await.unwrap();
        admin.publish("amq.fanout", "", "denied").await.unwrap();
        assert_eq!(worker.delivery().await.err(), Some(403));
    });
}

#[test]
fn one_acl_gives_each_device_its_own_topics() {
    run_with_gateways(&[], async |secured| {
        let under =
            |name| Rule { pattern: Pattern::Prefixed, ..Rule::allow("*", Write, Resource::topic(name)) };
        let denied = Rule { permission: Permission::Deny, ..under("mqtt:devices/%u/firmware") };
        secured.admin.admin().add_rules(&[under("mqtt:devices/%u/"), denied]).await.unwrap();
        let mut device = mqtt_of("alice", "d").await;
        for (topic, code) in [
            ("devices/alice/a", 0),
            ("devices/alice/alice", 0),
            ("devices/alice/firmware/alice", 0x87),
            ("devices/bob/a", 0x87),
            ("devices/%u/a", 0x87),
            ("devices/alice/firmware", 0x87),
        ] {
            assert_eq!(device.publish(message(topic, 1, "")).await, Some(code), "{topic}");
        }
        assert!(
            secured.admin.admin().add_rules(&[under("mqtt:devices/+/")]).await.is_err(),
            "it could never match"
        );
        let forged = secured.admin.producer("__mqtt_sessions").build().await.unwrap();
        assert!(forged.send(ringlog_client::Record::new("{}").key("0:d")).await.unwrap().await.is_err());
    });
}

#[test]
fn a_session_belongs_to_its_first_user() {
    run_with_gateways(&["session-of-other-user"], async |_| {
        let staying = |user| Connect { properties: hello("", 5).properties, ..hello_of(user, "c") };
        let mut owner = Mqtt::connect(ADDRESS.ip(), staying("admin")).await.unwrap();
        assert_eq!(Mqtt::connect(ADDRESS.ip(), staying("alice")).await.err(), Some(0x87));
        assert_eq!(owner.subscribe("#", 1).await, Some(1));
        drop(owner);
        let clean = Connect { is_clean: true, properties: Properties::default(), ..staying("alice") };
        assert_eq!(Mqtt::connect(ADDRESS.ip(), clean).await.err(), Some(0x87));
        sleep(Duration::from_secs(6)).await;
        assert!(!Mqtt::connect(ADDRESS.ip(), staying("alice")).await.unwrap().is_present);
    });
}

#[test]
fn a_page_of_another_origin_needs_a_password() {
    simulate(&["origin-unchecked"], async |_| {
        write_secrets("127.0.0.1").await;
        let security =
            SecurityConfig { tls: Some(Mode::Optional), authentication: Some(Mode::Optional), ..required() };
        let mut config =
            NodeConfig::from(BrokerConfig { security, further_ports: ports(ADDRESS.ip()), ..config() });
        config.gateways.websocket_origins = Some(vec!["https://shop.example".to_owned()]);
        let _node = SimNode::start_as(config, 1).await;
        for (origin, connect, code) in [
            ("https://evil.example", hello("a", 0), 0x87),
            ("https://evil.example", hello_of("admin", "b"), 0),
            ("https://Shop.example", hello("c", 0), 0),
            ("http://127.0.0.1:1883", hello("d", 0), 0),
        ] {
            assert_eq!(
                connect_from_page(ADDRESS.ip(), origin, connect).await,
                ("HTTP/1.1 101 Switching Protocols".to_owned(), code)
            );
        }
    });
}

#[test]
fn a_quota_slows_down_its_user_and_no_other_client_of_the_gateway() {
    run_with_gateways(&[], async |secured| {
        let alice = Entity { user: Name::Is("alice".into()), client: Name::Any };
        let rates = [Rate::Produce, Rate::Consume].map(|rate| (rate, Some(10_000.0)));
        secured.admin.admin().set_quotas(&alice, &rates).await.unwrap();
        secured.allow(&[(Operation::All, Resource::topic("*")), (Read, Resource::group("*"))]).await;
        let body = "x".repeat(10_000);
        for (user, seconds) in [("admin", 0..1), ("alice", 25..40)] {
            let (mut worker, mut device, began) = (amqp_of(user).await, mqtt_of(user, user).await, now());
            worker.ask_all([amqp::declare(user, &[])]).await;
            worker.fill(user, &[body.as_str(); 10]).await;
            for _ in 0..10 {
                assert_eq!(device.publish(message("a", 1, &body)).await, Some(0));
            }
            worker.ask_all([amqp::consume(user, false)]).await;
            for _ in 0..10 {
                worker.delivery().await.unwrap();
            }
            assert!(seconds.contains(&(now() - began).as_secs()), "{user}: {:?}", now() - began);
        }
    });
}

#[test]
fn a_client_reaches_nothing_in_another_virtual_host() {
    simulate(&[], async |_| {
        let mut config = NodeConfig::from(BrokerConfig { further_ports: ports(ADDRESS.ip()), ..config() });
        config.gateways.amqp_vhosts = Some(vec!["shop".to_owned()]);
        let _node = SimNode::start_as(config, 1).await;
        let mut shop = Stomp::connect(ADDRESS.ip(), &[("host", "shop")]).await.unwrap();
        shop.subscribe("/queue/q").await.unwrap();
        let mut other = Amqp::connect(ADDRESS.ip()).await.unwrap();
        let dying = amqp::declare("d", &[("x-dead-letter-exchange", amqp::Value::text("shop.amq.fanout"))]);
        for method in [
            amqp::declare("shop.q", &[]),
            amqp::consume("shop.q", false),
            amqp::delete("shop.q"),
            amqp::declare_exchange("shop.e", "topic"),
            dying,
        ] {
            assert_eq!(other.ask(method).await, Err(403));
        }
        assert_eq!(other.publish("shop.amq.fanout", "", "foreign").await, Err(403));
        other.ask_all([amqp::declare("shops.q", &[]), amqp::declare(".q", &[])]).await;
        other.fill("shop.q", &["foreign"]).await;
        assert!(
            Stomp::connect(ADDRESS.ip(), &[]).await.unwrap().send("/topic/shop.q", "foreign").await.is_err()
        );
        shop.send("/queue/q", "own").await.unwrap();
        assert_eq!(shop.message().await.unwrap().body, "own");
    });
}
