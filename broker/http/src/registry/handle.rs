//! Starts the registry, and lets other threads use it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::{future, io, thread};

use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use ringlog_broker_base::config::RegistryMode;
use ringlog_broker_base::security::registry_link::{IdsRequest, RegistryLink};
use ringlog_protocol::schema_id;
use ringlog_reactor::mailbox::Receiver;
use ringlog_schemas::registry::{Refusal, Version};
use tokio::runtime::{Builder, Handle};

use super::decoding::{Decoded, Decoder};
use super::host::Host;
use super::log::Log;
use super::rest::{self, PREFIX};
use super::visit::Visit;
use crate::describe::problem::Problem;
use crate::users::User;

/// The name of the thread that follows `_schemas` and answers the requests.
pub const THREAD: &str = "registry";
/// The stack size of the thread. Parsers recurse for each level of a schema, and the parsers of other crates
/// have large stack frames.
const STACK_BYTES: usize = 16 << 20;

/// The schema registry of a node. Clones share one registry. The default is a registry that is off.
#[derive(Clone, Default)]
pub struct Registry(Option<Arc<Running>>);

struct Running {
    runtime: Handle,
    log: Arc<Log>,
    host: Arc<dyn Host>,
    decoder: Decoder,
    requests: Mutex<BTreeMap<(Port, u16), u64>>,
}

/// Where a request has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    /// The paths begin with `/registry`.
    Admin,
    /// The port of `--registry-listen`.
    Own,
}

impl Port {
    /// The port's label in metrics.
    pub fn name(self) -> &'static str {
        if self == Port::Admin { "admin" } else { "registry" }
    }
}

/// The registry's figures for the metrics.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// The number of versions, with the soft-deleted ones.
    pub versions: usize,
    /// The records of `_schemas` that could not be read.
    pub skipped: u64,
    /// The answered requests, by port and HTTP status.
    pub requests: BTreeMap<(Port, u16), u64>,
}

impl Running {
    fn visit(&self, user: &User) -> Visit {
        Visit { log: Arc::clone(&self.log), host: Arc::clone(&self.host), caller: user.caller.clone() }
    }
}

impl Registry {
    /// Starts the thread, unless the mode is off. It reads the topic as soon as the node serves clients.
    ///
    /// # Errors
    /// If there is no room for a thread or its descriptors.
    pub fn start(mode: RegistryMode, host: Arc<dyn Host>) -> io::Result<Registry> {
        if mode == RegistryMode::Off {
            return Ok(Registry(None));
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (link, from_cores) = RegistryLink::new();
        let log = Log::new(mode == RegistryMode::On, link);
        let running = Running {
            runtime: runtime.handle().clone(),
            log: Arc::new(log),
            host,
            decoder: Default::default(),
            requests: Default::default(),
        };
        let (log, host) = (Arc::clone(&running.log), Arc::clone(&running.host));
        runtime.spawn(async move {
            if let Some(user) = host.own_user().await {
                log.follow(user).await;
            }
        });
        runtime.spawn(answer_cores(Arc::clone(&running.log), from_cores));
        let thread = thread::Builder::new().name(THREAD.to_owned()).stack_size(STACK_BYTES);
        thread.spawn(move || runtime.block_on(future::pending::<()>()))?;
        Ok(Registry(Some(Arc::new(running))))
    }

    /// Whether the node has a registry.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// The mailbox through which cores ask the registry. `None`: the registry is off.
    pub fn link(&self) -> Option<RegistryLink> {
        self.0.as_ref().map(|running| running.log.link.clone())
    }

    /// Whether a path of the admin port is for the registry.
    pub fn has_path(path: &str) -> bool {
        path.strip_prefix(PREFIX).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Answers the request of an authenticated user.
    pub async fn answer(&self, request: Request<Body>, user: &User, port: Port) -> Response {
        let Some(running) = &self.0 else {
            let why = "this broker has no schema registry; give it --registry on";
            return rest::refuse(Problem::new(StatusCode::NOT_FOUND, "unknown_route", why));
        };
        let (visit, path) = (running.visit(user), request.uri().path());
        let path = path.strip_prefix(PREFIX).filter(|_| port == Port::Admin).unwrap_or(path).to_owned();
        let answering = running.runtime.spawn(async move { rest::answer(visit, request, &path).await });
        answering.await.unwrap_or_else(|_| {
            let why = "the request has failed; the broker's log has the cause";
            rest::refuse(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", why))
        })
    }

    /// Counts a reply for the metrics, also a refusal by the port's checks.
    pub fn count(&self, port: Port, status: StatusCode) {
        if let Some(running) = &self.0 {
            let mut requests = running.requests.lock().unwrap_or_else(PoisonError::into_inner);
            *requests.entry((port, status.as_u16())).or_default() += 1;
        }
    }

    /// The figures for the metrics. `None`: the registry is off.
    pub fn figures(&self) -> Option<Figures> {
        let running = self.0.as_ref()?;
        let requests = running.requests.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let state = &running.log.view().state;
        Some(Figures { versions: state.version_count(), skipped: state.skipped(), requests })
    }

    /// A key or a value as JSON, or why it is not decoded. `None`: it does not begin with a schema id, or the
    /// registry is off. The work is done on the calling thread.
    pub async fn decode(&self, user: &User, value: &[u8]) -> Option<Result<Decoded, String>> {
        let (running, (id, payload)) = self.0.as_ref().zip(schema_id(value))?;
        Some(running.decoder.decode(&running.visit(user), id, payload).await)
    }

    /// The latest version of each subject that the user may read, in the order of their names. Empty if the
    /// registry is off.
    ///
    /// # Errors
    /// If the topic cannot be read to its end.
    pub async fn subjects(&self, user: &User) -> Result<Vec<Arc<Version>>, Problem> {
        let Some(running) = &self.0 else { return Ok(Vec::new()) };
        let subjects = running.visit(user).subjects("", false).await.map_err(problem)?;
        let state = &running.log.view().state;
        Ok(subjects.iter().filter_map(|subject| state.newest(subject, false).ok().cloned()).collect())
    }

    /// The name of the compatibility level that holds for a subject. `None`: the registry is off, or the user
    /// may not see it.
    pub async fn level(&self, user: &User, subject: &str) -> Option<&'static str> {
        let visit = self.0.as_ref()?.visit(user);
        visit.readable(vec![Arc::from(subject)], |subject| subject).await.ok()?.pop()?;
        Some(visit.log.view().state.level(Some(subject)).name)
    }

    /// The versions of a subject, the oldest first, with the soft-deleted ones. Empty if there is no such
    /// subject, or the registry is off.
    ///
    /// # Errors
    /// If the user may not read the subject, or the topic cannot be read to its end.
    pub async fn versions(&self, user: &User, subject: &str) -> Result<Vec<Arc<Version>>, Problem> {
        let Some(running) = &self.0 else { return Ok(Vec::new()) };
        match running.visit(user).versions(subject, true).await {
            Err(refusal) if refusal.code.status() == 404 => Ok(Vec::new()),
            found => found.map_err(problem),
        }
    }
}

/// Each request has a task, so that one that waits for the end of `_schemas` delays no other.
async fn answer_cores(log: Arc<Log>, from_cores: Receiver<IdsRequest>) {
    while let Some(IdsRequest { subject, ids, answer }) = from_cores.recv().await {
        let log = Arc::clone(&log);
        tokio::spawn(async move { answer.send(log.unknown_ids(&subject, ids).await) });
    }
}

fn problem(refusal: Refusal) -> Problem {
    match refusal.code.status() {
        403 => Problem::new(StatusCode::FORBIDDEN, "forbidden", refusal),
        _ => Problem::unavailable(refusal),
    }
}
