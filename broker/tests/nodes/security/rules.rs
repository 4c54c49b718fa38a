//! ACLs for long-running requests, what a refusal shows, and the audit topic.

use std::time::Duration;

use ringlog_kafka::Code;
use ringlog_kafka::messages::{FindCoordinatorRequest, InitProducerIdRequest, TopicName, TransactionalId};
use ringlog_protocol::batch::BatchBuilder;
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_protocol::limits::MAX_FRAME_BYTES;
use ringlog_protocol::messages::{Authenticate, Position, Subscribe, Subscribed};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::{sleep, spawn, wall_clock_ms};
use ringlog_security::access::Operation::{Create, Read, Write};
use ringlog_security::access::{Pattern, Permission, Resource, Rule};
use ringlog_security::sasl::single::bearer;
use serde_json::json;

use super::{CLUSTER, FOR_CLIENTS, ORDERS, PASSWORD, client_of, kafka, log_in_with, run};
use crate::kafka::in_place::commit;
use crate::kafka::{KafkaClient, fetch, produce};
use crate::{batch_of, open, topic_count};

/// The error code, and the batches as text.
async fn read(user: &str, topic: &'static str) -> (i16, String) {
    let mut asked = fetch(1, &[0]);
    asked.topics[0].topic = TopicName(topic.into());
    let found = kafka(user).await.fetch_one(&asked).await;
    (found.error_code, String::from_utf8_lossy(&found.records.unwrap_or_default()).into())
}

fn denied() -> (i16, String) {
    (Code::TopicAuthorizationFailed.code(), String::new())
}

#[test]
fn a_waiting_reader_that_has_lost_its_right_is_found() {
    run(&["subscription-keeps-rights"], async |secured| {
        secured.allow(&[(Read, ORDERS)]).await;
        let mut client = secured.native("alice").await;
        let handle = open(&mut client, 0).await;
        let subscribe = Subscribe { from: Position::Begin, credit_bytes: 1 << 20 };
        client.ask::<_, Subscribed>(Kind::Subscribe, handle, &subscribe).await;
        let fetching = spawn(read("alice", "orders"));
        sleep(Duration::from_secs(1)).await;
        secured.allow(&[]).await;
        kafka("admin").await.produce_one(0, batch_of(&["secret"])).await;
        let pushed = client.next_frame().await;
        assert_eq!(pushed.header.kind, Kind::Error);
        assert_eq!(pushed.error().error_code(), ErrorCode::NotAuthorized);
        assert_eq!(fetching.await, denied());
    });
}

#[test]
fn a_very_long_produce_without_the_right_is_found() {
    run(&[], async |_| {
        let batch = batch_of(&[&"x".repeat(500_000)]);
        let batches = vec![(0, batch); MAX_FRAME_BYTES / 500_000 + 1];
        let reply = kafka("alice").await.ask(9, &produce(-1, &batches)).await;
        let parts = reply.responses.iter().flat_map(|topic| &topic.partition_responses);
        assert_eq!(parts.filter(|part| part.error_code == denied().0).count(), batches.len());
    });
}

#[test]
fn a_produce_in_place_without_the_right_is_found() {
    run(&[], async |_| {
        let mut client = kafka("alice").await;
        // The first request of a connection takes the general path.
        for partition in [0, 0, 1] {
            assert_eq!(client.produce_one(partition, batch_of(&["a"])).await.error_code, denied().0);
        }
    });
}

async fn code_of_commit(client: &mut KafkaClient) -> i16 {
    client.ask(8, &commit(1, false)).await.topics[0].partitions[0].error_code
}

#[test]
fn a_fetch_or_a_commit_in_place_without_the_right_is_found() {
    run(&[], async |secured| {
        let find = FindCoordinatorRequest::default().with_key("readers".into());
        kafka("admin").await.ask(3, &find).await;
        // One of two connections is on the core of the partition, and one on the core of the group.
        for mut client in [kafka("alice").await, kafka("alice").await] {
            secured.allow(&[(Read, Resource::group("readers"))]).await;
            for _ in 0..2 {
                assert_eq!(client.fetch_one(&fetch(0, &[0])).await.error_code, denied().0);
                assert_eq!(code_of_commit(&mut client).await, denied().0);
            }
            secured.allow(&[(Read, ORDERS)]).await;
            assert_eq!(code_of_commit(&mut client).await, Code::GroupAuthorizationFailed.code());
        }
    });
}

#[test]
fn records_of_a_transaction_need_its_id() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        let mut batch = BatchBuilder::new(1_000);
        batch.set_transactional();
        batch.push(0, None, Some(b"a"), []).unwrap();
        let (batch, mut client) = (batch.finish_plain(), kafka("alice").await);
        // Later requests could be served in place.
        for partition in [0, 0, 1] {
            let batches = [(partition, batch_of(&["a"])), (partition, batch.clone())];
            let code =
                client.ask(9, &produce(-1, &batches)).await.responses[0].partition_responses[0].error_code;
            assert_eq!(code, Code::TransactionalIdAuthorizationFailed.code());
        }
    });
}

#[test]
fn a_topic_cannot_be_found_without_a_right() {
    run(&[], async |_| {
        assert_eq!([read("alice", "orders").await, read("alice", "other").await], [denied(), denied()]);
    });
}

#[test]
fn only_what_has_happened_is_found_in_the_audit_topic() {
    run(&[], async |secured| {
        secured.allow(&[(Read, Resource::topic("*"))]).await;
        assert_eq!(read("alice", AUDIT_TOPIC).await, denied());
        sleep(Duration::from_secs(1)).await;
        secured.disk.forbid("/data/cluster.tmp", 13, true);
        secured.admin.admin().add_rules(&[Rule::allow("never-stored", Read, ORDERS)]).await.unwrap_err();
        sleep(Duration::from_secs(1)).await;
        let (_, lines) = read("admin", AUDIT_TOPIC).await;
        for words in
            [r#""action":"login""#, r#""result":"refused""#, "allow User:alice read", "topic `orders`"]
        {
            assert!(lines.contains(words), "{words}: {lines}");
        }
        assert!(!lines.contains("never-stored") && !lines.contains(PASSWORD), "{lines}");
    });
}

#[test]
fn only_its_whole_name_gives_a_right_for_the_audit_topic() {
    run(&[], async |secured| {
        secured.allow(&[(Create, CLUSTER), (Read, Resource::topic(AUDIT_TOPIC))]).await;
        sleep(Duration::from_secs(2)).await;
        assert_eq!(read("alice", AUDIT_TOPIC).await.0, 0);
        let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap().admin();
        alice.create_topic("other").send().await.unwrap();
        let error = alice.create_topic(AUDIT_TOPIC).send().await.unwrap_err().to_string();
        assert!(error.contains("has no right to create"), "{error}");
    });
}

#[test]
fn a_producer_gets_an_id_if_there_is_a_topic_to_which_it_may_write() {
    run(&[], async |secured| {
        let rule =
            |user, pattern, permission| Rule { pattern, permission, ..Rule::allow(user, Write, ORDERS) };
        let denial = rule("alice", Pattern::Literal, Permission::Deny);
        for (rules, gets_id) in [
            (vec![rule("*", Pattern::Literal, Permission::Allow)], true),
            (vec![rule("bob", Pattern::Literal, Permission::Allow)], false),
            (vec![rule("alice", Pattern::Literal, Permission::Allow), denial.clone()], false),
            (vec![rule("alice", Pattern::Prefixed, Permission::Allow), denial], true),
            (vec![rule("alice", Pattern::Prefixed, Permission::Deny)], false),
        ] {
            secured.allow(&[]).await;
            secured.admin.admin().add_rules(&rules).await.unwrap();
            let asked = InitProducerIdRequest::default().with_transactional_id(None);
            assert_eq!(kafka("alice").await.ask(0, &asked).await.error_code == 0, gets_id, "{rules:?}");
        }
    });
}

#[test]
fn a_transaction_without_the_right_gets_the_error_of_its_id() {
    run(&[], async |_| {
        let asked = InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId("a".into())));
        let reply = kafka("alice").await.ask(0, &asked.with_transaction_timeout_ms(10_000)).await;
        assert_eq!(reply.error_code, Code::TransactionalIdAuthorizationFailed.code());
    });
}

#[test]
fn the_list_of_topics_has_only_those_with_a_right() {
    run(&[], async |secured| {
        let mut client = secured.native("alice").await;
        for rights in [&[][..], &[(Read, Resource::topic("*"))]] {
            secured.allow(rights).await;
            assert_eq!(topic_count(&mut client).await, rights.len());
        }
    });
}

#[test]
fn an_acl_for_a_range_decides_and_one_that_can_never_match_is_refused() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        let (admin, mut client) = (secured.admin.admin(), kafka("alice").await);
        let deny = Rule { permission: Permission::Deny, ..Rule::allow("alice", Write, ORDERS) };
        for (host, code) in [("192.0.2.0/24", 0), ("0.0.0.0/0", denied().0)] {
            admin.add_rules(&[Rule { host: host.into(), ..deny.clone() }]).await.unwrap();
            assert_eq!(client.produce_one(0, batch_of(&["a"])).await.error_code, code, "{host}");
        }
        for rule in
            [Rule { host: "localhost".into(), ..deny.clone() }, Rule { name: "orders*".into(), ..deny }]
        {
            let error = admin.add_rules(std::slice::from_ref(&rule)).await.unwrap_err().to_string();
            assert!(error.contains("can have the"), "{error}");
            admin.remove_rules(&[rule]).await.unwrap();
        }
    });
}

#[test]
fn a_token_without_all_its_groups_is_denied_and_the_audit_says_why() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        let deny = Rule { permission: Permission::Deny, ..Rule::allow("Group:ext", Write, ORDERS) };
        secured.admin.admin().add_rules(&[deny]).await.unwrap();
        for (has_more, code) in [(false, 0), (true, denied().0)] {
            let end = wall_clock_ms() / 1000 + 60;
            let claims =
                json!({"sub": "alice", "iss": "issuer", "aud": "ringlog", "exp": end, "hasgroups": has_more});
            let token = bearer(&FOR_CLIENTS.token("EdDSA", &claims)).into_bytes();
            let mut client = KafkaClient::connect().await;
            assert_eq!(
                log_in_with(&mut client, Authenticate { mechanism: "OAUTHBEARER".into(), token }).await,
                0
            );
            assert_eq!(client.produce_one(0, batch_of(&["a"])).await.error_code, code);
        }
        sleep(Duration::from_secs(2)).await;
        let (_, lines) = read("admin", AUDIT_TOPIC).await;
        assert!(lines.contains("does not name all groups"), "{lines}");
        let (_, reason) =
            secured.admin.admin().test_access(&Rule::allow("alice", Write, ORDERS)).await.unwrap();
        assert!(!reason.contains("groups"), "{reason}");
    });
}
