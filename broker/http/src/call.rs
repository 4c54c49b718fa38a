//! The request and the user that a handler gets.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::http::{HeaderMap, HeaderName};
use axum::response::Response;
use bytes::Bytes;
use ringlog_broker_base::limits::MAX_HTTP_BODY_BYTES;
use tokio::sync::SemaphorePermit;

use crate::body;
use crate::describe::problem::Problem;
use crate::query::Query;
use crate::registry::Registry;
use crate::users::{Inner, User, Users};

/// What a handler returns.
pub type Answer = Result<Response, Problem>;

/// One request.
pub struct Call {
    pub user: User,
    pub query: Query,
    pub registry: Registry,
    users: Arc<Users>,
    path: RawPathParams,
    headers: HeaderMap,
    /// The request's part of the memory for bodies.
    room: Option<SemaphorePermit<'static>>,
}

impl Call {
    /// Splits a request into a call and its body. `parameters` are the query parameters that its route
    /// accepts.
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
        let registry = parts.extensions.remove().expect("`Api::answer` adds the registry");
        Ok((Call { user, query, registry, users, path, headers: parts.headers, room: None }, body))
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
        let (bytes, room) = body::receive(&self.headers, body, MAX_HTTP_BODY_BYTES).await?;
        self.room = Some(room);
        Ok(bytes)
    }
}
