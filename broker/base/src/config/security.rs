//! The settings for TLS, authentication and ACLs. Flags and the configuration file have the same parser.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};
use ringlog_reactor::units::parse_duration;
use ringlog_security::access::Principal;
use ringlog_security::sasl::Mechanism;
use ringlog_security::tls::names::NameRules;

use super::error::ConfigError;

/// Whether clients may or must use something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[allow(missing_docs, reason = "they would be repeated in the help of each flag")]
pub enum Mode {
    #[value(aliases = ["none", "false"])]
    Off,
    #[value(aliases = ["accepted", "requested"])]
    Optional,
    #[value(aliases = ["require", "on", "true"])]
    Required,
}

/// TLS between nodes. A running cluster goes from one value to the next with a rolling restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum PeerTls {
    /// No TLS
    Off,
    /// Accept both, and connect without TLS
    Accept,
    /// Accept both, and connect with TLS
    Prefer,
    /// Only TLS
    #[value(alias = "required")]
    Require,
}

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Security (see docs/security.md)")]
#[allow(missing_docs, reason = "it would replace the help of `serve`")]
pub struct SecurityConfig {
    /// The certificate of this broker for clients, with its chain, in PEM. All files of certificates and keys
    /// are read again every 10 seconds
    #[arg(long, value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert [default: in the file of --tls-cert]
    #[arg(long, value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
    /// TLS for clients; `optional` serves plain clients on the same port [default: required with --tls-cert]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pub tls: Option<Mode>,
    /// TLS for Kafka's clients [default: as --tls]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pub kafka_tls: Option<Mode>,
    /// The CAs that sign client certificates (mTLS)
    #[arg(long, value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,
    /// Whether clients with TLS show a certificate [default: optional with --tls-ca]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pub tls_client_cert: Option<Mode>,
    /// Turns the subject of a client certificate into a user, such as `RULE:CN=([^,]*).*/$1/` [default: the
    /// whole subject]
    #[arg(long, value_name = "RULES")]
    pub tls_principal: Option<NameRules>,

    /// The certificate of this broker for the other brokers
    #[arg(long, value_name = "FILE")]
    pub peer_cert: Option<PathBuf>,
    /// The private key of --peer-cert [default: in the file of --peer-cert]
    #[arg(long, value_name = "FILE")]
    pub peer_key: Option<PathBuf>,
    /// The CA that signs the certificates of the brokers, and no others
    #[arg(long, value_name = "FILE")]
    pub peer_ca: Option<PathBuf>,
    /// Mutual TLS (mTLS) between the brokers [default: require with --peer-cert]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pub peer_tls: Option<PeerTls>,

    /// The file with the password of the first user, `admin`; the same on all brokers
    #[arg(long, value_name = "FILE", env = "RINGLOG_ADMIN_PASSWORD_FILE", hide_env_values = true)]
    pub admin_password_file: Option<PathBuf>,
    /// Authentication and ACLs; with `optional`, a client that does not log in is the user ANONYMOUS
    /// [default: required with --admin-password-file, --oauth-issuer or --tls-ca]
    #[arg(long, value_name = "MODE", ignore_case = true)]
    pub authentication: Option<Mode>,
    /// The SASL mechanisms, separated by commas [default: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, and
    /// OAUTHBEARER with --oauth-issuer]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub sasl_mechanisms: Option<Vec<Mechanism>>,
    /// Clients must log in again after this time, on the same connection [default: when their token expires]
    #[arg(long, value_name = "DUR", value_parser = parse_duration)]
    pub sasl_max_lifetime: Option<Duration>,
    /// The public keys with which tokens are signed, as JWKS [default: those that the URL of --oauth-issuer
    /// names]
    #[arg(long, value_name = "FILE|URL")]
    pub oauth_jwks: Option<PathBuf>,
    /// The issuer that tokens must name
    #[arg(long, value_name = "TEXT")]
    pub oauth_issuer: Option<String>,
    /// The audience that tokens must name
    #[arg(long, value_name = "TEXT")]
    pub oauth_audience: Option<String>,
    /// The claim with the groups of a user, for ACLs about `Group:NAME`
    #[arg(long, value_name = "NAME")]
    pub oauth_groups_claim: Option<String>,
    /// Users that may do everything, separated by semicolons; the user of --admin-password-file always may
    #[arg(long, value_name = "NAME;...", value_delimiter = ';', value_parser = |text: &str| Ok::<_, String>(Principal::typed(text)))]
    pub super_users: Option<Vec<String>>,
    /// All users may use what has no ACL, also the cluster itself
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub allow_if_no_rule: Option<bool>,
    /// Record authentications, refusals and changes in the topic __audit [default: on with authentication]
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub audit: Option<bool>,
    /// The most connections from one other machine [default: with authentication 1000, or 125 for each core]
    #[arg(long, value_name = "N")]
    pub max_connections_per_address: Option<std::num::NonZeroUsize>,
    /// Trust the network: serve other machines without authentication, and take passwords and tokens without
    /// TLS
    #[arg(long, env = "RINGLOG_INSECURE", hide_env_values = true, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub insecure: Option<bool>,
}

impl SecurityConfig {
    /// Merges two sets of settings. `other` fills in what `self` lacks.
    pub fn or(self, other: SecurityConfig) -> SecurityConfig {
        macro_rules! merged {
            ($($field:ident)*) => { SecurityConfig { $($field: self.$field.or(other.$field),)* } };
        }
        merged!(
            tls_cert tls_key tls kafka_tls tls_ca tls_client_cert peer_cert peer_key peer_ca peer_tls
            tls_principal admin_password_file authentication sasl_mechanisms sasl_max_lifetime
            oauth_jwks oauth_issuer oauth_audience oauth_groups_claim max_connections_per_address insecure
            super_users allow_if_no_rule audit
        )
    }

    /// TLS on the port of Ringlog's own clients.
    pub fn tls(&self) -> Mode {
        self.tls.unwrap_or(if self.tls_cert.is_some() { Mode::Required } else { Mode::Off })
    }

    /// TLS on the port of Kafka's clients.
    pub fn kafka_tls(&self) -> Mode {
        self.kafka_tls.unwrap_or(self.tls())
    }

    /// Whether clients with TLS show a certificate.
    pub fn tls_client_cert(&self) -> Mode {
        self.tls_client_cert.unwrap_or(if self.tls_ca.is_some() { Mode::Optional } else { Mode::Off })
    }

    /// TLS between the nodes.
    pub fn peer_tls(&self) -> PeerTls {
        self.peer_tls.unwrap_or(if self.peer_cert.is_some() { PeerTls::Require } else { PeerTls::Off })
    }

    /// Whether clients must authenticate. ACLs apply only with authentication.
    pub fn authentication(&self) -> Mode {
        self.authentication.unwrap_or(if self.has_first_user() { Mode::Required } else { Mode::Off })
    }

    /// Whether clients can authenticate with tokens.
    pub fn has_tokens(&self) -> bool {
        self.oauth_jwks.is_some() || self.oauth_issuer.as_deref().is_some_and(is_url)
    }

    /// [`oauth_jwks`](SecurityConfig::oauth_jwks), if it is a URL and not a file.
    pub fn oauth_jwks_url(&self) -> Option<&str> {
        self.oauth_jwks.as_ref()?.to_str().filter(|text| is_url(text))
    }

    fn has_first_user(&self) -> bool {
        self.admin_password_file.is_some() || self.has_tokens() || self.tls_client_cert() != Mode::Off
    }

    /// Checks that the settings fit together.
    ///
    /// # Errors
    /// [`ConfigError::Security`] names what is missing.
    pub fn check(&self) -> Result<(), ConfigError> {
        let wants_tls = [self.tls(), self.kafka_tls(), self.tls_client_cert()] != [Mode::Off; 3];
        let wants_peer_tls =
            self.peer_tls() != PeerTls::Off || self.peer_key.is_some() || self.peer_ca.is_some();
        let oauth = [self.has_tokens(), self.oauth_issuer.is_some(), self.oauth_audience.is_some()];
        let wants_tokens = self.sasl_mechanisms.iter().flatten().any(|one| *one == Mechanism::OauthBearer);
        let needs = [
            (wants_tls || self.tls_key.is_some(), self.tls_cert.is_some(), "TLS needs --tls-cert"),
            (self.tls_client_cert() != Mode::Off, self.tls_ca.is_some(), "--tls-client-cert needs --tls-ca"),
            (wants_peer_tls, self.peer_cert.is_some(), "TLS between nodes needs --peer-cert"),
            (wants_peer_tls, self.peer_ca.is_some(), "TLS between nodes needs --peer-ca"),
            (
                wants_tokens || oauth.contains(&true),
                oauth == [true; 3],
                "tokens need --oauth-jwks, --oauth-issuer and --oauth-audience; an issuer that is a URL names its keys itself",
            ),
            (
                self.authentication() != Mode::Off,
                self.has_first_user(),
                "--authentication needs --admin-password-file, --oauth-jwks or --tls-ca",
            ),
        ];
        let missing = needs.into_iter().find(|(is_wanted, is_given, _)| *is_wanted && !is_given);
        missing.map_or(Ok(()), |(.., words)| Err(ConfigError::Security(words.to_owned())))
    }
}

fn is_url(text: &str) -> bool {
    text.trim()
        .split_once("://")
        .is_some_and(|(scheme, _)| ["http", "https"].contains(&&*scheme.to_lowercase()))
}
