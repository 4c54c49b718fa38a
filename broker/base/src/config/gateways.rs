//! The settings for the clients of AMQP, MQTT and STOMP, besides their addresses.

use clap::Args;
use ringlog_protocol::TopicName;
use ringlog_protocol::internal_topics::{is_internal, is_of_gateways};

use super::protocols::GATEWAYS;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = GATEWAYS)]
#[allow(missing_docs, reason = "it would replace the help of `serve`")]
#[non_exhaustive]
pub struct GatewayConfig {
    /// The virtual hosts of AMQP besides `/`, separated by commas. The names in one begin with `NAME.`
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = parse_vhost)]
    pub amqp_vhosts: Option<Vec<String>>,
    /// The topic for the messages of MQTT that match a filter, such as `sensors/#=sensors`. Several are
    /// separated by commas; the first match counts, and all brokers need the same [default: all in `mqtt`]
    #[arg(long, value_name = "FILTER=TOPIC,...", value_delimiter = ',', value_parser = parse_mapping)]
    pub mqtt_map: Option<Vec<(String, String)>>,
    /// Web pages of these origins may connect by WebSocket without a password, such as
    /// `https://app.example.com`; separated by commas [default: none]
    #[arg(long, value_name = "URL,...", value_delimiter = ',', value_parser = parse_origin)]
    pub websocket_origins: Option<Vec<String>>,
}

fn parse_vhost(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    let name = name.strip_prefix('/').unwrap_or(name);
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match name.len() <= 64 && name.bytes().all(is_part) && !name.starts_with('_') && name != "amq" {
        true => Ok(name.to_owned()),
        false => {
            Err("expected at most 64 letters, digits, `-` and `_`; a name cannot be `amq` or begin with `_`")
        }
    }
}

fn parse_mapping(text: &str) -> Result<(String, String), String> {
    let (filter, topic) = text.rsplit_once('=').ok_or("expected FILTER=TOPIC, such as sensors/#=sensors")?;
    let (filter, topic) = (filter.trim(), topic.trim());
    if !is_mqtt_filter(filter) {
        return Err(format!(
            "`{}` is no filter of MQTT: `+` is a whole level, and `#` the last one",
            filter.escape_debug()
        ));
    }
    TopicName::check(topic)
        .map_err(|why| format!("`{}` is no name of a topic: {why}", topic.escape_debug()))?;
    if is_internal(topic) || is_of_gateways(topic) {
        return Err(format!("`{topic}` belongs to the broker"));
    }
    Ok((filter.to_owned(), topic.to_owned()))
}

/// Whether a text is a topic filter (MQTT 5, section 4.7).
pub fn is_mqtt_filter(filter: &str) -> bool {
    let before_end = if filter == "#" { "" } else { filter.strip_suffix("/#").unwrap_or(filter) };
    !filter.is_empty() && before_end.split('/').all(|level| level == "+" || !level.contains(['+', '#', '\0']))
}

/// Browsers send an origin in lower case, without a path and without the default port.
fn parse_origin(text: &str) -> Result<String, &'static str> {
    let origin = text.trim().trim_end_matches('/').to_lowercase();
    match origin.split_once("://") {
        Some((scheme, host)) if !host.is_empty() && !host.contains(['/', '*', ' ']) => {
            let default_port = if scheme == "https" { ":443" } else { ":80" };
            Ok(origin.strip_suffix(default_port).unwrap_or(&origin).to_owned())
        }
        _ => Err("expected a scheme and a host without a path or `*`, such as https://app.example.com"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_write_them() {
        assert_eq!(parse_vhost(" /Shop ").unwrap(), "Shop");
        assert_eq!(parse_mapping(" a/+/# = b ").unwrap(), ("a/+/#".to_owned(), "b".to_owned()));
        assert_eq!(parse_origin("HTTPS://App.example.com:443/").unwrap(), "https://app.example.com");
        assert!(
            parse_vhost("a.b").is_err() && parse_origin("*").is_err() && parse_origin("a.example").is_err()
        );
        for wrong in ["a", "a/#/b=c", "a+=b", "=b", "a=b/c", "a=__audit"] {
            assert!(parse_mapping(wrong).is_err(), "{wrong}");
        }
    }
}
