//! The paths of the console, each with its function.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ringlog_broker_base::security::caller::Proof;

use super::display::{sentence, shown};
use super::host::{Console, HasSession};
use super::pages::{access, gateways, groups, jump, nodes, overview, record, schemas, topic, topics};
use super::render::{Frame, html, redirect, refusal_page};
use super::survey::RANGES;
use super::table::{Link, State};
use super::verdict::Verdict;
use super::view::{Block, ONLY_VERDICT, Page};
use super::visit::Visit;
use super::{changes, download};
use crate::call::{Answer, Call};
use crate::describe::problem::Problem;
use crate::users::Users;

type MakePage = for<'a> fn(&'a Visit) -> BoxFuture<'a, Result<Page, Problem>>;

/// The function that answers a path. All paths share one closure, because axum compiles its layers again for
/// each type of handler.
#[derive(Clone, Copy)]
enum Handler {
    Page(MakePage),
    Jump,
    Download,
    Change,
}

/// The parameters of all pages and changes.
const PARAMETERS: &[&str] = &[
    "range",
    "tab",
    "find",
    "sort",
    "page",
    "done",
    "internal",
    "name",
    "topic",
    "from",
    "partition",
    "filter",
    "low",
    "high",
    "after",
    "seen",
    "found",
    "format",
    "offsets",
    "version",
    "other",
    "about",
];

const PAGES: &[(&str, MakePage)] = &[
    ("/console", |visit| overview::page(visit).boxed()),
    ("/console/", |visit| overview::page(visit).boxed()),
    ("/console/topics", |visit| topics::page(visit).boxed()),
    ("/console/topics/{topic}", |visit| topic::page(visit).boxed()),
    ("/console/topics/{topic}/{partition}/{offset}", |visit| record::page(visit).boxed()),
    ("/console/groups", |visit| groups::list(visit).boxed()),
    ("/console/group", |visit| groups::page(visit).boxed()),
    ("/console/gateways", |visit| gateways::page(visit).boxed()),
    ("/console/schemas", |visit| schemas::list(visit).boxed()),
    ("/console/subject", |visit| schemas::page(visit).boxed()),
    ("/console/nodes", |visit| nodes::list(visit).boxed()),
    ("/console/nodes/{node}", |visit| nodes::page(visit).boxed()),
    ("/console/clients", |visit| nodes::clients(visit).boxed()),
    ("/console/access", |visit| access::page(visit).boxed()),
    (ONLY_VERDICT, |_| async { Ok(Page::new("Overview")) }.boxed()),
    ("/console/{*other}", |_| {
        async { Err(Problem::new(StatusCode::NOT_FOUND, "", "there is no such page")) }.boxed()
    }),
];

pub fn router() -> Router {
    let pages = PAGES.iter().map(|(path, make)| (MethodFilter::GET, *path, Handler::Page(*make)));
    let others = [
        (MethodFilter::GET, "/console/jump", Handler::Jump),
        (MethodFilter::GET, "/console/download/{topic}", Handler::Download),
        (MethodFilter::POST, "/console/change/{change}", Handler::Change),
    ];
    let users = Arc::<Users>::default();
    let mut router = Router::new();
    for (method, path, handler) in pages.chain(others) {
        let users = Arc::clone(&users);
        router = router.route(path, on(method, move |request| handle(handler, request, users)));
    }
    router
}

async fn handle(handler: Handler, request: Request, users: Arc<Users>) -> Response {
    let answer = match handler {
        Handler::Page(make) => show(request, users, make).await,
        Handler::Jump => go_to(request, users).await,
        Handler::Download => save(request, users).await,
        Handler::Change => change(request, users).await,
    };
    answer.unwrap_or_else(|problem| refusal_page(&problem))
}

/// Begins the visit for a request. Also returns the body, and whether the user has a session.
async fn begin(request: Request, users: Arc<Users>) -> Result<(Visit, Body, bool), Problem> {
    let console = Arc::<Console>::clone(request.extensions().get().expect("the admin port adds it"));
    let (has_session, path) =
        (request.extensions().get::<HasSession>().is_some(), request.uri().path().to_owned());
    let (call, body) = Call::new(request, PARAMETERS, users).await?;
    Ok((Visit::begin(call, path, console).await?, body, has_session))
}

fn frame(visit: &Visit, page: Result<Page, Problem>, has_session: bool) -> Response {
    let status = page.as_ref().err().map_or(StatusCode::OK, |problem| problem.status);
    let mut page = page.unwrap_or_else(|problem| Page {
        title: status.canonical_reason().unwrap_or("Failed").to_owned(),
        blocks: vec![Block::Note(State::Bad, sentence(&problem.reason))],
        source: ONLY_VERDICT,
        ..Page::default()
    });
    if let Some(message) = changes::done(visit.text("done")) {
        page.blocks.insert(0, Block::Note(State::Good, message.to_owned()));
    }
    let range = |range: super::survey::TimeRange| Link {
        is_current: range == visit.range(),
        ..Link::new(range.name, visit.with("range", range.word))
    };
    let caller = &visit.call.user.caller;
    let user = if caller.proof == Proof::None { String::new() } else { shown(&caller.principal.user) };
    html(
        status,
        &Frame {
            page,
            verdict: Verdict::of(&visit.survey),
            ranges: RANGES.map(range).into(),
            user,
            has_session,
        },
    )
}

async fn show(request: Request, users: Arc<Users>, make: MakePage) -> Answer {
    let (visit, _, has_session) = begin(request, users).await?;
    Ok(frame(&visit, make(&visit).await, has_session))
}

async fn go_to(request: Request, users: Arc<Users>) -> Answer {
    let (visit, _, has_session) = begin(request, users).await?;
    Ok(match jump::find(&visit).await {
        Ok(jump::Found::One(address)) => redirect(&address, &[]),
        Ok(jump::Found::Several(page)) => frame(&visit, Ok(*page), has_session),
        Err(problem) => frame(&visit, Err(problem), has_session),
    })
}

async fn save(request: Request, users: Arc<Users>) -> Answer {
    download::records(Call::new(request, PARAMETERS, users).await?.0).await
}

async fn change(request: Request, users: Arc<Users>) -> Answer {
    let (mut visit, body, has_session) = begin(request, users).await?;
    let body = visit.call.receive(body).await?;
    Ok(match changes::make(&visit, &body).await {
        Ok(address) => redirect(&address, &[]),
        Err(problem) => frame(&visit, Err(problem), has_session),
    })
}
