//! Appends the records of a request.
//!
//! Invariants:
//! - A record gets an offset in the reply only when it is on stable storage.
//! - A request with a line that is no record appends nothing.
//!
//! Tested by `what_was_answered_is_there_after_a_kill` and
//! `wrong_requests_get_their_cause_and_append_nothing`.

use axum::body::Body;
use axum::http::{StatusCode, header};
use bytes::Bytes;
use ringlog_broker_base::limits::{HTTP_REQUEST_WITHIN, MAX_HTTP_RECORDS};
use ringlog_client::{Acked, MultiProducer, Record};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use crate::call::{Answer, Call};
use crate::describe::json;
use crate::describe::problem::Problem;
use crate::query::Query;
use crate::reply::reply;

/// The content types of a body with a record in each line. Any other body is one value.
const JSON_LINES: [&str; 4] =
    ["application/x-ndjson", "application/ndjson", "application/jsonl", "application/x-jsonlines"];

pub async fn append(mut call: Call, body: Body) -> Answer {
    let body = call.receive(body).await?;
    let content_type = call.header(header::CONTENT_TYPE).split(';').next().unwrap_or_default().trim();
    let mut records = match JSON_LINES.iter().any(|known| known.eq_ignore_ascii_case(content_type)) {
        true => lines(body, &call.query)?,
        false => vec![raw(body, &call.query)?],
    };
    if let Some(offset) = call.query.number("offset", 0..=i64::MAX)? {
        // The broker checks the offset of each record separately. So with several records, a later one could
        // follow the record of another writer.
        let [record] = &mut records[..] else {
            return Err(Problem::invalid("`offset` needs a request with one record"));
        };
        let Some(partition) = call.query.number("partition", 0..=u32::MAX)? else {
            return Err(Problem::invalid("`offset` needs the parameter `partition`"));
        };
        *record = record.clone().partition(partition).offset(offset);
    }
    let (producer, topic) = (call.inner().await?.producer, call.part("topic"));
    let results = deliver(&producer, topic, &records).await;
    // The status must not suggest a retry if a record may have been written.
    let problems = results.iter().filter_map(|result| result.as_ref().err());
    let worst = problems.min_by_key(|problem| problem.status != StatusCode::GATEWAY_TIMEOUT);
    let written = results.iter().flatten().count();
    let (status, mut answer) = match worst {
        None => (StatusCode::OK, json!({ "ok": true })),
        Some(problem) if written == 0 => (problem.status, problem.to_json()),
        Some(problem) => {
            let why = format!(
                "{written} of {} records were written. For another one: {}",
                results.len(),
                problem.reason
            );
            (StatusCode::CONFLICT, Problem::new(StatusCode::CONFLICT, "partly_written", why).to_json())
        }
    };
    let result = |result: &Result<Acked, Problem>| match result {
        Ok(acked) => json!({ "partition": acked.partition, "offset": acked.offset }),
        Err(problem) => json!({ "code": problem.code, "reason": problem.reason }),
    };
    answer["records"] = Value::from_iter(results.iter().map(result));
    Ok(reply(status, &answer))
}

/// Appends records, and returns the result of each.
pub async fn deliver(
    producer: &MultiProducer,
    topic: &str,
    records: &[Record],
) -> Vec<Result<Acked, Problem>> {
    let mut results = send(producer, topic, records).await;
    // The producer is older than this request, and may have known an earlier topic of that name.
    if results.iter().all(|result| result.as_ref().is_err_and(|problem| problem.status == StatusCode::GONE)) {
        results = send(producer, topic, records).await;
    }
    results
}

async fn send(producer: &MultiProducer, topic: &str, records: &[Record]) -> Vec<Result<Acked, Problem>> {
    let deadline = Instant::now() + HTTP_REQUEST_WITHIN;
    let mut deliveries = Vec::with_capacity(records.len());
    for record in records {
        let sent = match timeout_at(deadline, producer.send(topic, record.clone())).await {
            Ok(sent) => sent.map_err(Problem::from),
            Err(_) => Err(Problem::unavailable("earlier records of this user are not acknowledged yet")),
        };
        match sent {
            Ok(delivery) => deliveries.push(delivery),
            // The later records are not sent, so that the client can send them again in their order.
            Err(problem) => {
                let first = deliveries.len();
                let mut results = acknowledged(deliveries).await;
                results.push(Err(problem.clone()));
                let reason = format!("not sent, because record {} has failed", first + 1);
                results.resize(records.len(), Err(Problem { code: "not_sent", reason, ..problem }));
                return results;
            }
        }
    }
    acknowledged(deliveries).await
}

async fn acknowledged(deliveries: Vec<ringlog_client::Delivery>) -> Vec<Result<Acked, Problem>> {
    let mut results = Vec::with_capacity(deliveries.len());
    for delivery in deliveries {
        results.push(delivery.await.map_err(Problem::from));
    }
    results
}

/// A record with this value, or a tombstone.
pub fn with_value(value: Bytes, is_tombstone: bool) -> Result<Record, Problem> {
    match is_tombstone {
        false => Ok(Record::new(value)),
        true if value.is_empty() => Ok(Record::default()),
        true => Err(Problem::invalid("a tombstone has no value; leave the value empty")),
    }
}

/// A record with the body as its value.
fn raw(body: Bytes, query: &Query) -> Result<Record, Problem> {
    let mut record = with_value(body, query.switch("tombstone")?)?;
    if let Some(key) = query.text("key")? {
        record = record.key(key.to_owned());
    }
    for header in query.all("header") {
        let (name, value) =
            header.split_once('=').ok_or_else(|| Problem::invalid("`header`: expected NAME=VALUE"))?;
        record = record.header(name, value.to_owned());
    }
    in_partition(record, query)
}

fn in_partition(record: Record, query: &Query) -> Result<Record, Problem> {
    Ok(match query.number("partition", 0..=u32::MAX)? {
        Some(partition) => record.partition(partition),
        None => record,
    })
}

/// The records of JSON lines.
fn lines(body: Bytes, query: &Query) -> Result<Vec<Record>, Problem> {
    if let Some(name) =
        ["key", "header", "tombstone"].into_iter().find(|name| query.all(name).next().is_some())
    {
        return Err(Problem::invalid(format!(
            "`{name}` is for a raw value; JSON lines have it in each record"
        )));
    }
    let (body, mut records) = (json::without_mark(body).map_err(Problem::invalid)?, Vec::new());
    let lines = (1..).zip(body.split(|byte| *byte == b'\n'));
    for (number, line) in lines.filter(|(_, line)| !line.trim_ascii().is_empty()) {
        if records.len() == MAX_HTTP_RECORDS {
            return Err(Problem::too_large(format!(
                "a request has at most {MAX_HTTP_RECORDS} records; send several"
            )));
        }
        let record =
            json::read(line, |_| ()).map_err(|why| Problem::invalid(format!("line {number}: {why}")))?;
        records.push(in_partition(record, query)?);
    }
    if records.is_empty() {
        return Err(Problem::invalid("the body has no record; expected lines such as {\"value\":\"x\"}"));
    }
    Ok(records)
}
