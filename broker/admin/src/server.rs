//! Accepts the connections of the admin port, and answers one request on each.
//!
//! Invariant: clients that are slow, or read nothing, hold a bounded number of pages for a bounded time.
//! Tested by `wrong_requests_and_idle_connections_do_not_keep_probes_out`.

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::ValueEnum;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use ringlog_broker_base::config::{ListenerConfig, NodeConfig};
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::limits::{ADMIN_REPLY_WITHIN, MAX_ADMIN_PAGE_BYTES, MAX_ADMIN_REQUEST_BYTES};
use ringlog_broker_base::net::ports::refuse_handshake;
use ringlog_broker_base::security::by_machine::ByMachine;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_reactor::Workers;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::exposition::{self, Format};
use super::guards::{self, Hosts, Refusal, Visitor};
use super::observer::{Observer, Snapshot};
use super::stage::Stage;
use super::top::{self, View};
use super::{health, metrics};

const INDEX: &str = "Ringlog
/health/live         the process works, also during a recovery
/health/ready        it serves clients
/health/cluster      all nodes run, and all replicas are in sync
/health/majority     the cluster does not lose its majority if this node stops
/metrics             for Prometheus
/metrics/partitions  the same for each partition
/api/v1/top/topics   for `ringlog top`; also partitions, groups, clients, cores
";
/// The header of all answers that has the broker's `--listen`, so that a command knows which broker it asks.
pub const LISTEN_HEADER: &str = "ringlog-listen";
const JSON: &str = "application/json";
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 22;
/// Pause after a failed accept.
const ACCEPT_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// The names of the thread that serves the port, and of the one that writes long pages.
pub const THREADS: [&str; 2] = ["admin", "admin-pages"];

/// Writes the long pages, with a low priority. Health checks do not wait for it.
static WRITER: Workers = Workers::new(THREADS[1], 1);
/// The bytes of pages that clients have not read yet.
static UNREAD: Semaphore = Semaphore::const_new(MAX_ADMIN_PAGE_BYTES);

/// The HTTP server of the admin port.
pub struct Server {
    observer: Observer,
    hosts: Hosts,
    listener: Arc<ListenerConfig>,
    /// The value of [`LISTEN_HEADER`].
    listen: HeaderValue,
}

/// A page that counts in [`UNREAD`] until it is dropped.
struct Unread(
    String,
    #[expect(dead_code, reason = "it is only dropped")] tokio::sync::SemaphorePermit<'static>,
);

impl AsRef<[u8]> for Unread {
    fn as_ref(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl Server {
    /// For the node that reports to `stage`.
    pub fn new(stage: Stage, config: NodeConfig, hosts: Hosts) -> Rc<Server> {
        let (listener, config) = (Arc::new(config.admin_listener()), config.broker);
        let listen = HeaderValue::try_from(config.listen.to_string()).expect("an address is ASCII");
        Rc::new(Server { observer: Observer::new(stage, config), hosts, listener, listen })
    }

    /// Serves at most so many connections at a time, forever.
    pub async fn accept(self: Rc<Self>, listener: TcpListener, most: usize) {
        let mut open: ByMachine<JoinHandle<_>> = ByMachine::default();
        loop {
            let Ok((socket, from)) = listener.accept().await else {
                sleep(ACCEPT_AGAIN_AFTER).await;
                continue;
            };
            open.retain(|connection| !connection.is_finished());
            if open.len() >= most
                && let Some(oldest) = open.take_oldest_of_largest()
            {
                oldest.abort();
                let _its_descriptor_is_free = oldest.await;
            }
            open.add(from.ip(), spawn_local(timeout(ADMIN_REPLY_WITHIN, Rc::clone(&self).connect(socket))));
            assert!(open.len() <= most, "the connections are bounded, and each has one page");
        }
    }

    /// The port has plain HTTP, and also TLS if the broker has a certificate.
    async fn connect(self: Rc<Self>, socket: TcpStream) -> std::io::Result<()> {
        let (address, mut first) = (socket.peer_addr()?.ip(), [0]);
        socket.peek(&mut first).await?;
        let acceptor =
            self.observer.stage.security().and_then(|security| security.secrets().acceptor(&self.listener));
        let Some(acceptor) = acceptor.filter(|_| first == [TLS_HANDSHAKE]) else {
            let caller = Caller::new(Arc::clone(&self.listener), address, false);
            self.serve(socket, Visitor { caller, certificate: None }).await;
            return Ok(());
        };
        let (caller, (settings, explain)) =
            (Caller::new(Arc::clone(&self.listener), address, true), acceptor.settings());
        match TlsAcceptor::from(settings).accept(socket).await {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let certificate = chain.first().map(|leaf| leaf.to_vec());
                self.serve(stream, Visitor { caller, certificate }).await;
            }
            Err(error) => {
                if let Some((error, cores)) = explain(&error).zip(self.observer.stage.active_cores()) {
                    let note =
                        async move |core: Rc<Security>| refuse_handshake("a client", &caller, &error, &core);
                    cores.call(HOME_SHARD, note).await;
                }
            }
        }
        Ok(())
    }

    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Unpin, caller: Visitor) {
        let answer = |request| {
            let caller = caller.clone();
            async move {
                let mut response = self.answer(&request, caller).await.unwrap_or_else(refuse);
                response.headers_mut().insert(LISTEN_HEADER, self.listen.clone());
                Ok::<_, Infallible>(response)
            }
        };
        let mut settings = http1::Builder::new();
        settings.keep_alive(false).half_close(true).max_buf_size(MAX_ADMIN_REQUEST_BYTES);
        // The client has its error, or has left.
        let _ = settings.serve_connection(TokioIo::new(stream), service_fn(answer)).await;
    }

    async fn answer(
        &self,
        request: &Request<Incoming>,
        caller: Visitor,
    ) -> Result<Response<Full<Bytes>>, Refusal> {
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "this port only answers GET and HEAD".to_owned()));
        }
        let text =
            |name: HeaderName| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
        let format = Format::accepted(text(header::ACCEPT).unwrap_or_default());
        let path = request.uri().path().trim_end_matches('/');
        let view = path.strip_prefix("/api/v1/top/").and_then(|name| View::from_str(name, true).ok());
        let table = match path {
            "" => return Ok(reply(StatusCode::OK, "text/plain; charset=utf-8", INDEX)),
            "/health/live" => return self.verdict(health::live(&self.observer).await),
            "/health/ready" => return self.verdict(health::ready(&self.observer).await),
            "/health/cluster" => return self.verdict(health::cluster(&self.observer).await),
            "/health/majority" => return self.verdict(health::majority(&self.observer).await),
            "/metrics/partitions" => metrics::OF_PARTITIONS,
            _ if path == "/metrics" || view.is_some() => metrics::OF_NODE,
            _ => return Err((StatusCode::NOT_FOUND, "there is no such page; / lists them".to_owned())),
        };
        self.hosts.check(text(header::HOST))?;
        guards::admit(&self.observer, caller, text(header::AUTHORIZATION)).await?;
        let snapshot = self.observer.snapshot(path.to_lowercase().ends_with("/partitions")).await;
        match view {
            Some(view) => long_page(JSON, snapshot, move |all| json!(top::page(all, view)).to_string()).await,
            None => {
                long_page(format.content_type(), snapshot, move |all| exposition::write(table, all, format))
                    .await
            }
        }
    }

    fn verdict(&self, checked: Result<(), String>) -> Result<Response<Full<Bytes>>, Refusal> {
        checked.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why))?;
        let verdict = json!({ "ok": true, "reason": self.observer.stage.describe() });
        Ok(reply(StatusCode::OK, JSON, format!("{verdict}\n")))
    }
}

async fn long_page(
    content_type: &'static str,
    snapshot: Snapshot,
    write: impl FnOnce(&Snapshot) -> String + Send + 'static,
) -> Result<Response<Full<Bytes>>, Refusal> {
    let written = WRITER.run(move || {
        let mut page = write(&snapshot);
        page.shrink_to_fit();
        let permit = UNREAD.try_acquire_many(page.len().min(MAX_ADMIN_PAGE_BYTES) as u32).ok()?;
        Some(Bytes::from_owner(Unread(page, permit)))
    });
    match written.await {
        Ok(Some(page)) => Ok(reply(StatusCode::OK, content_type, page)),
        Ok(None) => {
            Err((StatusCode::SERVICE_UNAVAILABLE, "other clients have not read their pages yet".to_owned()))
        }
        Err(error) => Err((StatusCode::INTERNAL_SERVER_ERROR, error.to_string())),
    }
}

fn refuse((status, reason): Refusal) -> Response<Full<Bytes>> {
    let mut response = reply(status, JSON, format!("{}\n", json!({ "ok": false, "reason": reason })));
    let required = match status {
        StatusCode::UNAUTHORIZED => Some((header::WWW_AUTHENTICATE, "Basic realm=\"ringlog\"")),
        StatusCode::METHOD_NOT_ALLOWED => Some((header::ALLOW, "GET, HEAD")),
        _ => None,
    };
    response.headers_mut().extend(required.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn reply(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let response = Response::builder().status(status).header(header::CONTENT_TYPE, content_type);
    // The names of groups and clients may look like markup.
    let response =
        response.header(header::X_CONTENT_TYPE_OPTIONS, "nosniff").header(header::CACHE_CONTROL, "no-store");
    response.body(Full::new(body.into())).expect("the headers are constants")
}
