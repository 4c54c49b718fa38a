//! TLS, authentication, ACLs, quotas and audit on one node. `cluster/security.rs` has several.

mod certificates;
mod connecting;
mod defaults;
mod gateway_requests;
mod gateways;
mod hidden_topics;
mod kafka_requests;
mod listeners;
mod logins;
mod members;
mod mirrors;
mod native_requests;
mod pauses;
mod permissions;
mod quotas;
mod rules;
mod services;
mod strangers;
mod tls;
mod tokens;

use std::sync::LazyLock;
use std::time::Duration;

use ringlog_broker::config::{BrokerConfig, KafkaConfig, Mode, Port, SecurityConfig};
use ringlog_client::{Client, ClientBuilder, Login, Tls};
use ringlog_credentials::Authority;
use ringlog_kafka::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{Authenticate, Authenticated, Hello};
use ringlog_reactor::{fs, timeout};
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_security::access::{Operation, Resource, ResourceKind, Rule};

use super::kafka::{ADDRESS, KafkaClient};
use super::{Prepare, SimNode, Test, config, create_topic};
use crate::wire_client::WireClient;

type Right = (Operation, Resource<'static>);

const ORDERS: Resource<'_> = Resource(ResourceKind::Topic, "orders");
/// A topic that does not exist at first.
const OTHER: Resource<'_> = Resource(ResourceKind::Topic, "other");
const GROUP: Resource<'_> = Resource(ResourceKind::Group, "billing");
const TRANSACTION: Resource<'_> = Resource(ResourceKind::TransactionalId, "transfer");
const CLUSTER: Resource<'_> = Resource::CLUSTER;
const LIFETIME: Duration = Duration::from_secs(120);
/// The password of all users.
pub(super) const PASSWORD: &str = "a long password for tests";

static FOR_CLIENTS: LazyLock<Authority> = LazyLock::new(|| Authority::new("clients"));
static FOR_NODES: LazyLock<Authority> = LazyLock::new(|| Authority::new("nodes"));

/// Writes certificates and secrets to the disk of this machine.
pub(super) async fn write_secrets(host: &str) {
    fs::create_dir_all("/keys").await.unwrap();
    for (name, text) in [
        ("broker", FOR_CLIENTS.issue("broker", &[host])),
        ("clients", FOR_CLIENTS.pem()),
        ("tokens", FOR_CLIENTS.key_set()),
        ("node", FOR_NODES.issue("node", &[host])),
        ("nodes", FOR_NODES.pem()),
        ("admin", PASSWORD.to_owned()),
    ] {
        fs::replace(format!("/keys/{name}"), text.as_bytes()).await.unwrap();
    }
}

/// Settings with which clients need TLS and authentication.
pub(super) fn required() -> SecurityConfig {
    SecurityConfig {
        tls_cert: Some("/keys/broker".into()),
        admin_password_file: Some("/keys/admin".into()),
        ..SecurityConfig::default()
    }
}

/// A client with TLS and a password.
pub(super) fn client_of(user: &str) -> ClientBuilder {
    Client::builder().tls(Tls::new(FOR_CLIENTS.pem()).unwrap()).login(Login::password(user, PASSWORD))
}

/// A node with two cores, the topic `orders` with a partition on each, and the user `alice` without
/// permissions.
struct Secured {
    node: SimNode,
    admin: Client,
    disk: SimDisk,
}

impl Secured {
    async fn start(disk: SimDisk) -> Secured {
        Secured::start_with(disk, Vec::new()).await
    }

    async fn start_with(disk: SimDisk, further_ports: Vec<Port>) -> Secured {
        write_secrets("127.0.0.1").await;
        let security = SecurityConfig {
            tls: Some(Mode::Optional),
            tls_ca: Some("/keys/clients".into()),
            super_users: Some(vec!["User:CN=shop".into()]),
            sasl_max_lifetime: Some(LIFETIME),
            oauth_jwks: Some("/keys/tokens".into()),
            oauth_issuer: Some("issuer".into()),
            oauth_audience: Some("ringlog".into()),
            oauth_groups_claim: Some("groups".into()),
            ..required()
        };
        let kafka = Some(KafkaConfig::on(ADDRESS));
        let node = SimNode::start_as(BrokerConfig { kafka, security, further_ports, ..config() }, 2).await;
        let admin = client_of("admin").connect([node.address.to_string()]).await.unwrap();
        admin.admin().set_password("alice", PASSWORD.as_bytes(), Duration::ZERO).await.unwrap();
        let secured = Secured { node, admin, disk };
        create_topic(&mut secured.native("admin").await, 2).await;
        secured
    }

    /// Gives `alice` exactly these permissions.
    async fn allow(&self, rights: &[Right]) {
        let admin = self.admin.admin();
        admin.remove_rules(&admin.rules().await.unwrap()).await.unwrap();
        let rules = rights.iter().map(|(operation, resource)| Rule::allow("alice", *operation, *resource));
        admin.add_rules(&rules.collect::<Vec<_>>()).await.unwrap();
    }

    /// A connection that has only announced that it will authenticate.
    async fn announce(&self) -> WireClient {
        let hello = Hello { credentials: Some(Vec::new()), ..Hello::new("test", Some(0)) };
        WireClient::introduce(self.node.address, hello).await.unwrap()
    }

    async fn native(&self, user: &str) -> WireClient {
        let mut client = self.announce().await;
        assert!(client.ask::<_, Authenticated>(Kind::Authenticate, 0, &plain(user)).await.1.is_done);
        client
    }
}

fn plain(user: &str) -> Authenticate {
    Authenticate { mechanism: "PLAIN".into(), token: format!("\0{user}\0{PASSWORD}").into_bytes() }
}

async fn kafka(user: &str) -> KafkaClient {
    let mut client = KafkaClient::connect().await;
    assert_eq!(log_in(&mut client, user).await, 0);
    client
}

/// Authenticates as this user, and returns the error code.
async fn log_in(client: &mut KafkaClient, user: &str) -> i16 {
    log_in_with(client, plain(user)).await
}

async fn log_in_with(client: &mut KafkaClient, Authenticate { mechanism, token }: Authenticate) -> i16 {
    let begun = client.ask(1, &SaslHandshakeRequest::default().with_mechanism(mechanism.into())).await;
    assert_eq!(begun.error_code, 0);
    client.ask(2, &SaslAuthenticateRequest::default().with_auth_bytes(token.into())).await.error_code
}

/// The test must pass. With the feature `mutants`, it must also fail with each of these mutants.
#[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
fn run(mutants: &[&'static str], test: impl AsyncFn(&Secured)) {
    run_prepared(&|_| (), &test);
    #[cfg(feature = "mutants")]
    mutants.iter().for_each(|mutant| super::assert_found(mutant, |plant| run_prepared(plant, &test)));
}

fn run_prepared(prepare: Prepare<'_>, test: &dyn Test<Secured>) {
    let simulation = Simulation::new(0);
    prepare(&simulation);
    let whole = async { test.run(&Secured::start(simulation.disk()).await).await };
    simulation.run(timeout(5 * LIFETIME, whole)).expect("it ends");
}

/// Runs a test on a node that also listens for AMQP, MQTT and STOMP.
fn run_with_gateways(mutants: &[&'static str], test: impl AsyncFn(&Secured)) {
    simulate(mutants, async |simulation| {
        let secured =
            Secured::start_with(simulation.disk(), crate::gateway_clients::ports(ADDRESS.ip())).await;
        timeout(5 * LIFETIME, test(&secured)).await.expect("it ends");
    });
}

/// Runs a test that starts its own nodes. It must pass, and fail with each of the mutants.
#[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
fn simulate(mutants: &[&'static str], test: impl AsyncFn(&Simulation)) {
    let run_prepared = |prepare: Prepare<'_>| {
        let simulation = Simulation::new(0);
        prepare(&simulation);
        simulation.run(test(&simulation));
    };
    run_prepared(&|_| ());
    #[cfg(feature = "mutants")]
    mutants.iter().for_each(|mutant| crate::assert_found(mutant, |plant| run_prepared(plant)));
}
