//! The certificates and the CAs that a node uses on its ports, and what is wrong with them.
//!
//! Invariants:
//! - Both ports are set up together, from the CAs that are in use. So no certificate is valid on both, also
//!   if only the files of one port can be used.
//! - A renewal with a new fault does not replace a certificate that clients still accept.
//!
//! Tested by `a_certificate_of_a_client_is_no_node_after_any_reload` and
//! `a_renewal_is_taken_only_when_clients_would_accept_it`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ringlog_reactor::marks::mutant;
use ringlog_reactor::wall_clock_ms;
use ringlog_security::tls::chain::{self, Link};
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity};

use crate::config::Mode;
use crate::limits::CERTIFICATE_WARNING_DAYS;

const DAY_MS: i64 = 86_400_000;
const EXPIRED: &str = "has expired; replace the file";

/// The certificate of this node for one port, and its file.
#[derive(Clone, Debug)]
pub struct Own(pub PathBuf, pub Identity);

/// The CAs of one port, and their file.
#[derive(Clone, Debug)]
pub struct Trusted(pub PathBuf, pub Authorities);

/// The contents of the files for both ports.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// `--tls-cert`.
    pub for_clients: Option<Own>,
    /// `--tls-ca`.
    of_clients: Option<Trusted>,
    /// `--peer-cert` and `--peer-ca`.
    pub of_nodes: Option<(Own, Trusted)>,
    /// All contents of `--tls-ca` since the start. A client must not become a node when its CA is removed.
    ever_of_clients: Vec<Authorities>,
}

impl Own {
    fn chain(&self) -> Vec<Link> {
        let mut chain = chain::chain(self.1.certificates(), wall_clock_ms());
        if mutant("only-first-certificate-counts") {
            chain.truncate(1);
        }
        chain
    }

    /// Whether the certificate itself has expired.
    pub fn has_expired(&self) -> bool {
        self.chain().first().is_some_and(|leaf| *leaf.validity_ms.end() < wall_clock_ms())
    }

    /// Why clients would refuse it now. `hosts` are those that the node names to them.
    fn faults(&self, hosts: &[String]) -> Vec<String> {
        let (chain, now_ms) = (self.chain(), wall_clock_ms());
        let mut faults = Vec::new();
        // Clients have their own copy of a root.
        for (at, link) in chain.iter().enumerate().filter(|(at, link)| *at == 0 || !link.is_root) {
            if now_ms < *link.validity_ms.start() {
                faults.push(format!("{}is not valid yet; check the clocks", which(at, link)));
            } else if *link.validity_ms.end() < now_ms {
                faults.push(format!("{}{EXPIRED}", which(at, link)));
            }
        }
        if chain.first().is_some_and(|leaf| !leaf.is_for_servers) {
            faults.push("is not for servers; add serverAuth to its extended key usage".to_owned());
        }
        faults.extend(hosts.iter().filter(|host| !self.1.has_name(host)).map(|host| {
            format!(
                "is not for {host}, where clients are sent; add that name, or set --advertise and --kafka-advertise"
            )
        }));
        faults
    }

    /// Checks a renewal for the clients' port. A fault that both have is no reason to keep the earlier one:
    /// the clients of this node may not mind it.
    pub fn check_renewal(&self, earlier: &Own, hosts: &[String]) -> Result<(), String> {
        if earlier.has_expired() || mutant("refused-renewal-taken") {
            return Ok(());
        }
        let (known, chain) = (earlier.faults(hosts), self.chain());
        let is_left_out = |ca: &Link| !ca.is_root && chain.last().is_some_and(|last| last.is_issued_by(ca));
        let left_out = earlier.chain().into_iter().skip(1).find(is_left_out);
        let left_out =
            left_out.map(|ca| format!("lacks its intermediate `{}`; add it to the file", ca.subject));
        match self.faults(hosts).into_iter().find(|fault| !known.contains(fault)).or(left_out) {
            Some(fault) => Err(format!("the certificate in {} {fault}", self.0.display())),
            None => Ok(()),
        }
    }
}

/// The words between "the certificate in FILE" and what is wrong with a link of its chain.
fn which(at: usize, link: &Link) -> String {
    if at == 0 { String::new() } else { format!("depends on `{}`, which ", link.subject) }
}

/// The words for a certificate that has expired, or will soon.
fn expiry(link: &Link) -> Option<String> {
    match (link.validity_ms.end() - wall_clock_ms()).div_euclid(DAY_MS) {
        ..0 => Some(EXPIRED.to_owned()),
        days @ 0..CERTIFICATE_WARNING_DAYS => {
            Some(format!("expires within {} d; replace the file", days + 1))
        }
        _ => None,
    }
}

impl Trusted {
    fn links(&self) -> Vec<Link> {
        chain::authorities(self.1.certificates())
    }
}

impl Certificates {
    /// Takes the contents of `--tls-ca`.
    pub fn trust_for_clients(&mut self, trusted: Trusted) {
        if !self.ever_of_clients.iter().any(|known| known.certificates().eq(trusted.1.certificates())) {
            self.ever_of_clients.push(trusted.1.clone());
        }
        self.of_clients = Some(trusted);
    }

    /// TLS for clients. `mode` says whether they show a certificate.
    pub fn clients_port(&self, mode: Mode) -> Option<Acceptor> {
        let of_nodes = self.of_nodes.as_ref().map(|(_, trusted)| &trusted.1);
        let trusted = self.of_clients.as_ref().filter(|_| mode != Mode::Off);
        let trusted = trusted.map(|trusted| trusted.1.apart_from(of_nodes));
        let own = self.for_clients.as_ref()?;
        Some(Acceptor::new(&own.1, trusted.as_ref().map(|trusted| (trusted, mode == Mode::Required))))
    }

    /// TLS for the other nodes. Fails if the two ports cannot be kept apart, or nodes would refuse this one.
    /// An expired certificate in use is no error, so that the clients' port can still get a renewal.
    pub fn nodes_port(&self, earlier: &Certificates) -> Result<Option<(Acceptor, Connector)>, String> {
        let Some((Own(path, own), Trusted(authority, trusted))) = &self.of_nodes else { return Ok(None) };
        if self.of_clients.as_ref().is_some_and(|of_clients| of_clients.1.overlaps(trusted)) {
            return Err("--tls-ca and --peer-ca have the same authority, so each client could act as a node; give the nodes their own".to_owned());
        }
        let trusted = trusted.apart_from(&self.ever_of_clients);
        let acceptor = Acceptor::new(own, Some((&trusted, true)));
        let connector = Connector::for_nodes(&trusted, own);
        let is_refused_already = || {
            earlier.of_nodes.as_ref().is_some_and(|(Own(_, known), Trusted(_, cas))| {
                known.certificates().eq(own.certificates())
                    && Connector::for_nodes(cas, known).try_with(&Acceptor::new(known, None)).is_err()
            })
        };
        match connector.try_with(&acceptor) {
            Err(error) if !is_refused_already() => {
                let (authority, path) = (authority.display(), path.display());
                Err(format!("nodes that trust {authority} would refuse a node with {path}: {error}"))
            }
            _ => Ok(Some((acceptor, connector))),
        }
    }

    fn own(&self) -> impl Iterator<Item = &Own> {
        self.for_clients.iter().chain(self.of_nodes.iter().map(|(own, _)| own))
    }

    fn trusted(&self) -> impl Iterator<Item = &Trusted> {
        self.of_clients.iter().chain(self.of_nodes.iter().map(|(_, trusted)| trusted))
    }

    /// The earliest end in each file, in Unix milliseconds.
    pub fn expirations(&self) -> BTreeMap<&Path, i64> {
        let own = self.own().map(|own| (own.0.as_path(), own.chain()));
        let mut ends: BTreeMap<&Path, i64> = BTreeMap::new();
        for (path, links) in own.chain(self.trusted().map(|trusted| (trusted.0.as_path(), trusted.links()))) {
            for end in links.iter().map(|link| *link.validity_ms.end()) {
                ends.entry(path).and_modify(|earliest| *earliest = end.min(*earliest)).or_insert(end);
            }
        }
        ends
    }

    /// What an operator should change. `hosts` are those that the node names to its clients.
    pub fn warnings(&self, hosts: &[String]) -> Vec<String> {
        let mut of_own = Vec::new();
        for own in self.own() {
            let chain = own.chain().into_iter().enumerate();
            of_own.extend(chain.filter_map(|(at, link)| Some((own, which(at, &link) + &expiry(&link)?))));
        }
        if let Some(own) = &self.for_clients {
            of_own.extend(own.faults(hosts).into_iter().map(|fault| (own, fault)));
        }
        let mut warnings = Vec::new();
        for (Own(path, _), words) in of_own {
            let warning = format!("the certificate in {} {words}", path.display());
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        for trusted in self.trusted() {
            let first = trusted.links().into_iter().min_by_key(|ca| *ca.validity_ms.end());
            warnings.extend(first.and_then(|ca| {
                Some(format!("the CA `{}` in {} {}", ca.subject, trusted.0.display(), expiry(&ca)?))
            }));
        }
        warnings.extend(self.shared_root());
        warnings
    }

    /// A CA that has signed the CA for clients probably signs more than nodes.
    fn shared_root(&self) -> Option<String> {
        let (of_clients, (_, of_nodes)) = (self.of_clients.as_ref()?.links(), self.of_nodes.as_ref()?);
        let root =
            of_nodes.links().into_iter().find(|ca| of_clients.iter().any(|one| one.is_issued_by(ca)))?;
        Some(format!(
            "`{}` in --peer-ca has signed a CA of --tls-ca. Those clients are refused as nodes, but each other certificate under it makes a node; put only the CA that signs the nodes into {}",
            root.subject,
            of_nodes.0.display()
        ))
    }
}
