//! Decides who gets the pages that show names and figures. The health checks are open to all.

use std::net::IpAddr;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use ringlog_broker_base::config::Mode;
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::net::ports::with_certificate;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::login::{FAILED, Login, NOT_NOW, Refused};
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_engine::ops::access;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::mutant;
use ringlog_security::sasl::Mechanism;
use ringlog_security::sasl::single::bearer;

use super::observer::Observer;

/// Why a request is not answered.
pub type Refusal = (StatusCode, String);

/// A client of this port.
#[derive(Clone)]
pub struct PortClient {
    pub caller: Caller,
    /// The client's verified certificate, in DER.
    pub certificate: Option<Vec<u8>>,
}

/// The host names that this port accepts. Without this list, a web page could point its own name at this
/// machine, and a browser would let the page read the answers (DNS rebinding).
pub struct Hosts(Vec<String>);

impl Hosts {
    /// Accepts these names, with or without ports, and also `localhost` and IP addresses.
    pub fn new<'a>(names: impl Iterator<Item = &'a String>) -> Hosts {
        Hosts(names.map(|name| host_of(name)).chain(["localhost".to_owned()]).collect())
    }

    /// Checks the header `Host`. A request without it passes, because browsers always send it.
    pub fn check(&self, header: Option<&str>) -> Result<(), Refusal> {
        let Some(host) = header.map(host_of) else { return Ok(()) };
        if host.parse::<IpAddr>().is_ok() || self.0.contains(&host) {
            return Ok(());
        }
        let why = "this port does not know that host name; use an IP address, or give the broker --admin-names NAME";
        Err((StatusCode::MISDIRECTED_REQUEST, why.to_owned()))
    }
}

fn host_of(address: &str) -> String {
    let address = address.trim();
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => address.split(':').next(),
    };
    host.unwrap_or_default().trim_end_matches('.').to_ascii_lowercase()
}

/// Authenticates a client of another machine as the ports for records do, and checks that it may describe the
/// cluster.
pub async fn admit(
    observer: &Observer,
    PortClient { caller, certificate }: PortClient,
    authorization: Option<&str>,
) -> Result<(), Refusal> {
    let listener = &caller.listener;
    if caller.is_local && authorization.is_none() {
        return Ok(());
    }
    check_tls(&caller)?;
    if listener.authentication == Mode::Off || mutant("admin-ignores-user") {
        return Ok(());
    }
    let authorization = authorization.map(str::to_owned);
    let not_now = || {
        let why = format!("logins are not possible now: {}", observer.stage.describe());
        (StatusCode::SERVICE_UNAVAILABLE, why)
    };
    let cores = observer.stage.active_cores().ok_or_else(not_now)?;
    let check = async move |home: Rc<Shard>| {
        let caller =
            log_in(home.security(), PortClient { caller, certificate }, authorization.as_deref()).await?;
        let has_login = caller.proof != Proof::None;
        let checked = access::check::<to::DescribeCluster, _>(&home, &caller, ()).map(drop);
        checked.map_err(
            |denied| if has_login { (StatusCode::FORBIDDEN, denied.to_string()) } else { login_needed() },
        )
    };
    cores.call(HOME_SHARD, check).await.ok_or_else(not_now)?
}

/// Refuses plain HTTP from other machines where the ports for records require TLS.
pub fn check_tls(caller: &Caller) -> Result<(), Refusal> {
    if caller.listener.tls == Mode::Required && !caller.has_tls && !caller.is_local {
        return Err((StatusCode::FORBIDDEN, "this broker requires TLS; use https".to_owned()));
    }
    Ok(())
}

pub fn login_needed() -> Refusal {
    let why = "this broker requires a login: a user and a password (Basic), or a token (Bearer)";
    (StatusCode::UNAUTHORIZED, why.to_owned())
}

/// Converts an `Authorization` header to a SASL message, so that the credentials of the other ports work.
fn sasl_message(authorization: &str) -> Option<(Mechanism, Vec<u8>)> {
    let (scheme, rest) = authorization.trim().split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some((Mechanism::OauthBearer, bearer(rest.trim()).into_bytes()));
    }
    let mut pair = STANDARD.decode(rest.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    *pair.iter_mut().find(|byte| **byte == b':')? = 0;
    Some((Mechanism::Plain, [&[0], &pair[..]].concat()))
}

/// Authenticates a client. It runs on a core, so that failures are slowed down, counted and audited like all
/// others.
pub async fn log_in(
    security: &Security,
    PortClient { mut caller, certificate }: PortClient,
    authorization: Option<&str>,
) -> Result<Caller, Refusal> {
    let message = authorization.map(|header| sasl_message(header).ok_or_else(login_needed)).transpose()?;
    if let Some(certificate) = certificate {
        caller = with_certificate(caller, &certificate, security).ok_or_else(login_needed)?;
    }
    if let Some((mechanism, message)) = message {
        let refused = |why: String| (StatusCode::UNAUTHORIZED, why);
        let mut login = Login::begin(security, &caller, mechanism.name()).map_err(refused)?;
        caller = match login.step(security, &caller, &message).await.map(|answer| answer.done) {
            Ok(Some(known)) => known,
            Err(Refused::Undecided) => return Err((StatusCode::SERVICE_UNAVAILABLE, NOT_NOW.to_owned())),
            Ok(None) | Err(Refused::Failed) => return Err(refused(FAILED.to_owned())),
        };
    } else if caller.needs_login() {
        // Browsers and some tools first ask without credentials, so metrics do not count a failure.
        security.audit.tried(&caller, "login", NO_LOGIN, Some("it does not log in at the admin port"));
        return Err(login_needed());
    }
    Ok(caller)
}

#[cfg(test)]
mod tests {
    use ringlog_broker_base::config::{BrokerConfig, NodeConfig, SecurityConfig};

    use super::*;
    use crate::Stage;

    #[test]
    fn only_addresses_and_known_names_are_hosts() {
        let hosts = Hosts::new([" A.Example:7171 ".to_owned()].iter());
        for known in ["127.0.0.1:9644", "[::1]:9644", "10.0.0.1", "LocalHost:1", "a.example.:9644"] {
            assert_eq!(hosts.check(Some(known)), Ok(()), "{known}");
        }
        for other in ["", "b.example", "a.example.org:9644", "127.0.0.1.example", "[a.example.org]"] {
            assert!(hosts.check(Some(other)).is_err(), "{other}");
        }
    }

    #[test]
    fn other_machines_get_nothing_from_a_locked_broker_that_cannot_check_them() {
        let status = |security: &SecurityConfig, address: [u8; 4], has_tls| {
            let config = BrokerConfig { security: security.clone(), ..BrokerConfig::default() };
            let listener = NodeConfig::from(config.clone()).admin_listener().into();
            let observer = Observer::new(Stage::default(), config);
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let admitted = runtime.block_on(admit(
                &observer,
                PortClient { caller: Caller::new(listener, address.into(), has_tls), certificate: None },
                None,
            ));
            admitted.err().map(|(status, _)| status.as_u16())
        };
        let locked = SecurityConfig {
            admin_password_file: Some("p".into()),
            tls_cert: Some("c".into()),
            ..SecurityConfig::default()
        };
        assert_eq!(status(&SecurityConfig::default(), [192, 0, 2, 1], false), None);
        assert_eq!(status(&locked, [127, 0, 0, 1], false), None);
        assert_eq!(status(&locked, [192, 0, 2, 1], false), Some(403));
        assert_eq!(status(&locked, [192, 0, 2, 1], true), Some(503));
    }

    #[test]
    fn fuzz_headers() {
        assert_eq!(sasl_message("basic YTpiOmM="), Some((Mechanism::Plain, b"\0a\0b:c".to_vec())));
        let seeds =
            ["Basic YTpiOmM=", "Bearer a.b.c", "Bearer [::1]:9644"].map(|seed| seed.as_bytes().to_vec());
        ringlog_fuzz::Target::new("admin-headers").seeds(seeds).run(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            let _known = Hosts(Vec::new()).check(Some(&text));
            sasl_message(&text).map(drop).ok_or_else(|| "no credentials".to_owned())
        });
    }
}
