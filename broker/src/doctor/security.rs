//! Who can reach a broker with these settings, and who can read its data directory.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ringlog_broker_base::config::{ConfigError, ListenerConfig, Mode, NodeAddress, NodeConfig, PeerTls};
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_broker_base::metadata::quorum_file::QUORUM_FILE;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_reactor::CoreConfig;

use super::line::Line;

/// The lines about the ports. An open port is a failure only for a new data directory: one with data must
/// still start.
pub fn lines(config: &NodeConfig) -> Vec<Line> {
    let (security, data_dir) = (&config.broker.security, &config.broker.data_dir);
    let mut files = [&NODE_FILE, &QUORUM_FILE].into_iter().flat_map(|file| file.paths(data_dir));
    let has_data = files.any(|path| path.exists());
    let (named, first): (Vec<_>, Vec<_>) =
        config.all_listeners().into_iter().filter(is_public).partition(|listener| listener.name.is_some());
    // The first listeners of the protocols differ only in TLS, so the worst one stands for all.
    let first = first.into_iter().min_by_key(|listener| listener.tls == Mode::Required);
    let mut lines = Vec::from_iter(first.iter().chain(&named).map(|one| clients_line(config, one, has_data)));
    if lines.is_empty() {
        lines.push(Line::ok("clients", "only this machine reaches their ports"));
    }
    lines.extend(config.broker.cluster.as_ref().map(|cluster| match security.peer_tls() {
        PeerTls::Require => Line::ok("nodes", "mutual TLS"),
        _ if is_loopback(&cluster.listen) && config.trust.trust_loopback != Some(false) => {
            Line::ok("nodes", "only this machine reaches their port")
        }
        _ => open_line(
            "nodes",
            format!("every program that reaches {} can act as a node", cluster.listen),
            "--peer-cert and --peer-ca, with --peer-tls require",
            has_data || security.insecure == Some(true),
        ),
    }));
    lines
}

fn is_public(listener: &ListenerConfig) -> bool {
    !listener.listen.ip().to_canonical().is_loopback()
        || !listener.trusts_loopback
        || !listener.proxy_from.is_empty()
}

fn open_line(what: &'static str, detail: String, cure: &str, is_accepted: bool) -> Line {
    match is_accepted {
        true => Line::warning(what, detail, format!("set {cure}; see docs/security.md")),
        false => Line::fail(what, detail, format!("set {cure}, or say --insecure; see docs/security.md")),
    }
}

/// The line about a listener that other machines reach.
fn clients_line(config: &NodeConfig, listener: &ListenerConfig, has_data: bool) -> Line {
    let address = listener.listen;
    let anonymous = format!("a program that reaches {address} without a login has the rights of ANONYMOUS");
    let cure = |of_first, of_named| match listener.name {
        None => format!("set {of_first}"),
        Some(_) => format!("give {listener} {of_named}"),
    };
    match (listener.tls, listener.authentication) {
        (_, Mode::Off) if !config.has_authentication() => open_line(
            "clients",
            format!("every program that reaches {address} may read, write and delete"),
            if config.broker.security.admin_password_file.is_some() && listener.name.is_some() {
                "authentication=required for that listener"
            } else {
                "--admin-password-file"
            },
            has_data || listener.is_insecure,
        ),
        (Mode::Required, Mode::Optional) | (_, Mode::Off) => {
            let cure = cure("--authentication required", "authentication=required");
            Line::warning("clients", anonymous, format!("{cure} when all clients log in"))
        }
        (Mode::Required, _) if listener.name.is_none() => Line::ok("clients", "TLS, logins and access rules"),
        (Mode::Required, _) => Line::ok("clients", format!("TLS, logins and access rules on {listener}")),
        _ if listener.is_insecure && !listener.proxy_from.is_empty() => Line::warning(
            "clients",
            format!("the network can read connections to {address}"),
            "let only the proxies reach it, on a network that you trust",
        ),
        _ => Line::warning(
            "clients",
            format!("the network can read connections to {address}"),
            cure("--tls-cert, and --tls required", "a tls-cert, and tls=required"),
        ),
    }
}

fn is_loopback(address: &NodeAddress) -> bool {
    address.ip().map_or(address.host().eq_ignore_ascii_case("localhost"), |ip| ip.is_loopback())
}

/// Warns if all users of the machine can read the data directory. Earlier versions created it with that mode.
pub fn folder_line(data_dir: &Path) -> Option<Line> {
    let mode = std::fs::metadata(data_dir).ok()?.permissions().mode();
    let has_open_files =
        std::fs::metadata(data_dir.join(crate::node::LOCK_NAME)).ok()?.permissions().mode() & 0o004 != 0;
    let advice = format!("chmod 700 {}", data_dir.display());
    (mode & 0o001 != 0 && has_open_files)
        .then(|| Line::warning("permissions", "all users of this machine can read the data folder", advice))
}

/// Reads the certificates and secrets, and fetches the keys for tokens, as a start does.
pub fn file_lines(config: &NodeConfig) -> Vec<Line> {
    const WHAT: &str = "certificates";
    let load = async {
        let (node, _) = NodeSecurity::load(config).await?;
        Ok::<_, ConfigError>((node.fetch_keys().await, node))
    };
    match ringlog_reactor::run(CoreConfig::default(), load) {
        Ok(Ok((fetched, node))) => {
            let of_issuer = node.issuer.as_ref().map(|_| match fetched {
                Ok(()) => Line::ok("tokens", "the keys of the issuer can be fetched"),
                Err(why) => Line::warning(
                    "tokens",
                    why,
                    "a broker starts, and takes tokens as soon as it has the keys",
                ),
            });
            let warnings = node.secrets().warnings(config).into_iter();
            warnings
                .map(|words| Line::warning(WHAT, words, "a running broker reads a new file by itself"))
                .chain(of_issuer)
                .collect()
        }
        Ok(Err(error)) => vec![Line::fail(WHAT, error, "see docs/security.md")],
        // The line about `io_uring` reports the cause.
        Err(_) => Vec::new(),
    }
}
