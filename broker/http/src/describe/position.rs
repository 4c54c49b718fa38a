//! Partitions and positions in them, as users type them: for `--partition`, `--from` and `--to`.

use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use ringlog_client::{Admin, AdminError, OffsetInfo, Position};
use ringlog_reactor::units::parse_span;
use ringlog_reactor::wall_clock_ms;

use super::problem::Problem;

/// Numbers below this are seconds since 1970, as date(1) prints them. As milliseconds they would be before
/// March 1973.
pub const LEAST_MILLIS: i64 = 100_000_000_000;

/// How many partitions are asked for their offsets at the same time.
pub const ASKED_AT_ONCE: usize = 128;

/// Where to start in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// At a position.
    At(Position),
    /// At the last N records.
    Last(u64),
}

impl Place {
    /// The offsets that this place means in these partitions now, in their order.
    pub async fn find_all(
        self,
        admin: &Admin,
        topic: &str,
        partitions: Vec<u32>,
        patience: Duration,
    ) -> Result<Vec<(u32, OffsetInfo)>, AdminError> {
        let find =
            |partition| async move { Ok((partition, self.find(admin, topic, partition, patience).await?)) };
        stream::iter(partitions).map(find).buffered(ASKED_AT_ONCE).try_collect().await
    }

    /// The offset that this place means in a partition now. If the partition has no leader, waits for
    /// `patience`.
    async fn find(
        self,
        admin: &Admin,
        topic: &str,
        partition: u32,
        patience: Duration,
    ) -> Result<OffsetInfo, AdminError> {
        let at = match self {
            Place::At(position) => position,
            Place::Last(_) => Position::End,
        };
        let mut found = admin.offsets_within(topic, partition, at, patience).await?;
        if let Place::Last(records) = self {
            let records = i64::try_from(records).unwrap_or(i64::MAX);
            found.offset = found.high_watermark.saturating_sub(records).max(found.start_offset);
        }
        Ok(found)
    }
}

/// Parses one number of a list of partitions.
pub fn parse_partition(text: &str) -> Result<u32, &'static str> {
    text.trim().parse().map_err(|_| "expected a number from 0 on, or several with commas, such as 0,1,2")
}

/// Parses lists of partitions. An empty text has none.
pub(crate) fn parse_partitions<'a>(lists: impl IntoIterator<Item = &'a str>) -> Result<Vec<u32>, Problem> {
    let all = lists.into_iter().filter(|list| !list.trim().is_empty()).flat_map(|list| list.split(','));
    all.map(|one| parse_partition(one).map_err(|why| Problem::invalid(format!("`partition`: {why}"))))
        .collect()
}

/// Parses a place: a word, an offset, `-N` for the last N records, or a time.
pub fn parse(text: &str) -> Result<Place, String> {
    parse_at(text, wall_clock_ms())
}

fn parse_at(text: &str, now_ms: i64) -> Result<Place, String> {
    let text = text.trim();
    let at = |position| Ok(Place::At(position));
    match text.to_lowercase().as_str() {
        "begin" | "beginning" | "start" | "earliest" | "oldest" => return at(Position::Begin),
        "end" | "latest" | "newest" | "now" => return at(Position::End),
        _ => {}
    }
    let digits = text.strip_prefix('-').unwrap_or(text);
    if let Some(number) = parse_digits(digits) {
        return match digits == text {
            true => at(Position::Offset(number)),
            false => Ok(Place::Last(number as u64)),
        };
    }
    let time = text.split_once(':').filter(|(word, _)| word.eq_ignore_ascii_case("time"));
    match parse_time(time.map_or(text, |(_, time)| time), now_ms) {
        Some(time_ms) => at(Position::Time(time_ms)),
        None => {
            Err("expected `begin`, `end`, an offset, `-10` for the last ten records, or a time, such as \
                     time:2026-01-31T12:00:00Z, time:2026-01-31 or time:-1h"
                .to_owned())
        }
    }
}

/// A number without a sign.
fn parse_digits(text: &str) -> Option<i64> {
    text.parse().ok().filter(|_| text.starts_with(|first: char| first.is_ascii_digit()))
}

/// Parses a time, in milliseconds since 1970: a date in UTC or with an offset, a number, or a time span
/// before now.
pub fn parse_time(text: &str, now_ms: i64) -> Option<i64> {
    let text = text.trim();
    // `20260131` is a date: as seconds, it would be in 1970.
    if let Some(number) = parse_digits(text)
        && text.parse::<DateTime>().is_err()
    {
        return Some(if number < LEAST_MILLIS { number * 1_000 } else { number });
    }
    let ago = ["-", "now-"].into_iter().find_map(|before| text.strip_prefix(before));
    let ago = ago.or_else(|| text.strip_suffix(" ago")).unwrap_or(text);
    if let Some(span) = parse_span(ago) {
        return now_ms.checked_sub(i64::try_from(span.as_millis()).ok()?);
    }
    // git and `date` put a space before the offset.
    if let Ok(moment) = text.replace(" +", "+").replace(" -", "-").parse::<Timestamp>() {
        return Some(moment.as_millisecond());
    }
    let in_utc =
        text.strip_suffix(" UTC").unwrap_or(text).parse::<DateTime>().ok()?.to_zoned(TimeZone::UTC).ok()?;
    Some(in_utc.timestamp().as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_700_000_000_000;

    #[test]
    fn a_place_is_a_word_an_offset_a_number_of_records_or_a_time() {
        let at = |position| Ok(Place::At(position));
        for (typed, place) in [
            ("begin", at(Position::Begin)),
            (" Earliest ", at(Position::Begin)),
            ("end", at(Position::End)),
            ("latest", at(Position::End)),
            ("42", at(Position::Offset(42))),
            ("-10", Ok(Place::Last(10))),
            ("time:1970-01-01T00:00:01.5Z", at(Position::Time(1_500))),
            ("time:1970-01-01T01:00:00+01:00", at(Position::Time(0))),
            ("time:1970-01-02", at(Position::Time(86_400_000))),
            ("time:19700102", at(Position::Time(86_400_000))),
            ("1970-01-02 00:00", at(Position::Time(86_400_000))),
            ("time:1699999999123", at(Position::Time(1_699_999_999_123))),
            ("time:1699999999", at(Position::Time(1_699_999_999_000))),
            ("time:-1h", at(Position::Time(NOW_MS - 3_600_000))),
            ("1970-01-02 00:00:00 UTC", at(Position::Time(86_400_000))),
            ("now-1h", at(Position::Time(NOW_MS - 3_600_000))),
            ("-1h30m", at(Position::Time(NOW_MS - 5_400_000))),
            ("2 days ago", at(Position::Time(NOW_MS - 172_800_000))),
        ] {
            assert_eq!(parse_at(typed, NOW_MS), place, "{typed}");
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for wrong in
            ["", "-", "--1", "+1", "somewhere", "time:", "time:someday", "9999999999999999999", "1:2"]
        {
            assert!(parse_at(wrong, NOW_MS).is_err(), "{wrong:?} was taken");
        }
    }
}
