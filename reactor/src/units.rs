//! Parses and formats sizes, numbers and times in human-readable form, for command lines, tables and errors.

use std::time::Duration;

/// The longest duration that `parse_duration` accepts. A year is enough for any wait, and fits into 64 bits
/// as nanoseconds.
const LONGEST_WAIT: Duration = Duration::from_secs(366 * DAY);
const DAY: u64 = 86_400;

/// The units of time, in nanoseconds.
const TIME_UNITS: [(&[&str], u64); 9] = [
    (&["ns"], 1),
    (&["us", "\u{b5}s", "\u{3bc}s", "usec", "microsecond", "microseconds"], 1_000),
    (&["ms", "msec", "msecs", "millis", "millisecond", "milliseconds"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600 * SECOND),
    (&["d", "day", "days"], DAY * SECOND),
    (&["w", "week", "weeks"], 7 * DAY * SECOND),
    (&["y", "year", "years"], 365 * DAY * SECOND),
];
const SECOND: u64 = 1_000_000_000;

/// Parses a timeout or delay: what [`parse_span`] accepts, up to a year.
///
/// # Errors
/// A message that says which forms are accepted.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    match parse_span(text) {
        Some(span) if span <= LONGEST_WAIT => Ok(span),
        Some(_) => Err("expected at most a year".to_owned()),
        None => Err("expected a number and a unit, such as `5ms`, `10s`, `1h` or `1m30s`".to_owned()),
    }
}

/// Parses a time span of any length: `0`, `50us`, `1.5 s`, `2 min`, `1h30m`, `7d`. `None` if it is invalid.
pub fn parse_span(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let mut nanos = 0_u128;
    while !rest.is_empty() {
        let (number, unit, after) = split_quantity(rest)?;
        let unit = unit.to_lowercase();
        let (_, unit_nanos) = TIME_UNITS.iter().find(|(names, _)| names.contains(&unit.as_str()))?;
        nanos = nanos.checked_add(scaled(number, u128::from(*unit_nanos))?)?;
        rest = after;
    }
    let seconds = u64::try_from(nanos / u128::from(SECOND)).ok()?;
    (!text.trim().is_empty()).then(|| Duration::new(seconds, (nanos % u128::from(SECOND)) as u32))
}

/// Parses milliseconds: a plain number, as Kafka's settings have it, or a time span with its units.
///
/// These settings decide when records are deleted. So `6M`, which may mean months, is refused, and so is a
/// span that would become zero.
pub fn parse_millis(text: &str) -> Option<u64> {
    let text = text.trim();
    if text.split(|letter: char| !letter.is_alphabetic()).any(|unit| unit == "M") {
        return None;
    }
    let span = || parse_span(text).filter(|span| span.is_zero() || span.as_millis() > 0);
    text.parse().ok().or_else(|| u64::try_from(span()?.as_millis()).ok())
}

/// Parses a number of bytes: `4096`, `64k`, `1.5 MiB`, `2G` (powers of 1024; `KiB`, `kb` and so on mean the
/// same).
///
/// # Errors
/// A message that says which forms are accepted.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let bytes = split_quantity(text.trim()).and_then(|(number, unit, rest)| {
        let shift = match unit.to_lowercase().as_str() {
            "" | "b" | "byte" | "bytes" => 0,
            "k" | "kb" | "ki" | "kib" => 10,
            "m" | "mb" | "mi" | "mib" => 20,
            "g" | "gb" | "gi" | "gib" => 30,
            "t" | "tb" | "ti" | "tib" => 40,
            _ => return None,
        };
        let bytes = scaled(number, 1 << shift).filter(|_| rest.is_empty())?;
        u64::try_from(bytes).ok()
    });
    bytes.ok_or_else(|| "expected a number of bytes, such as `4096`, `64k` or `1 MiB`".to_owned())
}

/// Splits the first number and its unit from a text, and returns the rest.
fn split_quantity(text: &str) -> Option<(&str, &str, &str)> {
    let is_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let end = text.find(|letter| !is_number(letter)).unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    let rest = rest.trim_start();
    let end = rest.find(|letter: char| !letter.is_alphabetic()).unwrap_or(rest.len());
    let (unit, rest) = rest.split_at(end);
    number.starts_with(|first: char| first.is_ascii_digit()).then(|| (number, unit, rest.trim_start()))
}

/// A decimal number times `unit`, without the part that is smaller than one. `None` if it is too large.
fn scaled(number: &str, unit: u128) -> Option<u128> {
    /// With this many digits after the point, the result is exact enough and does not overflow.
    const FRACTION_DIGITS: usize = 18;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction = format!("{fraction:0<FRACTION_DIGITS$.FRACTION_DIGITS$}").parse::<u128>().ok()?;
    let part = fraction * unit / 10_u128.pow(FRACTION_DIGITS as u32);
    whole.parse::<u128>().ok()?.checked_mul(unit)?.checked_add(part)
}

/// Groups digits: `1,234,567`.
pub fn grouped(count: u64) -> String {
    let digits = count.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Decimal megabytes, as for disks and networks: `12.3 MB`.
pub fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

/// A size with its unit: `999 B`, `12.3 kB`, `4.5 MB`, `6.7 GB`.
pub fn size(bytes: u64) -> String {
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{:.1} kB", bytes as f64 / 1e3),
        1_000_000..1_000_000_000 => megabytes(bytes),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}

/// A number of milliseconds in the largest unit that divides it, as on a command line: `90s`, `1d`.
pub fn period(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (each, unit) =
        units.into_iter().find(|(each, _)| ms > 0 && ms.is_multiple_of(*each)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / each)
}

/// A duration with three significant digits: `87.4 µs`, `1.23 ms`, `2.50 s`.
pub fn span(duration: Duration) -> String {
    micros(duration.as_secs_f64() * 1e6)
}

/// A time in microseconds, with three significant digits.
pub fn micros(micros: f64) -> String {
    match micros {
        ..99.95 => format!("{micros:.1} µs"),
        ..999.5 => format!("{micros:.0} µs"),
        ..9_995.0 => format!("{:.2} ms", micros / 1e3),
        ..99_950.0 => format!("{:.1} ms", micros / 1e3),
        ..999_500.0 => format!("{:.0} ms", micros / 1e3),
        _ => format!("{:.2} s", micros / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_take_powers_of_two() {
        for (typed, bytes) in [
            ("4096", 4096),
            ("64k", 64 << 10),
            ("1 MiB", 1 << 20),
            (" 1GB ", 1 << 30),
            ("1.5m", 3 << 19),
            ("2 TiB", 2 << 40),
            ("10Gi", 10 << 30),
        ] {
            assert_eq!(parse_bytes(typed), Ok(bytes), "{typed}");
        }
        for wrong in ["", "k", "-1", "1x", "1.5.5m", "1k 1", "99999999999g", "1,5m"] {
            assert!(parse_bytes(wrong).is_err(), "{wrong:?} was taken");
        }
    }

    #[test]
    fn a_duration_needs_its_unit_unless_it_is_zero() {
        let millis = Duration::from_millis;
        for (typed, duration) in [
            ("0", Duration::ZERO),
            ("50us", Duration::from_micros(50)),
            ("50 \u{b5}s", Duration::from_micros(50)),
            ("1.5s", millis(1_500)),
            ("0.1s", millis(100)),
            ("2m", millis(120_000)),
            (" 5 S ", millis(5_000)),
            ("5sec", millis(5_000)),
            ("1h", millis(3_600_000)),
            ("1m30s", millis(90_000)),
            ("1 h 30 min", millis(5_400_000)),
            ("7d", Duration::from_secs(7 * DAY)),
        ] {
            assert_eq!(parse_duration(typed), Ok(duration), "{typed}");
        }
        for wrong in ["", "5", "s", "-1s", "nans", "infs", "2y", "1e30s", "1..5s", "5s5", "5 parsecs"] {
            assert!(parse_duration(wrong).is_err(), "{wrong:?} was taken");
        }
    }

    #[test]
    fn settings_in_milliseconds_take_a_number_or_a_span() {
        assert_eq!(parse_millis("604800000"), Some(604_800_000));
        assert_eq!(parse_millis("7d"), Some(604_800_000));
        assert_eq!(parse_millis("10y"), Some(315_360_000_000));
        assert_eq!(parse_millis("9223372036854775807"), Some(i64::MAX as u64));
        assert!(
            ["", "-1", "x", "6M", "500us", "7 apples", "99999999999999999999y"]
                .iter()
                .all(|one| parse_millis(one).is_none())
        );
    }

    #[test]
    fn numbers_read_well() {
        assert_eq!([0, 999, 1_234_567].map(grouped), ["0", "999", "1,234,567"]);
        let times = [0.34, 87.42, 123.4, 1_234.0, 12_340.0, 123_400.0, 2_500_000.0].map(micros);
        assert_eq!(times, ["0.3 µs", "87.4 µs", "123 µs", "1.23 ms", "12.3 ms", "123 ms", "2.50 s"]);
        assert_eq!(span(Duration::from_micros(1_234)), "1.23 ms");
        assert_eq!(
            [999, 12_345, 4_500_000, 6_700_000_000].map(size),
            ["999 B", "12.3 kB", "4.5 MB", "6.7 GB"]
        );
    }
}
