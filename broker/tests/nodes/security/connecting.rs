//! The ways of the bundled client to connect, and what it reports when it is refused or throttled.

use std::time::Duration;

use ringlog_broker::config::BrokerConfig;
use ringlog_client::{Client, ConnectionEvent, DeliveryError, Login, Record, Tls};
use ringlog_reactor::{now, sleep};
use ringlog_reactor_sim::Simulation;
use ringlog_security::access::Operation::Write;
use ringlog_security::access::Rate;

use super::{FOR_CLIENTS, ORDERS, PASSWORD, client_of, required, run, write_secrets};
use crate::producers::{Log, SECOND, is_alone};
use crate::{SimNode, config};

#[test]
fn a_password_may_have_the_line_end_of_its_file() {
    run(&[], async |secured| {
        let connect = |password: String| {
            let login = Login::password("alice", password);
            client_of("alice").login(login).connect([secured.node.address.to_string()])
        };
        for line_end in ["\n", "\r\n"] {
            connect(format!("{PASSWORD}{line_end}")).await.unwrap();
        }
        connect("another password\n".into()).await.unwrap_err();
        // A program may have set the contents of the file as the password.
        let verbatim = format!("{PASSWORD}\n");
        secured.admin.admin().set_password("alice", verbatim.as_bytes(), Duration::ZERO).await.unwrap();
        connect(verbatim).await.unwrap();
    });
}

#[test]
fn a_login_that_is_refused_later_is_reported_once() {
    if !is_alone(&[]) {
        return;
    }
    let ((log, _logging), simulation) = (Log::begin(), Simulation::new(0));
    simulation.run(async {
        let secured = super::Secured::start(simulation.disk()).await;
        secured.allow(&[(Write, ORDERS)]).await;
        let (tell, told) = std::sync::mpsc::channel();
        let builder = client_of("alice").on_connection_event(move |event| drop(tell.send(event.clone())));
        let client = builder.connect([secured.node.address.to_string()]).await.unwrap();
        let producer = client.producer("orders").delivery_timeout(10 * SECOND).build().await.unwrap();
        secured.admin.admin().set_password("alice", b"another long password", Duration::ZERO).await.unwrap();
        simulation.reset_connections();
        sleep(SECOND).await;
        let failed = producer.send(Record::new("x")).await.unwrap().await.unwrap_err();
        assert!(failed.to_string().contains("authentication"), "{failed}");
        let events: Vec<_> = told.try_iter().collect();
        let is_named = |reason: &str| reason.contains("authentication");
        assert!(
            matches!(&events[..], [_, ConnectionEvent::Lost { reason, .. }] if is_named(reason)),
            "{events:?}"
        );
        assert_eq!(log.count("the login or a certificate was refused"), 1);
    });
}

#[test]
fn the_pause_of_a_quota_does_not_extend_the_delivery_time_out() {
    run(&[], async |secured| {
        secured.limit(Rate::Produce, 1000.0).await;
        let client = client_of("alice").connect([secured.node.address.to_string()]).await.unwrap();
        let producer = client.producer("orders").delivery_timeout(2 * SECOND).build().await.unwrap();
        let large = Record::new(vec![0; 50_000]).partition(0);
        let _ = producer.send(large.clone()).await.unwrap().await;
        let begin = now();
        assert_eq!(producer.send(large).await.unwrap().await, Err(DeliveryError::OutcomeUnknown));
        assert_eq!(((now() - begin).as_secs(), client.statistics().connections_lost), (2, 0));
    });
}

const ADDRESS: &str = "127.0.0.1:21003";

async fn start_strict() -> SimNode {
    write_secrets("127.0.0.1").await;
    SimNode::start_as(BrokerConfig { security: required(), listen: ADDRESS.parse().unwrap(), ..config() }, 1)
        .await
}

#[test]
fn a_refusal_names_the_method_of_the_library() {
    Simulation::new(0).run(async {
        let _node = start_strict().await;
        let (builder, begin) = (Client::builder().wait_for_broker(60 * SECOND), now());
        let plain = builder.clone().connect([ADDRESS]).await.unwrap_err();
        assert!(plain.to_string().contains("ClientBuilder::tls"), "{plain}");
        let nameless =
            builder.tls(Tls::new(FOR_CLIENTS.pem()).unwrap()).connect([ADDRESS]).await.unwrap_err();
        assert!(nameless.to_string().contains("ClientBuilder::login"), "{nameless}");
        assert!(now() - begin < 5 * SECOND);
    });
}

#[test]
fn the_variables_and_the_authorities_of_the_system_are_used_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name).to_str().unwrap().to_owned();
    if !is_alone(&[
        ("SSL_CERT_FILE", path("system")),
        ("RINGLOG_TLS_CA", path("ca")),
        ("RINGLOG_PASSWORD_FILE", path("password")),
        ("RINGLOG_USER", "admin".into()),
        ("RINGLOG_BROKER", format!("127.0.0.1:21004,{ADDRESS}")),
    ]) {
        return;
    }
    let write = |name, text| std::fs::write(std::env::var(name).unwrap(), text).unwrap();
    assert!(Tls::system().unwrap_err().to_string().contains("ca-certificates"));
    write("SSL_CERT_FILE", FOR_CLIENTS.pem());
    write("RINGLOG_TLS_CA", FOR_CLIENTS.pem());
    write("RINGLOG_PASSWORD_FILE", format!("{PASSWORD}\n"));
    Simulation::new(0).run(async {
        let _node = start_strict().await;
        client_of("admin").tls(Tls::system().unwrap()).connect([ADDRESS]).await.unwrap();
        Client::builder().connect_from_env().await.unwrap().admin().topics().await.unwrap();
        Client::connect([ADDRESS]).await.unwrap_err();
    });
}
