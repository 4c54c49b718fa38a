//! Records as server-sent events. The `id` of each event is the cursor after it, which a browser sends back
//! when it connects again.
//!
//! Invariant: a reader that is slow gets no further records from the broker, and loses none. Tested by
//! `a_slow_reader_of_a_stream_loses_nothing`.

use std::convert::Infallible;
use std::io::Write;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, header};
use axum::response::IntoResponse;
use bytes::Bytes;
use futures_util::{FutureExt, future, stream};
use ringlog_broker_base::limits::{HTTP_STREAM_BEAT, MAX_HTTP_STREAM_PARTITIONS, MAX_HTTP_STREAMS};
use ringlog_client::Position;
use ringlog_reactor::now;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

use crate::call::{Answer, Call};
use crate::json;
use crate::problem::Problem;
use crate::reading::{Reading, Step};

/// Events that are ready are sent together, up to this size.
const CHUNK_BYTES: usize = 64 << 10;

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
    let reading = Reading::open(&call, cursor, Position::End, MAX_HTTP_STREAM_PARTITIONS).await?;
    // The client connects again when its login has ended, with a new token.
    let lifetime = call.user.caller.expires.map_or(Duration::MAX, |end| end - now());
    let (chunks, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let sending = timeout(lifetime, send(reading, &chunks));
        future::select(Box::pin(sending), Box::pin(chunks.closed())).await;
        drop(place);
    });
    let body = stream::poll_fn(move |context| {
        receiver.poll_recv(context).map(|chunk| chunk.map(Ok::<_, Infallible>))
    });
    // Without the second header, nginx keeps events until its buffer is full.
    let headers =
        [(header::CONTENT_TYPE, "text/event-stream"), (HeaderName::from_static("x-accel-buffering"), "no")];
    Ok((headers, Body::from_stream(body)).into_response())
}

/// Sends events until the reader leaves or there is a problem.
async fn send(mut reading: Reading, chunks: &mpsc::Sender<Bytes>) -> Option<()> {
    let mut chunk = Vec::new();
    loop {
        // This is no event for the application, but a browser keeps its id. So it misses nothing if the
        // stream ends before the first record, and does not search the same records again.
        if chunk.is_empty() {
            write!(chunk, ":\nid: {}\n\n", reading.cursor).ok()?;
        }
        chunks.send(std::mem::take(&mut chunk).into()).await.ok()?;
        let beat = Instant::now() + HTTP_STREAM_BEAT;
        while chunk.len() < CHUNK_BYTES {
            let step = match chunk.is_empty() {
                true => timeout_at(beat, reading.next()).await.ok(),
                false => reading.next().now_or_never(),
            };
            match step {
                Some(Ok(Step::Record(record))) => {
                    write!(chunk, "id: {}\ndata: ", reading.cursor).ok()?;
                    json::write_object(&mut chunk, &record).ok()?;
                    chunk.extend_from_slice(b"\n\n");
                }
                Some(Ok(Step::Passed(_))) => {}
                Some(Err(problem)) => {
                    write!(chunk, "event: failure\ndata: {}\n\n", problem.to_json()).ok()?;
                    return chunks.send(chunk.into()).await.ok();
                }
                None => break,
            }
        }
    }
}
