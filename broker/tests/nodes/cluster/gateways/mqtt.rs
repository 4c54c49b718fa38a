use ringlog_broker_gateway::mqtt::codec::properties::{self, WILL_DELAY};

use super::*;
use crate::gateway_clients::mqtt::{Connect, Kind, Packet, Properties, Publish, Reason};

const DAY: u32 = 86_400;

fn numbers(range: Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

async fn publish_all(client: &mut Mqtt, topic: &str, payloads: &[String]) {
    for payload in payloads {
        assert_eq!(client.publish(message(topic, 1, payload)).await, Some(0));
    }
}

#[test]
fn a_subscription_begins_exactly_with_its_suback() {
    on_both(&[], async |nodes| {
        let (mut writer, mut reader) =
            (nodes.mqtt(1, hello("w", 0)).await, nodes.mqtt(3, hello("r", 0)).await);
        for topic in numbers(0..10) {
            assert_eq!(writer.publish(message(&topic, 1, "before")).await, Some(0));
            assert_eq!(
                writer.publish(Publish { retain: true, ..message(&topic, 1, "retained") }).await,
                Some(0)
            );
            assert_eq!(reader.subscribe(&topic, 1).await, Some(1));
            assert_eq!(writer.publish(message(&topic, 1, "after")).await, Some(0));
            assert_eq!(reader.payloads().await, ["retained", "after"]);
        }
        assert_eq!(writer.publish(Publish { retain: true, ..message("0", 1, "") }).await, Some(0));
        nodes.crash(3);
        let mut reader = nodes.mqtt(3, hello("r", 0)).await;
        assert_eq!((reader.subscribe("#", 0).await, reader.payloads().await.len()), (Some(0), 9));
    });
}

#[test]
fn a_slow_subscriber_gets_all_messages_in_their_order() {
    on_each(&[1], &[], async |nodes| {
        let (mut writer, mut slow) = (nodes.mqtt(1, hello("w", 0)).await, nodes.mqtt(1, hello("s", 0)).await);
        assert_eq!(slow.subscribe("a", 1).await, Some(1));
        publish_all(&mut writer, "a", &numbers(0..2000)).await;
        // A new subscription gets only new messages, although the subscriber still reads earlier ones.
        assert_eq!(writer.publish(message("b", 1, "early")).await, Some(0));
        assert_eq!(slow.subscribe("+", 1).await, Some(1));
        publish_all(&mut writer, "a", &numbers(2000..2010)).await;
        assert_eq!(slow.payloads().await, numbers(0..2010));
    });
}

#[test]
fn a_session_goes_on_after_a_crash_with_what_it_has_not_acknowledged() {
    on_both(&[], async |nodes| {
        let (mut writer, mut reader) =
            (nodes.mqtt(1, hello("w", 0)).await, nodes.mqtt(2, hello("r", DAY)).await);
        assert_eq!((reader.is_present, reader.subscribe("a", 1).await), (false, Some(1)));
        publish_all(&mut writer, "a", &numbers(0..3)).await;
        assert_eq!(reader.payloads().await, numbers(0..3));
        sleep(seconds(3)).await;
        publish_all(&mut writer, "a", &numbers(3..5)).await;
        let open = reader.message().await;
        sleep(seconds(3)).await;
        nodes.crash(2);
        publish_all(&mut nodes.mqtt(1, hello("w", 0)).await, "a", &numbers(5..7)).await;
        let mut reader = nodes.mqtt(3, hello("r", DAY)).await;
        assert_eq!(
            (reader.is_present, reader.message().await),
            (true, Publish { is_duplicate: true, ..open })
        );
        assert_eq!(reader.payloads().await, numbers(4..7));
        assert!(!nodes.mqtt(1, Connect { is_clean: true, ..hello("r", 1) }).await.is_present);
        sleep(seconds(3)).await;
        assert!(!nodes.mqtt(1, hello("r", 0)).await.is_present, "it has expired");
    });
}

#[test]
fn a_connection_that_was_replaced_confirms_nothing() {
    on_both(&["stale-session-stored"], async |nodes| {
        let mut old = nodes.mqtt(1, hello("c", DAY)).await;
        assert_eq!(old.subscribe("a", 1).await, Some(1));
        let mut new = nodes.mqtt(2, hello("c", DAY)).await;
        assert_eq!(old.subscribe("b", 1).await, Some(Reason::SessionTakenOver as u8));
        for topic in ["a", "b"] {
            assert_eq!(new.publish(message(topic, 1, topic)).await, Some(0));
        }
        assert_eq!(new.payloads().await, ["a"]);
    });
}

#[test]
fn qos_2_arrives_once_in_both_directions_over_a_crash() {
    on_both(&[], async |nodes| {
        let both = async || (nodes.mqtt(2, hello("w", DAY)).await, nodes.mqtt(2, hello("r", DAY)).await);
        let (mut writer, mut reader) = both().await;
        assert_eq!(
            (reader.subscribe("a", 2).await, writer.publish(message("a", 2, "once")).await),
            (Some(2), Some(0))
        );
        let first = reader.message().await;
        nodes.crash(2);
        let (mut writer, mut reader) = both().await;
        assert_eq!(writer.publish(Publish { is_duplicate: true, ..message("a", 2, "once") }).await, Some(0));
        assert_eq!(writer.ask(Packet::Ack(Kind::PubRel, 1, 0)).await, Some(Packet::Ack(Kind::PubComp, 1, 0)));
        assert_eq!(reader.message().await, Publish { is_duplicate: true, ..first.clone() });
        let release = Some(Packet::Ack(Kind::PubRel, first.id, 0));
        assert_eq!(reader.ask(Packet::Ack(Kind::PubRec, first.id, 0)).await, release);
        nodes.crash(2);
        let (mut writer, mut reader) = both().await;
        assert_eq!(reader.next().await, release);
        assert_eq!(writer.publish(message("a", 2, "the same id")).await, Some(0));
        assert_eq!(reader.payloads().await, ["the same id"]);
    });
}

#[test]
fn a_will_is_published_once_when_its_client_or_its_node_fails() {
    on_both(&[], async |nodes| {
        let with_will = |name: &str, delay_seconds| {
            let properties = Properties(vec![(WILL_DELAY, properties::Value::Number(delay_seconds))]);
            Connect { will: Some(Publish { properties, ..message("wills", 1, name) }), ..hello(name, DAY) }
        };
        let mut reader = nodes.mqtt(2, hello("r", DAY)).await;
        assert_eq!(reader.subscribe("wills", 1).await, Some(1));
        nodes.mqtt(1, with_will("orderly", 0)).await.send(Packet::Disconnect(0, Properties::default())).await;
        for (name, delay_seconds) in [("at once", 0), ("delayed", 3), ("returned", 3)] {
            drop(nodes.mqtt(1, with_will(name, delay_seconds)).await);
        }
        let _returned = nodes.mqtt(3, hello("returned", DAY)).await;
        assert_eq!(reader.payloads().await, ["at once"]);
        sleep(seconds(5)).await;
        assert_eq!(reader.payloads().await, ["delayed"]);
        let _victim = nodes.mqtt(1, with_will("crashed", 0)).await;
        sleep(seconds(2)).await;
        nodes.crash(1);
        sleep(seconds(20)).await;
        assert_eq!(nodes.mqtt(2, hello("r", DAY)).await.payloads().await, ["crashed"]);
    });
}

#[test]
fn a_shared_subscription_waits_for_no_absent_member_and_ends_with_its_last_one() {
    on_both(&[], async |nodes| {
        let (mut writer, shared) = (nodes.mqtt(1, hello("w", 0)).await, "$share/crew/jobs/#");
        let (mut absent, mut present) =
            (nodes.mqtt(2, hello("a", 5)).await, nodes.mqtt(3, hello("p", 0)).await);
        assert_eq!([absent.subscribe(shared, 2).await, present.subscribe(shared, 1).await], [Some(1); 2]);
        publish_all(&mut writer, "other", &numbers(0..3)).await;
        publish_all(&mut writer, "jobs/a", &numbers(0..6)).await;
        let first = present.payloads().await;
        absent.message().await;
        drop(absent);
        let mut all = [first, present.payloads().await].concat();
        all.sort();
        assert_eq!(all, numbers(0..6));
        let admin = nodes.client().await.admin();
        assert_eq!(admin.queues().await.unwrap(), [shared]);
        drop(present);
        sleep(seconds(10)).await;
        assert!(admin.queues().await.unwrap().is_empty());
    });
}

#[test]
fn sessions_go_on_when_their_topic_gets_more_partitions_or_is_created_again() {
    on_both(&[], async |nodes| {
        let mut reader = nodes.mqtt(2, hello("r", DAY)).await;
        assert_eq!(reader.subscribe("#", 1).await, Some(1));
        let _device = nodes.mqtt(1, Connect { will: Some(message("a", 1, "will")), ..hello("d", 0) }).await;
        let client = nodes.client().await;
        client.admin().add_partitions("mqtt", 9).await.unwrap();
        let producer = client.producer("mqtt").build().await.unwrap();
        for key in ["no/topic/#", "a"] {
            producer
                .send(ringlog_client::Record::new(key).key(key).partition(8))
                .await
                .unwrap()
                .await
                .unwrap();
        }
        assert!(matches!(reader.next().await, Some(Packet::Disconnect(0x8b, _))));
        sleep(seconds(10)).await;
        let mut all = nodes.mqtt(2, hello("r", DAY)).await.payloads().await;
        all.sort();
        assert_eq!(all, ["a", "will"]);
        client.admin().delete_topic("mqtt").await.unwrap();
        sleep(seconds(10)).await;
        publish_all(&mut nodes.mqtt(1, hello("w", 0)).await, "a", &numbers(0..3)).await;
        assert_eq!(nodes.mqtt(2, hello("r", DAY)).await.payloads().await, numbers(0..3));
    });
}

#[test]
fn a_paused_node_publishes_no_will_for_a_client_that_is_back_on_another_one() {
    on_each(&[NODES], &[], async |nodes| {
        let device = || Connect { will: Some(message("state", 1, "offline")), ..hello("d", 0) };
        for node in 1..=NODES {
            let (mut reader, old) =
                (nodes.mqtt(other_than(node), hello("r", 0)).await, nodes.mqtt(node, device()).await);
            assert_eq!(reader.subscribe("state", 1).await, Some(1));
            nodes.machines.hosts[&node].pause(seconds(30));
            drop(old);
            let mut new = nodes.mqtt(other_than(node), device()).await;
            assert_eq!(new.publish(message("state", 1, "online")).await, Some(0));
            sleep(seconds(60)).await;
            assert_eq!(reader.payloads().await, ["offline", "online"]);
            new.send(Packet::Disconnect(0, Properties::default())).await;
        }
    });
}

#[test]
fn retained_messages_follow_what_a_session_has_missed_and_go_on_after_a_lost_connection() {
    on_both(&[], async |nodes| {
        let (mut writer, mut reader) =
            (nodes.mqtt(1, hello("w", 0)).await, nodes.mqtt(2, hello("r", DAY)).await);
        for number in numbers(100..200) {
            assert_eq!(
                writer.publish(Publish { retain: true, ..message(&number, 1, &number) }).await,
                Some(0)
            );
        }
        assert_eq!(reader.subscribe("#", 1).await, Some(1));
        reader.message().await;
        drop(reader);
        let mut reader = nodes.mqtt(3, hello("r", DAY)).await;
        assert_eq!(reader.payloads().await, numbers(100..200));
        drop(reader);
        sleep(QUIET).await;
        for number in numbers(0..100) {
            assert_eq!(writer.publish(Publish { retain: true, ..message("a", 1, &number) }).await, Some(0));
        }
        let mut reader = nodes.mqtt(2, hello("r", DAY)).await;
        assert_eq!(reader.subscribe("a", 1).await, Some(1));
        assert_eq!(reader.payloads().await, [numbers(0..100), numbers(99..100)].concat());
    });
}
