//! The paths of the API, each with its parameters and its handler.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{MethodFilter, on};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::call::{Answer, Call};
use crate::describe::problem::Problem;
use crate::users::Users;
use crate::{console, descriptions, groups, jobs, produce, read, rest_proxy, stream};

const PREFIX: &str = "/api/v1";
const OPENAPI: &str = include_str!("../openapi.yaml");

type Handler = fn(Call, Body) -> BoxFuture<'static, Answer>;

/// Method, path, the parameters of the query separated by spaces, and handler.
#[rustfmt::skip]
static ROUTES: &[(Method, &str, &str, Handler)] = &[
    (Method::POST, "/topics/{topic}/records", "key partition header tombstone offset", |call, body| produce::append(call, body).boxed()),
    (Method::GET, "/topics/{topic}/records", "cursor from partition filter committed decode limit wait", |call, _| read::records(call).boxed()),
    (Method::GET, "/topics/{topic}/partitions/{partition}/records/{offset}", "", |call, _| read::value(call).boxed()),
    (Method::GET, "/topics/{topic}/stream", "cursor from partition filter committed decode", |call, _| stream::open(call).boxed()),
    (Method::POST, "/topics/{topic}/queues/{queue}/jobs", "limit wait lock", |call, _| jobs::take(call).boxed()),
    (Method::POST, "/jobs/{job}/ack", "", |call, _| jobs::ack(call).boxed()),
    (Method::POST, "/jobs/{job}/retry", "delay", |call, _| jobs::retry(call).boxed()),
    (Method::POST, "/jobs/{job}/reject", "reason", |call, _| jobs::reject(call).boxed()),
    (Method::POST, "/jobs/{job}/extend", "lock", |call, _| jobs::extend(call).boxed()),
    (Method::GET, "/groups/{group}/offsets", "", |call, _| groups::offsets(call).boxed()),
    (Method::PUT, "/groups/{group}/offsets", "", |call, body| groups::set_offsets(call, body).boxed()),
    (Method::GET, "/topics", "internal", |call, _| descriptions::topics(call).boxed()),
    (Method::GET, "/topics/{topic}", "", |call, _| descriptions::topic(call).boxed()),
    (Method::GET, "/groups", "", |call, _| descriptions::groups(call).boxed()),
    (Method::GET, "/groups/{group}", "", |call, _| descriptions::group(call).boxed()),
    (Method::GET, "/cluster", "", |call, _| descriptions::cluster(call).boxed()),
    (Method::POST, "/v3/clusters/{cluster}/topics/{topic}/records", "", |call, body| rest_proxy::append(call, body).boxed()),
    (Method::GET, "/openapi.yaml", "", |_, _| openapi().boxed()),
];

/// Whether a path is for the API. `/api/v1/top/` is older, and belongs to the metrics.
pub fn has_path(path: &str) -> bool {
    let first = path.strip_prefix(PREFIX).and_then(|rest| rest.strip_prefix('/')?.split('/').next());
    path.starts_with(rest_proxy::PREFIX)
        || first.is_some_and(|first| ROUTES.iter().any(|(_, path, ..)| path.split('/').nth(1) == Some(first)))
}

pub fn router() -> Router {
    let (mut router, users) = (Router::new(), Arc::<Users>::default());
    for (method, path, parameters, handler) in ROUTES {
        let (users, parameters) = (Arc::clone(&users), Arc::<[_]>::from_iter(parameters.split_whitespace()));
        let handle = move |request: Request| async move {
            let (call, body) = Call::new(request, &parameters, users).await?;
            handler(call, body).await
        };
        let method = MethodFilter::try_from(method.clone()).expect("a usual method");
        let prefix = if path.starts_with(rest_proxy::PREFIX) { "" } else { PREFIX };
        router = router.route(&format!("{prefix}{path}"), on(method, handle));
    }
    with_fallbacks(router)
}

pub fn console_router() -> Router {
    with_fallbacks(console::router())
}

fn with_fallbacks(router: Router) -> Router {
    let unknown = |status, what| {
        async move || {
            Problem::new(status, "unknown_route", format!("{what}; {PREFIX}/openapi.yaml lists the requests"))
        }
    };
    router
        .fallback(unknown(StatusCode::NOT_FOUND, "there is no such path"))
        .method_not_allowed_fallback(unknown(StatusCode::METHOD_NOT_ALLOWED, "this path has other methods"))
}

async fn openapi() -> Answer {
    Ok(([(header::CONTENT_TYPE, "application/yaml")], OPENAPI).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each operation of the file as `METHOD PATH PARAMETER...`, without the parameters in paths and headers.
    fn described() -> Vec<String> {
        let paths = OPENAPI.split_once("\npaths:\n").unwrap().1.split_once("\ncomponents:\n").unwrap().0;
        let (mut found, mut path) = (Vec::<String>::new(), "");
        for line in paths.lines() {
            let (depth, text) = (line.len() - line.trim_start().len(), line.trim());
            let name = text
                .strip_prefix("- $ref: '#/components/parameters/")
                .and_then(|rest| rest.strip_suffix('\''));
            match (depth, name.or(text.strip_prefix("- name: "))) {
                (2, _) => path = text.trim_end_matches(':'),
                (4, _) if text != "parameters:" => {
                    found.push(format!("{} {path}", text.trim_end_matches(':').to_uppercase()))
                }
                (8, Some(name)) if name != "Last-Event-ID" => {
                    *found.last_mut().unwrap() += &format!(" {name}")
                }
                _ => {}
            }
        }
        found
    }

    #[test]
    fn the_openapi_file_has_each_route_with_its_parameters() {
        let routes = ROUTES
            .iter()
            .map(|(method, path, parameters, _)| format!("{method} {path} {parameters}").trim().to_owned());
        assert_eq!(described(), Vec::from_iter(routes));
    }

    #[test]
    fn the_paths_of_the_metrics_stay_with_them() {
        assert!(has_path("/api/v1/topics/top/records") && has_path("/api/v1/jobs"));
        assert!(!has_path("/api/v1/top/topics") && !has_path("/api/v1") && !has_path("/metrics"));
    }
}
