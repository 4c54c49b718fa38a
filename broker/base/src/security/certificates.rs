//! The certificates and the CAs that a node uses on its ports, and what is wrong with them.
//!
//! Invariants:
//! - Both ports are set up together, from the CAs that are in use. So no chain is valid on both, also
//!   if only the files of one port can be used.
//! - A renewal with a new fault does not replace a certificate that clients still accept.
//!
//! Tested by `a_certificate_of_a_client_is_no_node_after_any_reload` and
//! `a_renewal_is_taken_only_when_clients_would_accept_it`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::wall_clock_ms;
use ringlog_security::tls::chain::{self, Link};
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity, as_client};

use crate::config::{CertificateFiles, ListenerConfig, Mode};
use crate::limits::CERTIFICATE_WARNING_DAYS;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const EXPIRED: &str = "has expired; replace the file";

/// The certificate of this node for one port, and its file.
#[derive(Clone, Debug)]
pub struct Own {
    path: PathBuf,
    identity: Identity,
    /// The cached result of [`Own::verify`] from when the file was read, because checking signatures is slow.
    refusal: Option<String>,
}

/// The host names that each certificate for clients must have.
pub type Hosts = BTreeMap<CertificateFiles, Vec<String>>;

/// The CAs of one port, and their file.
#[derive(Clone, Debug)]
pub struct Trusted(pub PathBuf, pub Authorities);

/// The contents of the files for both ports.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// `--tls-cert`, and the certificates that listeners have of their own.
    pub for_clients: BTreeMap<CertificateFiles, Own>,
    /// `--tls-ca`.
    of_clients: Option<Trusted>,
    /// `--peer-cert` and `--peer-ca`.
    pub of_nodes: Option<(Own, Trusted)>,
    /// All contents of `--tls-ca` since the start. A client must not become a node when its CA is removed.
    ever_of_clients: Vec<Authorities>,
}

impl Own {
    /// The contents of this file.
    pub fn new(path: &Path, identity: Identity) -> Own {
        let own = Own { path: path.to_owned(), identity, refusal: None };
        Own { refusal: own.verify(&own.chain()), ..own }
    }

    fn chain(&self) -> Vec<Link> {
        chain::chain(self.identity.certificates(), wall_clock_ms())
    }

    /// Whether the certificate itself has expired.
    pub fn has_expired(&self) -> bool {
        self.chain().first().is_some_and(|leaf| *leaf.validity_ms.end() < wall_clock_ms())
    }

    /// Why clients would refuse this part of the chain now. `hosts` are the names that the node advertises.
    fn faults(&self, chain: &[Link], hosts: &[String]) -> Vec<String> {
        let (mut faults, now_ms) = (Vec::new(), wall_clock_ms());
        // Roots are skipped, because clients have their own copies of them.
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
        faults.extend(hosts.iter().filter(|host| !self.identity.has_name(host)).map(|host| {
            format!(
                "is not for {host}, where clients are sent; add that name, or set --advertise and --kafka-advertise, or the `advertise` of its listener"
            )
        }));
        faults
    }

    /// Any other fault that the TLS library finds in this part of the chain. It names one, without the link.
    fn verify(&self, chain: &[Link]) -> Option<String> {
        if !self.faults(chain, &[]).is_empty() {
            return None;
        }
        let error = as_client::verify(&self.identity, chain.last()?, wall_clock_ms()).err()?;
        Some(format!("is refused by clients: {error}"))
    }

    /// Checks a renewed certificate for the clients' port. A fault that the earlier certificate has too is
    /// accepted: the clients of this node may ignore it.
    pub fn check_renewal(&self, earlier: &Own, hosts: &[String]) -> Result<(), String> {
        if earlier.has_expired() {
            return Ok(());
        }
        let (before, mut chain) = (earlier.chain(), self.chain());
        // Clients trust the CA at which the earlier chain ends, so they ignore the links above it.
        let is_trusted = |link: &Link| before.last().is_some_and(|last| link.has_issuer_of(last));
        let trusted = chain.iter().position(is_trusted);
        chain.truncate(trusted.map_or(chain.len(), |at| at + 1));
        let known = earlier.faults(&before, hosts);
        let fault = self.faults(&chain, hosts).into_iter().find(|fault| !known.contains(fault));
        let fault = fault
            .or_else(|| missing_issuer(&chain, &before).filter(|_| trusted.is_none()))
            .or_else(|| self.verify(&chain).filter(|fault| Some(fault) != earlier.refusal.as_ref()));
        fault.map_or(Ok(()), |fault| Err(format!("the certificate in {} {fault}", self.path.display())))
    }
}

/// Whether a chain that ends at another CA than the one `before` it seems incomplete. Only clients know their
/// roots, so the earlier chain is the only evidence.
fn missing_issuer(chain: &[Link], before: &[Link]) -> Option<String> {
    let last = chain.last().filter(|last| !last.is_root)?;
    let mut intermediates = before.iter().skip(1).filter(|ca| !ca.is_root).peekable();
    let is_shortened = intermediates.peek().is_some() && chain.len() == 1;
    match intermediates.find(|ca| last.is_issued_by(ca)) {
        Some(ca) => Some(format!("lacks its intermediate `{}`; add it to the file", ca.subject)),
        None => is_shortened.then(|| {
            "has a new issuer and no intermediate; add its issuer to the file, also if that is a root"
                .to_owned()
        }),
    }
}

/// The text between "the certificate in FILE" and what is wrong with a link of its chain.
fn which(at: usize, link: &Link) -> String {
    if at == 0 { String::new() } else { format!("depends on `{}`, which ", link.subject) }
}

/// The message for a certificate that has expired, or will soon. Tools renew one after two thirds of its
/// lifetime, which may be a day.
fn expiry(link: &Link) -> Option<String> {
    let (start, end) = (*link.validity_ms.start(), *link.validity_ms.end());
    match end - wall_clock_ms() {
        ..0 => Some(EXPIRED.to_owned()),
        left if left >= (CERTIFICATE_WARNING_DAYS * DAY_MS).min((end - start) / 4) => None,
        left @ ..DAY_MS => Some(format!("expires within {} h; replace the file", left / HOUR_MS + 1)),
        left => Some(format!("expires within {} d; replace the file", left / DAY_MS + 1)),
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

    /// TLS for the clients of a listener.
    pub fn clients_port(&self, listener: &ListenerConfig) -> Option<Acceptor> {
        let (own, mode) = (self.for_clients.get(listener.certificate.as_ref()?)?, listener.tls_client_cert);
        let of_nodes = self.of_nodes.as_ref().map(|(_, trusted)| &trusted.1);
        let trusted = self.of_clients.as_ref().filter(|_| mode != Mode::Off);
        let trusted = trusted.map(|trusted| trusted.1.apart_from(of_nodes));
        Some(Acceptor::new(&own.identity, trusted.as_ref().map(|trusted| (trusted, mode == Mode::Required))))
    }

    /// TLS for the other nodes. Fails if the two ports cannot be kept apart, or nodes would refuse this one.
    /// An expired certificate in use is no error, so that the clients' port can still get a renewal.
    pub fn nodes_port(&self, earlier: &Certificates) -> Result<Option<(Acceptor, Connector)>, String> {
        let Some((Own { path, identity: own, .. }, Trusted(authority, trusted))) = &self.of_nodes else {
            return Ok(None);
        };
        if self.of_clients.as_ref().is_some_and(|of_clients| of_clients.1.overlaps(trusted)) {
            return Err("--tls-ca and --peer-ca have the same authority, so each client could act as a node; give the nodes their own".to_owned());
        }
        let trusted = trusted.apart_from(&self.ever_of_clients);
        let acceptor = Acceptor::new(own, Some((&trusted, true)));
        let connector = Connector::for_nodes(&trusted, own);
        let is_refused_already = || {
            earlier.of_nodes.as_ref().is_some_and(|(Own { identity: known, .. }, Trusted(_, cas))| {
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
        self.for_clients.values().chain(self.of_nodes.iter().map(|(own, _)| own))
    }

    fn trusted(&self) -> impl Iterator<Item = &Trusted> {
        self.of_clients.iter().chain(self.of_nodes.iter().map(|(_, trusted)| trusted))
    }

    /// For each file, the validity period of the certificate that expires first, in Unix milliseconds.
    pub fn expirations(&self) -> BTreeMap<&Path, RangeInclusive<i64>> {
        let own = self.own().map(|own| (own.path.as_path(), own.chain()));
        let trusted = self.trusted().map(|trusted| (trusted.0.as_path(), trusted.links()));
        let all = own
            .chain(trusted)
            .flat_map(|(path, links)| links.into_iter().map(move |link| (path, link.validity_ms)));
        let mut all = Vec::from_iter(all);
        // Of equal keys, the map keeps the last one.
        all.sort_cold_by_key(|(_, validity)| Reverse(*validity.end()));
        all.into_iter().collect_cold()
    }

    /// What an operator should change.
    pub fn warnings(&self, hosts: &Hosts) -> Vec<String> {
        let mut of_own = Vec::new();
        for own in self.own() {
            let chain = own.chain().into_iter().enumerate();
            of_own.extend(chain.filter_map(|(at, link)| Some((own, which(at, &link) + &expiry(&link)?))));
        }
        for (files, own) in &self.for_clients {
            let faults = own.faults(&own.chain(), &hosts[files]).into_iter().chain(own.refusal.clone());
            of_own.extend(faults.map(|fault| (own, fault)));
        }
        let mut warnings = Vec::new();
        for (Own { path, .. }, words) in of_own {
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
        warnings.extend(self.shared_root().or_else(|| self.root_for_nodes()));
        warnings
    }

    /// Warns if a CA of `--peer-ca` has signed a CA for clients: it probably signs more than nodes.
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

    /// A CA above the one that signs the nodes may have cross-signed a CA of clients. No file shows that, and
    /// a client chooses which of the two chains it sends.
    fn root_for_nodes(&self) -> Option<String> {
        let (own, of_nodes) = self.of_clients.as_ref().and(self.of_nodes.as_ref())?;
        let (chain, trusted) = (own.chain(), of_nodes.links());
        let is_direct = |leaf: &Link| trusted.iter().any(|ca| leaf.is_issued_by(ca));
        let [leaf, issuer, ..] = &chain[..] else { return None };
        (!is_direct(leaf)).then(|| {
            format!(
                "--peer-ca has a CA above `{}`, which signs this node. Each certificate under that CA makes a node, also a client's if its CA is cross-signed; put only the CA that signs the nodes into {}",
                issuer.subject,
                of_nodes.0.display()
            )
        })
    }
}
