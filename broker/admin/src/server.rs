//! Accepts the connections of the admin port, and answers one request on each. Only a connection that has
//! used the API is kept open, and it does not count against the limit for probes.
//!
//! Invariant: clients that are slow, or read nothing, hold a bounded number of pages for a bounded time.
//! Tested by `wrong_requests_and_idle_connections_do_not_keep_probes_out` and
//! `streams_and_probes_do_not_replace_each_other`.

use std::cell::Cell;
use std::convert::Infallible;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::ValueEnum;
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use ringlog_broker_base::config::{Console, ListenerConfig, NodeConfig};
use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::limits::{
    ADMIN_REPLY_WITHIN, HTTP_IDLE_FOR, MAX_ADMIN_PAGE_BYTES, MAX_ADMIN_REQUEST_BYTES,
};
use ringlog_broker_base::net::ports::refuse_handshake;
use ringlog_broker_base::security::by_machine::ByMachine;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_http::registry::{self, Port, Registry};
use ringlog_broker_http::{Body, Problem, console, has_path, keep_event_source};
use ringlog_reactor::Workers;
use serde_json::json;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::api::{Gate, Place};
use super::exposition::{self, Format};
use super::guards::{self, Hosts, PortClient, Refusal};
use super::half_close::Receiving;
use super::observer::{Observer, Snapshot};
use super::recorder::Recorder;
use super::stage::Stage;
use super::top::{self, View};
use super::{health, metrics};

const INDEX: &str = "Ringlog
/console             topics, records, groups and nodes, for a browser
/health/live         the process works, also during a recovery
/health/ready        it serves clients
/health/cluster      all nodes run, and all replicas are in sync
/health/majority     the cluster does not lose its majority if this node stops
/metrics             for Prometheus
/metrics/partitions  the same for each partition
/api/v1/top/topics   for `ringlog top`; also partitions, groups, clients, cores
/api/v1/openapi.yaml the requests for records, queues and groups
/registry/subjects   the schema registry, with --registry on
";
/// All answers have this header with the broker's `--listen`, so that a command knows which broker answered.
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
    gate: Gate,
    hosts: Hosts,
    listener: Arc<ListenerConfig>,
    /// The value of [`LISTEN_HEADER`].
    listen: HeaderValue,
    /// The port that is served. The port of `--registry-listen` has only the registry.
    port: Port,
    has_console: bool,
}

/// A connection with or without TLS. As a trait object, both kinds share one copy of hyper's server.
trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// What a request is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Health or metrics.
    Probe,
    Api,
    Console,
    Registry,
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
    /// Creates the server of the node that reports to `stage`.
    pub fn new(stage: Stage, config: NodeConfig, hosts: Hosts, port: Port) -> Rc<Server> {
        let gate = Gate::new(config.console, stage.clone());
        let has_console = port == Port::Admin && config.console != Console::Off;
        let (listener, config) = (Arc::new(config.admin_listener()), config.broker);
        let listen = HeaderValue::try_from(config.listen.to_string()).expect("an address is ASCII");
        Rc::new(Server {
            observer: Observer::new(stage, config),
            gate,
            hosts,
            listener,
            listen,
            port,
            has_console,
        })
    }

    /// Serves at most `most` connections at a time, forever.
    pub async fn accept(self: Rc<Self>, listener: TcpListener, most: usize) {
        if self.has_console {
            let (this, requests) = (Rc::clone(&self), self.observer.stage.requests());
            spawn_local(async move { Recorder::run(&this.observer, requests).await });
        }
        let mut open: ByMachine<(JoinHandle<()>, Weak<Place>)> = ByMachine::default();
        loop {
            let Ok((socket, from)) = listener.accept().await else {
                sleep(ACCEPT_AGAIN_AFTER).await;
                continue;
            };
            open.retain(|(_, place)| place.upgrade().is_some_and(|place| place.get().is_none()));
            if open.len() >= most
                && let Some((oldest, _)) = open.take_oldest_of_largest()
            {
                oldest.abort();
                let _its_descriptor_is_free = oldest.await;
            }
            let place = Rc::<Place>::default();
            let weak = Rc::downgrade(&place);
            open.add(from.ip(), (spawn_local(Rc::clone(&self).keep(socket, place)), weak));
            assert!(open.len() <= most, "the connections are bounded, and each has one page");
        }
    }

    /// Serves a connection for a limited time, or without that limit if it gets a slot of the API.
    async fn keep(self: Rc<Self>, socket: TcpStream, place: Rc<Place>) {
        let mut serving = pin!(self.connect(socket, &place));
        if timeout(ADMIN_REPLY_WITHIN, &mut serving).await.is_err() && place.get().is_some() {
            // Ignores the result: the client has received the error, or has disconnected.
            let _ = serving.await;
        }
    }

    /// Serves a connection with plain HTTP, or with TLS if the client asks and the broker has a certificate.
    async fn connect(&self, socket: TcpStream, place: &Place) -> std::io::Result<()> {
        socket.set_nodelay(true)?;
        // This also closes a connection whose client is alive but reads nothing.
        SockRef::from(&socket).set_tcp_user_timeout(Some(HTTP_IDLE_FOR))?;
        let (address, mut first) = (socket.peer_addr()?.ip(), [0]);
        socket.peek(&mut first).await?;
        let acceptor =
            self.observer.stage.security().and_then(|security| security.secrets().acceptor(&self.listener));
        let Some(acceptor) = acceptor.filter(|_| first == [TLS_HANDSHAKE]) else {
            let caller = Caller::new(Arc::clone(&self.listener), address, false);
            self.serve(Box::new(socket), PortClient { caller, certificate: None }, place).await;
            return Ok(());
        };
        let (caller, (settings, explain)) =
            (Caller::new(Arc::clone(&self.listener), address, true), acceptor.settings());
        match TlsAcceptor::from(settings).accept(socket).await {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let certificate = chain.first().map(|leaf| leaf.to_vec());
                self.serve(Box::new(stream), PortClient { caller, certificate }, place).await;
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

    async fn serve(&self, stream: Box<dyn Stream>, client: PortClient, place: &Place) {
        let is_patient = Cell::new(false);
        let answer = |request: Request<Incoming>| {
            let client = client.clone();
            let kind = self.kind_of(request.uri().path());
            is_patient.set(kind == Kind::Probe);
            async move {
                let mut response = self.answer_any(kind, request, client, place).await;
                if place.get().is_none() || kind == Kind::Probe {
                    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                }
                response.headers_mut().insert(LISTEN_HEADER, self.listen.clone());
                Ok::<_, Infallible>(response)
            }
        };
        let mut settings = http1::Builder::new();
        settings
            .max_buf_size(MAX_ADMIN_REQUEST_BYTES)
            .timer(TokioTimer::new())
            .header_read_timeout(HTTP_IDLE_FOR);
        let (stream, sending) = tokio::io::split(stream);
        let stream = tokio::io::join(Receiving { stream, is_patient: &is_patient }, sending);
        // Ignores the result: the client has received the error, or has disconnected.
        let _ = settings.serve_connection(TokioIo::new(stream), service_fn(answer)).await;
    }

    fn kind_of(&self, path: &str) -> Kind {
        match path {
            _ if self.port == Port::Own || Registry::has_path(path) => Kind::Registry,
            _ if console::has_path(path) => Kind::Console,
            _ if has_path(path) => Kind::Api,
            _ => Kind::Probe,
        }
    }

    async fn answer_any(
        &self,
        kind: Kind,
        request: Request<Incoming>,
        client: PortClient,
        place: &Place,
    ) -> Response<Body> {
        match kind {
            Kind::Registry => self.answer_for_registry(request, client, place).await,
            Kind::Console => self.gate.answer_with_page(request, &self.hosts, client, place).await,
            Kind::Api => {
                let is_event_source =
                    request.headers().get(header::ACCEPT).is_some_and(|it| it == "text/event-stream");
                let answered = self.gate.answer(request, &self.hosts, client, place, None).await;
                let response = answered.unwrap_or_else(Problem::into_reply);
                if is_event_source { keep_event_source(response) } else { response }
            }
            Kind::Probe => self.answer(&request, client).await.unwrap_or_else(refuse),
        }
    }

    async fn answer_for_registry(
        &self,
        request: Request<Incoming>,
        client: PortClient,
        place: &Place,
    ) -> Response<Body> {
        let answered = self.gate.answer(request, &self.hosts, client, place, Some(self.port)).await;
        let response = answered.unwrap_or_else(registry::refuse);
        self.observer.stage.registry().count(self.port, response.status());
        response
    }

    async fn answer(
        &self,
        request: &Request<Incoming>,
        client: PortClient,
    ) -> Result<Response<Body>, Refusal> {
        if ![Method::GET, Method::HEAD].contains(request.method()) {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "this path only answers GET and HEAD".to_owned()));
        }
        let text =
            |name: HeaderName| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
        let format = Format::accepted(text(header::ACCEPT).unwrap_or_default());
        let path = request.uri().path().trim_end_matches('/');
        let view = path.strip_prefix("/api/v1/top/").and_then(|name| View::from_str(name, true).ok());
        let table = match path {
            // Only a browser that opens a page sends this header.
            "" if self.has_console && request.headers().contains_key(header::UPGRADE_INSECURE_REQUESTS) => {
                return Ok(console::redirect("/console", &[]));
            }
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
        guards::admit(&self.observer, client, text(header::AUTHORIZATION)).await?;
        let snapshot = self.observer.snapshot(path.to_lowercase().ends_with("/partitions")).await;
        match view {
            Some(view) => long_page(JSON, snapshot, move |all| json!(top::page(all, view)).to_string()).await,
            None => {
                long_page(format.content_type(), snapshot, move |all| exposition::write(table, all, format))
                    .await
            }
        }
    }

    fn verdict(&self, checked: Result<(), String>) -> Result<Response<Body>, Refusal> {
        checked.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why))?;
        let verdict = json!({ "ok": true, "reason": self.observer.stage.describe() });
        Ok(reply(StatusCode::OK, JSON, format!("{verdict}\n")))
    }
}

async fn long_page(
    content_type: &'static str,
    snapshot: Snapshot,
    write: impl FnOnce(&Snapshot) -> String + Send + 'static,
) -> Result<Response<Body>, Refusal> {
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

fn refuse((status, reason): Refusal) -> Response<Body> {
    let mut response = reply(status, JSON, format!("{}\n", json!({ "ok": false, "reason": reason })));
    let required = match status {
        StatusCode::UNAUTHORIZED => Some((header::WWW_AUTHENTICATE, "Basic realm=\"ringlog\"")),
        StatusCode::METHOD_NOT_ALLOWED => Some((header::ALLOW, "GET, HEAD")),
        _ => None,
    };
    response.headers_mut().extend(required.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn reply(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let response = Response::builder().status(status).header(header::CONTENT_TYPE, content_type);
    // The names of groups and clients may look like markup.
    let response =
        response.header(header::X_CONTENT_TYPE_OPTIONS, "nosniff").header(header::CACHE_CONTROL, "no-store");
    response.body(Body::from(body.into())).expect("the headers are constants")
}
