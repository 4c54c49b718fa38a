//! Records as server-sent events. The `id` of each event is the cursor after it, which a browser sends back
//! when it connects again.
//!
//! Invariant: a reader that is slow gets no further records from the broker, and loses none. Tested by
//! `a_slow_reader_of_a_stream_loses_nothing`.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{FutureExt, future, stream};
use ringlog_broker_base::limits::{HTTP_STREAM_BEAT, MAX_HTTP_STREAM_PARTITIONS, MAX_HTTP_STREAMS};
use ringlog_client::{ConsumedRecord, ErrorCode, Position};
use ringlog_reactor::now;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

use crate::call::{Answer, Call};
use crate::cursor::Cursor;
use crate::describe::json;
use crate::describe::position::Place;
use crate::describe::problem::Problem;
use crate::reading::{Reading, Step};

/// Events that are ready are sent together, up to this size.
const CHUNK_BYTES: usize = 64 << 10;
const FIRST_STEP_WITHIN: Duration = Duration::from_secs(1);
const EVENT_STREAM: &str = "text/event-stream";

static STREAMS: Semaphore = Semaphore::const_new(MAX_HTTP_STREAMS);

pub async fn open(call: Call) -> Answer {
    let last_id = call.header(HeaderName::from_static("last-event-id"));
    let cursor =
        [Some(last_id), call.query.text("cursor")?].into_iter().flatten().find(|text| !text.is_empty());
    let cursor = cursor
        .map(str::parse)
        .transpose()
        .map_err(|why| Problem::invalid(format!("`cursor` or Last-Event-ID: {why}")))?;
    let place = STREAMS.try_acquire().map_err(|_| {
        Problem::unavailable(format!(
            "this broker has {MAX_HTTP_STREAMS} streams; try again later, or read with `wait`"
        ))
    })?;
    let goes_on = cursor.is_some();
    let mut reading = Reading::open(&call, cursor, Position::End, MAX_HTTP_STREAM_PARTITIONS).await?;
    if goes_on {
        check_starts(&call, &reading.cursor).await?;
    }
    // A refusal must be an HTTP status, because an `EventSource` reconnects whenever a stream ends.
    let mut chunk = position(&reading);
    if let Ok(first) = timeout(FIRST_STEP_WITHIN, reading.next()).await
        && let Step::Record(record) = first?
    {
        write_record(&mut chunk, &reading, &record);
    }
    // The client connects again when its authentication has expired, with a new token.
    let lifetime = call.user.caller.expires.map_or(Duration::MAX, |end| end - now());
    let (chunks, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let sending = timeout(lifetime, send(reading, chunk, &chunks));
        future::select(Box::pin(sending), Box::pin(chunks.closed())).await;
        drop(place);
    });
    let body = stream::poll_fn(move |context| {
        receiver.poll_recv(context).map(|chunk| chunk.map(Ok::<_, Infallible>))
    });
    // Without the second header, nginx keeps events until its buffer is full.
    let headers =
        [(header::CONTENT_TYPE, EVENT_STREAM), (HeaderName::from_static("x-accel-buffering"), "no")];
    Ok((headers, Body::from_stream(body)).into_response())
}

/// Fails if retention has passed the cursor. A partition without a leader is not waited for.
async fn check_starts(call: &Call, cursor: &Cursor) -> Result<(), Problem> {
    let (admin, partitions) = (call.inner().await?.client.admin(), cursor.offsets.keys().copied().collect());
    let starts =
        Place::At(Position::Begin).find_all(&admin, call.part("topic"), partitions, Duration::ZERO).await;
    match starts.into_iter().flatten().find(|(partition, log)| cursor.offsets[partition] < log.start_offset) {
        Some((partition, log)) => {
            let why = format!(
                "partition {partition} begins at offset {} now; begin again without the cursor",
                log.start_offset
            );
            Err(Problem::of(ErrorCode::OffsetOutOfRange, why))
        }
        None => Ok(()),
    }
}

/// Any status but 200 ends an `EventSource` forever. So for such a client, a temporary error becomes a stream
/// that ends at once.
pub fn keep_event_source(response: Response) -> Response {
    match response
        .extensions()
        .get::<Problem>()
        .filter(|problem| problem.status == StatusCode::SERVICE_UNAVAILABLE)
    {
        Some(problem) => {
            ([(header::CONTENT_TYPE, EVENT_STREAM), (header::CACHE_CONTROL, "no-store")], failure(problem))
                .into_response()
        }
        None => response,
    }
}

fn failure(problem: &Problem) -> String {
    format!("event: failure\ndata: {}\n\n", problem.to_json())
}

/// An event only for its id. With it, a client misses nothing if the stream ends before the first record, and
/// does not search the same records again. Some libraries ignore an event without data.
fn position(reading: &Reading) -> Vec<u8> {
    format!("event: position\nid: {}\ndata: {{}}\n\n", reading.cursor).into_bytes()
}

fn write_record(chunk: &mut Vec<u8>, reading: &Reading, record: &ConsumedRecord) {
    chunk.extend_from_slice(format!("id: {}\ndata: ", reading.cursor).as_bytes());
    json::write_object(chunk, record).expect("a vector takes all bytes");
    chunk.extend_from_slice(b"\n\n");
}

/// Sends events until the reader disconnects or there is a problem.
async fn send(mut reading: Reading, mut chunk: Vec<u8>, chunks: &mpsc::Sender<Bytes>) -> Option<()> {
    loop {
        if chunk.is_empty() {
            chunk = position(&reading);
        }
        chunks.send(std::mem::take(&mut chunk).into()).await.ok()?;
        let beat = Instant::now() + HTTP_STREAM_BEAT;
        while chunk.len() < CHUNK_BYTES {
            let step = match chunk.is_empty() {
                true => timeout_at(beat, reading.next()).await.ok(),
                false => reading.next().now_or_never(),
            };
            match step {
                Some(Ok(Step::Record(record))) => write_record(&mut chunk, &reading, &record),
                Some(Ok(Step::Passed(_))) => {}
                Some(Err(problem)) => {
                    chunk.extend_from_slice(failure(&problem).as_bytes());
                    return chunks.send(chunk.into()).await.ok();
                }
                None => break,
            }
        }
    }
}
