//! The records of a search as a file: JSON lines or CSV.

use std::io::{self, Write};

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::stream;
use ringlog_broker_base::limits::{HTTP_REQUEST_WITHIN, MAX_HTTP_READ_PARTITIONS};
use ringlog_client::{ConsumedRecord, Position};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::display::moment;
use crate::call::{Answer, Call};
use crate::describe::json;
use crate::reading::{Reading, Step};

const CHUNK_BYTES: usize = 64 << 10;

pub async fn records(call: Call) -> Answer {
    let is_csv = call.query.text("format")? == Some("csv");
    let reading = Reading::open(&call, None, Position::Begin, MAX_HTTP_READ_PARTITIONS).await?;
    let (extension, content_type) =
        if is_csv { ("csv", "text/csv; charset=utf-8") } else { ("jsonl", "application/x-ndjson") };
    // The topic exists, so its name has only letters, digits, dots and dashes.
    let disposition = format!("attachment; filename=\"{}.{extension}\"", call.part("topic"));
    let (chunks, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        // After an error the connection ends, so a browser does not take a part for the whole file.
        if let Err(error) = send(reading, is_csv, &chunks).await {
            drop(chunks.send(Err(error)).await);
        }
    });
    let headers =
        [(header::CONTENT_TYPE, content_type.to_owned()), (header::CONTENT_DISPOSITION, disposition)];
    Ok((headers, Body::from_stream(stream::poll_fn(move |context| receiver.poll_recv(context))))
        .into_response())
}

async fn send(
    mut reading: Reading,
    is_csv: bool,
    chunks: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let mut chunk = if is_csv { b"time,partition,offset,key,value\r\n".to_vec() } else { Vec::new() };
    while !reading.is_at_end() && !chunks.is_closed() {
        match timeout(HTTP_REQUEST_WITHIN, reading.next())
            .await?
            .map_err(|problem| io::Error::other(problem.reason))?
        {
            Step::Record(record) if is_csv => write_csv(&mut chunk, &record)?,
            Step::Record(record) => json::write(&mut chunk, &record)?,
            Step::Passed(_) => {}
        }
        if chunk.len() >= CHUNK_BYTES {
            chunks.send(Ok(std::mem::take(&mut chunk).into())).await.map_err(io::Error::other)?;
        }
    }
    chunks.send(Ok(chunk.into())).await.map_err(io::Error::other)
}

fn write_csv(out: &mut impl Write, record: &ConsumedRecord) -> io::Result<()> {
    let [key, value] =
        [&record.key, &record.value].map(|bytes| bytes.as_deref().map(csv_field).unwrap_or_default());
    write!(out, "{},{},{},{key},{value}\r\n", moment(record.timestamp_ms), record.partition, record.offset)
}

/// Formats one CSV field. A spreadsheet must not execute a text that begins like a formula.
fn csv_field(bytes: &[u8]) -> String {
    let Ok(text) = str::from_utf8(bytes) else { return format!("base64:{}", STANDARD.encode(bytes)) };
    let is_formula = text.trim_start_matches(' ').starts_with(['=', '+', '-', '@', '\t', '\r', '\n']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}
