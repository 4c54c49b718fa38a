//! The certificates and the login with which a command connects.

use std::path::{Path, PathBuf};

use clap::Args;
use ringlog_client::{ClientBuilder, Tls};

use super::failure::Failure;

#[derive(Args, Clone)]
pub struct Credentials {
    /// Use TLS, and trust the authorities in this PEM file
    #[arg(long, env = "RINGLOG_TLS_CA", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_ca: Option<PathBuf>,
    /// Show the certificate in this PEM file
    #[arg(long, env = "RINGLOG_TLS_CERT", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_cert: Option<PathBuf>,
    /// Its private key [default: in the file of --tls-cert]
    #[arg(long, env = "RINGLOG_TLS_KEY", value_name = "FILE", global = true, help_heading = HEADING)]
    tls_key: Option<PathBuf>,
}

const HEADING: &str = "TLS and login";

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|error| Failure::refused(format!("cannot read {}: {error}", path.display())))
}

impl Credentials {
    /// Reads the files.
    pub fn apply(&self, mut builder: ClientBuilder) -> Result<ClientBuilder, Failure> {
        let invalid = |path: &Path, error| Failure::refused(format!("{}: {error}", path.display()));
        match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (None, None, None) => {}
            (_, None, Some(_)) => return Err(Failure::refused("--tls-key needs --tls-cert")),
            (None, ..) => return Err(Failure::refused("--tls-cert needs --tls-ca")),
            (Some(trusted), own, key) => {
                let mut tls = Tls::new(read(trusted)?).map_err(|error| invalid(trusted, error))?;
                if let Some(own) = own {
                    let key = read(key.as_ref().unwrap_or(own))?;
                    tls = tls.certificate(read(own)?, key).map_err(|error| invalid(own, error))?;
                }
                builder = builder.tls(tls);
            }
        }
        Ok(builder)
    }
}
