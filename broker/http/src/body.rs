//! Receives the body of a request, within the memory that all bodies share.

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use ringlog_broker_base::limits::{HTTP_REQUEST_WITHIN, MAX_HTTP_BODIES_BYTES};
use ringlog_reactor::units::span;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::describe::problem::Problem;

/// Limits the total bytes of the request bodies that handlers hold.
static BODIES: Semaphore = Semaphore::const_new(MAX_HTTP_BODIES_BYTES);

/// Receives at most `most` bytes. They count until the permit is dropped.
pub async fn receive(
    headers: &HeaderMap,
    body: Body,
    most: usize,
) -> Result<(Bytes, SemaphorePermit<'static>), Problem> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().trim();
    if !["", "identity"].contains(&&*text(header::CONTENT_ENCODING).to_lowercase()) {
        let why = "a compressed body is not supported; send it without Content-Encoding";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_request", why));
    }
    let too_large =
        || Problem::too_large(format!("a body has at most {} MiB; send several requests", most >> 20));
    let stated = text(header::CONTENT_LENGTH).parse::<usize>().ok();
    if stated.is_some_and(|bytes| bytes > most) {
        return Err(too_large());
    }
    let room = timeout(HTTP_REQUEST_WITHIN, BODIES.acquire_many(stated.unwrap_or(most) as u32)).await;
    let room = room.map_err(|_| Problem::unavailable("other requests have all memory for bodies"))?;
    let mut room = room.expect("it is never closed");
    let receiving = async {
        let (mut pieces, mut bytes) = (body.into_data_stream(), BytesMut::with_capacity(stated.unwrap_or(0)));
        while let Some(piece) = pieces.next().await {
            let piece =
                piece.map_err(|error| Problem::invalid(format!("the body is incomplete: {error}")))?;
            if bytes.len() + piece.len() > most {
                return Err(too_large());
            }
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.freeze())
    };
    let bytes = timeout(HTTP_REQUEST_WITHIN, receiving).await.map_err(|_| {
        let why = format!("the body has not arrived within {}", span(HTTP_REQUEST_WITHIN));
        Problem::new(StatusCode::REQUEST_TIMEOUT, "invalid_request", why)
    })??;
    drop(room.split(room.num_permits().saturating_sub(bytes.len())));
    Ok((bytes, room))
}
