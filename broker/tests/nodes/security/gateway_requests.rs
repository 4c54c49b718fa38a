//! The requests of AMQP, MQTT and STOMP that name a resource, and their permissions. Each attempt has a new
//! connection, because a refusal can end one.

use ringlog_security::access::Operation::{Create, Delete, Describe, Read, Write};

use super::permissions::{Answer, Answers, Requests, Row};
use super::*;
use crate::gateway_clients::amqp::{self, Amqp, Method, Table, Value};
use crate::gateway_clients::mqtt::{Connect, Mqtt, hello, message};
use crate::gateway_clients::stomp::Stomp;

const fn topic(name: &'static str) -> Resource<'static> {
    Resource(ResourceKind::Topic, name)
}

const fn group(name: &'static str) -> Resource<'static> {
    Resource(ResourceKind::Group, name)
}

pub const AS_ALICE: [(&str, &str); 2] = [("login", "alice"), ("passcode", PASSWORD)];

pub async fn amqp_of(user: &str) -> Amqp {
    Amqp::connect_as(ADDRESS.ip(), (user, PASSWORD), 0).await.unwrap()
}

pub fn hello_of(user: &str, client: &str) -> Connect {
    Connect { user: Some(user.to_owned()), password: Some(PASSWORD.into()), ..hello(client, 0) }
}

/// `ask` returns its answer, and the one that means a missing permission.
fn row<T: PartialEq + std::fmt::Debug>(
    kind: &str,
    rights: &'static [Right],
    ask: impl AsyncFn() -> (T, T) + Clone + 'static,
) -> Row<()> {
    let ask: Box<dyn Fn(&mut ()) -> Answers<'_>> = Box::new(move |_| {
        let ask = ask.clone();
        Box::pin(async move {
            let (answer, denied) = ask().await;
            vec![Answer { is_denied: answer == denied, text: format!("{answer:?}") }]
        })
    });
    Row { kind: kind.to_owned(), rights, is_served: |answer| !answer.is_denied, ask }
}

macro_rules! protocol {
    ($type:ident, $name:literal, $rows:ident) => {
        pub struct $type;

        impl Requests for $type {
            const NAME: &str = $name;
            const MUTANTS: &[&str] = &[];
            const IS_GATEWAY: bool = true;
            type Client = ();

            fn kinds() -> Vec<String> {
                $rows().into_iter().map(|row| row.kind).collect()
            }

            async fn begin(secured: &Secured, _: u32) -> ((), Vec<Row<()>>) {
                amqp_of("admin").await.ask_all(["q", "dying", "orders", "new"].map(amqp::delete)).await;
                let _ = secured.admin.admin().delete_topic("news").await;
                ((), $rows())
            }
        }
    };
}

protocol!(OfAmqp, "amqp", of_amqp);
protocol!(OfMqtt, "mqtt", of_mqtt);
protocol!(OfStomp, "stomp", of_stomp);

fn of_amqp() -> Vec<Row<()>> {
    const Q: Resource<'_> = topic("q");
    const E: Resource<'_> = topic("exchange:e");
    const FANOUT: Resource<'_> = topic("exchange:amq.fanout");
    const READER: &[Right] = &[(Read, Q), (Read, group("q"))];
    const DYING: &[Right] =
        &[(Create, topic("dying")), (Read, topic("dying")), (Read, group("dying")), (Write, E)];
    const ADOPTING: &[Right] = &[(Create, ORDERS), (Read, ORDERS), (Read, group("orders"))];
    const LEAVING: &[Right] = &[(Delete, ORDERS), (Delete, group("orders"))];
    let method = |rights, method: Method| {
        row(&format!("{:?}", method.kind()), rights, async move || {
            (amqp_of("alice").await.ask(method.clone()).await.err(), Some(403))
        })
    };
    let publish = |rights, exchange: &'static str| {
        row("BasicPublish", rights, async move || {
            (amqp_of("alice").await.publish(exchange, "q", "a").await, Err(403))
        })
    };
    let (from, to, key, arguments) =
        ("e".to_owned(), "amq.fanout".to_owned(), String::new(), Table::default());
    vec![
        method(&[(Create, Q)], amqp::declare("q", &[])),
        method(&[(Describe, Q)], amqp::declare_as("q", [true, false, false])),
        method(DYING, amqp::declare("dying", &[("x-dead-letter-exchange", Value::text("e"))])),
        method(ADOPTING, amqp::declare("orders", &[])),
        method(&[], amqp::declare_as("", [false, true, false])),
        method(&[(Create, E)], amqp::declare_exchange("e", "fanout")),
        method(&[(Read, E), (Write, Q)], amqp::bind("q", "e", "")),
        method(
            &[(Read, E), (Write, FANOUT)],
            Method::ExchangeBind {
                unused: 0,
                to: to.clone(),
                from: from.clone(),
                key: key.clone(),
                no_wait: false,
                arguments: arguments.clone(),
            },
        ),
        publish(&[(Write, E)], "e"),
        publish(&[(Write, Q)], ""),
        method(READER, amqp::consume("q", false)),
        method(READER, Method::BasicGet { unused: 0, queue: "q".into(), no_ack: true }),
        method(READER, amqp::purge("q")),
        method(
            &[(Read, E), (Write, FANOUT)],
            Method::ExchangeUnbind {
                unused: 0,
                to,
                from: from.clone(),
                key: key.clone(),
                no_wait: false,
                arguments: arguments.clone(),
            },
        ),
        method(
            &[(Read, E), (Write, Q)],
            Method::QueueUnbind { unused: 0, queue: "q".into(), from, key, arguments },
        ),
        method(
            &[(Delete, E)],
            Method::ExchangeDelete { unused: 0, name: "e".into(), if_unused: false, no_wait: false },
        ),
        method(&[(Delete, Q)], amqp::delete("q")),
        method(LEAVING, amqp::delete("orders")),
    ]
}

fn of_mqtt() -> Vec<Row<()>> {
    const A: Resource<'_> = topic("mqtt:a/b");
    const UNDER_A: Resource<'_> = topic("mqtt:a/");
    const SHARED: &[Right] = &[(Read, A), (Read, group("$share/g/a/b"))];
    const DENIED: Option<u8> = Some(0x87);
    let connect = async || Mqtt::connect(ADDRESS.ip(), hello_of("alice", "")).await.unwrap();
    let subscribe = |rights, filter: &'static str| {
        row("Subscribe", rights, async move || (connect().await.subscribe(filter, 1).await, DENIED))
    };
    let with_will = || Connect { will: Some(message("a/b", 0, "")), ..hello_of("alice", "") };
    vec![
        row("Publish", &[(Write, A)], async move || {
            (connect().await.publish(message("a/b", 1, "")).await, DENIED)
        }),
        row("Connect", &[(Write, A)], async move || {
            (Mqtt::connect(ADDRESS.ip(), with_will()).await.err(), DENIED)
        }),
        subscribe(&[(Read, A)], "a/b"),
        subscribe(&[(Read, UNDER_A)], "a/#"),
        subscribe(SHARED, "$share/g/a/b"),
    ]
}

fn of_stomp() -> Vec<Row<()>> {
    const NEW: Resource<'_> = topic("new");
    const NEWS: Resource<'_> = topic("news");
    const FANOUT: Resource<'_> = topic("exchange:amq.fanout");
    const READER: &[Right] = &[(Read, NEW), (Read, group("new"))];
    let frame = |rights, command: &'static str, destination: &'static str| {
        row(command, rights, async move || {
            let mut client = Stomp::connect(ADDRESS.ip(), &AS_ALICE).await.unwrap();
            let answer = client.ask(command, &[("destination", destination), ("id", "s")], "").await;
            (answer.map_err(|words| words.contains("has no right")), Err(true))
        })
    };
    vec![
        frame(&[(Write, NEW), (Create, NEW)], "SEND", "/queue/new"),
        frame(&[(Write, NEW)], "SEND", "/amq/queue/new"),
        frame(READER, "SUBSCRIBE", "/queue/new"),
        frame(&[(Write, NEWS), (Create, NEWS)], "SEND", "/topic/news"),
        frame(&[(Read, NEWS)], "SUBSCRIBE", "/topic/news"),
        frame(&[(Write, FANOUT)], "SEND", "/exchange/amq.fanout"),
        frame(&[(Read, FANOUT)], "SUBSCRIBE", "/exchange/amq.fanout"),
    ]
}
