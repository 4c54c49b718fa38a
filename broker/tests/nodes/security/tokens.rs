//! The users of tokens, and tokens that are bound to a certificate.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ringlog_broker::config::{BrokerConfig, KafkaConfig, Mode, NodeConfig, SecurityConfig};
use ringlog_broker::limits::SECRETS_READ_EVERY;
use ringlog_client::{Client, Login, Tls};
use ringlog_kafka::messages::{MetadataRequest, SaslAuthenticateRequest};
use ringlog_protocol::messages::Authenticate;
use ringlog_reactor::{fs, sleep, wall_clock_ms};
use ringlog_security::sasl::single::bearer;
use ringlog_security::tls::Identity;
use ringlog_security::tls::certificate::thumbprint;
use serde_json::{Value, json};

use super::listeners::refusal;
use super::{FOR_CLIENTS, LIFETIME, client_of, log_in_with, required, run, simulate, write_secrets};
use crate::kafka::{ADDRESS, KafkaClient};
use crate::{SimNode, config};

/// A token that is valid for a quarter of the longest lifetime of an authentication.
fn token(mut claims: Value) -> String {
    let end = (wall_clock_ms() + LIFETIME.as_millis() as i64 / 4) / 1000;
    (claims["iss"], claims["aud"], claims["exp"]) = ("issuer".into(), "ringlog".into(), end.into());
    FOR_CLIENTS.token("EdDSA", &claims)
}

fn login(claims: Value) -> Login {
    Login::token(move || Ok(token(claims.clone())))
}

fn oauthbearer(message: String) -> Authenticate {
    Authenticate { mechanism: "OAUTHBEARER".into(), token: message.into_bytes() }
}

#[test]
fn a_login_ends_with_its_token() {
    run(&[], async |_| {
        let mut client = KafkaClient::connect().await;
        log_in_with(&mut client, oauthbearer(bearer(&token(json!({"sub": "alice"}))))).await;
        for is_served in [true, false] {
            sleep(LIFETIME / 6).await;
            assert_eq!(client.try_ask(9, &MetadataRequest::default()).await.is_some(), is_served);
        }
    });
}

#[test]
fn a_token_acts_only_for_its_own_user() {
    run(&[], async |_| {
        for (named, is_served) in [("alice", true), ("admin", false)] {
            let mut client = KafkaClient::connect().await;
            let message = bearer(&token(json!({"sub": "alice"}))).replace("n,,", &format!("n,a={named},"));
            assert_eq!(log_in_with(&mut client, oauthbearer(message)).await, 0);
            if is_served {
                client.ask(9, &MetadataRequest::default()).await;
            } else {
                // RFC 7628: the client confirms the error.
                let confirmed = SaslAuthenticateRequest::default().with_auth_bytes("\x01".into());
                assert_eq!(
                    client.ask(2, &confirmed).await.error_code,
                    ringlog_kafka::Code::SaslAuthenticationFailed.code()
                );
            }
        }
    });
}

#[test]
fn a_bound_token_needs_its_certificate_and_an_emptied_file_withdraws_all_keys() {
    run(&[], async |secured| {
        let [own, other] = ["own", "other"].map(|name| FOR_CLIENTS.issue(name, &[]));
        let hash = thumbprint(Identity::from_pem(own.as_bytes(), own.as_bytes()).unwrap().certificate());
        let bound =
            || login(json!({"sub": "alice", "cnf": {"x5t#S256": BASE64_URL_SAFE_NO_PAD.encode(hash)}}));
        let is_taken = async |pem: Option<&String>| {
            let tls = Tls::new(FOR_CLIENTS.pem()).unwrap();
            let tls = pem.map_or(tls.clone(), |pem| tls.certificate(pem, pem).unwrap());
            refusal(Client::builder().tls(tls).login(bound()), secured.node.address.port()).await.is_empty()
        };
        assert_eq!(
            [is_taken(Some(&own)).await, is_taken(Some(&other)).await, is_taken(None).await],
            [true, false, false]
        );
        for (keys, is_valid) in [("", true), (r#"{"keys": []}"#, false)] {
            fs::replace("/keys/tokens", keys.as_bytes()).await.unwrap();
            sleep(2 * SECRETS_READ_EVERY).await;
            assert_eq!(is_taken(Some(&own)).await, is_valid);
        }
    });
}

#[test]
fn the_name_admin_is_special_only_with_its_password_file_and_people_cannot_choose_it() {
    simulate(&[], async |_| {
        write_secrets("127.0.0.1").await;
        // Whether the client is authenticated, and whether it may do everything.
        for (claim, name, has_file, listed, expected) in [
            ("sub", "admin", true, "", Some(true)),
            ("sub", "admin", false, "", Some(false)),
            ("name", "admin", true, "", None),
            ("name", "admin", true, "User:admin", Some(true)),
            ("name", "admin", false, "", Some(false)),
            ("name", "ANONYMOUS", false, "User:ANONYMOUS", None),
            ("name", "alice", true, "User:alice", Some(true)),
        ] {
            let security = SecurityConfig {
                oauth_jwks: Some("/keys/tokens".into()),
                oauth_issuer: Some("issuer".into()),
                oauth_audience: Some("ringlog".into()),
                admin_password_file: required().admin_password_file.filter(|_| has_file),
                super_users: Some(vec![listed.into()]),
                kafka_tls: Some(Mode::Off),
                ..required()
            };
            let mut all = NodeConfig::from(BrokerConfig {
                security,
                kafka: Some(KafkaConfig::on(ADDRESS)),
                ..config()
            });
            all.trust.oauth_user_claim = (claim != "sub").then(|| vec![claim.to_owned()]);
            let node = SimNode::start_as(all, 1).await;
            let found = match client_of("")
                .login(login(json!({claim: name})))
                .connect([node.address.to_string()])
                .await
            {
                Ok(client) => Some(client.admin().rules().await.is_ok()),
                Err(_) => None,
            };
            assert_eq!(found, expected, "{claim} {name} {has_file} {listed}");
            node.stop().await;
        }
    });
}
