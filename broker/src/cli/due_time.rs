//! The option `--deliver-at` of `ringlog produce`.

use std::time::Duration;

use jiff::Timestamp;
use ringlog_broker_http::describe::position::parse_time;
use ringlog_client::Record;
use ringlog_protocol::headers::DELIVER_AT;
use ringlog_reactor::units::parse_span;
use ringlog_reactor::wall_clock_ms;

const YEAR_2000_MS: i64 = 946_684_800_000;
const CENTURY_MS: i64 = 36_525 * 86_400_000;

/// When scheduled records appear in their topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DueTime {
    /// In Unix milliseconds.
    At(i64),
    /// This long after each record is sent.
    After(Duration),
    /// At the time in the header of each record.
    InHeader,
}

pub fn parse(text: &str) -> Result<DueTime, String> {
    let text = text.trim();
    let later = ["+", "now+", "in "].into_iter().find_map(|before| text.strip_prefix(before));
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    let due = match parse_span(later.unwrap_or(text)).filter(|_| !is_number) {
        _ if text.eq_ignore_ascii_case("header") => Some(DueTime::InHeader),
        Some(span) => Some(DueTime::After(span)),
        // A small number would be in 1970, although it probably means seconds from now.
        None if is_number && text.len() < 8 => None,
        None => parse_time(text, wall_clock_ms()).map(DueTime::At),
    };
    match due.ok_or("expected a time such as 2027-01-31T09:00:00Z, a delay such as +10m, or `header`")? {
        DueTime::At(ms) => likely(ms).map(DueTime::At),
        DueTime::After(span) if span.as_millis() > CENTURY_MS as u128 => {
            Err("that is over 100 years".to_owned())
        }
        due => Ok(due),
    }
}

/// Refuses a time that comes from a wrong unit, because a scheduled record cannot be cancelled.
fn likely(due_ms: i64) -> Result<i64, String> {
    if (YEAR_2000_MS..wall_clock_ms() + CENTURY_MS).contains(&due_ms) {
        return Ok(due_ms);
    }
    let read = Timestamp::from_millisecond(due_ms)
        .map_or("after the year 9999".to_owned(), |time| format!("{time:.0}"));
    Err(format!("the due time would be {read}; check its unit"))
}

impl DueTime {
    /// Gives a record its due time.
    pub fn set(self, record: Record) -> Result<Record, String> {
        let due_ms = match self {
            DueTime::At(ms) => ms,
            DueTime::After(span) => wall_clock_ms() + span.as_millis() as i64,
            DueTime::InHeader => {
                let due = record
                    .header_bytes(DELIVER_AT)
                    .and_then(|text| str::from_utf8(text).ok()?.parse::<i64>().ok());
                return likely(due.ok_or(format!("it has no header `{DELIVER_AT}` with Unix milliseconds"))?)
                    .map(|_| record);
            }
        };
        Ok(record.header(DELIVER_AT, due_ms.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_due_time_is_a_date_a_delay_or_in_the_header() {
        for later in ["+10m", "10m", " in 600s", "now+10m"] {
            assert_eq!(parse(later), Ok(DueTime::After(Duration::from_secs(600))), "{later}");
        }
        for date in [
            "2027-01-31T10:00:00+01:00",
            "2027-01-31 09:00",
            "2027-01-31 10:00:00 +0100",
            "1801386000",
            "1801386000000",
        ] {
            assert_eq!(parse(date), Ok(DueTime::At(1_801_386_000_000)), "{date}");
        }
        assert_eq!(parse("Header"), Ok(DueTime::InHeader));
        for wrong in
            ["", "30", "tomorrow", "+", "202612280800", "20261228080000", "1798761600000000", "+99999d"]
        {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        assert!(DueTime::InHeader.set(Record::new("").header(DELIVER_AT, "1798761600")).is_err());
    }
}
