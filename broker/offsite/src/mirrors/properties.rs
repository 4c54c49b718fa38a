//! TLS and SASL for a source, from a file with the properties of a Kafka client: Java's or librdkafka's. The
//! file is on each node, so no secret is in the metadata log. No message quotes a value of the file that may
//! be a secret.

use std::collections::BTreeMap;
use std::path::Path;

use regex::Regex;
use ringlog_broker_base::security::secrets::NODE_WORKERS;
use ringlog_reactor::fs;
use ringlog_security::sasl::Mechanism;
use ringlog_security::tls::{Authorities, Connector, Identity};

/// The TLS and SASL settings with which a mirror connects to its source.
#[derive(Default)]
pub struct Entry {
    pub tls: Option<Connector>,
    pub login: Option<Login>,
}

pub struct Login {
    pub mechanism: Mechanism,
    pub user: String,
    pub password: String,
}

struct Properties(BTreeMap<String, String>);

impl Entry {
    /// Reads a file in this directory. Without a name, there is neither TLS nor SASL.
    pub async fn read(directory: &Path, name: &str) -> Result<Entry, String> {
        if name.is_empty() {
            return Ok(Entry::default());
        }
        let properties = Properties::parse(&read(directory, name).await?);
        let entry = async {
            let (has_tls, has_sasl) = properties.protocol()?;
            let tls = if has_tls { Some(properties.connector(directory).await?) } else { None };
            Ok(Entry { tls, login: has_sasl.then(|| properties.login()).transpose()? })
        };
        entry.await.map_err(|why: String| format!("{}: {why}", directory.join(name).display()))
    }
}

async fn read(directory: &Path, name: &str) -> Result<Vec<u8>, String> {
    let path = directory.join(name);
    fs::read(&path)
        .await
        .map_err(|error| format!("cannot read {}: {error}; each broker needs this file", path.display()))
}

impl Properties {
    /// The format of Java's `Properties`, without escapes by number.
    fn parse(file: &[u8]) -> Properties {
        let text = String::from_utf8_lossy(file).replace('\u{feff}', "");
        let mut all = BTreeMap::new();
        let mut entry = String::new();
        for line in text.lines().map(str::trim).chain([""]) {
            if entry.is_empty() && line.starts_with(['#', '!']) {
                continue;
            }
            entry.push_str(line);
            if (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
                entry.pop();
            } else {
                let (key, rest) = entry.split_at(entry.find(['=', ':', ' ', '\t']).unwrap_or(entry.len()));
                let value = rest.trim_start().strip_prefix(['=', ':']).unwrap_or(rest);
                all.insert(key.to_lowercase(), unescaped(value.trim()));
                entry.clear();
            }
        }
        Properties(all)
    }

    fn get(&self, keys: &[&str]) -> Option<&str> {
        keys.iter().find_map(|key| self.0.get(*key)).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Whether there is TLS, and SASL.
    fn protocol(&self) -> Result<(bool, bool), String> {
        match self.get(&["security.protocol"]).map(str::to_uppercase).as_deref() {
            Some("PLAINTEXT") => Ok((false, false)),
            Some("SSL") => Ok((true, false)),
            Some("SASL_PLAINTEXT") => Ok((false, true)),
            Some("SASL_SSL") => Ok((true, true)),
            _ => Err("set security.protocol to SASL_SSL, SSL, SASL_PLAINTEXT or PLAINTEXT".to_owned()),
        }
    }

    fn login(&self) -> Result<Login, String> {
        let mechanism = self.get(&["sasl.mechanism", "sasl.mechanisms"]).and_then(|name| name.parse().ok());
        let mechanism = mechanism.filter(|mechanism| *mechanism != Mechanism::OauthBearer);
        let mechanism = mechanism.ok_or("set sasl.mechanism to SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN")?;
        let value = |name: &str| {
            let in_jaas = || {
                let option =
                    Regex::new(&format!(r#"\s{name}\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s;]+))"#))
                        .expect("it is valid");
                let found = option.captures(self.get(&["sasl.jaas.config"])?)?;
                Some(unescaped(found.iter().skip(1).flatten().next()?.as_str()))
            };
            let own = self.get(&[&format!("sasl.{name}")]).map(str::to_owned);
            own.or_else(in_jaas).ok_or(format!("set sasl.{name}, or sasl.jaas.config with {name}=\"…\""))
        };
        Ok(Login { mechanism, user: value("username")?, password: value("password")? })
    }

    async fn connector(&self, directory: &Path) -> Result<Connector, String> {
        let file = async |keys: &[&str]| match self.get(keys) {
            Some(name) => read(directory, name).await.map(Some),
            None => Ok(None),
        };
        let authorities = file(&["ssl.ca.location", "ssl.truststore.location"]).await?;
        let certificate = file(&["ssl.certificate.location", "ssl.keystore.location"]).await?;
        let key = file(&["ssl.key.location"]).await?;
        let make = move || {
            let trusted =
                authorities.map_or_else(|| Authorities::of_system(drop), |pem| Authorities::from_pem(&pem));
            let trusted = trusted.map_err(|error| format!("its CAs: {error}"))?;
            let own = certificate
                .map(|chain| Identity::from_pem(&chain, key.as_ref().unwrap_or(&chain)))
                .transpose();
            Ok(Connector::new(&trusted, own.map_err(|error| format!("its certificate: {error}"))?.as_ref()))
        };
        NODE_WORKERS.run(make).await.unwrap_or_else(|error| Err(error.to_string()))
    }
}

/// Removes the escapes: a backslash and the character after it stand for that character.
fn unescaped(text: &str) -> String {
    let mut letters = text.chars();
    std::iter::from_fn(|| {
        letters.next().map(|letter| if letter == '\\' { letters.next().unwrap_or(letter) } else { letter })
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [&str; 3] = [
        "security.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=a b\nsasl.password=p=;\"w\n",
        "\u{feff}# ours \\\r\nsecurity.protocol = SASL_SSL \r\nsasl.mechanism: scram-sha-512\r\nsasl.jaas.config=org.ScramLoginModule required \\\r\n  username=\"a b\" \\\r\n  password=\"p=;\\\\\"w\";",
        "security.protocol=SASL_SSL\nsasl.mechanism PLAIN\nsasl.jaas.config=Plain required username='a b' password='p\\=;\"w';",
    ];

    #[test]
    fn the_files_of_java_and_of_librdkafka_are_read() {
        for file in FILES {
            let properties = Properties::parse(file.as_bytes());
            let Login { user, password, .. } = properties.login().unwrap();
            assert_eq!(
                (properties.protocol(), &*user, &*password),
                (Ok((true, true)), "a b", "p=;\"w"),
                "{file}"
            );
        }
        let error = Properties::parse(b"sasl.mechanism=GSSAPI").login().err().unwrap();
        assert!(error.contains("SCRAM-SHA-256"), "{error}");
    }

    /// The extra memory that the fuzzer allows is for a regular expression.
    #[test]
    fn fuzz_properties() {
        ringlog_fuzz::Target::new("properties").allowing(1 << 20, 64).seeds(FILES.map(Vec::from)).run(
            |bytes| {
                let properties = Properties::parse(bytes);
                properties.protocol().and_then(|_| properties.login()).map(drop)
            },
        );
    }
}
