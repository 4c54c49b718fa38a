//! Formats numbers for the reports.

pub use ringlog_reactor::units::{grouped, micros};

/// A number with about three significant digits, and separators: `0.123`, `45.6`, `12,346`.
pub fn number(value: f64) -> String {
    match value.abs() {
        _ if !value.is_finite() => "-".to_owned(),
        0.0 => "0".to_owned(),
        ..1.0 => format!("{value:.3}"),
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ if value < 0.0 => format!("-{}", grouped(-value.round() as u64)),
        _ => grouped(value.round() as u64),
    }
}

/// An amount per second; `-` if no time has passed.
pub fn per_second(amount: f64, seconds: f64) -> String {
    number(amount / seconds)
}

/// An RFC 3339 time in a shorter form, to the second. Any other text stays as it is.
pub fn moment(text: &str) -> String {
    match text.parse::<jiff::Timestamp>() {
        Ok(moment) => moment.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
        Err(_) => text.to_owned(),
    }
}

/// Text from outside, on one line and without control characters, because a terminal would execute those.
pub fn plain(text: &str) -> String {
    ringlog_reactor::escape::one_line(text).into_owned()
}

/// A setting's value: text without its quotes, everything else as JSON.
pub fn setting(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => plain(text),
        serde_json::Value::Null => "-".to_owned(),
        other => plain(&other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_three_digits() {
        let numbers = [0.0, 0.1234, 1.234, 12.34, 123.4, 1_234_567.0, -0.5, -1234.0, f64::NAN].map(number);
        assert_eq!(numbers, ["0", "0.123", "1.23", "12.3", "123", "1,234,567", "-0.500", "-1,234", "-"]);
    }

    #[test]
    fn a_rate_over_no_time_is_none() {
        assert_eq!(per_second(10.0, 0.0), "-");
        assert_eq!(per_second(0.0, 0.0), "-");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(plain("a\x1b[31mb\nc"), r"a\u{1b}[31mb\nc");
        assert_eq!(setting(&serde_json::json!("x\ty")), r"x\ty");
    }
}
