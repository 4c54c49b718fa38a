//! Decides who may use the paths with records, and passes their requests to `ringlog_broker_http`.
//!
//! Invariants:
//! - These paths need authentication whenever the ports for records do, also from this machine.
//! - Other machines get them only with `--console`, so an upgrade opens no records on a port that was opened
//!   for metrics. Without authentication, they also need `--insecure`.
//! - A page of another site cannot make a browser change anything.
//!
//! Tested by `this_machine_needs_a_login_for_records`,
//! `other_machines_get_records_only_if_the_operator_says_so` and `pages_of_other_sites_change_nothing`.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap};
use hyper::{Method, Request, Response, StatusCode};
use ringlog_broker_base::config::{Console, Mode};
use ringlog_broker_base::cores::connections::Reserved;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::limits::MAX_HTTP_CONNECTIONS;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_http::console::{self, HasSession, LOGIN, LOGOUT};
use ringlog_broker_http::registry::Port;
use ringlog_broker_http::{Api, Body, Problem, User};
use ringlog_reactor::marks::mutant;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::console::Node;
use super::guards::{self, Hosts, PortClient, Refusal};
use super::inner;
use super::logins::Logins;
use super::sessions::Sessions;
use super::stage::{Phase, Stage};

static CONNECTIONS: Semaphore = Semaphore::const_new(MAX_HTTP_CONNECTIONS);

/// The slot of a connection that has used the API. Such a connection is kept open, and does not count against
/// the limit for probes.
pub type Place = OnceCell<(SemaphorePermit<'static>, Reserved)>;

/// Authenticates requests, and passes them to the handlers.
pub struct Gate {
    console: Console,
    stage: Stage,
    logins: Logins,
    sessions: Sessions,
    /// The number of this node, and the state that all pages of the console share.
    node: OnceCell<(u32, Arc<console::Console>)>,
    /// The threads of the API and of the console. Each is started by its first request.
    api: OnceCell<Api>,
    pages: OnceCell<Api>,
}

impl Gate {
    pub fn new(console: Console, stage: Stage) -> Gate {
        Gate {
            console,
            stage,
            logins: Default::default(),
            sessions: Default::default(),
            node: Default::default(),
            api: Default::default(),
            pages: Default::default(),
        }
    }

    /// Answers a request for a path of the API or of the console, or with `registry` for the schema registry.
    pub async fn answer(
        &self,
        request: Request<Incoming>,
        hosts: &Hosts,
        client: PortClient,
        place: &Place,
        registry: Option<Port>,
    ) -> Result<Response<Body>, Problem> {
        let mut request = request.map(Body::new);
        // An operator who enables the registry wants other machines to use it, so `--console` is ignored.
        let console =
            if registry.is_some() && self.stage.registry().is_on() { Console::On } else { self.console };
        let changes = ![Method::GET, Method::HEAD].contains(request.method());
        let client = check_request(request.headers(), hosts, client, changes, console)?;
        if !request.headers().contains_key(header::AUTHORIZATION)
            && let Some(authorization) = self.sessions.open(request.headers())
        {
            request.headers_mut().insert(header::AUTHORIZATION, authorization);
            request.extensions_mut().insert(HasSession);
        }
        // A user who opens the console has not tried to log in yet, so no refusal is audited.
        let has_proof = request.headers().contains_key(header::AUTHORIZATION) || client.certificate.is_some();
        let opens_page = !changes && console::has_path(request.uri().path());
        if opens_page && !has_proof && client.caller.needs_login() && self.stage.phase() == Phase::Serving {
            return Err(problem(guards::login_needed()));
        }
        let (cores, caller) = self.authenticate(request.headers(), client).await?;
        if place.get().is_none() {
            let free = CONNECTIONS.try_acquire().ok().zip(cores.connections().reserve());
            // If no slot is free, a registry client still gets its answer, and then the connection ends.
            if free.map(|free| place.get_or_init(|| free)).is_none() && registry.is_none() {
                return Err(Problem::unavailable("this broker has no room for another connection"));
            }
        }
        let (node, shared) = self.node(&cores).await.ok_or_else(|| self.not_now())?;
        request.extensions_mut().insert(shared);
        let user = User { dialer: inner::dialer(cores, node, caller.clone()), caller, node };
        Ok(match registry {
            Some(port) => self.stage.registry().answer(request, &user, port).await,
            None => self.api(request.uri().path())?.answer(request, user).await,
        })
    }

    /// Answers a request for the console. A browser that is not logged in gets the login form.
    pub async fn answer_with_page(
        &self,
        request: Request<Incoming>,
        hosts: &Hosts,
        client: PortClient,
        place: &Place,
    ) -> Response<Body> {
        let (uri, is_post) = (request.uri().clone(), request.method() == Method::POST);
        let answered = match console::file(uri.path()).filter(|_| self.console != Console::Off) {
            Some(file) => Ok(file),
            None if [LOGIN, LOGOUT].contains(&uri.path()) => self.log_in_or_out(request, hosts, client).await,
            None => self.answer(request, hosts, client, place, None).await,
        };
        answered.unwrap_or_else(|problem| match problem.status {
            StatusCode::UNAUTHORIZED if !is_post => {
                console::redirect(LOGIN, &[("next", uri.path_and_query().map_or("", |next| next.as_str()))])
            }
            _ => console::refusal_page(&problem),
        })
    }

    async fn log_in_or_out(
        &self,
        request: Request<Incoming>,
        hosts: &Hosts,
        client: PortClient,
    ) -> Result<Response<Body>, Problem> {
        let (mut head, body) = request.into_parts();
        let is_post = head.method == Method::POST;
        // A login changes no data.
        let console = if self.console == Console::ReadOnly { Console::On } else { self.console };
        let client = check_request(&head.headers, hosts, client, is_post, console)?;
        let next = field(head.uri.query().unwrap_or_default().as_bytes(), "next");
        let cookie = match head.uri.path() {
            _ if client.caller.listener.authentication == Mode::Off => None,
            _ if !is_post => return Ok(console::login_page(&next, None)),
            LOGOUT => Some(self.sessions.end(&head.headers)),
            _ => {
                let form = console::read_form(Body::new(body)).await?;
                let authorization = match (field(&form, "user").trim(), field(&form, "password")) {
                    ("", token) => format!("Bearer {}", token.trim()),
                    (user, password) => format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))),
                };
                head.headers
                    .insert(header::AUTHORIZATION, authorization.try_into().map_err(Problem::invalid)?);
                match self.authenticate(&head.headers, client).await {
                    Ok((_, caller)) => {
                        self.sessions.begin(&head.headers, &caller.principal.user, caller.has_tls)
                    }
                    Err(problem) => return Ok(console::login_page(&next, Some(&problem.reason))),
                }
            }
        };
        let mut response = console::redirect(&next, &[]);
        response.headers_mut().extend(cookie.map(|cookie| (header::SET_COOKIE, cookie)));
        Ok(response)
    }

    fn not_now(&self) -> Problem {
        Problem::unavailable(format!("this broker is {}", self.stage.describe()))
    }

    async fn authenticate(
        &self,
        headers: &HeaderMap,
        client: PortClient,
    ) -> Result<(Cores, Caller), Problem> {
        let cores = self.stage.active_cores().filter(|_| self.stage.phase() == Phase::Serving);
        let cores = cores.ok_or_else(|| self.not_now())?;
        let caller = if client.caller.listener.authentication == Mode::Off {
            client.caller
        } else {
            let checked = self.logins.check(&cores, client, text(headers, "authorization")).await;
            checked.ok_or_else(|| self.not_now())?.map_err(problem)?
        };
        check_stranger(&caller)?;
        Ok((cores, caller))
    }

    async fn node(&self, cores: &Cores) -> Option<(u32, Arc<console::Console>)> {
        if let Some(node) = self.node.get() {
            return Some(node.clone());
        }
        let number = cores.call(HOME_SHARD, async |home: Rc<Shard>| home.node().number).await?;
        let host = Box::new(Node { number, cores: cores.clone(), stage: self.stage.clone() });
        let shared = console::Console::new(host, self.console == Console::ReadOnly);
        Some(self.node.get_or_init(|| (number, shared)).clone())
    }

    fn api(&self, path: &str) -> Result<&Api, Problem> {
        let (place, start): (_, fn(_) -> _) =
            if console::has_path(path) { (&self.pages, Api::start_console) } else { (&self.api, Api::start) };
        if let Some(api) = place.get() {
            return Ok(api);
        }
        let api = start(self.stage.registry())
            .map_err(|error| Problem::unavailable(format!("cannot start a thread: {error}")))?;
        Ok(place.get_or_init(|| api))
    }
}

/// The checks that need no authentication.
fn check_request(
    headers: &HeaderMap,
    hosts: &Hosts,
    mut client: PortClient,
    changes: bool,
    console: Console,
) -> Result<PortClient, Problem> {
    hosts.check(text(headers, "host")).map_err(problem)?;
    // A request that a local proxy has forwarded does not count as local.
    client.caller.is_local &=
        !["forwarded", "x-forwarded-for", "x-real-ip"].iter().any(|name| headers.contains_key(*name));
    check_setting(console, &client.caller, changes)?;
    if changes && !is_same_origin(headers) && !mutant("origin-unchecked") {
        return Err(forbidden("a page of another site may change nothing here"));
    }
    Ok(client)
}

/// The value of a field in a URL-encoded form or query.
fn field(encoded: &[u8], name: &str) -> String {
    form_urlencoded::parse(encoded).find(|(own, _)| own == name).unwrap_or_default().1.into_owned()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

fn forbidden(why: &str) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "forbidden", why)
}

fn problem((status, reason): Refusal) -> Problem {
    let code = match status {
        StatusCode::UNAUTHORIZED => "authentication_required",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        _ => "forbidden",
    };
    Problem { status, code, reason }
}

fn check_setting(console: Console, caller: &Caller, changes: bool) -> Result<(), Problem> {
    match console {
        Console::On => {}
        Console::ReadOnly if !changes => {}
        Console::ReadOnly => {
            return Err(forbidden("this broker changes nothing over HTTP: it has --console read-only"));
        }
        Console::Local if caller.is_local || mutant("console-open-after-upgrade") => {}
        Console::Local => {
            return Err(forbidden(
                "only the broker's own machine has these paths; give the broker --console on",
            ));
        }
        _ => return Err(forbidden("this broker has --console off")),
    }
    guards::check_tls(caller).map_err(problem)
}

/// Refuses an unauthenticated client of another machine, unless the listener is marked as insecure.
fn check_stranger(caller: &Caller) -> Result<(), Problem> {
    match caller.listener.authentication {
        _ if caller.proof != Proof::None || caller.is_local || caller.listener.is_insecure => Ok(()),
        Mode::Off => Err(forbidden(
            "this broker has no authentication, so other machines get no records over HTTP; see docs/security.md, or give it --insecure",
        )),
        _ => Err(problem(guards::login_needed())),
    }
}

/// Checks the origin that a browser sends, which a page cannot forge. Other programs send none, and pass.
fn is_same_origin(headers: &HeaderMap) -> bool {
    match (text(headers, "sec-fetch-site"), text(headers, "origin")) {
        (Some(site), _) => ["same-origin", "none"].contains(&site),
        (None, Some(origin)) => {
            let host = origin.split_once("://").map(|(_, host)| host).zip(text(headers, "host"));
            host.is_some_and(|(stated, own)| stated.eq_ignore_ascii_case(own))
        }
        (None, None) => true,
    }
}
