//! The ways to log in, and renewals.

use ringlog_client::{Login, Record, Tls};
use ringlog_kafka::Code;
use ringlog_kafka::messages::MetadataRequest;
use ringlog_protocol::messages::Authenticated;
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::{fs, now, sleep, wall_clock_ms};
use ringlog_security::access::Operation::Write;
use ringlog_security::testing::Authority;

use super::{FOR_CLIENTS, LIFETIME, ORDERS, PASSWORD, client_of, kafka, log_in, plain, run};
use crate::limits::SECRETS_READ_EVERY;

fn token(audience: &'static str) -> Login {
    Login::token(move || {
        let end = wall_clock_ms() / 1000 + 60;
        let claims = serde_json::json!({"sub": "alice", "iss": "issuer", "aud": audience, "exp": end});
        Ok(FOR_CLIENTS.token("EdDSA", &claims))
    })
}

#[test]
fn the_library_works_for_longer_than_a_login_with_each_mechanism() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        for login in
            [Login::password("alice", PASSWORD), Login::password_sha512("alice", PASSWORD), token("ringlog")]
        {
            let client =
                client_of("alice").login(login).connect([secured.node.address.to_string()]).await.unwrap();
            let producer = client.producer("orders").build().await.unwrap();
            for _ in 0..10 {
                sleep(LIFETIME / 8).await;
                producer.send(Record::new(vec![7; 40_000])).await.unwrap().await.unwrap();
            }
        }
    });
}

#[test]
fn all_wrong_logins_get_the_same_words() {
    run(&[], async |secured| {
        for login in [Login::password("alice", "wrong"), Login::password("bob", PASSWORD), token("other")] {
            let refused = client_of("alice").login(login).connect([secured.node.address.to_string()]).await;
            let error = refused.map(drop).unwrap_err();
            assert!(
                !error.is_retryable() && error.to_string().contains(crate::security::login::FAILED),
                "{error}"
            );
        }
    });
}

#[test]
fn a_renewal_as_another_user_is_found() {
    run(&["renewal-changes-user"], async |secured| {
        assert_eq!(log_in(&mut kafka("alice").await, "admin").await, Code::SaslAuthenticationFailed.code());
        let (mut client, begun) = (secured.native("alice").await, now());
        let refused = client.try_ask::<_, Authenticated>(Kind::Authenticate, 0, &plain("admin")).await;
        assert_eq!(refused.err().map(|error| error.error_code()), Some(ErrorCode::AuthenticationFailed));
        client.read_to_end().await;
        assert!(now() - begun < LIFETIME / 2);
    });
}

#[test]
fn a_login_that_was_not_renewed_is_found() {
    run(&["renewal-not-reset", "expired-login-served"], async |secured| {
        let (mut client, mut native) = (kafka("alice").await, secured.native("alice").await);
        for _ in 0..2 {
            sleep(LIFETIME * 2 / 3).await;
            client.ask(9, &MetadataRequest::default()).await;
            assert_eq!(log_in(&mut client, "alice").await, 0);
            native.ask::<_, Authenticated>(Kind::Authenticate, 0, &plain("alice")).await;
        }
        let renewed = now();
        native.read_to_end().await;
        assert!((now() - renewed).abs_diff(LIFETIME) < LIFETIME / 10);
        assert_eq!(client.try_ask(9, &MetadataRequest::default()).await, None);
    });
}

#[test]
fn changed_files_are_used_unless_they_are_invalid() {
    run(&[], async |secured| {
        let next = Authority::new("next");
        fs::replace("/keys/admin", b"another long password").await.unwrap();
        for certificate in [next.issue("broker", &["127.0.0.1"]), "half a file".to_owned()] {
            fs::replace("/keys/broker", certificate.as_bytes()).await.unwrap();
            sleep(2 * SECRETS_READ_EVERY).await;
            let client = client_of("admin").tls(Tls::new(next.pem()).unwrap());
            let client = client.login(Login::password("admin", "another long password"));
            client.connect([secured.node.address.to_string()]).await.unwrap();
        }
    });
}
