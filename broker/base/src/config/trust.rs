//! The settings for security that came after version 0.2, whose `SecurityConfig` cannot grow.

use std::path::PathBuf;

use clap::Args;
use clap::builder::BoolishValueParser;
use ringlog_security::access::Host;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Security (see docs/security.md)")]
#[allow(missing_docs, reason = "it would replace the help of `serve`")]
#[non_exhaustive]
pub struct TrustConfig {
    /// The claim with the user. Of several, separated by commas, the first one counts that a token has
    /// [default: sub]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = parse_claim)]
    pub oauth_user_claim: Option<Vec<String>>,
    /// The claim with the audience, such as `azp` or `client_id` for tokens without `aud` [default: aud]
    #[arg(long, value_name = "NAME", value_parser = parse_claim)]
    pub oauth_audience_claim: Option<String>,
    /// An ID token is a login too, and not only an access token
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub oauth_id_tokens: Option<bool>,
    /// The CAs of the server that has the issuer's keys [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub oauth_ca: Option<PathBuf>,
    /// A client certificate does not replace the login. With `--tls-client-cert required`, clients need both
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub require_sasl: Option<bool>,
    /// Clients at these addresses are proxies, which begin with a header of the PROXY protocol; separated by
    /// commas [default: none]
    #[arg(long, value_name = "IP[/BITS],...", value_delimiter = ',', value_parser = parse_proxy)]
    pub proxy_from: Option<Vec<Host>>,
    /// Clients at a loopback address are programs of this machine: they get metrics without a login, and may
    /// send passwords without TLS. Switch it off if a sidecar passes others on [default: on]
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub trust_loopback: Option<bool>,
}

pub(super) fn parse_proxy(text: &str) -> Result<Host, &'static str> {
    let host = text.trim().parse().ok().filter(|host| *host != Host::Any);
    host.ok_or("expected the IP address of a proxy, or a range such as 10.0.0.0/24; names are not looked up")
}

fn parse_claim(text: &str) -> Result<String, &'static str> {
    Some(text.trim().to_owned()).filter(|name| !name.is_empty()).ok_or("expected the name of a claim")
}
