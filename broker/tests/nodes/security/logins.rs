//! The methods of authentication, and re-authentication.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ringlog_broker::config::{Mode, SecurityConfig};
use ringlog_broker::limits::{FAILED_LOGIN_PAUSE, SECRETS_READ_EVERY};
use ringlog_broker_base::security::login::FAILED;
use ringlog_client::{Client, ConnectError, Login, Record, Tls};
use ringlog_credentials::Authority;
use ringlog_kafka::Code;
use ringlog_kafka::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use ringlog_kafka::messages::{
    AlterUserScramCredentialsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use ringlog_protocol::messages::{Authenticate, Authenticated};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::{fs, now, sleep, wall_clock_ms};
use ringlog_security::access::Operation::Write;
use ringlog_security::access::Rule;
use ringlog_security::sasl::single::bearer;
use serde_json::json;

use super::listeners::start;
use super::strangers::audited;
use super::{
    FOR_CLIENTS, LIFETIME, ORDERS, PASSWORD, Secured, client_of, kafka, log_in, log_in_with, plain, required,
    run, simulate,
};
use crate::batch_of;
use crate::kafka::KafkaClient;

/// A token of `alice` that is valid for a minute.
fn signed(audience: &str, groups: &[&str]) -> String {
    let end = wall_clock_ms() / 1000 + 60;
    let claims =
        serde_json::json!({"sub": "alice", "iss": "issuer", "aud": audience, "exp": end, "groups": groups});
    FOR_CLIENTS.token("EdDSA", &claims)
}

fn token(audience: &'static str) -> Login {
    Login::token(move || Ok(signed(audience, &[])))
}

async fn connect(secured: &Secured, login: Login) -> Result<Client, ConnectError> {
    client_of("alice").login(login).connect([secured.node.address.to_string()]).await
}

#[test]
fn the_library_works_for_longer_than_a_login_with_each_mechanism() {
    run(&[], async |secured| {
        secured.allow(&[(Write, ORDERS)]).await;
        for login in
            [Login::password("alice", PASSWORD), Login::password_sha512("alice", PASSWORD), token("ringlog")]
        {
            let client = connect(secured, login).await.unwrap();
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
            let error = connect(secured, login).await.map(drop).unwrap_err();
            assert!(!error.is_retryable() && error.to_string().contains(FAILED), "{error}");
        }
    });
}

#[test]
fn the_audit_names_the_user_that_was_claimed_and_the_cause() {
    run(&[], async |secured| {
        let sha512 = ScramCredentialDeletion::default().with_name("alice".into()).with_mechanism(2);
        kafka("admin")
            .await
            .ask(0, &AlterUserScramCredentialsRequest::default().with_deletions(vec![sha512]))
            .await;
        for login in [
            Login::password_sha512("alice", PASSWORD),
            Login::password("alice", "wrong"),
            Login::password("bob", PASSWORD),
        ] {
            connect(secured, login).await.map(drop).unwrap_err();
        }
        let records = audited(&secured.node, "refused").await;
        for record in [
            "User:alice 127.0.0.1 SCRAM-SHA-512: the user has a password only for the other",
            "User:alice 127.0.0.1 SCRAM-SHA-256: the user is unknown",
            "User:bob 127.0.0.1 SCRAM-SHA-256: the user is unknown",
        ] {
            assert!(records.contains(record), "{record} in {records}");
        }
    });
}

#[test]
fn a_login_lasts_as_long_as_its_token_also_for_months() {
    simulate(&[], async |_| {
        let (jwks, issuer) = (Some("/keys/tokens".into()), Some("issuer".to_owned()));
        let security = SecurityConfig {
            oauth_jwks: jwks,
            oauth_issuer: issuer.clone(),
            oauth_audience: issuer,
            ..required()
        };
        let _node = start(SecurityConfig { tls: Some(Mode::Optional), ..security }, &[]).await;
        let claims = json!({"iss": "issuer", "aud": "issuer", "sub": "a", "exp": 1_u64 << 40});
        let mut client = KafkaClient::connect().await;
        client.ask(1, &SaslHandshakeRequest::default().with_mechanism("OAUTHBEARER".into())).await;
        let token = bearer(&FOR_CLIENTS.token("EdDSA", &claims));
        let reply = client.ask(2, &SaslAuthenticateRequest::default().with_auth_bytes(token.into())).await;
        assert_eq!((reply.session_lifetime_ms as u64).div_ceil(24 * 3_600_000), 365);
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
fn a_renewal_with_other_groups_changes_the_rights_of_a_client_of_kafka() {
    run(&[], async |secured| {
        secured.admin.admin().add_rules(&[Rule::allow("Group:shop", Write, ORDERS)]).await.unwrap();
        let mut client = KafkaClient::connect().await;
        for (groups, code) in [(&["shop"][..], 0), (&["ops", "shop"], 0), (&["ops"], 29)] {
            let token = bearer(&signed("ringlog", groups)).into_bytes();
            let login = Authenticate { mechanism: "OAUTHBEARER".into(), token };
            assert_eq!(log_in_with(&mut client, login).await, 0);
            assert_eq!(client.produce_one(0, batch_of(&["a"])).await.error_code, code, "{groups:?}");
        }
    });
}

#[test]
fn a_renewal_with_other_groups_changes_the_rights_of_the_library() {
    run(&[], async |secured| {
        secured.admin.admin().add_rules(&[Rule::allow("Group:shop", Write, ORDERS)]).await.unwrap();
        let groups = Arc::new(Mutex::new(vec!["shop"]));
        let newest = Arc::clone(&groups);
        let login = Login::token(move || Ok(signed("ringlog", &newest.lock().unwrap())));
        let client = connect(secured, login).await.unwrap();
        let producer = client.producer("orders").build().await.unwrap();
        let send = async || producer.send(Record::new("a")).await.ok()?.await.ok();
        groups.lock().unwrap().push("ops");
        for _ in 0..70 {
            sleep(Duration::from_secs(1)).await;
            send().await.expect("a further group stops no producer");
        }
        groups.lock().unwrap().clear();
        sleep(Duration::from_secs(60)).await;
        assert!(send().await.is_none());
    });
}

#[test]
fn wrong_logins_wait_longer_and_longer_and_a_right_one_does_not() {
    run(&[], async |_| {
        let wrong = [
            ("PLAIN", format!("\0alice\0{}", "x".repeat(60_000))),
            ("SCRAM-SHA-256", "n,,m=x,n=alice,r=1".to_owned()),
            ("SCRAM-SHA-512", "n,,n=a\0,r=1".to_owned()),
        ];
        for ((mechanism, token), seconds) in wrong.iter().cycle().zip([0, 0, 0, 0, 0, 1, 2, 3, 4, 4]) {
            let (mut client, begun) = (KafkaClient::connect().await, now());
            let login = Authenticate { mechanism: (*mechanism).into(), token: token.clone().into_bytes() };
            assert_eq!(log_in_with(&mut client, login).await, Code::SaslAuthenticationFailed.code());
            assert_eq!((now() - begun).as_secs(), seconds);
        }
        let begun = now();
        kafka("alice").await;
        assert!(now() - begun < FAILED_LOGIN_PAUSE);
    });
}

#[test]
fn a_login_that_was_not_renewed_is_found() {
    run(&["expired-login-served"], async |secured| {
        let (mut client, mut native) = (kafka("alice").await, secured.native("alice").await);
        for _ in 0..2 {
            sleep(LIFETIME * 2 / 3).await;
            client.ask(9, &MetadataRequest::default()).await;
            assert_eq!(log_in(&mut client, "alice").await, 0);
            let (_, answer) = native.ask::<_, Authenticated>(Kind::Authenticate, 0, &plain("alice")).await;
            assert_eq!(answer.lifetime_ms.div_ceil(1000), LIFETIME.as_secs());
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
