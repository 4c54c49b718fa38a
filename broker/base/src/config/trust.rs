//! The settings for security that came after version 0.2, whose `SecurityConfig` cannot grow.

use clap::Args;
use clap::builder::BoolishValueParser;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Security (see docs/security.md)")]
#[allow(missing_docs, reason = "it would replace the help of `serve`")]
#[non_exhaustive]
pub struct TrustConfig {
    /// A client certificate does not replace the login. With `--tls-client-cert required`, clients need both
    #[arg(long, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub require_sasl: Option<bool>,
}
