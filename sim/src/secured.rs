//! The settings and the files of brokers that enforce ACLs, and of those that also have TLS and users.

use std::sync::LazyLock;
use std::time::Duration;

use ringlog_broker::config::{Mode, SecurityConfig};
use ringlog_client::{Client, ClientBuilder, Login, Tls};
use ringlog_credentials::Authority;
use ringlog_reactor::fs;

use crate::plan::Plan;

const PASSWORD: &str = "that of the admin";
/// The lifetime of an authentication. It is short, so that clients authenticate again during the faults.
const LOGIN_LIFETIME: Duration = Duration::from_secs(30);

static FOR_CLIENTS: LazyLock<Authority> = LazyLock::new(|| Authority::new("clients"));
static FOR_NODES: LazyLock<Authority> = LazyLock::new(|| Authority::new("nodes"));

/// The settings of a plan's brokers. Clients need no authentication, and a resource without ACLs is open.
pub fn config_of(plan: &Plan) -> SecurityConfig {
    let with_acls = SecurityConfig {
        admin_password_file: Some("/admin.password".into()),
        authentication: Some(Mode::Optional),
        allow_if_no_rule: Some(true),
        ..SecurityConfig::default()
    };
    match (plan.acls, plan.logins) {
        (false, _) => SecurityConfig::default(),
        (true, false) => with_acls,
        (true, true) => SecurityConfig {
            tls: Some(Mode::Optional),
            tls_cert: Some("/broker.pem".into()),
            tls_ca: Some("/clients.pem".into()),
            peer_cert: Some("/node.pem".into()),
            peer_ca: Some("/nodes.pem".into()),
            sasl_max_lifetime: Some(LOGIN_LIFETIME),
            ..with_acls
        },
    }
}

/// Writes the files that the settings name, on the machine `host`. Its disk may be a new one. If a file
/// cannot be written, the start fails and reports why.
pub async fn write_files(config: &SecurityConfig, host: &str) {
    let files: [(_, &dyn Fn() -> String); 5] = [
        (&config.admin_password_file, &|| PASSWORD.to_owned()),
        (&config.tls_cert, &|| FOR_CLIENTS.issue("broker", &[host])),
        (&config.tls_ca, &|| FOR_CLIENTS.pem()),
        (&config.peer_cert, &|| FOR_NODES.issue("node", &[])),
        (&config.peer_ca, &|| FOR_NODES.pem()),
    ];
    for (path, contents) in files {
        if let Some(path) = path
            && fs::read(path).await.is_err()
        {
            let _ = fs::replace(path, contents().as_bytes()).await;
        }
    }
}

fn tls() -> Tls {
    Tls::new(FOR_CLIENTS.pem()).expect("it is a CA")
}

/// A client that may do everything.
pub fn admin() -> ClientBuilder {
    Client::builder().tls(tls()).login(Login::password("admin", PASSWORD))
}

/// A client with a certificate, to which the ACLs apply.
pub fn service() -> ClientBuilder {
    let own = FOR_CLIENTS.issue("service", &[]);
    Client::builder().tls(tls().certificate(&own, &own).expect("it has its key"))
}
