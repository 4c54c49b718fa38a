//! Values of topic settings, as users type them. Brokers, also older ones, get the form that Kafka's tools
//! use: plain numbers of milliseconds and bytes.

use ringlog_reactor::units::{parse_bytes, parse_millis};

/// Words that have only one spelling.
const WORDS: [&str; 6] = ["CreateTime", "LogAppendTime", "disk", "memory", "delete", "compact"];
/// Words for "no limit", which is -1.
const FOR_EVER: [&str; 5] = ["forever", "infinite", "never", "none", "unlimited"];

/// The value as a broker expects it. A value that is not understood stays as it is, so that the broker
/// reports it.
pub fn plain(key: &str, value: &str) -> String {
    let number = match key {
        "retention.ms" | "retention.bytes" if FOR_EVER.contains(&value.to_lowercase().as_str()) => {
            return "-1".to_owned();
        }
        "cleanup.policy" => return value.split(',').map(word).collect::<Vec<_>>().join(","),
        _ if key.ends_with(".ms") => parse_millis(value),
        // `500.000` may mean half a million. As 500 bytes, it would delete nearly all records.
        _ if key.ends_with(".bytes") && value.parse::<f64>().is_err() => parse_bytes(value).ok(),
        _ => None,
    };
    number.map_or_else(|| word(value).to_owned(), |number| number.to_string())
}

fn word(typed: &str) -> &str {
    WORDS.into_iter().find(|word| word.eq_ignore_ascii_case(typed.trim())).unwrap_or(typed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_become_plain_numbers() {
        for (key, typed, plain_value) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "-1", "-1"),
            ("retention.ms", "forever", "-1"),
            ("segment.bytes", "1GB", "1073741824"),
            ("max.message.bytes", "1048576", "1048576"),
            ("ack", "Memory", "memory"),
            ("message.timestamp.type", "logappendtime", "LogAppendTime"),
            ("cleanup.policy", "Compact, delete", "compact,delete"),
            ("cleanup.policy", "", ""),
            ("retention.bytes", "500.000", "500.000"),
            ("retention.bytes", "1.5k", "1536"),
            ("retention.ms", "soon", "soon"),
            ("retention.queues", "none", "none"),
        ] {
            assert_eq!(plain(key, typed), plain_value, "{key}={typed}");
        }
    }
}
