//! The variables for TLS and authentication.

#[cfg(feature = "tls")]
use std::io::{self, Read};

use super::variables::{EnvError, Variables, wrong};
use crate::client::ClientBuilder;
#[cfg(feature = "tls")]
use crate::security::{Login, Tls};

const CA: &str = "RINGLOG_TLS_CA";
const CERTIFICATE: &str = "RINGLOG_TLS_CERT";
const KEY: &str = "RINGLOG_TLS_KEY";
const USER: &str = "RINGLOG_USER";
const PASSWORD: &str = "RINGLOG_PASSWORD_FILE";
const TOKEN: &str = "RINGLOG_TOKEN_FILE";

/// Refuses the variables for TLS and authentication, so that a program does not connect without the TLS that
/// its operator has asked for.
#[cfg(not(feature = "tls"))]
pub(super) fn apply(builder: ClientBuilder, variable: Variables<'_>) -> Result<ClientBuilder, EnvError> {
    match [CA, CERTIFICATE, KEY, USER, PASSWORD, TOKEN].into_iter().find(|name| variable(name).is_some()) {
        Some(name) => Err(wrong(name, "build the program with the feature `tls` of ringlog-client")),
        None => Ok(builder),
    }
}

#[cfg(feature = "tls")]
#[inline]
pub(super) fn apply(builder: ClientBuilder, variable: Variables<'_>) -> Result<ClientBuilder, EnvError> {
    let builder = tls(variable)?.into_iter().fold(builder, ClientBuilder::tls);
    Ok(login(variable)?.into_iter().fold(builder, ClientBuilder::login))
}

#[cfg(feature = "tls")]
fn tls(variable: Variables<'_>) -> Result<Option<Tls>, EnvError> {
    let file = |name| variable(name).map(|path| read(&path).map_err(|error| wrong(name, error))).transpose();
    let (trusted, own, key) = match (file(CA)?, file(CERTIFICATE)?, file(KEY)?) {
        (None, None, None) => return Ok(None),
        (_, None, Some(_)) => return Err(wrong(KEY, format!("it needs {CERTIFICATE}"))),
        (None, ..) => return Err(wrong(CERTIFICATE, format!("it needs {CA}"))),
        (Some(trusted), own, key) => (trusted, own, key),
    };
    let tls = Tls::new(trusted).map_err(|error| wrong(CA, error))?;
    let Some(own) = own else { return Ok(Some(tls)) };
    tls.certificate(&own, key.as_ref().unwrap_or(&own)).map(Some).map_err(|error| wrong(CERTIFICATE, error))
}

#[cfg(feature = "tls")]
fn login(variable: Variables<'_>) -> Result<Option<Login>, EnvError> {
    const MECHANISM: &str = "RINGLOG_MECHANISM";
    if let Some(path) = variable(TOKEN) {
        secret_in(&path).map_err(|error| wrong(TOKEN, error))?;
        return Ok(Some(Login::token(move || secret_in(&path))));
    }
    let (user, password) = match (variable(USER), variable(PASSWORD)) {
        (None, None) => return Ok(None),
        (Some(_), None) => return Err(wrong(USER, format!("it needs {PASSWORD}"))),
        (None, Some(_)) => return Err(wrong(PASSWORD, format!("it needs {USER}"))),
        (Some(user), Some(path)) => (user, secret_in(&path).map_err(|error| wrong(PASSWORD, error))?),
    };
    match variable(MECHANISM).map(|name| name.to_uppercase()).as_deref() {
        None | Some("SCRAM-SHA-256") => Ok(Some(Login::password(user.trim(), password))),
        Some("SCRAM-SHA-512") => Ok(Some(Login::password_sha512(user.trim(), password))),
        Some(_) => Err(wrong(MECHANISM, "write SCRAM-SHA-256 or SCRAM-SHA-512")),
    }
}

#[cfg(feature = "tls")]
fn secret_in(path: &str) -> io::Result<String> {
    let file = read(path)?;
    let secret = ringlog_security::sasl::credential::read_secret(&file);
    secret.map(str::to_owned).map_err(|why| io::Error::other(format!("cannot read {path}: {why}")))
}

#[cfg(feature = "tls")]
fn read(path: &str) -> io::Result<Vec<u8>> {
    let (mut contents, most) = (Vec::new(), crate::limits::MAX_CREDENTIAL_FILE_BYTES);
    match std::fs::File::open(path).and_then(|file| file.take(most as u64 + 1).read_to_end(&mut contents)) {
        Ok(bytes) if bytes <= most => Ok(contents),
        Ok(_) => Err(io::Error::other(format!("cannot read {path}: it has more than {most} bytes"))),
        Err(error) => Err(io::Error::other(format!("cannot read {path}: {error}"))),
    }
}
