//! What a handler gets.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use ringlog_broker_base::limits::{HTTP_REQUEST_WITHIN, MAX_HTTP_BODIES_BYTES, MAX_HTTP_BODY_BYTES};
use ringlog_reactor::units::{size, span};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::problem::Problem;
use crate::query::Query;
use crate::users::{Inner, User, Users};

/// What a handler returns.
pub type Answer = Result<Response, Problem>;

/// The bytes of the bodies that handlers have.
static BODIES: Semaphore = Semaphore::const_new(MAX_HTTP_BODIES_BYTES);

/// One request.
pub struct Call {
    pub user: User,
    pub query: Query,
    users: Arc<Users>,
    path: RawPathParams,
    headers: HeaderMap,
    /// Its part of [`BODIES`].
    room: Option<SemaphorePermit<'static>>,
}

impl Call {
    /// Takes a request apart. `parameters` are those that its route knows.
    pub async fn new(
        request: Request,
        parameters: &[&str],
        users: Arc<Users>,
    ) -> Result<(Call, Body), Problem> {
        let (mut parts, body) = request.into_parts();
        let path = RawPathParams::from_request_parts(&mut parts, &()).await;
        let path = path.map_err(|_| Problem::invalid("the path is not UTF-8"))?;
        let query = Query::parse(parts.uri.query().unwrap_or_default(), parameters)?;
        let user = parts.extensions.remove().expect("`Api::answer` adds the user");
        Ok((Call { user, query, users, path, headers: parts.headers, room: None }, body))
    }

    /// The part of the path that the route has as `{name}`.
    pub fn part(&self, name: &str) -> &str {
        self.path
            .iter()
            .find_map(|(own, value)| (own == name).then_some(value))
            .expect("the route has this part")
    }

    /// The value of a header. Empty if it is missing or not ASCII.
    pub fn header(&self, name: HeaderName) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().trim()
    }

    /// The inner client of the user.
    pub async fn inner(&self) -> Result<Inner, Problem> {
        self.users.inner(&self.user).await
    }

    /// Receives the body. Its memory counts until this call ends.
    pub async fn receive(&mut self, body: Body) -> Result<Bytes, Problem> {
        if !["", "identity"].contains(&&*self.header(header::CONTENT_ENCODING).to_lowercase()) {
            let why = "a compressed body is not supported; send it without Content-Encoding";
            return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_request", why));
        }
        let too_large = || {
            Problem::too_large(format!(
                "a body has at most {}; send several requests",
                size(MAX_HTTP_BODY_BYTES as u64)
            ))
        };
        let stated = self.header(header::CONTENT_LENGTH).parse::<usize>().ok();
        if stated.is_some_and(|bytes| bytes > MAX_HTTP_BODY_BYTES) {
            return Err(too_large());
        }
        let room =
            timeout(HTTP_REQUEST_WITHIN, BODIES.acquire_many(stated.unwrap_or(MAX_HTTP_BODY_BYTES) as u32))
                .await;
        let room = room.map_err(|_| Problem::unavailable("other requests have all memory for bodies"))?;
        let room = self.room.insert(room.expect("it is never closed"));
        let receiving = async {
            let (mut pieces, mut bytes) =
                (body.into_data_stream(), BytesMut::with_capacity(stated.unwrap_or(0)));
            while let Some(piece) = pieces.next().await {
                let piece =
                    piece.map_err(|error| Problem::invalid(format!("the body is incomplete: {error}")))?;
                if bytes.len() + piece.len() > MAX_HTTP_BODY_BYTES {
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
        Ok(bytes)
    }
}
