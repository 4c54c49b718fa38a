//! Fetches the public keys of the issuer of tokens. This blocks, so do not call it on a core's thread.

use std::time::Duration;

use ringlog_security::sasl::jwt::KeySet;
use ringlog_security::tls::{Authorities, provider};
use serde::Deserialize;
use ureq::Agent;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::unserved::short;
use crate::config::SecurityConfig;
use crate::limits::MAX_ISSUER_BYTES;

/// The path of the discovery document (OpenID Connect Discovery, section 4).
const DISCOVERY: &str = "/.well-known/openid-configuration";

/// Where the keys of an issuer are on the web.
#[derive(Clone, Debug)]
pub struct KeySource {
    url: Uri,
    /// If set, `url` is the discovery document of this issuer, which contains the URL of its keys.
    discovered_for: Option<String>,
    /// Plain HTTP is allowed, also to other machines.
    is_insecure: bool,
}

#[derive(Deserialize)]
struct Discovered {
    issuer: String,
    jwks_uri: String,
}

fn is_local(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

/// Parses the URL of keys. Plain HTTP is restricted: an attacker who changes the keys can pose as any user.
fn parse_url(text: &str, takes_plain: impl Fn(&Uri) -> bool) -> Result<Uri, String> {
    let url = text.trim().parse::<Uri>().ok().filter(|url| url.host().is_some_and(|host| !host.is_empty()));
    match url.as_ref().and_then(|url| Some((url, url.scheme_str()?))) {
        Some((url, _)) if url.authority().is_some_and(|all| all.as_str().contains('@')) => {
            Err("the URL of the issuer's keys must have no user or password".to_owned())
        }
        Some((url, "https")) => Ok(url.clone()),
        Some((url, "http")) if takes_plain(url) => Ok(url.clone()),
        Some((url, "http")) => {
            Err(format!("the network could replace the keys from {url}; use https, or say --insecure"))
        }
        _ => Err(format!("`{}` is no URL, such as https://login.example.com/realms/shop", short(text))),
    }
}

impl KeySource {
    /// The source that the settings name. `None`: there are no tokens, or their keys are in a file.
    pub fn of(config: &SecurityConfig) -> Result<Option<KeySource>, String> {
        let (url, discovered_for) = match (config.oauth_jwks_url(), &config.oauth_jwks, &config.oauth_issuer)
        {
            (Some(url), ..) => (url.to_owned(), None),
            (None, None, Some(issuer)) => {
                (format!("{}{DISCOVERY}", issuer.trim_end_matches('/')), Some(issuer.clone()))
            }
            _ => return Ok(None),
        };
        let is_insecure = config.insecure == Some(true);
        let url = parse_url(&url, |url| is_insecure || is_local(url))?;
        Ok(Some(KeySource { url, discovered_for, is_insecure }))
    }

    /// Fetches the keys. `trusted` has the CAs for HTTPS, if they are not those of the system. Each of the at
    /// most two requests ends `within` this time.
    pub fn fetch(&self, trusted: Option<&Authorities>, within: Duration) -> Result<KeySet, String> {
        let get = |url: &Uri| get(url, trusted, within).map_err(|why| format!("cannot fetch {url}: {why}"));
        let mut url = self.url.clone();
        if let Some(issuer) = &self.discovered_for {
            let found: Discovered = serde_json::from_slice(&get(&url)?).map_err(|_| {
                format!("{url} does not name the issuer's keys; give their URL with --oauth-jwks")
            })?;
            if found.issuer != *issuer {
                return Err(format!(
                    "{url} is that of the issuer `{}`; correct --oauth-issuer",
                    short(&found.issuer)
                ));
            }
            url = self.keys_at(&found.jwks_uri)?;
        }
        KeySet::read_or_empty(&get(&url)?).map_err(|why| format!("{url}: {why}"))
    }

    /// The URL that the issuer has named. An issuer elsewhere cannot send the broker to a plain local port.
    fn keys_at(&self, named: &str) -> Result<Uri, String> {
        parse_url(named, |keys| self.is_insecure || is_local(keys) && is_local(&self.url))
    }
}

fn get(url: &Uri, trusted: Option<&Authorities>, within: Duration) -> Result<Vec<u8>, String> {
    let has_tls = url.scheme_str() == Some("https");
    let of_system = (has_tls && trusted.is_none()).then(|| Authorities::of_system(drop)).transpose();
    let of_system = of_system.map_err(|error| format!("{error}, or name the CA with --oauth-ca"))?;
    let roots = trusted.or(of_system.as_ref()).into_iter().flat_map(Authorities::certificates);
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::from(roots.map(|der| Certificate::from_der(der).to_owned())))
        .unversioned_rustls_crypto_provider(provider());
    let agent: Agent = Agent::config_builder()
        .tls_config(tls.build())
        .https_only(has_tls)
        // Without TLS, a redirect could lead away from this machine.
        .max_redirects(if has_tls { 5 } else { 0 })
        .proxy(ureq::Proxy::try_from_env().filter(|_| !is_local(url)))
        .timeout_global(Some(within))
        .user_agent("ringlog")
        .accept("application/json, */*")
        .build()
        .into();
    let mut answer = agent.get(url).call().map_err(explain)?;
    if answer.status().is_redirection() {
        return Err("it redirects, which is followed only with https; give the final URL".to_owned());
    }
    if !answer.status().is_success() {
        return Err(format!("it answers with the status {}", answer.status().as_u16()));
    }
    answer.body_mut().with_config().limit(MAX_ISSUER_BYTES).read_to_vec().map_err(explain)
}

fn explain(error: ureq::Error) -> String {
    match error {
        ureq::Error::StatusCode(status) => format!("it answers with the status {status}"),
        ureq::Error::Timeout(_) => "it does not answer in time".to_owned(),
        ureq::Error::BodyExceedsLimit(bytes) => format!("its answer is longer than {bytes} bytes"),
        error if error.to_string().contains("UnknownIssuer") => {
            "its certificate is not signed by a trusted CA; name that CA with --oauth-ca".to_owned()
        }
        error => error.to_string().chars().filter(|letter| !letter.is_control()).take(300).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_local_issuer_may_name_keys_without_tls_and_only_local_ones() {
        let of =
            |url: &str| KeySource { url: url.parse().unwrap(), discovered_for: None, is_insecure: false };
        let (local, remote) = (of("http://127.0.0.1/"), of("https://login.example/"));
        assert!(local.keys_at("http://localhost/keys").is_ok());
        assert!(local.keys_at("http://login.example/keys").is_err());
        assert!(remote.keys_at("http://localhost/keys").is_err());
    }

    #[test]
    fn the_text_of_an_error_cannot_spoil_the_log() {
        assert_eq!(explain(ureq::Error::BadUri("a\nb".into())), "bad uri: ab");
    }
}
