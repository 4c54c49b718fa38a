//! Who can reach a broker with these settings, and who can read its folder.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ringlog_broker_base::config::{BrokerConfig, Mode, NodeAddress, PeerTls};
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_broker_base::metadata::quorum_file::QUORUM_FILE;
use ringlog_broker_base::metadata::this_node::Addresses;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_reactor::CoreConfig;

use super::line::Line;

/// The lines about the ports. Only a new folder is refused: one with data must start as it did before.
pub fn lines(config: &BrokerConfig) -> Vec<Line> {
    let security = &config.security;
    let mut files = [&NODE_FILE, &QUORUM_FILE].into_iter().flat_map(|file| file.paths(&config.data_dir));
    let is_accepted = security.insecure == Some(true) || files.any(|path| path.exists());
    let open = |what, detail: String, cure: &str| match is_accepted {
        true => Line::warning(what, detail, format!("set {cure}; see docs/security.md")),
        false => Line::fail(what, detail, format!("set {cure}, or say --insecure; see docs/security.md")),
    };
    let others = config.ports().map(|port| (port.address, (port.protocol.tls)(security)));
    let ports = [(config.listen, security.tls())].into_iter().chain(others);
    let public = ports.filter(|(address, _)| !address.ip().to_canonical().is_loopback());
    let mut lines =
        vec![match (public.min_by_key(|(_, tls)| *tls == Mode::Required), security.authentication()) {
            (None, _) => Line::ok("clients", "only this machine reaches their ports"),
            (Some((address, _)), Mode::Off) => open(
                "clients",
                format!("every program that reaches {address} may read, write and delete"),
                "--admin-password-file",
            ),
            (Some((address, Mode::Required)), Mode::Optional) => Line::warning(
                "clients",
                format!("a program that reaches {address} without a login has the rights of ANONYMOUS"),
                "set --authentication required when all clients log in",
            ),
            (Some((_, Mode::Required)), _) => Line::ok("clients", "TLS, logins and access rules"),
            (Some((address, _)), _) => Line::warning(
                "clients",
                format!("the network can read connections to {address}"),
                "set --tls-cert, and --tls required",
            ),
        }];
    lines.extend(config.cluster.as_ref().map(|cluster| match security.peer_tls() {
        PeerTls::Require => Line::ok("nodes", "mutual TLS"),
        _ if is_loopback(&cluster.listen) => Line::ok("nodes", "only this machine reaches their port"),
        _ => open(
            "nodes",
            format!("every program that reaches {} can act as a node", cluster.listen),
            "--peer-cert and --peer-ca, with --peer-tls require",
        ),
    }));
    lines
}

fn is_loopback(address: &NodeAddress) -> bool {
    address.ip().map_or(address.host().eq_ignore_ascii_case("localhost"), |ip| ip.is_loopback())
}

/// Earlier versions have created folders that all users of the machine can read.
pub fn folder_line(data_dir: &Path) -> Option<Line> {
    let mode = std::fs::metadata(data_dir).ok()?.permissions().mode();
    let has_open_files =
        std::fs::metadata(data_dir.join(crate::node::LOCK_NAME)).ok()?.permissions().mode() & 0o004 != 0;
    let advice = format!("chmod 700 {}", data_dir.display());
    (mode & 0o001 != 0 && has_open_files)
        .then(|| Line::warning("permissions", "all users of this machine can read the data folder", advice))
}

/// Reads the certificates and secrets, as a start does.
pub fn file_lines(config: &BrokerConfig) -> Vec<Line> {
    const WHAT: &str = "certificates";
    let hosts =
        Addresses::new(config, config.listen, config.ports().map(|port| (port.protocol, port.address)))
            .hosts();
    match ringlog_reactor::run(CoreConfig::default(), NodeSecurity::load(&config.security)) {
        Ok(Ok((node, _))) => {
            let warnings = node.secrets().warnings(&hosts).into_iter();
            warnings
                .map(|words| Line::warning(WHAT, words, "a running broker reads a new file by itself"))
                .collect()
        }
        Ok(Err(error)) => vec![Line::fail(WHAT, error, "see docs/security.md")],
        // The line about io_uring says why.
        Err(_) => Vec::new(),
    }
}
