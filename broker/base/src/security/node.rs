//! What all cores of a node share for security. They take its locks for new connections, and never for a
//! record.

use std::sync::{Arc, Mutex, OnceLock};

use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed, sleep};
use ringlog_security::sasl::jwt::{Expected, KeySet};
use ringlog_security::tls::Connector;

use super::addresses::Addresses;
use super::buckets::Buckets;
use super::guesses::Guesses;
use super::issuer::Issuer;
use super::key_source::KeySource;
use super::refused_nodes::RefusedNodes;
use super::registry_link::RegistryLink;
use super::secrets::{Files, Secrets, WORKERS};
use crate::config::{ConfigError, NodeConfig, PeerTls};
use crate::limits::{KEYS_FETCHED_EVERY, SECRETS_READ_EVERY};

/// What all cores of a node share for security.
#[derive(Debug)]
pub struct NodeSecurity {
    pub config: NodeConfig,
    /// Connections and failed authentications.
    pub addresses: Addresses,
    /// Wrong passwords.
    pub(super) guesses: Guesses,
    /// The use of quotas.
    pub buckets: Buckets,
    /// The use of `move.rate`: for all that this node sends, and for each node that receives it.
    pub move_buckets: Buckets<Option<u32>>,
    /// The rates of writes to the object store (0) and of reads from it (1).
    pub remote_buckets: Buckets<usize>,
    /// The nodes that connect to this one, and are refused.
    pub refused_nodes: RefusedNodes,
    /// The salts of unknown users come from this id. The id is the same on all nodes and at each start, and
    /// clients learn it only after their authentication.
    pub cluster_id: OnceLock<String>,
    /// The claims that a token must have.
    pub(super) expected: Expected,
    /// The issuer of tokens, if it has its keys at a URL.
    pub issuer: Option<Arc<Issuer>>,
    /// The schema registry, if the node has one.
    pub registry: OnceLock<RegistryLink>,
    secrets: Mutex<Arc<Secrets>>,
}

impl NodeSecurity {
    /// Checks the settings, and reads their files.
    #[boxed]
    pub async fn load(config: &NodeConfig) -> Result<(Arc<NodeSecurity>, Files), ConfigError> {
        config.check()?;
        let (files, mut secrets) = (Files::read(config).await, Secrets::default());
        if let Some(error) = secrets.update(config, &files).into_iter().next() {
            return Err(ConfigError::Security(error));
        }
        let node = NodeSecurity {
            config: config.clone(),
            addresses: Addresses::default(),
            guesses: Guesses::default(),
            buckets: Buckets::default(),
            move_buckets: Buckets::default(),
            remote_buckets: Buckets::default(),
            refused_nodes: RefusedNodes::default(),
            cluster_id: OnceLock::new(),
            expected: config.expected_claims(),
            issuer: KeySource::of(&config.broker.security).map_err(ConfigError::Security)?.map(Issuer::new),
            registry: OnceLock::new(),
            secrets: Mutex::new(Arc::new(secrets)),
        };
        Ok((Arc::new(node), files))
    }

    /// The newest usable contents of the files.
    pub fn secrets(&self) -> Arc<Secrets> {
        Arc::clone(&self.secrets.lock().expect("no holder panics"))
    }

    /// The newest keys for tokens. `None`: the issuer has not answered since the start.
    pub(super) fn token_keys(&self) -> Option<Arc<KeySet>> {
        self.issuer.as_ref().map_or_else(|| self.secrets().token_keys.clone(), |issuer| issuer.keys())
    }

    /// Fetches the keys of the issuer, if it has them at a URL.
    #[boxed]
    pub async fn fetch_keys(&self) -> Result<(), String> {
        match &self.issuer {
            Some(issuer) => issuer.refresh(self.secrets().issuer_ca.as_ref()).await,
            None => Ok(()),
        }
    }

    /// Keeps the keys of the issuer fresh, for as long as the node runs. A start does not wait for them.
    #[boxed]
    pub async fn follow_issuer(self: Arc<Self>) {
        while self.issuer.is_some() {
            let outcome = self.fetch_keys().await;
            sleep(if outcome.is_ok() { KEYS_FETCHED_EVERY } else { SECRETS_READ_EVERY }).await;
        }
    }

    /// TLS for connections to other nodes. `None`: they do not use TLS.
    pub fn connector(&self) -> Option<Connector> {
        let (_, connector) = self.secrets().for_nodes.clone()?;
        (self.config.broker.security.peer_tls() >= PeerTls::Prefer).then_some(connector)
    }

    /// Uses changed files for new connections, for as long as the node runs.
    #[boxed]
    pub async fn reload(self: Arc<Self>, mut known: Files) {
        let (mut errors, mut logged) = (Vec::<String>::new(), Vec::new());
        loop {
            let warnings = self.secrets().warnings(&self.config);
            warnings.iter().filter(|one| !logged.contains(*one)).for_each(|one| tracing::warn!("{one}"));
            logged = warnings;
            sleep(SECRETS_READ_EVERY).await;
            let (files, node) = (Files::read(&self.config).await, Arc::clone(&self));
            // A certificate may have been refused only because it was not valid yet.
            if files == known && errors.is_empty() {
                continue;
            }
            let mut secrets = Secrets::clone(&self.secrets());
            let Ok(updated) =
                WORKERS.run(move || (secrets.update(&node.config, &files), files, secrets)).await
            else {
                continue;
            };
            // The outcome of each change of the files is logged, even if it is the same as before.
            let is_changed = updated.1 != known;
            for error in updated.0.iter().filter(|error| is_changed || !errors.contains(*error)) {
                reached("changed secrets refused");
                tracing::warn!("{error}; the earlier contents stay in use");
            }
            (errors, known, secrets) = updated;
            *self.secrets.lock().expect("no holder panics") = Arc::new(secrets);
            if errors.is_empty() {
                tracing::info!("certificates and secrets were read again");
            }
        }
    }
}
