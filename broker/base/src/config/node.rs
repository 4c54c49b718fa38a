//! All settings of a node, and the listeners that follow from them.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use ringlog_reactor::probe;
use ringlog_replication::cluster::state::NATIVE;
use ringlog_security::sasl::Mechanism;
use ringlog_security::sasl::jwt::Expected;

use super::BrokerConfig;
use super::addresses::Console;
use super::cluster::ClusterConfig;
use super::cores::Cores;
use super::error::ConfigError;
use super::gateways::GatewayConfig;
use super::listener::{ADMIN_PORT, ListenerConfig};
use super::named_listener::NamedListener;
use super::protocols::{AMQP, KAFKA, MQTT, Protocol, STOMP};
use super::registry::RegistryConfig;
use super::security::Mode;
use super::share::Share;
use super::storage::StorageSizes;
use super::trust::TrustConfig;
use crate::limits::MAX_NAMED_LISTENERS;

/// All settings of a node. Programs build a [`BrokerConfig`] field by field, so it cannot get new fields;
/// later settings are here. `NodeConfig::from` gives them their defaults.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The settings of version 0.2.
    pub broker: BrokerConfig,
    /// Listeners besides the first one of each protocol.
    pub listeners: Vec<NamedListener>,
    /// Further settings for how a client proves its identity.
    pub trust: TrustConfig,
    /// As [`KafkaConfig::new_topics`](super::KafkaConfig::new_topics), also for a node whose listeners for
    /// Kafka's clients all have names.
    pub kafka_new_topics: u32,
    /// The bytes of log memory of all shards together. `None`: up to a quarter of the machine's memory,
    /// unless [`StorageSizes::tail_bytes`] was changed.
    pub memory: Option<u64>,
    /// The log memory was sized automatically, so most of it is taken only when readers lag.
    #[doc(hidden)]
    pub has_spare_memory: bool,
    /// For how long acknowledgements wait for one follower alone. `None`: 20 ms.
    pub replica_stall: Option<Duration>,
    /// The node's rack, zone or site. Nodes in the same one can fail together. Empty: unknown.
    pub rack: String,
    /// The node's machine. Nodes on the same one can fail together too.
    pub machine: String,
    /// The directory with the files of properties for mirrors. `None`: `/etc/ringlog/mirrors`.
    pub mirror_dir: Option<PathBuf>,
    /// The file with the keys for S3. `None`: `/etc/ringlog/remote-credentials`.
    pub remote_credentials: Option<PathBuf>,
    /// The part of the machine that this node takes. `None`: all of it.
    pub share: Option<Share>,
    /// Who may read and change data through the admin port.
    pub console: Console,
    /// The schema registry.
    pub registry: RegistryConfig,
    /// The settings for AMQP, MQTT and STOMP.
    pub gateways: GatewayConfig,
    /// The most connections of clients. `None`: 20,000, and more with many cores.
    pub max_connections: Option<NonZeroU32>,
}

impl From<BrokerConfig> for NodeConfig {
    fn from(broker: BrokerConfig) -> NodeConfig {
        let kafka_new_topics = broker.kafka.as_ref().map_or(0, |kafka| kafka.new_topics);
        NodeConfig { broker, kafka_new_topics, ..NodeConfig::default() }
    }
}

#[doc(hidden)]
impl NodeConfig {
    /// The CPU of each shard and the sizes for it, on this machine. `allowed` are the CPUs of the process.
    ///
    /// # Errors
    /// If `--cores` or `--memory` does not fit the machine.
    pub fn fit(&self, allowed: &[usize]) -> Result<(Vec<Option<usize>>, StorageSizes), ConfigError> {
        let (share, limit) = (self.share.unwrap_or_default(), probe::memory_limit());
        let most = StorageSizes::shards_within(limit);
        let cpus = match (&self.broker.cores, share.cpus(allowed)) {
            (Cores::List(_), _) => self.broker.cores.assign(allowed)?,
            (cores, Some(own)) => cores.assign_within(own, probe::cpu_quota(), most)?,
            (Cores::Count(count), None) => vec![None; *count],
            (Cores::All, None) => vec![None],
        };
        let usable = limit.into_iter().chain(probe::machine_memory().map(|bytes| share.of(bytes))).min();
        let sizes = self.broker.storage.with_memory(self.memory, usable, cpus.len())?;
        Ok((cpus, sizes))
    }

    /// The directory with the files of properties for mirrors.
    pub fn mirror_directory(&self) -> PathBuf {
        self.mirror_dir.clone().unwrap_or_else(|| "/etc/ringlog/mirrors".into())
    }

    /// The file with the keys for S3.
    pub fn remote_credentials_file(&self) -> PathBuf {
        self.remote_credentials.clone().unwrap_or_else(|| "/etc/ringlog/remote-credentials".into())
    }

    /// The first listener of a protocol, without its addresses. `None`: Ringlog's own.
    fn first_listener(&self, protocol: Option<&'static Protocol>) -> ListenerConfig {
        let security = &self.broker.security;
        let with_key =
            |file: &std::path::PathBuf| (file.clone(), security.tls_key.as_ref().unwrap_or(file).clone());
        ListenerConfig {
            protocol: protocol.map_or(NATIVE, |protocol| protocol.name),
            tls: protocol.map_or(security.tls(), |protocol| (protocol.tls)(security)),
            certificate: security.tls_cert.as_ref().map(with_key),
            tls_client_cert: security.tls_client_cert(),
            authentication: security.authentication(),
            requires_sasl: self.trust.require_sasl == Some(true),
            mechanisms: security.sasl_mechanisms.clone().unwrap_or(Mechanism::ALL.into()),
            proxy_from: self.trust.proxy_from.clone().unwrap_or_default(),
            trusts_loopback: self.trust.trust_loopback != Some(false),
            is_insecure: security.insecure == Some(true),
            ..ListenerConfig::default()
        }
    }

    /// The listeners for clients. The first one is that of `--listen`.
    pub fn all_listeners(&self) -> Vec<ListenerConfig> {
        let first = |protocol, listen, advertise: Option<&str>| ListenerConfig {
            listen,
            advertise: advertise.map(str::to_owned),
            ..self.first_listener(protocol)
        };
        let mut all = vec![first(None, self.broker.listen, self.broker.advertise.as_deref())];
        for port in self.broker.ports() {
            // A listener with a name may take the default port of its protocol.
            if !port.is_optional || !self.listeners.iter().any(|named| collide(named.listen, port.address)) {
                all.push(first(Some(port.protocol), port.address, self.broker.advertised(port.protocol)));
            }
        }
        all.extend(self.listeners.iter().map(|named| self.first_listener(named.protocol).with(named)));
        all
    }

    /// TLS and authentication of the admin port: as on the port of `--listen`, and the ACLs always apply.
    pub fn admin_listener(&self) -> ListenerConfig {
        let mut listener =
            ListenerConfig { protocol: ADMIN_PORT, proxy_from: Vec::new(), ..self.first_listener(None) };
        // HTTP has no SCRAM: a password arrives as it does with PLAIN.
        if listener.mechanisms.iter().any(|one| matches!(one, Mechanism::Scram(_)))
            && !listener.mechanisms.contains(&Mechanism::Plain)
        {
            listener.mechanisms.push(Mechanism::Plain);
        }
        if listener.authentication == Mode::Off && self.has_authentication() {
            listener.authentication = Mode::Optional;
        }
        listener.certificate = self.all_listeners().into_iter().find_map(|one| one.certificate);
        listener
    }

    /// Whether the node has a listener for a protocol.
    pub fn listens_for(&self, protocol: &Protocol) -> bool {
        let named = self.listeners.iter().filter_map(|named| named.protocol);
        self.broker.ports().map(|port| port.protocol).chain(named).any(|one| one.name == protocol.name)
    }

    /// Whether the node listens for AMQP, MQTT or STOMP.
    pub fn has_gateways(&self) -> bool {
        [AMQP, MQTT, STOMP].iter().any(|protocol| self.listens_for(protocol))
    }

    /// Whether any listener has authentication. ACLs then apply on all listeners.
    pub fn has_authentication(&self) -> bool {
        self.all_listeners().iter().any(|listener| listener.authentication != Mode::Off)
    }

    /// The claims that a token must have.
    pub fn expected_claims(&self) -> Expected {
        let (security, trust) = (self.broker.security.clone(), self.trust.clone());
        Expected {
            issuer: security.oauth_issuer.unwrap_or_default(),
            audience: security.oauth_audience.unwrap_or_default(),
            audience_claim: trust.oauth_audience_claim,
            user_claims: trust.oauth_user_claim.unwrap_or_default(),
            groups_claim: security.oauth_groups_claim,
            takes_id_tokens: trust.oauth_id_tokens == Some(true),
        }
    }

    /// The address for the clients of a listener that has this port, if the node knows one.
    pub fn address_of(&self, listener: &ListenerConfig, port: u16) -> Option<String> {
        listener.address_for_clients(port, self.broker.cluster.as_ref().map(ClusterConfig::peer_address))
    }

    /// The ports that are not for clients, with their flags.
    pub fn other_ports(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let for_nodes = self.broker.cluster.as_ref().map(|cluster| {
            let ip = cluster.listen.ip().unwrap_or([0; 4].into());
            ("--peer-listen", SocketAddr::new(ip, cluster.listen.port()))
        });
        let for_schemas = self.registry.listen.map(|address| ("--registry-listen", address));
        self.broker
            .admin
            .iter()
            .map(|admin| ("--admin-listen", admin.listen))
            .chain(for_nodes)
            .chain(for_schemas)
    }

    /// Checks that the settings fit together.
    ///
    /// # Errors
    /// [`ConfigError::Security`] or [`ConfigError::Listener`] names what is missing.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.listeners.len() > MAX_NAMED_LISTENERS {
            return Err(ConfigError::Listener(format!(
                "a broker has at most {MAX_NAMED_LISTENERS} of --listener"
            )));
        }
        let (all, mut security) = (self.all_listeners(), self.broker.security.clone());
        if [security.tls(), security.kafka_tls()] == [Mode::Off; 2] && security.tls_key.is_none() {
            // `--tls-ca` may be only for listeners with a certificate of their own.
            security.tls_cert = self.admin_listener().certificate.map(|(file, _)| file);
        }
        security.check()?;
        let TrustConfig { oauth_user_claim: user, oauth_audience_claim: audience, oauth_ca, .. } =
            &self.trust;
        if (user.is_some() || audience.is_some() || oauth_ca.is_some()) && !security.has_tokens() {
            return Err(ConfigError::Security("tokens need --oauth-issuer and --oauth-audience".to_owned()));
        }
        if let Some(named) = self.listeners.iter().find(|one| one.tls_key.is_some() && one.tls_cert.is_none())
        {
            return Err(ConfigError::Listener(format!(
                "the listener `{}` has tls-key and no tls-cert",
                named.name
            )));
        }
        for (at, listener) in all.iter().enumerate() {
            if let Some(fault) = self.fault_of(listener).or_else(|| self.conflict_of(listener, &all[..at])) {
                return Err(ConfigError::Listener(format!("{listener} {fault}")));
            }
        }
        Ok(())
    }

    fn fault_of(&self, listener: &ListenerConfig) -> Option<String> {
        let security = &self.broker.security;
        let has_sasl = security.admin_password_file.is_some() || security.has_tokens();
        let has_certificates = security.tls_ca.is_some() && listener.tls_client_cert != Mode::Off;
        let only_tokens = listener.name.is_some() && listener.mechanisms == [Mechanism::OauthBearer];
        let needs = [
            (listener.tls != Mode::Off, listener.certificate.is_some(), "has TLS, and needs tls-cert"),
            (
                listener.tls_client_cert != Mode::Off,
                has_certificates,
                "has client certificates, and needs --tls-ca",
            ),
            (
                listener.authentication != Mode::Off,
                has_sasl || security.tls_ca.is_some(),
                "has authentication, and needs --admin-password-file, --oauth-issuer or --tls-ca",
            ),
            (only_tokens, security.has_tokens(), "has only OAUTHBEARER, and needs --oauth-issuer"),
            (
                listener.requires_sasl,
                has_sasl && listener.authentication == Mode::Required,
                "has require-sasl, and needs authentication `required`, with --admin-password-file or --oauth-issuer",
            ),
            (
                // The clients of other protocols keep the address by which they have reached a node.
                listener.name.is_some()
                    && listener.protocol == KAFKA.name
                    && listener.listen.ip().is_unspecified(),
                listener.advertise.is_some(),
                "listens on all addresses; name one that its clients can reach with advertise=HOST:PORT",
            ),
        ];
        needs
            .into_iter()
            .find(|(is_wanted, is_given, _)| *is_wanted && !is_given)
            .map(|(.., words)| words.into())
    }

    /// Why a named listener conflicts with others. A conflict of two first listeners shows when they bind.
    fn conflict_of(&self, listener: &ListenerConfig, earlier: &[ListenerConfig]) -> Option<String> {
        listener.name.as_ref()?;
        if earlier.iter().any(|other| other.key() == listener.key()) {
            return Some("is there twice; give one of them another name".to_owned());
        }
        if let Some(address) = &listener.advertise
            && let Some(other) = earlier
                .iter()
                .find(|other| self.address_of(other, other.listen.port()).as_ref() == Some(address))
        {
            return Some(format!(
                "advertises {address}, as {other} does; its clients would be sent to that one"
            ));
        }
        let others = self.other_ports().map(|(flag, address)| (flag.to_owned(), address));
        let mut others = earlier.iter().map(|other| (other.to_string(), other.listen)).chain(others);
        let (other, address) = others.find(|(_, address)| collide(*address, listener.listen))?;
        Some(format!("has port {}, as {other} does; give each a port of its own", address.port()))
    }
}

/// Whether sockets on these two addresses would conflict. One on `[::]` also covers the IPv4 addresses.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let covers = |wide: SocketAddr, narrow: SocketAddr| {
        wide.ip().is_unspecified() && (wide.is_ipv6() || narrow.is_ipv4())
    };
    one.port() != 0
        && one.port() == other.port()
        && (one.ip() == other.ip() || covers(one, other) || covers(other, one))
}

#[cfg(test)]
mod tests {
    use crate::config::sources::tests::node_config;

    use super::*;

    const A: &str = "--listener name=a,protocol=kafka,listen=127.0.0.1:1";

    fn error_of(line: &str) -> String {
        node_config("", &[], line).check().err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn listeners_that_cannot_work_are_refused() {
        for (line, words) in [
            (format!("{A} --listen 0.0.0.0:1"), "has port 1, as --listen does"),
            (format!("{A} --kafka-listen [::]:1 --kafka-advertise a"), "as --kafka-listen does"),
            (format!("{A} --admin-listen 127.0.0.1:1"), "as --admin-listen does"),
            (format!("{A} --node 1 --cluster host:1"), "as --peer-listen does"),
            (format!("{A};name=b,protocol=ringlog,listen=0.0.0.0:1"), "as the listener `a` (kafka) does"),
            (format!("{A};name=A,protocol=kafka,listen=127.0.0.1:2"), "twice"),
            (
                format!("{A},advertise=127.0.0.1:2 --kafka-listen 127.0.0.1:2"),
                "advertises 127.0.0.1:2, as --kafka-listen",
            ),
            (format!("{A},tls=required"), "needs tls-cert"),
            ("--oauth-user-claim a".into(), "tokens need"),
            ("--oauth-audience-claim a".into(), "tokens need"),
            ("--oauth-ca a".into(), "tokens need"),
            ("--oauth-issuer a --oauth-audience a".into(), "tokens need"),
            (format!("{A},tls-key=k"), "no tls-cert"),
            (format!("{A},tls-cert=c,tls-client-cert=required"), "needs --tls-ca"),
            (format!("{A},authentication=optional"), "has authentication"),
            (format!("{A},sasl-mechanisms=OAUTHBEARER --admin-password-file p"), "only OAUTHBEARER"),
            (format!("{A},require-sasl=on --tls-cert c --tls-ca a"), "has require-sasl"),
            ("--require-sasl --admin-password-file p --authentication optional".into(), "has require-sasl"),
            ("--listener name=a,protocol=kafka,listen=0.0.0.0:1".into(), "advertise="),
            (format!("{A} ").repeat(MAX_NAMED_LISTENERS + 1), "at most"),
            (format!("{A},tls-cert=c --tls-key k"), "TLS needs --tls-cert"),
        ] {
            assert!(error_of(&line).contains(words), "{line}: {}", error_of(&line));
        }
    }

    #[test]
    fn listeners_that_can_work_are_taken() {
        for line in [
            format!("{A};name=a,protocol=ringlog,listen=127.0.0.2:1"),
            format!("{A},tls-cert=c --tls-ca a"),
            format!("{A},authentication=off --require-sasl --admin-password-file p"),
            "--listener name=a,protocol=ringlog,listen=0.0.0.0:1 --listen [::1]:1".into(),
            "--listener name=a,protocol=ringlog,listen=0.0.0.0:0 --listen 0.0.0.0:0".into(),
            "--listener name=a,protocol=kafka,listen=0.0.0.0:9092,advertise=a".into(),
            Vec::from_iter(
                (1..=MAX_NAMED_LISTENERS)
                    .map(|n| format!("--listener name={n},protocol=ringlog,listen=[::]:0")),
            )
            .join(" "),
        ] {
            assert_eq!(error_of(&line), "", "{line}");
        }
    }

    #[test]
    fn a_listener_has_the_settings_of_its_protocol_unless_it_has_its_own() {
        let file = "tls-cert = 'c'\nkafka-tls = 'off'\nadmin-password-file = 'p'\nauthentication = 'off'\n\
                    [[listener]]\nname = 'a'\nprotocol = 'kafka'\nlisten = '127.0.0.1:1'\n\
                    [[listener]]\nname = 'b'\nprotocol = 'kafka'\nlisten = '127.0.0.1:2'\ntls-cert = 'b'\n\
                    authentication = 'required'\nrequire-sasl = true\nsasl-mechanisms = ['PLAIN', 'SCRAM-SHA-512']";
        let config = node_config(file, &[], "");
        let all = config.all_listeners();
        let found = all.iter().map(|one| (one.key(), one.tls, one.requires_sasl, one.mechanisms.len()));
        let expected = [
            ("native", Mode::Required, false, 4),
            ("kafka", Mode::Off, false, 4),
            ("kafka.a", Mode::Off, false, 4),
            ("kafka.b", Mode::Required, true, 2),
        ];
        assert!(
            found.eq(expected.map(|(key, tls, sasl, count)| (key.to_owned(), tls, sasl, count))),
            "{all:?}"
        );
        assert_eq!(all[3].certificate, Some(("b".into(), "b".into())));
        assert_eq!(config.admin_listener().authentication, Mode::Optional, "ACLs hold there too");
    }

    #[test]
    fn names_of_claims_are_read_without_their_spaces() {
        let config = node_config("", &[("RINGLOG_SERVE_OAUTH_USER_CLAIM", "upn, sub")], "");
        assert_eq!(config.trust.oauth_user_claim.unwrap(), ["upn", "sub"]);
    }
}
