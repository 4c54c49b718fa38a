//! A further listener as the user describes it: `name=outside,protocol=kafka,listen=0.0.0.0:19092`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::ValueEnum;
use ringlog_replication::cluster::state::NATIVE;
use ringlog_security::access::Host;
use ringlog_security::sasl::Mechanism;

use super::addresses::{parse_advertise, parse_listen};
use super::protocols::{PROTOCOLS, Protocol};
use super::security::Mode;
use super::trust::parse_proxy;

const KEYS: &str = "name, protocol, listen, advertise, tls, tls-cert, tls-key, tls-client-cert, authentication, \
                    require-sasl, sasl-mechanisms, proxy-from, insecure";
const EXAMPLE: &str = "name=outside,protocol=kafka,listen=0.0.0.0:19092,advertise=a.example.com:19092";
/// The longest name of a listener. The name appears in the metadata of the cluster, and in log lines.
const NAME_BYTES: usize = 32;

/// A further listener, as `--listener` describes it. `parse` makes one. Omitted settings are those of the
/// first listener of its protocol.
#[derive(Clone, Debug)]
pub struct NamedListener {
    pub(super) name: String,
    /// The listener's protocol. `None`: Ringlog's own.
    pub(super) protocol: Option<&'static Protocol>,
    pub(super) listen: SocketAddr,
    pub(super) advertise: Option<String>,
    pub(super) tls: Option<Mode>,
    pub(super) tls_cert: Option<PathBuf>,
    pub(super) tls_key: Option<PathBuf>,
    pub(super) tls_client_cert: Option<Mode>,
    pub(super) authentication: Option<Mode>,
    pub(super) require_sasl: Option<bool>,
    pub(super) sasl_mechanisms: Option<Vec<Mechanism>>,
    pub(super) proxy_from: Option<Vec<Host>>,
    pub(super) insecure: Option<bool>,
}

/// The keys, each with its values.
struct Pairs<'a>(Vec<(String, Vec<&'a str>)>);

impl<'a> Pairs<'a> {
    /// A part without `=` continues the list before it, as in `sasl-mechanisms=PLAIN,SCRAM-SHA-512`.
    fn read(text: &'a str) -> Result<Pairs<'a>, String> {
        let mut pairs: Vec<(String, Vec<&str>)> = Vec::new();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let Some((key, value)) = part.split_once('=') else {
                pairs.last_mut().ok_or(format!("expected KEY=VALUE,..., such as {EXAMPLE}"))?.1.push(part);
                continue;
            };
            let key = key.trim().to_lowercase().replace('_', "-");
            if !KEYS.split(", ").any(|known| known == key) {
                return Err(format!("a listener has no key `{key}`; its keys are {KEYS}"));
            }
            if pairs.iter().any(|(known, _)| *known == key) {
                return Err(format!("`{key}` is there twice; separate listeners with a semicolon"));
            }
            pairs.push((key, vec![value.trim()]));
        }
        Ok(Pairs(pairs))
    }

    fn list<T, E: ToString>(
        &self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<Vec<T>>, String> {
        let Some((_, values)) = self.0.iter().find(|(known, _)| known == key) else { return Ok(None) };
        let parse = |text: &&str| match *text {
            "" => Err(format!("`{key}` is empty")),
            text => parse(text).map_err(|why| format!("`{key}`: {}", why.to_string())),
        };
        values.iter().map(parse).collect::<Result<_, _>>().map(Some)
    }

    fn one<T, E: ToString>(
        &self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, String> {
        if self.0.iter().any(|(known, values)| known == key && values.len() > 1) {
            return Err(format!("`{key}` has one value, and each further key needs `=`"));
        }
        Ok(self.list(key, parse)?.and_then(|mut values| values.pop()))
    }

    fn required<T, E: ToString>(&self, key: &str, parse: impl Fn(&str) -> Result<T, E>) -> Result<T, String> {
        self.one(key, parse)?.ok_or(format!("a listener needs `{key}`, as in {EXAMPLE}"))
    }
}

impl FromStr for NamedListener {
    type Err = String;

    fn from_str(text: &str) -> Result<NamedListener, String> {
        let pairs = Pairs::read(text)?;
        let listen = pairs.required("listen", parse_listen)?;
        Ok(NamedListener {
            name: pairs.required("name", parse_name)?,
            protocol: pairs.required("protocol", parse_protocol)?,
            listen,
            advertise: pairs.one("advertise", |text| parse_advertise(text, listen.port()))?,
            tls: pairs.one("tls", parse_mode)?,
            tls_cert: pairs.one("tls-cert", str::parse)?,
            tls_key: pairs.one("tls-key", str::parse)?,
            tls_client_cert: pairs.one("tls-client-cert", parse_mode)?,
            authentication: pairs.one("authentication", parse_mode)?,
            require_sasl: pairs.one("require-sasl", parse_switch)?,
            sasl_mechanisms: pairs.list("sasl-mechanisms", str::parse)?,
            proxy_from: pairs
                .list("proxy-from", parse_proxy_or_none)?
                .map(|all| all.into_iter().flatten().collect()),
            insecure: pairs.one("insecure", parse_switch)?,
        })
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match text.len() <= NAME_BYTES && text.bytes().all(is_part) {
        true => Ok(text.to_lowercase()),
        false => Err(format!("expected at most {NAME_BYTES} letters, digits, `-` and `_`")),
    }
}

fn parse_protocol(text: &str) -> Result<Option<&'static Protocol>, String> {
    if ["ringlog", NATIVE].iter().any(|own| own.eq_ignore_ascii_case(text)) {
        return Ok(None);
    }
    let found = PROTOCOLS.iter().find(|protocol| protocol.name.eq_ignore_ascii_case(text));
    found.map(Some).ok_or_else(|| {
        let others = Vec::from_iter(PROTOCOLS.iter().map(|protocol| protocol.name)).join(", ");
        format!("expected ringlog or {others}; the keys `tls` and `authentication` say how it is secured")
    })
}

fn parse_proxy_or_none(text: &str) -> Result<Option<Host>, &'static str> {
    (!text.eq_ignore_ascii_case("none")).then(|| parse_proxy(text)).transpose()
}

fn parse_mode(text: &str) -> Result<Mode, &'static str> {
    Mode::from_str(text, true).map_err(|_| "expected off, optional or required")
}

fn parse_switch(text: &str) -> Result<bool, &'static str> {
    match &*text.to_lowercase() {
        "on" | "true" | "yes" | "1" => Ok(true),
        "off" | "false" | "no" | "0" => Ok(false),
        _ => Err("expected on or off"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_read_as_people_write_it() {
        let text = " Name = OUTSIDE, protocol=Kafka,listen=[::]:1,\n advertise=a, sasl_mechanisms=plain, SCRAM-SHA-512,";
        let listener: NamedListener = text.parse().unwrap();
        assert_eq!((&*listener.name, listener.advertise.as_deref()), ("outside", Some("a:1")));
        assert_eq!(listener.sasl_mechanisms.unwrap().len(), 2);
        assert!(listener.protocol.is_some() && EXAMPLE.parse::<NamedListener>().is_ok());
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, words) in [
            ("OUTSIDE://0.0.0.0:9092", "such as name="),
            ("name=a,listen=[::]:1", "needs `protocol`"),
            ("name=a,protocol=SASL_SSL,listen=[::]:1", "ringlog or kafka"),
            ("name=a b,protocol=kafka,listen=[::]:1", "`name`: "),
            ("name=,protocol=kafka,listen=[::]:1", "`name` is empty"),
            ("name=a,protocol=kafka,listen=[::]:1,name=b", "semicolon"),
            ("name=a,protocol=kafka,listen=[::]:1,tls", "one value"),
            ("name=a,protocol=kafka,listen=[::]:1,ssl=on", "no key `ssl`"),
            ("name=a,protocol=kafka,listen=[::]:1,proxy-from=*", "address of a proxy"),
            ("name=a,protocol=kafka,listen=[::]:1,insecure=maybe", "on or off"),
            ("name=a,protocol=kafka,listen=[::]:1,advertise=0.0.0.0:1", "clients cannot use"),
            ("name=a,protocol=kafka,listen=[::]:1,advertise=0:1", "clients cannot use"),
        ] {
            let error = text.parse::<NamedListener>().unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
