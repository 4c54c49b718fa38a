//! What a node reads from the files in its settings for security.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlog_reactor::{Workers, fs, wall_clock_ms};
use ringlog_security::sasl::credential::{Credential, Hash, read_secret};
use ringlog_security::sasl::jwt::{Expected, KeySet};
use ringlog_security::tls::certificate::validity_ms;
use ringlog_security::tls::{Acceptor, Authorities, Connector, Identity};

use crate::config::{Mode, PeerTls, SecurityConfig};
use crate::limits::{CERTIFICATE_WARNING_DAYS, HANDSHAKE_WORKERS};

/// The user whose password is in a file, so that no rule and no lost quorum can lock it out.
pub const ADMIN: &str = "admin";
const DAY_MS: i64 = 86_400_000;

/// For signatures and passwords. Many handshakes must not delay the checks of compressed batches, which have
/// other threads.
pub static WORKERS: Workers = Workers::new("handshake", HANDSHAKE_WORKERS);

/// The contents of the files, or why they cannot be read.
#[derive(Clone, PartialEq, Eq)]
pub struct Files(BTreeMap<PathBuf, Result<Vec<u8>, String>>);

/// See the head of this file.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    /// TLS for clients.
    pub for_clients: Option<Acceptor>,
    /// TLS for the other nodes.
    pub for_nodes: Option<(Acceptor, Connector)>,
    /// The credentials of the first user.
    pub admin: BTreeMap<Hash, Credential>,
    /// The keys for tokens, and what tokens must say.
    pub tokens: Option<Arc<(KeySet, Expected)>>,
    /// The certificates of this node, by their files.
    identities: BTreeMap<PathBuf, Identity>,
}

impl Files {
    /// Reads all files that the settings name.
    pub async fn read(config: &SecurityConfig) -> Files {
        let for_clients = [&config.tls_cert, &config.tls_key, &config.tls_ca];
        let for_nodes = [&config.peer_cert, &config.peer_key, &config.peer_ca];
        let for_logins = [&config.admin_password_file, &config.oauth_jwks];
        let mut files = BTreeMap::new();
        for path in for_clients.into_iter().chain(for_nodes).chain(for_logins).flatten() {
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

    fn identity(&self, certificate: &Path, key: Option<&Path>) -> Result<Identity, String> {
        let key = key.unwrap_or(certificate);
        let own = Identity::from_pem(self.0[certificate].as_ref()?, self.0[key].as_ref()?);
        let own = own.map_err(|error| {
            format!("{} with the key in {}: {error}", certificate.display(), key.display())
        })?;
        match days_left(&own) {
            0.. => Ok(own),
            _ => Err(format!("the certificate in {} has expired", certificate.display())),
        }
    }
}

fn days_left(own: &Identity) -> i64 {
    validity_ms(own.certificate())
        .map_or(i64::MAX, |valid| (valid.end() - wall_clock_ms()).div_euclid(DAY_MS))
}

impl Secrets {
    /// The files with certificates of this node, and when each expires, in Unix milliseconds.
    pub fn expirations(&self) -> impl Iterator<Item = (&Path, i64)> {
        let end = |own: &Identity| validity_ms(own.certificate()).map(|valid| *valid.end());
        self.identities.iter().filter_map(move |(path, own)| Some((path.as_path(), end(own)?)))
    }

    /// Takes what can be used of the files, and returns what is wrong with the others. For those, the earlier
    /// contents stay.
    pub fn update(&mut self, config: &SecurityConfig, files: &Files) -> Vec<String> {
        let parts = [
            Secrets::update_for_clients,
            Secrets::update_for_nodes,
            Secrets::update_admin,
            Secrets::update_tokens,
        ];
        parts.into_iter().filter_map(|update| update(self, config, files).err()).collect()
    }

    fn update_for_clients(&mut self, config: &SecurityConfig, files: &Files) -> Result<(), String> {
        let Some(path) = &config.tls_cert else { return Ok(()) };
        check_authorities(config, files)?;
        let (own, mode) = (files.identity(path, config.tls_key.as_deref())?, config.tls_client_cert());
        let trusted = config.tls_ca.as_ref().filter(|_| mode != Mode::Off);
        let trusted = trusted.map(|path| files.parse(path, Authorities::from_pem)).transpose()?;
        self.for_clients = Some(Acceptor::new(&own, trusted.as_ref().map(|it| (it, mode == Mode::Required))));
        self.identities.insert(path.clone(), own);
        Ok(())
    }

    fn update_for_nodes(&mut self, config: &SecurityConfig, files: &Files) -> Result<(), String> {
        let paths = config.peer_cert.as_ref().zip(config.peer_ca.as_ref());
        let Some((path, authority)) = paths.filter(|_| config.peer_tls() != PeerTls::Off) else {
            return Ok(());
        };
        check_authorities(config, files)?;
        let own = files.identity(path, config.peer_key.as_deref())?;
        let trusted = files.parse(authority, Authorities::from_pem)?;
        let acceptor = Acceptor::new(&own, Some((&trusted, true)));
        let connector = Connector::for_nodes(&trusted, &own);
        connector.try_with(&acceptor).map_err(|error| {
            format!(
                "nodes that trust {} would refuse a node with {}: {error}",
                authority.display(),
                path.display()
            )
        })?;
        self.for_nodes = Some((acceptor, connector));
        self.identities.insert(path.clone(), own);
        Ok(())
    }

    fn update_admin(&mut self, config: &SecurityConfig, files: &Files) -> Result<(), String> {
        let Some(path) = &config.admin_password_file else { return Ok(()) };
        let password = files.parse(path, |file| read_secret(file).map(str::to_owned))?;
        self.admin = Hash::ALL.map(|hash| (hash, Credential::new(hash, password.as_bytes()))).into();
        Ok(())
    }

    fn update_tokens(&mut self, config: &SecurityConfig, files: &Files) -> Result<(), String> {
        if let (Some(path), Some(issuer), Some(audience)) =
            (&config.oauth_jwks, config.oauth_issuer.clone(), config.oauth_audience.clone())
        {
            let expected = Expected { issuer, audience, groups_claim: config.oauth_groups_claim.clone() };
            self.tokens = Some(Arc::new((files.parse(path, KeySet::read)?, expected)));
        }
        Ok(())
    }

    /// What an operator should change. `hosts` are those that the node names to its clients.
    pub fn warnings(&self, config: &SecurityConfig, hosts: &[String]) -> Vec<String> {
        let mut warnings = Vec::new();
        for (path, own) in &self.identities {
            let mut warn = |words| warnings.push(format!("the certificate in {} {words}", path.display()));
            match days_left(own) {
                ..0 => warn("has expired; replace the file".to_owned()),
                days @ 0..CERTIFICATE_WARNING_DAYS => {
                    warn(format!("expires within {} d; replace the file", days + 1))
                }
                _ => {}
            }
            for host in
                hosts.iter().filter(|host| config.tls_cert.as_ref() == Some(path) && !own.has_name(host))
            {
                warn(format!(
                    "is not for {host}, where clients are sent; add that name, or set --advertise and --kafka-advertise"
                ));
            }
        }
        warnings
    }
}

fn check_authorities(config: &SecurityConfig, files: &Files) -> Result<(), String> {
    match [&config.tls_ca, &config.peer_ca].map(|path| files.parse(path.as_ref()?, Authorities::from_pem).ok()) {
        [Some(clients), Some(nodes)] if clients.overlaps(&nodes) => Err(
            "--tls-ca and --peer-ca have the same authority, so each client could act as a node; give the nodes their own".to_owned(),
        ),
        _ => Ok(()),
    }
}
