//! Figures, names and addresses, as pages show them.

use jiff::Timestamp;
use ringlog_reactor::escape::{is_special, one_line};
use ringlog_reactor::units::{grouped, micros};
use ringlog_reactor::wall_clock_ms;

/// Stands for a figure that is not known.
pub const UNKNOWN: &str = "–";
/// A longer name or value is cut off in a table.
pub const SHOWN_CHARS: usize = 300;

/// How a figure is written.
pub type Unit = fn(f64) -> String;

/// At most three digits, and the prefix of their unit.
fn scaled(mut value: f64) -> (String, &'static str) {
    let mut prefixes = ["k", "M", "G", "T", "P", "E"].into_iter();
    let mut prefix = "";
    while value.abs() >= 999.5
        && let Some(next) = prefixes.next()
    {
        (value, prefix) = (value / 1000.0, next);
    }
    let decimals = if value.abs() >= 99.95 {
        0
    } else if value.abs() >= 9.995 || prefix.is_empty() {
        1
    } else {
        2
    };
    let digits = format!("{value:.decimals$}");
    let digits = if decimals > 0 { digits.trim_end_matches('0').trim_end_matches('.') } else { &digits };
    (digits.to_owned(), prefix)
}

pub fn count(value: f64) -> String {
    let (digits, prefix) = scaled(value);
    format!("{digits} {prefix}").trim_end().to_owned()
}

pub fn rate(value: f64) -> String {
    format!("{}/s", count(value))
}

pub fn bytes(value: f64) -> String {
    let (digits, prefix) = scaled(value.round());
    format!("{digits} {prefix}B")
}

pub fn byte_rate(value: f64) -> String {
    format!("{}/s", bytes(value))
}

pub fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

pub fn latency(seconds: f64) -> String {
    micros(seconds * 1e6).replace(".00 ", " ").replace(".0 ", " ")
}

/// A time span in human-readable form.
pub fn time(seconds: f64) -> String {
    match seconds {
        ..10.0 => format!("{} s", scaled(seconds).0),
        ..119.5 => format!("{seconds:.0} s"),
        ..7170.0 => format!("{:.0} min", seconds / 60.0),
        ..172_800.0 => format!("{:.0} h", seconds / 3600.0),
        _ => format!("{} days", grouped((seconds / 86_400.0).round() as u64)),
    }
}

/// The seconds since a time in Unix milliseconds.
pub fn age(time_ms: i64) -> f64 {
    wall_clock_ms().saturating_sub(time_ms).max(0) as f64 / 1000.0
}

/// A time in UTC, with its date.
pub fn moment(time_ms: i64) -> String {
    Timestamp::from_millisecond(time_ms).map_or(time_ms.to_string(), |time| format!("{time:.3}"))
}

/// A time in UTC. Today's date is left out.
pub fn clock(time_ms: i64) -> String {
    let (whole, now) = (moment(time_ms), moment(wall_clock_ms()));
    let today = now.split_inclusive('T').next().unwrap_or_default();
    whole.strip_prefix(today).unwrap_or(&whole).trim_end_matches('Z').replace('T', " ")
}

/// `1 topic`, `1,200 topics`.
pub fn counted(count: impl TryInto<u64>, noun: &str) -> String {
    let count = count.try_into().unwrap_or(0);
    format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// The beginning of an untrusted text, with its control characters escaped.
pub fn shown(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", one_line(&text[..end])),
        None => one_line(text).into_owned(),
    }
}

/// A message of the broker as a sentence.
pub fn sentence(text: &str) -> String {
    let text = one_line(text.trim_end_matches('.'));
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}

/// Quotes a text as one word of a shell command, if it needs quotes.
pub fn quoted(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_@%+=:,./-".contains(letter);
    match !text.is_empty() && text.chars().all(is_plain) {
        true => text.to_owned(),
        false if text.contains(is_special) => {
            let byte = |byte: u8| {
                if is_plain(byte.into()) { char::from(byte).into() } else { format!("\\x{byte:02x}") }
            };
            format!("$'{}'", String::from_iter(text.bytes().map(byte)))
        }
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// A path with the parameters that have a value.
pub fn address(path: &str, parameters: &[(&str, &str)]) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    let query = query.extend_pairs(parameters.iter().filter(|(_, value)| !value.is_empty())).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

/// Escapes a name for use as one segment of a URL path.
pub fn in_path(name: &str) -> String {
    String::from_iter(form_urlencoded::byte_serialize(name.as_bytes())).replace('+', "%20")
}

pub fn topic_path(topic: &str) -> String {
    format!("/console/topics/{}", in_path(topic))
}

pub fn record_path(topic: &str, partition: u32, offset: i64) -> String {
    format!("{}/{partition}/{offset}", topic_path(topic))
}

/// The URL of a group's page. The name is a query parameter, because a browser would rewrite a path with the
/// group `..`.
pub fn group_path(group: &str) -> String {
    address("/console/group", &[("name", group)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_has_three_digits_and_a_unit() {
        assert_eq!(
            [0.0, 2.54, 100.0, 999.6, 12_345.0, 1.2e9].map(count),
            ["0", "2.5", "100", "1 k", "12.3 k", "1.2 G"]
        );
        assert_eq!([0.4, 41_200_000.0].map(byte_rate), ["0 B/s", "41.2 MB/s"]);
        assert_eq!([0.0, 59.0, 840.0, 10_800.0, 1e6].map(time), ["0 s", "59 s", "14 min", "3 h", "12 days"]);
        assert_eq!(clock(i64::MAX), i64::MAX.to_string());
    }

    #[test]
    fn a_name_stays_one_word_of_a_command() {
        assert_eq!(
            ["a-b", "", "it's $(x)", "a'\n"].map(quoted),
            ["a-b", "''", r"'it'\''s $(x)'", r"$'a\x27\x0a'"]
        );
    }
}
