//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Records, queues and the offsets of groups over HTTP. `docs/http.md` and `openapi.yaml` describe them.
//!
//! The admin port accepts and authenticates. It passes each request to an [`Api`], of which the console has
//! its own. Each has a thread, so that a search delays no health check and no producer. `routes` names a
//! handler for each path, and `call` is what a handler gets. Handlers reach the cluster only through an inner
//! client (`users`): the client library, which acts as the user. So the leader of a partition checks ACLs and
//! quotas, as for any client.
//!
//! `describe` has all that the command line shares with this crate. `registry` is the schema registry, and
//! `console` has the pages for people, with the `figures` of all nodes.
#![forbid(unsafe_code)]

mod body;
mod call;
mod cancel;
pub mod console;
mod cursor;
pub mod describe;
mod descriptions;
pub mod figures;
mod filter;
mod groups;
mod jobs;
mod produce;
mod query;
mod read;
mod reading;
pub mod registry;
mod reply;
mod rest_proxy;
mod routes;
mod stream;
mod users;

use std::{future, io};

use axum::Router;
pub use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use ringlog_reactor::{run_in_background, threads};
use tokio::runtime::{Builder, Handle};
use tower_service::Service;

use self::cancel::Cancel;
pub use self::describe::problem::Problem;
use self::registry::Registry;
pub use self::routes::has_path;
pub use self::stream::keep_event_source;
pub use self::users::User;

/// The names of the threads that run the handlers of the API, and those of the console.
pub const THREADS: [&str; 2] = ["admin-api", "admin-console"];

/// The handlers, and their thread.
pub struct Api {
    runtime: Handle,
    router: Router,
    registry: Registry,
}

impl Api {
    /// Starts the thread for the API.
    ///
    /// # Errors
    /// If there is no room for a thread or its descriptors.
    pub fn start(registry: Registry) -> io::Result<Api> {
        Api::on_thread(THREADS[0], || (), routes::router(), registry)
    }

    /// Starts the thread for the console. It has a low priority, because a search can use a whole CPU.
    ///
    /// # Errors
    /// If there is no room for a thread or its descriptors.
    pub fn start_console(registry: Registry) -> io::Result<Api> {
        Api::on_thread(THREADS[1], run_in_background, routes::console_router(), registry)
    }

    fn on_thread(name: &str, prepare: fn(), router: Router, registry: Registry) -> io::Result<Api> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let api = Api { runtime: runtime.handle().clone(), router, registry };
        threads::start(name, move || {
            prepare();
            runtime.block_on(future::pending::<()>());
        })?;
        Ok(api)
    }

    /// Answers the request of an authenticated user. Dropping the future ends the work for it.
    pub async fn answer(&self, mut request: Request<Body>, user: User) -> Response {
        request.extensions_mut().insert(user);
        request.extensions_mut().insert(self.registry.clone());
        let mut router = self.router.clone();
        let answering = self.runtime.spawn(async move { router.call(request).await });
        let _cancel = Cancel(answering.abort_handle());
        let mut response = match answering.await {
            Ok(Ok(response)) => response,
            Err(_) => {
                let why = "the request has failed; the broker's log has the cause";
                Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", why).into_reply()
            }
        };
        reply::guard(&mut response);
        response
    }
}
