//! Reads with a single reply: a page of records, or the value of one record.

use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use ringlog_broker_base::limits::{
    HTTP_REPLY_BYTES, HTTP_REQUEST_WITHIN, HTTP_SEARCH_BYTES, MAX_HTTP_READ_PARTITIONS, MAX_HTTP_RECORDS,
    MAX_HTTP_WAIT,
};
use ringlog_client::{Client, ConsumedRecord, ConsumerEvent, ErrorCode, Position};
use tokio::time::{Instant, timeout, timeout_at};

use crate::call::{Answer, Call};
use crate::describe::json;
use crate::describe::problem::Problem;
use crate::query::number_in;
use crate::reading::{PREFETCH_BYTES, Reading, Step};

const USUAL_RECORDS: usize = 100;
const REMOVED: &str = "compaction has removed it, or it is the end of a transaction";
/// A read that has records waits this long for a partition that sends nothing, which may have no leader.
const SILENCE: Duration = Duration::from_millis(500);

pub async fn records(call: Call) -> Answer {
    let limit = call.query.number("limit", 1..=MAX_HTTP_RECORDS)?.unwrap_or(USUAL_RECORDS);
    let wait = call.query.time("wait", Duration::ZERO..=MAX_HTTP_WAIT)?.unwrap_or_default();
    let cursor = call.query.text("cursor")?.filter(|text| !text.is_empty()).map(str::parse).transpose();
    let cursor = cursor.map_err(|why| Problem::invalid(format!("`cursor`: {why}")))?;
    let (began, goes_on) = (Instant::now(), cursor.is_some());
    let mut reading = Reading::open(&call, cursor, Position::Begin, MAX_HTTP_READ_PARTITIONS).await?;
    if goes_on {
        reading.prefer_one_partition();
    }
    let (mut body, mut count, mut searched) = (b"{\"records\":[".to_vec(), 0, 0);
    let latest = began + wait.max(HTTP_REQUEST_WITHIN / 3);
    while count < limit && body.len() < HTTP_REPLY_BYTES && searched < HTTP_SEARCH_BYTES {
        let deadline = match (reading.is_at_end(), count) {
            (true, 0) => began + wait,
            (true, _) => break,
            (false, 0) => latest,
            (false, _) => latest.min(Instant::now() + SILENCE),
        };
        match timeout_at(deadline, reading.next()).await {
            Ok(Ok(Step::Record(record))) => {
                body.extend_from_slice(if count == 0 { b"\n" } else { b",\n" });
                json::write_object(&mut body, &record).expect("a vector takes all bytes");
                count += 1;
            }
            Ok(Ok(Step::Passed(bytes))) => searched += bytes,
            Ok(Err(problem)) if count == 0 => return Err(problem),
            // Returns the records so far. The next request begins at the offset that has failed.
            Ok(Err(_)) | Err(_) => break,
        }
    }
    let end = format!("\n],\"cursor\":\"{}\",\"at_end\":{}}}\n", reading.cursor, reading.is_at_end());
    body.extend_from_slice(end.as_bytes());
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

pub async fn value(call: Call) -> Answer {
    let (partition, offset) = place_in_path(&call)?;
    let record = first_from(&call.inner().await?.client, call.part("topic"), partition, offset).await?;
    if record.offset != offset {
        return Err(missing(offset, REMOVED));
    }
    // A browser must not show a value as a page of this origin.
    let headers =
        [(header::CONTENT_TYPE, "application/octet-stream"), (header::CONTENT_DISPOSITION, "attachment")];
    Ok(record.value.map_or(StatusCode::NO_CONTENT.into_response(), |value| (headers, value).into_response()))
}

/// The partition and the offset that the path names.
pub fn place_in_path(call: &Call) -> Result<(u32, i64), Problem> {
    let wrong = |name: &'static str| move |why| Problem::invalid(format!("the {name}: {why}"));
    let partition = number_in(call.part("partition"), &(0..=u32::MAX)).map_err(wrong("partition"))?;
    Ok((partition, number_in(call.part("offset"), &(0..=i64::MAX)).map_err(wrong("offset"))?))
}

fn missing(offset: i64, why: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "unknown_record",
        format!("there is no record at offset {offset}: {why}"),
    )
}

/// The record at an offset, or else the next one.
pub async fn first_from(
    client: &Client,
    topic: &str,
    partition: u32,
    offset: i64,
) -> Result<ConsumedRecord, Problem> {
    let log = client.admin().offsets(topic, partition, Position::End).await?;
    if offset < log.start_offset {
        let why = format!("the partition begins at offset {} now", log.start_offset);
        return Err(Problem::of(ErrorCode::OffsetOutOfRange, why));
    }
    if offset >= log.high_watermark {
        return Err(missing(
            offset,
            &format!("the next record of the partition gets offset {}", log.high_watermark),
        ));
    }
    let consumer = client.consumer(topic).partitions([partition]).from(Position::Offset(offset));
    let mut consumer = consumer.prefetch_bytes(PREFETCH_BYTES).end_events().build().await?;
    let event = timeout(HTTP_REQUEST_WITHIN, consumer.next_event()).await.ok().flatten();
    match event.ok_or_else(|| Problem::unavailable("the leader of the partition does not answer"))?? {
        ConsumerEvent::Record(record) => Ok(record),
        _ => Err(missing(offset, REMOVED)),
    }
}
