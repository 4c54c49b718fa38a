use ringlog_broker_gateway::amqp::codec;
use ringlog_broker_gateway::routing::headers::{EXPIRATION, PRIORITY, REPLY_TO};
use ringlog_client::{RemoteRequest, RemoteSpec, RestoreSpec, StoreAddress};
use ringlog_remote::simulated::SimulatedBucket;

use super::*;

fn with(name: &'static str, value: &str) -> Properties {
    Properties { values: vec![(name, value.to_owned().into())], headers: None }
}

#[test]
fn a_confirm_waits_for_each_queue_of_its_message() {
    on_each(&[NODES], &[], async |nodes| {
        nodes.machines.create("strict", 1, "3").await;
        let mut client = nodes.amqp(1).await;
        let queues = ["strict", "usual"].map(|queue| [declare(queue, &[]), bind(queue, "amq.fanout", "")]);
        client.ask_all(queues.into_iter().flatten()).await;
        nodes.machines.kill(3);
        sleep(seconds(10)).await;
        assert!(timeout(seconds(10), client.publish("amq.fanout", "", "a")).await.is_err());
        nodes.start(3);
        assert_eq!(
            (client.reply().await, client.blocks),
            (Ok(Method::BasicAck { tag: 1, multiple: false }), [1, 1])
        );
        assert_eq!([client.counts("strict").await, client.counts("usual").await], [Ok((1, 0)); 2]);
    });
}

#[test]
fn a_publisher_waits_on_a_full_disk_and_loses_nothing() {
    on_each(&[1], &[], async |nodes| {
        nodes.amqp(1).await.ask_all([declare("q", &[])]).await;
        let mut client = Amqp::connect_as(ip_of(1), ("guest", "guest"), 4).await.unwrap();
        let (disk, body, mut sent) = (nodes.machines.hosts[&1].disk(), "x".repeat(900_000), 0);
        disk.set_full(true);
        while timeout(seconds(5), client.publish("", "q", &body))
            .await
            .inspect(|confirmed| assert_eq!(*confirmed, Ok(true)))
            .is_ok()
        {
            sent += 1;
        }
        assert_eq!(client.blocks, [1, 0]);
        // These messages fill the broker's buffer for the connection, so it reads no heartbeats for long.
        let more = async {
            for _ in 0..8 {
                client.begin((1, "", "q"), &Properties::default(), &body).await;
            }
        };
        let freed = async {
            sleep(seconds(25)).await;
            disk.set_full(false);
        };
        futures_util::future::join(more, freed).await;
        while !matches!(client.reply().await.unwrap(), Method::BasicAck { tag, .. } if tag == sent + 9) {}
        assert_eq!(client.counts("q").await, Ok((sent as u32 + 9, 0)));
    });
}

#[test]
fn an_exclusive_queue_ends_with_its_connection_and_with_its_node() {
    on_both(&[], async |nodes| {
        let (mut owner, mut other, own) =
            (nodes.amqp(1).await, nodes.amqp(2).await, declare_as("own", [false, true, false]));
        owner.ask_all([own.clone(), bind("own", "amq.fanout", "")]).await;
        assert_eq!(
            [other.ask(own.clone()).await, other.ask(consume("own", false)).await],
            [Err(405), Err(405)]
        );
        other.fill("own", &["old"]).await;
        drop(owner);
        // A client that comes back at once gets a new queue, without the old messages and bindings.
        let mut owner = nodes.amqp(1).await;
        owner.ask_all([own]).await;
        assert_eq!(
            (owner.publish("amq.fanout", "", "a").await, owner.counts("own").await),
            (Ok(true), Ok((0, 0)))
        );
        nodes.crash(1);
        sleep(seconds(20)).await;
        assert_eq!(nodes.amqp(2).await.counts("own").await, Err(404));
        assert!(nodes.client().await.admin().queues().await.unwrap().is_empty());
    });
}

#[test]
fn a_node_that_was_cut_off_closes_the_connection_whose_exclusive_queue_is_gone() {
    on_each(&[NODES], &[], async |nodes| {
        let mut owner = nodes.amqp(1).await;
        owner.ask_all([declare_as("own", [false, true, false])]).await;
        nodes.machines.cut_off(1, true);
        sleep(seconds(20)).await;
        nodes.machines.cut_off(1, false);
        assert_eq!(owner.reply().await, Err(320));
    });
}

#[test]
fn queues_end_without_consumers_or_without_use_also_after_a_crash() {
    on_both(&[], async |nodes| {
        let (mut client, auto) = (nodes.amqp(1).await, |name| declare_as(name, [false, false, true]));
        let expiring = declare("expiring", &[("x-expires", Value::long(3000))]);
        client
            .ask_all([
                auto("left"),
                auto("crashed"),
                auto("unused"),
                expiring,
                consume("left", false),
                consume("crashed", false),
            ])
            .await;
        client.fill("left", &["held"]).await;
        client.ask_all([Method::BasicCancel { consumer: "left".into(), no_wait: false }]).await;
        for _ in 0..3 {
            sleep(seconds(2)).await;
            assert_eq!(client.counts("expiring").await, Ok((0, 0)), "each declaration is a use");
        }
        assert_eq!(client.counts("left").await, Err(404));
        nodes.crash(1);
        sleep(seconds(70)).await;
        let mut client = nodes.amqp(2).await;
        assert_eq!(
            [client.counts("expiring").await, client.counts("crashed").await, client.counts("unused").await],
            [Err(404), Err(404), Ok((0, 0))]
        );
    });
}

#[test]
fn a_queue_on_an_existing_topic_never_touches_its_records() {
    on_both(&["delete-takes-foreign-topic"], async |nodes| {
        let (admin, mut client, mut consumer) =
            (nodes.client().await.admin(), nodes.amqp(1).await, nodes.amqp(2).await);
        admin.create_topic("orders").partitions(2).send().await.unwrap();
        client.ask_all([declare("orders", &[]), declare("own", &[])]).await;
        client.fill("orders", &["a", "b"]).await;
        assert_eq!(client.ask(purge("orders")).await, Ok(Method::QueuePurgeOk { messages: 2 }));
        for queue in ["orders", "own"] {
            consumer.ask_all([consume(queue, false)]).await;
            client.ask_all([delete(queue)]).await;
            assert_eq!(
                consumer.reply().await,
                Ok(Method::BasicCancel { consumer: queue.into(), no_wait: true })
            );
        }
        assert!(admin.topic("own").await.is_err() && admin.queues().await.unwrap().is_empty());
        client.ask_all([declare("orders", &[])]).await;
        assert_eq!(client.counts("orders").await, Ok((2, 0)));
        for _ in 0..2 {
            assert!(client.get("orders").await.unwrap().is_some());
            client.ask_all([delete("orders"), declare("orders", &[])]).await;
        }
        client.ask_all([declare("own", &[]), consume("own", false)]).await;
        assert_eq!(client.ask(delete("own")).await, Ok(Method::QueueDeleteOk { messages: 0 }));
        assert!(matches!(client.reply().await, Ok(Method::BasicCancel { .. })));
    });
}

#[test]
fn messages_for_a_queue_that_is_deleted_meanwhile_hold_up_nothing() {
    on_both(&[], async |nodes| {
        let (mut client, mut other) = (nodes.amqp(1).await, nodes.amqp(2).await);
        for round in 0..3 {
            other.ask_all([declare("q", &[])]).await;
            client.fill("q", &["first"]).await;
            assert_eq!(other.counts("q").await, Ok((1, 0)), "round {round}");
            other.send(delete("q")).await;
            while timeout(Duration::from_micros(1), other.reply()).await.is_err() {
                assert_eq!(timeout(seconds(5), client.publish("", "q", "late")).await, Ok(Ok(true)));
            }
        }
    });
}

#[test]
fn clients_that_declare_at_the_same_time_get_one_queue_and_one_exchange() {
    on_both(&[], async |nodes| {
        let declare_all = async |node: u32| {
            let mut client = nodes.amqp(node).await;
            client
                .ask_all([declare("a queue", &[]), declare_exchange("e", "fanout"), bind("a queue", "e", "")])
                .await;
            assert_eq!(client.publish("e", "", "a").await, Ok(true));
            client
                .ask(declare_exchange("contested", ["direct", "topic", "fanout"][node as usize - 1]))
                .await
                .is_ok()
        };
        let won = futures_util::future::join_all((1..=3).map(declare_all)).await;
        assert_eq!(
            (won.into_iter().filter(|has_won| *has_won).count(), nodes.amqp(1).await.counts("a queue").await),
            (1, Ok((3, 0)))
        );
    });
}

#[test]
fn a_declaration_succeeds_while_another_client_deletes_the_queue() {
    on_both(&[], async |nodes| {
        let (mut declaring, mut deleting) = (nodes.amqp(1).await, nodes.amqp(2).await);
        for round in 0..60 {
            declaring.ask_all([declare("q", &[])]).await;
            deleting.send(delete("q")).await;
            sleep(Duration::from_micros(round * round * 5)).await;
            declaring.ask_all([declare("q", &[])]).await;
            deleting.reply().await.unwrap();
        }
    });
}

#[test]
fn a_prefetch_holds_for_each_consumer_or_for_all_and_changes_at_once() {
    on_both(&[], async |nodes| {
        let mut client = nodes.amqp(1).await;
        for queue in ["a", "b"] {
            client.ask_all([declare(queue, &[])]).await;
            client.fill(queue, &[queue; 9]).await;
        }
        client.ask_all([qos(2, false), consume("a", false)]).await;
        assert_eq!(client.bodies().await, ["a"; 2]);
        client.ask_all([qos(3, false), qos(4, true), consume("b", false)]).await;
        assert_eq!(client.bodies().await, ["b"; 2]);
        client.send(Method::BasicAck { tag: 3, multiple: true }).await;
        assert_eq!(client.bodies().await.len(), 3);
        client.ask_all([qos(0, true)]).await;
        assert_eq!(client.bodies().await.len(), 1, "the first consumer keeps its own prefetch");
        assert_eq!(client.ask(Method::BasicAck { tag: 3, multiple: false }).await, Err(406));
        assert_eq!([client.counts("a").await, client.counts("b").await], [Ok((7, 0)), Ok((8, 0))]);
        assert!(client.get("a").await.unwrap().unwrap().is_redelivered);
    });
}

#[test]
fn one_consumer_can_be_exclusive_or_the_only_active_one() {
    on_both(&[], async |nodes| {
        let (mut first, mut second) = (nodes.amqp(1).await, nodes.amqp(2).await);
        first
            .ask_all([
                declare("sole", &[]),
                declare("single", &[("x-single-active-consumer", Value::Bool(true))]),
            ])
            .await;
        first.ask_all([consume("sole", true), consume("single", false)]).await;
        assert_eq!(second.ask(consume("sole", false)).await, Err(403));
        second.ask_all([consume("single", false)]).await;
        second.fill("single", &["a", "b"]).await;
        assert_eq!((first.bodies().await.len(), second.bodies().await.len()), (2, 0));
        first.ask_all([Method::BasicCancel { consumer: "single".into(), no_wait: false }]).await;
        second.fill("single", &["c"]).await;
        assert_eq!(
            (second.bodies().await, second.counts("single").await),
            (vec!["c".to_owned()], Ok((0, 1)))
        );
    });
}

#[test]
fn urgent_messages_come_first() {
    on_both(&[], async |nodes| {
        let mut client = nodes.amqp(2).await;
        client.ask_all([declare("q", &[("x-max-priority", Value::long(3))]), qos(1, false)]).await;
        let publish = async |client: &mut Amqp, priority| {
            client.begin((1, "", "q"), &with(PRIORITY, priority), priority).await;
            client.reply().await.unwrap();
        };
        for priority in ["0", "2", "1", "9"] {
            publish(&mut client, priority).await;
        }
        client.ask_all([consume("q", false)]).await;
        let mut all = Vec::new();
        for tag in 1..=5 {
            if tag == 3 {
                publish(&mut client, "3").await;
            }
            all.extend(client.bodies().await);
            client.send(Method::BasicAck { tag, multiple: false }).await;
        }
        assert_eq!(all, ["9", "2", "1", "3", "0"]);
    });
}

#[test]
fn dead_messages_reach_their_exchange_with_their_history() {
    on_both(&[], async |nodes| {
        let mut client = nodes.amqp(2).await;
        let dying = |name, more: &[(&str, Value)]| {
            declare(name, &[&[("x-dead-letter-exchange", Value::text("amq.fanout"))], more].concat())
        };
        let limits = [("x-message-ttl", 1000), ("x-max-length", 1), ("x-delivery-limit", 0)];
        client.ask_all(limits.map(|(name, value)| dying(name, &[(name, Value::long(value))]))).await;
        client.ask_all([dying("plain", &[]), declare("dead", &[]), bind("dead", "amq.fanout", "")]).await;
        for (queue, requeue) in [("plain", false), ("x-delivery-limit", true)] {
            client.fill(queue, &[queue]).await;
            let tag = client.get(queue).await.unwrap().unwrap().tag;
            client.send(Method::BasicReject { tag, requeue }).await;
        }
        client.fill("x-max-length", &["old", "new"]).await;
        client.fill("x-message-ttl", &["late"]).await;
        client.begin((1, "", "plain"), &with(EXPIRATION, "2000"), "own").await;
        client.reply().await.unwrap();
        sleep(QUIET).await;
        assert_eq!(client.counts("dead").await, Ok((3, 0)), "none expires early");
        nodes.crash(1);
        sleep(seconds(20)).await;
        let (mut client, mut found) = (nodes.amqp(2).await, BTreeMap::new());
        while let Some(Delivery { properties, body, .. }) = client.get("dead").await.unwrap() {
            assert_eq!(properties.get(EXPIRATION), None);
            found.insert(
                body,
                properties.headers.unwrap().get("x-first-death-reason").unwrap().as_str().unwrap().to_owned(),
            );
        }
        let expected = [
            ("late", "expired"),
            ("old", "maxlen"),
            ("own", "expired"),
            ("plain", "rejected"),
            ("x-delivery-limit", "delivery_limit"),
        ];
        assert_eq!(Vec::from_iter(found.iter().map(|(body, reason)| (&**body, &**reason))), expected);
    });
}

#[test]
fn a_message_that_an_earlier_leader_may_have_delivered_is_redelivered() {
    on_both(&[], async |nodes| {
        let mut client = nodes.amqp(1).await;
        client.ask_all([declare("q", &[])]).await;
        client.fill("q", &["old"]).await;
        assert!(!client.get("q").await.unwrap().unwrap().is_redelivered);
        (1..=nodes.count).for_each(|node| nodes.crash(node));
        sleep(seconds(20)).await;
        let mut client = nodes.amqp(2).await;
        client.fill("q", &["new"]).await;
        for is_redelivered in [true, false] {
            assert_eq!(client.get("q").await.unwrap().unwrap().is_redelivered, is_redelivered);
        }
    });
}

#[test]
fn a_dead_message_keeps_its_further_keys_unless_it_gets_a_new_key() {
    on_each(&[1], &[], async |nodes| {
        let (mut client, exchange) =
            (nodes.amqp(1).await, ("x-dead-letter-exchange", Value::text("amq.direct")));
        let with_key = [exchange.clone(), ("x-dead-letter-routing-key", Value::text("new"))];
        client
            .ask_all([declare("same", &[exchange]), declare("other", &with_key), declare("dead", &[])])
            .await;
        client.ask_all(["cc", "new"].map(|key| bind("dead", "amq.direct", key))).await;
        client.ask_all([consume("dead", false)]).await;
        let headers = Some(Table::of([("CC", Value::Array(vec![Value::text("cc")]))]));
        for (queue, has_keys) in [("same", true), ("other", false)] {
            client
                .begin((1, "", queue), &Properties { headers: headers.clone(), ..with(EXPIRATION, "1") }, "")
                .await;
            client.reply().await.unwrap();
            assert_eq!(
                client.delivery().await.unwrap().properties.headers.unwrap().get("CC").is_some(),
                has_keys
            );
        }
    });
}

#[test]
fn a_direct_reply_finds_its_client_on_another_node() {
    on_both(&[], async |nodes| {
        let (mut client, mut server, pseudo) =
            (nodes.amqp(1).await, nodes.amqp(3).await, "amq.rabbitmq.reply-to");
        let Method::BasicConsume { queue, consumer, arguments, .. } = consume(pseudo, false) else {
            unreachable!()
        };
        let replies = Method::BasicConsume {
            unused: 0,
            queue,
            consumer,
            no_local: false,
            no_ack: true,
            exclusive: false,
            no_wait: false,
            arguments,
        };
        client.ask_all([declare("rpc", &[]), replies]).await;
        client.begin((1, "", "rpc"), &with(REPLY_TO, pseudo), "question").await;
        client.reply().await.unwrap();
        let address = text(server.get("rpc").await.unwrap().unwrap().properties.get(REPLY_TO).unwrap());
        server.fill(&address, &["answer"]).await;
        nodes.stomp(2).await.send(&format!("/reply-queue/{address}"), "by STOMP").await.unwrap();
        assert_eq!(client.bodies().await, ["answer", "by STOMP"]);
    });
}

#[test]
fn a_client_that_never_reads_keeps_few_messages_from_the_others() {
    on_each(&[1], &[], async |nodes| {
        let (mut deaf, mut other, body) = (nodes.amqp(1).await, nodes.amqp(1).await, "x".repeat(100_000));
        deaf.ask_all([declare("q", &[]), consume("q", false)]).await;
        other.fill("q", &[body.as_str(); 60]).await;
        sleep(QUIET).await;
        assert!(other.counts("q").await.unwrap().0 > 40);
        sleep(seconds(40)).await;
        assert_eq!(other.counts("q").await, Ok((60, 0)), "it is disconnected");
    });
}

#[test]
fn wrong_frames_get_the_errors_of_the_protocol() {
    on_each(&[1], &[], async |nodes| {
        let deep = (0..20).fold(Table::default(), |inner, _| Table::of([("a", Value::Table(inner))]));
        let publish = Method::BasicPublish {
            unused: 0,
            exchange: String::new(),
            key: String::new(),
            mandatory: false,
            immediate: false,
        };
        let frames = |channel, methods: &[Method], rest: &[u8]| {
            let mut all = bytes::BytesMut::new();
            methods.iter().for_each(|method| codec::put_method(&mut all, channel, method));
            [&all[..], rest].concat()
        };
        let huge = [&[2, 0, 1, 0, 0, 0, 14, 0, 60, 0, 0][..], &[0x7f; 8], &[0, 0, 0xce]].concat();
        for (bytes, code) in [
            (vec![3, 0, 1, 0, 0, 0x20, 0], 501),
            (frames(1, &[declare("q", &[("a", Value::Table(deep))])], &[]), 502),
            (frames(7, &[qos(1, false)], &[]), 504),
            (frames(1, &[publish.clone(), qos(1, false)], &[]), 505),
            (frames(1, &[publish], &huge), 406),
            (frames(1, &[Method::TxSelect {}], &[]), 540),
            (frames(1, &[declare("q", &[("x-queue-type", Value::text("stream"))])], &[]), 540),
        ] {
            let mut client = nodes.amqp(1).await;
            client.link.send(|to| to.extend(bytes)).await;
            assert_eq!(client.reply().await, Err(code));
        }
        let (mut silent, began) = (Amqp::connect_as(ip_of(1), ("", ""), 2).await.unwrap(), now());
        assert_eq!((silent.reply().await, (now() - began).as_secs()), (Err(0), 4));
    });
}

#[test]
fn a_message_that_has_died_before_a_restore_reaches_its_dead_letter_exchange() {
    on_each(&[1], &[], async |nodes| {
        let _bucket = SimulatedBucket::create("archive");
        let address = Some(StoreAddress { url: "sim://archive".into(), ..StoreAddress::default() });
        let (mut client, admin) = (nodes.amqp(1).await, nodes.client().await.admin());
        let spec = RemoteSpec { address: address.clone(), ..RemoteSpec::default() };
        admin.remote(RemoteRequest::Set(spec)).await.unwrap();
        let dying = declare("q", &[("x-dead-letter-exchange", Value::text("amq.fanout"))]);
        client.ask_all([dying, declare("dead", &[]), bind("dead", "amq.fanout", "")]).await;
        // The dead letter waits while the queue of its exchange refuses it.
        let limit = |bytes: Option<&str>| [("max.message.bytes".to_owned(), bytes.map(str::to_owned))];
        admin.alter_topic("dead", limit(Some("1024"))).await.unwrap();
        let body = "x".repeat(2000);
        client.fill("q", &[&body]).await;
        let tag = client.get("q").await.unwrap().unwrap().tag;
        client.send(Method::BasicReject { tag, requeue: false }).await;
        sleep(seconds(3)).await;
        assert!(admin.remote(RemoteRequest::MakePoint).await.unwrap().points[0].is_exact);
        drop((client, admin));

        nodes.machines.kill(1);
        nodes.machines.lose_disk(1);
        nodes.start(1);
        let admin = nodes.client().await.admin();
        let spec = RestoreSpec { from: address, is_urgent: true, ..RestoreSpec::default() };
        admin.remote(RemoteRequest::Restore(spec)).await.unwrap();
        eventually(async || admin.remote_status().await.unwrap().restore.map_or(Ok(()), Err)).await;
        admin.alter_topic("dead", limit(None)).await.unwrap();
        let mut client = nodes.amqp(1).await;
        client.ask_all([consume("dead", false)]).await;
        assert_eq!(timeout(seconds(100), client.delivery()).await.unwrap().unwrap().body, body);
    });
}
