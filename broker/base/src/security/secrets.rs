//! What a node reads from the files in its settings for security.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Workers, boxed, fs};
use ringlog_security::sasl::credential::{Credential, Hash, read_secret};
use ringlog_security::sasl::jwt::KeySet;
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity};

use super::certificates::{Certificates, Hosts, Own, Trusted};
use crate::config::{CertificateFiles, ListenerConfig, Mode, NodeConfig, PeerTls, SecurityConfig};
use crate::limits::HANDSHAKE_WORKERS;

/// The user whose password is in a file, so that no ACL and no lost quorum can lock it out.
pub const ADMIN: &str = "admin";

/// The threads for the signatures and passwords of clients. Many handshakes must not delay the checks of
/// compressed batches, which have other threads.
pub static WORKERS: Workers = Workers::new("handshake", HANDSHAKE_WORKERS);
/// The threads for handshakes between nodes, which have only a second and must not queue with clients.
pub static NODE_WORKERS: Workers = Workers::new("handshake-node", HANDSHAKE_WORKERS);

/// The contents of the files, or why they cannot be read.
#[derive(Clone, PartialEq, Eq)]
pub struct Files(BTreeMap<PathBuf, Result<Vec<u8>, String>>);

/// What a node reads from the files in its settings for security.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    /// TLS for clients, by the key of their listener.
    for_clients: BTreeMap<String, Acceptor>,
    /// TLS for the other nodes.
    pub for_nodes: Option<(Acceptor, Connector)>,
    /// The credentials of the first user.
    pub admin: BTreeMap<Hash, Credential>,
    /// The keys for tokens, if they are in a file.
    pub(super) token_keys: Option<Arc<KeySet>>,
    /// The CAs of `--oauth-ca`.
    pub(super) issuer_ca: Option<Authorities>,
    /// What both ports were set up from.
    certificates: Certificates,
}

impl Files {
    /// Reads all files that the settings name.
    #[boxed]
    pub async fn read(config: &NodeConfig) -> Files {
        let (own, issuer_ca, config) =
            (own_certificates(config), &config.trust.oauth_ca, &config.broker.security);
        let jwks = jwks_file(config);
        let for_clients = own.keys().flat_map(|(certificate, key)| [certificate, key]);
        let for_nodes = [&config.peer_cert, &config.peer_key, &config.peer_ca];
        let for_logins = [&config.tls_ca, &config.admin_password_file, &jwks, issuer_ca];
        let mut files = BTreeMap::new();
        for path in for_clients.chain(for_nodes.into_iter().chain(for_logins).flatten()) {
            let read =
                fs::read(path).await.map_err(|error| format!("cannot read {}: {error}", path.display()));
            files.insert(path.clone(), read);
        }
        Files(files)
    }

    fn parse<T, E: Display>(
        &self,
        path: &Path,
        parse: impl FnOnce(&[u8]) -> Result<T, E>,
    ) -> Result<T, String> {
        parse(self.0[path].as_ref()?).map_err(|error| format!("{}: {error}", path.display()))
    }

    fn own(&self, certificate: &Path, key: Option<&Path>) -> Result<Own, String> {
        let key = key.unwrap_or(certificate);
        let own = Identity::from_pem(self.0[certificate].as_ref()?, self.0[key].as_ref()?);
        let own = own.map_err(|error| {
            format!("{} with the key in {}: {error}", certificate.display(), key.display())
        })?;
        let own = Own::new(certificate, own);
        match own.has_expired() {
            false => Ok(own),
            true => Err(format!("the certificate in {} has expired", certificate.display())),
        }
    }

    fn trusted(&self, path: &Path) -> Result<Trusted, String> {
        Ok(Trusted(path.to_owned(), self.parse(path, Authorities::from_pem)?))
    }
}

/// Reads files that must fit together.
type ReadPort<'a> = &'a dyn Fn(&mut Certificates) -> Result<(), String>;

impl Secrets {
    /// TLS for the clients of a listener, if it has a certificate.
    pub fn acceptor(&self, listener: &ListenerConfig) -> Option<Acceptor> {
        self.for_clients.get(&listener.key()).cloned()
    }

    /// For each file of certificates or CAs: the validity of the first to expire, in Unix milliseconds.
    pub fn expirations(&self) -> impl Iterator<Item = (&Path, RangeInclusive<i64>)> {
        self.certificates.expirations().into_iter()
    }

    /// What an operator should change.
    pub fn warnings(&self, config: &NodeConfig) -> Vec<String> {
        self.certificates.warnings(&own_certificates(config))
    }

    /// Loads the usable files, and returns the errors of the others. For those, the earlier contents stay in
    /// use.
    pub fn update(&mut self, config: &NodeConfig, files: &Files) -> Vec<String> {
        let (security, mut errors) = (&config.broker.security, Vec::new());
        for (own, hosts) in own_certificates(config) {
            errors.extend(
                self.update_ports(config, &[&|new| read_for_clients(new, &own, files, &hosts)]).err(),
            );
        }
        let clients: ReadPort<'_> = &|new| read_of_clients(new, config, files);
        let nodes: ReadPort<'_> = &|new| read_for_nodes(new, security, files);

        // The new CAs of one port may fit only those that the other port gets at the same time.
        if self.update_ports(config, &[clients, nodes]).is_err() {
            errors.extend(
                [clients, nodes].into_iter().filter_map(|one| self.update_ports(config, &[one]).err()),
            );
        }
        errors.extend(self.update_admin(security, files).err());
        errors.extend(self.update_tokens(config, files).err());
        errors
    }

    fn update_ports(&mut self, config: &NodeConfig, ports: &[ReadPort<'_>]) -> Result<(), String> {
        let mut new = self.certificates.clone();
        ports.iter().try_for_each(|read| read(&mut new))?;
        self.for_nodes = new.nodes_port(&self.certificates)?;
        let listeners = config.all_listeners().into_iter().chain([config.admin_listener()]);
        self.for_clients =
            listeners.filter_map(|one| Some((one.key(), new.clients_port(&one)?))).collect_cold();
        self.certificates = new;
        Ok(())
    }

    fn update_admin(&mut self, config: &SecurityConfig, files: &Files) -> Result<(), String> {
        let Some(path) = &config.admin_password_file else { return Ok(()) };
        let password = files.parse(path, |file| read_secret(file).map(str::to_owned))?;
        self.admin = Hash::ALL.map(|hash| (hash, Credential::new(hash, password.as_bytes()))).into();
        Ok(())
    }

    fn update_tokens(&mut self, config: &NodeConfig, files: &Files) -> Result<(), String> {
        if let Some(path) = &config.trust.oauth_ca {
            self.issuer_ca = Some(files.parse(path, Authorities::from_pem)?);
        }
        if let Some(path) = jwks_file(&config.broker.security) {
            let read = if self.token_keys.is_some() { KeySet::read_or_empty } else { KeySet::read };
            self.token_keys = Some(Arc::new(files.parse(&path, read)?));
        }
        Ok(())
    }
}

fn jwks_file(config: &SecurityConfig) -> Option<PathBuf> {
    config.oauth_jwks.clone().filter(|_| config.oauth_jwks_url().is_none())
}

/// The certificates for clients, each with the hosts that its listeners advertise.
fn own_certificates(config: &NodeConfig) -> Hosts {
    let mut all = Hosts::new();
    for listener in config.all_listeners() {
        let Some(files) = listener.certificate.clone() else { continue };
        let address =
            config.address_of(&listener, listener.listen.port()).filter(|_| listener.tls != Mode::Off);
        let host = address.and_then(|address| Some(address.rsplit_once(':')?.0.to_owned()));
        all.entry(files).or_default().extend(host);
    }
    all
}

fn read_for_clients(
    new: &mut Certificates,
    paths: &CertificateFiles,
    files: &Files,
    hosts: &[String],
) -> Result<(), String> {
    let own = files.own(&paths.0, Some(&paths.1))?;
    if let Some(earlier) = new.for_clients.get(paths) {
        own.check_renewal(earlier, hosts)?;
    }
    new.for_clients.insert(paths.clone(), own);
    Ok(())
}

fn read_of_clients(new: &mut Certificates, config: &NodeConfig, files: &Files) -> Result<(), String> {
    let is_used = config.all_listeners().iter().any(|listener| listener.tls_client_cert != Mode::Off);
    match config.broker.security.tls_ca.as_deref().map(|path| files.trusted(path)) {
        Some(Ok(trusted)) => new.trust_for_clients(trusted),
        Some(Err(error)) if is_used => return Err(error),
        _ => {}
    }
    Ok(())
}

fn read_for_nodes(new: &mut Certificates, config: &SecurityConfig, files: &Files) -> Result<(), String> {
    let paths = config.peer_cert.as_ref().zip(config.peer_ca.as_ref());
    if let Some((path, authority)) = paths.filter(|_| config.peer_tls() != PeerTls::Off) {
        new.of_nodes = Some((files.own(path, config.peer_key.as_deref())?, files.trusted(authority)?));
    }
    Ok(())
}
