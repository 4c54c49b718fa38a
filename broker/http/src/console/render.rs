//! Turns pages into replies.

use askama::Template;
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ringlog_broker_base::limits::MAX_ADMIN_REQUEST_BYTES;

use super::display::{address, sentence};
use super::form::Input;
use super::icons;
use super::table::{Link, Look, State};
use super::value::{FOLD, FOLD_BODY, FOLD_END};
use super::verdict::Verdict;
use super::view::{Block, Page};
use crate::describe::problem::Problem;
use crate::reply::guard;

/// The path of the form for a user and a password.
pub const LOGIN: &str = "/console/login";
/// The path that ends a session.
pub const LOGOUT: &str = "/console/logout";

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const SECTIONS: [(&str, &str); 8] = [
    ("Overview", "/console"),
    ("Topics", "/console/topics"),
    ("Groups", "/console/groups"),
    ("Gateways", "/console/gateways"),
    ("Schemas", "/console/schemas"),
    ("Nodes", "/console/nodes"),
    ("Clients", "/console/clients"),
    ("Access", "/console/access"),
];

/// A page with the navigation and the header.
#[derive(Template)]
#[template(path = "page.html")]
pub struct Frame {
    pub page: Page,
    pub verdict: Verdict,
    pub ranges: Vec<Link>,
    /// The user's name. Empty if the user is not authenticated.
    pub user: String,
    pub has_session: bool,
}

/// A page without navigation, for a client that is refused or must log in.
#[derive(Template)]
#[template(path = "alone.html")]
struct Alone {
    title: &'static str,
    state: State,
    reason: String,
    /// The address to which the login form is sent.
    login: Option<String>,
    /// The browser reloads the page.
    waits: bool,
}

/// Whether a path of the admin port is for the console.
pub fn has_path(path: &str) -> bool {
    path.strip_prefix("/console").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub fn html(status: StatusCode, template: &impl Template) -> Response {
    let text = template.render().expect("the values of templates cannot fail");
    let headers =
        [(header::CONTENT_TYPE, "text/html; charset=utf-8"), (header::CONTENT_SECURITY_POLICY, POLICY)];
    let mut response = (status, headers, text).into_response();
    guard(&mut response);
    response
}

/// An error page for a refused request. While the broker starts, the browser reloads it.
pub fn refusal_page(problem: &Problem) -> Response {
    let waits = problem.status == StatusCode::SERVICE_UNAVAILABLE;
    let (title, state) = if waits { ("Not serving", State::Warn) } else { ("Refused", State::Bad) };
    html(problem.status, &Alone { title, state, reason: sentence(&problem.reason), login: None, waits })
}

/// The login form, which then redirects to `next`. `failure` is the reason why the last attempt has failed.
pub fn login_page(next: &str, failure: Option<&str>) -> Response {
    let status = if failure.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
    let (reason, login) =
        (failure.map(sentence).unwrap_or_default(), Some(address(LOGIN, &[("next", next)])));
    html(status, &Alone { title: "Log in", state: State::Bad, reason, login, waits: false })
}

/// Receives the fields of the form for a login.
///
/// # Errors
/// If the fields are too long, or the browser disconnects.
pub async fn read_form(body: Body) -> Result<Bytes, Problem> {
    axum::body::to_bytes(body, MAX_ADMIN_REQUEST_BYTES).await.map_err(Problem::invalid)
}

/// Sends the browser to a page of the console, and never to another site.
pub fn redirect(path: &str, parameters: &[(&str, &str)]) -> Response {
    let is_own = has_path(path.split('?').next().unwrap_or_default());
    let location = HeaderValue::try_from(address(path, parameters)).ok().filter(|_| is_own);
    let location = location.unwrap_or(HeaderValue::from_static("/console"));
    (StatusCode::SEE_OTHER, [(header::LOCATION, location)]).into_response()
}

/// The style sheet, the script and the favicons. They are the same for all users, and need no authentication.
pub fn file(path: &str) -> Option<Response> {
    let name = path.strip_prefix("/console/files/")?;
    let colours = [("good", "1a7a3c"), ("unknown", "7d8794"), ("warn", "d49000"), ("bad", "c62a2f")];
    let (content_type, body) = match name {
        "console.css" => ("text/css; charset=utf-8", include_str!("../../assets/console.css").to_owned()),
        "console.js" => {
            ("text/javascript; charset=utf-8", include_str!("../../assets/console.js").to_owned())
        }
        _ => {
            let (state, colour) =
                colours.into_iter().find(|(state, _)| name.strip_suffix(".svg") == Some(state))?;
            let path = icons::path(if state == "good" { "ringlog" } else { state });
            let path = format!(
                r##"<path d="{path}" fill="none" stroke="#{colour}" stroke-width="2" stroke-linecap="round"/>"##
            );
            (
                "image/svg+xml",
                format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">{path}</svg>"#),
            )
        }
    };
    let mut response = ([(header::CONTENT_TYPE, content_type)], body).into_response();
    guard(&mut response);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("max-age=300"));
    Some(response)
}
