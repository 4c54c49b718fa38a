//! Consumers whose permissions or passwords change while they run.

use std::time::Duration;

use ringlog_client::{ConsumeError, ErrorCode, GroupError, Record};
use ringlog_reactor::timeout;
use ringlog_security::access::Operation::{Describe, Read};

use super::{GROUP, ORDERS, client_of, run};

#[test]
fn a_member_that_stays_silent_after_a_refusal_is_found() {
    run(&[], async |secured| {
        secured.allow(&[(Read, ORDERS), (Read, GROUP)]).await;
        let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap();
        let mut member = alice.consumer_group("billing").topics(["orders"]).build().await.unwrap();
        let producer = secured.admin.producer("orders").build().await.unwrap();
        assert!(timeout(Duration::from_secs(1), member.next()).await.is_err());
        secured.allow(&[(Describe, ORDERS), (Read, GROUP)]).await;
        producer.send(Record::new("x").partition(0)).await.unwrap().await.unwrap();
        for _ in 0..3 {
            let error = timeout(Duration::from_secs(5), member.next()).await.unwrap().unwrap_err();
            let GroupError::Consume(ConsumeError::Refused { refusal, .. }) = error else { panic!("{error}") };
            assert_eq!(refusal.code, ErrorCode::NOT_AUTHORIZED);
        }
        secured.allow(&[(Read, ORDERS), (Read, GROUP)]).await;
        assert_eq!(timeout(Duration::from_secs(5), member.next()).await.unwrap().unwrap().offset, 0);
    });
}

#[test]
fn a_consumer_says_that_its_login_is_refused_and_goes_on_when_it_works_again() {
    run(&[], async |secured| {
        secured.allow(&[(Read, ORDERS)]).await;
        let alice = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap();
        let (mut consumer, admin) = (alice.consumer("orders").build().await.unwrap(), secured.admin.admin());
        admin.set_password("alice", b"another long password", Duration::ZERO).await.unwrap();
        let error = consumer.next().await.unwrap().unwrap_err();
        assert!(
            matches!(&error, ConsumeError::Refused { refusal, .. } if refusal.code == ErrorCode::AUTHENTICATION_FAILED),
            "{error}"
        );
        admin.set_password("alice", super::PASSWORD.as_bytes(), Duration::ZERO).await.unwrap();
        let producer = secured.admin.producer("orders").build().await.unwrap();
        producer.send(Record::new("x")).await.unwrap().await.unwrap();
        assert_eq!(consumer.next().await.unwrap().unwrap().offset, 0);
    });
}
