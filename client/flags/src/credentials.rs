//! The certificates and the credentials with which a command connects.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use ringlog_client::{ClientBuilder, Login, Tls};
use ringlog_reactor::say;
use ringlog_reactor::small_file::{self, SETTINGS_BYTES};
use ringlog_security::sasl::credential::read_secret;

#[derive(Args, Clone, Debug)]
pub(crate) struct Credentials {
    /// Use TLS, and trust the CAs in this PEM file
    #[arg(long, env = "RINGLOG_TLS_CA", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_ca: Option<PathBuf>,
    /// Show the certificate in this PEM file
    #[arg(long, env = "RINGLOG_TLS_CERT", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert [default: in the file of --tls-cert]
    #[arg(long, env = "RINGLOG_TLS_KEY", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_key: Option<PathBuf>,
    /// Log in as this user
    #[arg(long, env = "RINGLOG_USER", value_name = "NAME", global = true, help_heading = HEADING)]
    user: Option<String>,
    /// The file with the password of --user
    #[arg(long, env = "RINGLOG_PASSWORD_FILE", value_name = "FILE", global = true, help_heading = HEADING)]
    password_file: Option<PathBuf>,
    /// How the password is proved
    #[arg(long, env = "RINGLOG_MECHANISM", value_name = "NAME", global = true, help_heading = HEADING, ignore_case = true, value_parser = ["SCRAM-SHA-256", "SCRAM-SHA-512"], default_value = "SCRAM-SHA-256")]
    mechanism: String,
    /// Log in with the signed token in this file, which is read again before the token expires
    #[arg(long, env = "RINGLOG_TOKEN_FILE", value_name = "FILE", global = true, help_heading = HEADING)]
    token_file: Option<PathBuf>,
}

const HEADING: &str = "TLS and login";

fn read(path: &Path) -> Result<Vec<u8>, String> {
    small_file::read(path, SETTINGS_BYTES).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// The password in a file, with a warning if it begins or ends with a space.
///
/// # Errors
/// If the file cannot be read, or has not exactly one line.
pub fn password_in(path: &Path) -> io::Result<String> {
    secret_in(path).inspect(|password| warn_of_spaces(password, path.display()))
}

/// Warns of spaces around a password from `source`, because an editor does not show them.
pub fn warn_of_spaces(password: &str, source: impl Display) {
    if password.trim() != password {
        say!("warning: the password in {source} begins or ends with a space, which counts as a part of it");
    }
}

/// The password or the token in a file.
fn secret_in(path: &Path) -> io::Result<String> {
    let secret = small_file::read(path, SETTINGS_BYTES)
        .and_then(|file| read_secret(&file).map(str::to_owned).map_err(io::Error::other));
    secret.map_err(|error| io::Error::other(format!("cannot read {}: {error}", path.display())))
}

impl Credentials {
    /// Reads the files.
    pub fn apply(&self, mut builder: ClientBuilder) -> Result<ClientBuilder, String> {
        let invalid = |path: &Path, error| format!("{}: {error}", path.display());
        match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (None, None, None) => {}
            (_, None, Some(_)) => return Err("--tls-key needs --tls-cert".to_owned()),
            (None, ..) => return Err("--tls-cert needs --tls-ca".to_owned()),
            (Some(trusted), own, key) => {
                let mut tls = Tls::new(read(trusted)?).map_err(|error| invalid(trusted, error))?;
                if let Some(own) = own {
                    let key = read(key.as_ref().unwrap_or(own))?;
                    tls = tls.certificate(read(own)?, key).map_err(|error| invalid(own, error))?;
                }
                builder = builder.tls(tls);
            }
        }
        Ok(match (self.token_file.clone(), &self.user, &self.password_file) {
            (Some(path), ..) => {
                secret_in(&path).map_err(|error| error.to_string())?;
                builder.login(Login::token(move || secret_in(&path)))
            }
            (None, Some(user), Some(path)) => {
                let login =
                    if self.mechanism.ends_with("512") { Login::password_sha512 } else { Login::password };
                builder.login(login(user.trim(), password_in(path).map_err(|error| error.to_string())?))
            }
            (None, None, None) => builder,
            _ => return Err("a login needs both --user and --password-file".to_owned()),
        })
    }
}
