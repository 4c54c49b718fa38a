//! A client for a schema registry with Confluent's REST API: that of a broker, or another one.

use std::fmt;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use ringlog_security::tls::{Authorities, provider};
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::Agent;
use ureq::http::{Request, Uri};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::failure::Failure;

/// The registry of a broker with the default admin port.
pub const DEFAULT_URL: &str = "http://127.0.0.1:9644/registry";
/// The variable for the URL. Other users of the machine can read a password in a flag.
pub const URL_VARIABLE: &str = "RINGLOG_REGISTRY_URL";
/// Time limit for a request. A broker gives up on a change earlier.
const WITHIN: Duration = Duration::from_secs(60);
/// The longest answer.
const ANSWER_BYTES: u64 = 64 << 20;

/// A registry.
pub struct Remote {
    /// The URL without user and password, so that messages can show it.
    url: String,
    authorization: Option<String>,
    agent: Agent,
}

/// Why a request has failed.
pub struct Refused {
    /// `None`: no registry has answered.
    pub status: Option<u16>,
    /// The message for the user.
    pub why: String,
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Failure {
        Failure::Said(refused.why)
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

/// The path of a subject, after `first`.
pub fn path_of(first: &str, subject: &str) -> String {
    format!("/{first}/{}", utf8_percent_encode(subject, NON_ALPHANUMERIC))
}

/// A URL without its `USER:PASSWORD@`, and the header that this stands for.
fn split_login(url: &str) -> Option<(String, Option<String>)> {
    let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
    let (login, rest) = rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
    let url = format!("{}://{}", scheme.to_ascii_lowercase(), rest.trim_end_matches('/'));
    url.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")))?;
    let basic = |login| format!("Basic {}", STANDARD.encode(Vec::from_iter(percent_decode_str(login))));
    Some((url, login.map(basic)))
}

impl Remote {
    /// Creates a client, and sends nothing yet. With `https`, the client trusts the CAs of the system.
    pub fn at(url: &str) -> Result<Remote, Failure> {
        // The text may have a password, so the message does not repeat it.
        let wrong = || {
            Failure::refused(
                "the URL of a registry looks like http://HOST:8081 or https://USER:PASSWORD@HOST/registry",
            )
        };
        let (url, authorization) = split_login(url).ok_or_else(wrong)?;
        let trusted = url
            .starts_with("https")
            .then(|| Authorities::of_system(drop))
            .transpose()
            .map_err(Failure::said)?;
        let roots = trusted.iter().flat_map(Authorities::certificates);
        let roots = RootCerts::from(roots.map(|der| Certificate::from_der(der).to_owned()));
        let tls = TlsConfig::builder().root_certs(roots).unversioned_rustls_crypto_provider(provider());
        let settings = Agent::config_builder().tls_config(tls.build()).http_status_as_error(false);
        let settings =
            settings.max_redirects(0).proxy(None).timeout_global(Some(WITHIN)).user_agent("ringlog");
        Ok(Remote { url, authorization, agent: settings.build().into() })
    }

    /// Reads the JSON at this path of the registry.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Refused> {
        self.send("GET", path, None)
    }

    pub(crate) fn send<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Refused> {
        serde_json::from_slice(&self.exchange(method, path, body)?).map_err(|why| self.no_answer(&why))
    }

    fn no_answer(&self, why: &dyn fmt::Display) -> Refused {
        Refused { status: None, why: format!("no schema registry answers at {self}: {why}") }
    }

    /// Sends a request, and returns the body of a successful reply.
    fn exchange(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Vec<u8>, Refused> {
        let silent = |why: &dyn fmt::Display| self.no_answer(why);
        let mut request = Request::builder().method(method).uri(format!("{self}{path}"));
        request =
            self.authorization.iter().fold(request, |request, login| request.header("authorization", login));
        let request = request.header("content-type", "application/vnd.schemaregistry.v1+json");
        let answer = match body {
            Some(body) => request.body(body.to_string()).map(|request| self.agent.run(request)),
            None => request.body(()).map(|request| self.agent.run(request)),
        };
        let mut answer = answer.map_err(|why| silent(&why))?.map_err(|why| silent(&why))?;
        let bytes =
            answer.body_mut().with_config().limit(ANSWER_BYTES).read_to_vec().map_err(|why| silent(&why))?;
        if answer.status().is_success() {
            return Ok(bytes);
        }
        let error = serde_json::from_slice::<Value>(&bytes).unwrap_or_default();
        match (error["error_code"].as_u64(), error["message"].as_str()) {
            // A plain 404 is about the path, so the URL is wrong or the registry is off.
            (Some(404), Some(why)) => Err(silent(&why)),
            (Some(_), Some(why)) => {
                Err(Refused { status: Some(answer.status().as_u16()), why: format!("{why} (at {self})") })
            }
            _ => Err(silent(&format!("the status is {}", answer.status()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_leaves_the_url() {
        let login = Some(format!("Basic {}", STANDARD.encode("a:b@/ c")));
        assert_eq!(split_login(" HTTPS://a:b@/%20c@host/r/ "), Some(("https://host/r".to_owned(), login)));
        assert_eq!(split_login("host:8081"), Some(("http://host:8081".to_owned(), None)));
        assert_eq!(
            [split_login("ftp://host"), split_login("http://a b"), split_login("")],
            [None, None, None]
        );
    }
}
