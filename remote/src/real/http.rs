//! Sends the requests of `object_store` with the HTTP client that the broker has anyway.

use std::fmt;
use std::io::Read;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ringlog_security::tls::{Authorities, provider};
use ureq::config::ConfigBuilder;
use ureq::http::{HeaderValue, Request, Response, header};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::typestate::AgentScope;
use ureq::{Agent, SendBody};

use super::keys::Token;
use crate::limits::{CALL_WITHIN, MAX_PACK_BYTES, MAX_POINT_BYTES, MAX_THREADS, SLOWEST_BYTES_A_SECOND};

/// The CAs for a server: those in `file`, or else those of the system. This blocks.
pub fn authorities(url: &str, file: Option<&str>) -> Result<Option<Authorities>, String> {
    match file {
        _ if url.starts_with("http:") => Ok(None),
        Some(file) => {
            let pem = std::fs::read(file).map_err(|error| format!("{file} cannot be read: {error}"))?;
            Authorities::from_pem(&pem).map(Some).map_err(|error| format!("{file}: {error}"))
        }
        None => Authorities::of_system(drop).map(Some).map_err(|error| format!("{error}, or set ca_bundle")),
    }
}

/// A client with a pool of connections.
#[derive(Clone)]
pub struct Http {
    agent: Agent,
    /// Replaces the header `Authorization`.
    token: Option<Token>,
}

impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Http")
    }
}

fn config(trusted: Option<&Authorities>) -> ConfigBuilder<AgentScope> {
    let roots = trusted.into_iter().flat_map(Authorities::certificates);
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::from(roots.map(|der| Certificate::from_der(der).to_owned())))
        .unversioned_rustls_crypto_provider(provider());
    Agent::config_builder()
        .tls_config(tls.build())
        .http_status_as_error(false)
        .max_redirects(0)
        .timeout_connect(Some(CALL_WITHIN / 3))
        .user_agent("ringlog")
}

impl Http {
    /// A client of the store.
    pub fn for_store(trusted: Option<&Authorities>) -> Http {
        // The callers have shorter deadlines. These time-outs only free the thread of an abandoned call.
        let for_body = CALL_WITHIN + Duration::from_secs(MAX_PACK_BYTES as u64 / SLOWEST_BYTES_A_SECOND);
        let config = config(trusted)
            .max_idle_connections(MAX_THREADS)
            .max_idle_connections_per_host(MAX_THREADS)
            .timeout_recv_response(Some(2 * CALL_WITHIN))
            .timeout_global(Some(for_body));
        Http { agent: config.build().into(), token: None }
    }

    /// A client of a server that gives keys. With `is_direct`, no proxy sees them.
    pub fn for_keys(trusted: Option<&Authorities>, is_direct: bool, token: Option<Token>) -> Http {
        // It gives up before the deadline of the call, so that the error names this server.
        let mut config = config(trusted).timeout_global(Some(CALL_WITHIN / 3));
        if is_direct {
            config = config.proxy(None);
        }
        Http { agent: config.build().into(), token }
    }

    fn send(&self, request: Request<Vec<Bytes>>) -> Result<HttpResponse, ureq::Error> {
        let (mut head, chunks) = request.into_parts();
        if let Some(token) = &self.token {
            let value = token.read().map_err(std::io::Error::other)?.parse::<HeaderValue>();
            head.headers.insert(header::AUTHORIZATION, value.map_err(ureq::http::Error::from)?);
        }
        if head.headers.get(header::AUTHORIZATION).is_some_and(HeaderValue::is_empty) {
            head.headers.remove(header::AUTHORIZATION);
        }
        let length: usize = chunks.iter().map(Bytes::len).sum();
        let answer = if length == 0 && !matches!(head.method.as_str(), "PUT" | "POST") {
            self.agent.run(Request::from_parts(head, ()))?
        } else {
            head.headers.insert(header::CONTENT_LENGTH, length.into());
            self.agent.run(Request::from_parts(head, SendBody::from_reader(&mut Chunks(chunks.into()))))?
        };
        let (head, body) = answer.into_parts();
        let mut content =
            Vec::with_capacity(body.content_length().unwrap_or(0).min(MAX_PACK_BYTES as u64) as usize);
        body.into_with_config().limit(MAX_POINT_BYTES).reader().read_to_end(&mut content)?;
        Ok(Response::from_parts(head, content.into()))
    }
}

/// The content of a request, without a copy of all of it.
struct Chunks(std::collections::VecDeque<Bytes>);

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        while self.0.pop_front_if(|chunk| chunk.is_empty()).is_some() {}
        let Some(first) = self.0.front_mut() else { return Ok(0) };
        let count = first.len().min(into.len());
        into[..count].copy_from_slice(&first.split_to(count));
        Ok(count)
    }
}

impl HttpConnector for Http {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Http {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, mut body) = request.into_parts();
        let mut chunks = Vec::new();
        while let Some(frame) = body.frame().await {
            chunks.extend(frame?.into_data());
        }
        let client = self.clone();
        match tokio::task::spawn_blocking(move || client.send(Request::from_parts(head, chunks))).await {
            // The error may be retried, because each request of Ringlog is safe to repeat.
            Ok(answer) => answer.map_err(|error| HttpError::new(HttpErrorKind::Request, error)),
            Err(error) => Err(HttpError::new(HttpErrorKind::Unknown, error)),
        }
    }
}
