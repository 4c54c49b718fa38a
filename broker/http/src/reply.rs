//! Replies with JSON, and the headers that all replies have.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::Value;

use crate::describe::problem::Problem;

/// A reply with a JSON body.
pub fn reply(status: StatusCode, body: &Value) -> Response {
    let mut response =
        (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response();
    let required = match status {
        StatusCode::UNAUTHORIZED => Some((header::WWW_AUTHENTICATE, "Basic realm=\"ringlog\"")),
        StatusCode::SERVICE_UNAVAILABLE => Some((header::RETRY_AFTER, "1")),
        _ => None,
    };
    response.headers_mut().extend(required.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

/// Adds the headers of all replies. Records and schemas may look like markup, and must stay out of shared
/// caches.
pub fn guard(response: &mut Response) {
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
}

impl Problem {
    /// Makes the whole reply, which has this problem as an extension.
    pub fn into_reply(self) -> Response {
        let mut response = reply(self.status, &self.to_json());
        response.extensions_mut().insert(self);
        response
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        self.into_reply()
    }
}
