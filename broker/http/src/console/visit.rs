//! The request, the client and the cluster's state that the function of a page gets.

use std::sync::Arc;

use ringlog_broker_base::limits::CONSOLE_ANSWER_WITHIN;
use ringlog_client::access::{Operation, Resource};
use ringlog_client::{Admin, Client};
use tokio::time::timeout;

use super::display::address;
use super::host::Console;
use super::survey::{RANGES, Survey, TimeRange};
use super::table::{Link, Table};
use crate::call::Call;
use crate::describe::cluster;
use crate::describe::problem::Problem;

/// Until a cluster has run for this many seconds, its charts have the shortest range.
const YOUNG_FOR: f64 = 1200.0;

/// One request for a page.
pub struct Visit {
    pub call: Call,
    /// The path of the request.
    pub path: String,
    pub client: Client,
    pub admin: Admin,
    pub survey: Survey,
    pub console: Arc<Console>,
}

/// Waits for an answer of the cluster, with a short timeout. The timeout of the client library is too long
/// for a web page.
pub async fn soon<T, E: Into<Problem>>(answer: impl Future<Output = Result<T, E>>) -> Result<T, Problem> {
    let late = |_| Problem::unavailable("the cluster does not answer in time; the overview may say why");
    timeout(2 * CONSOLE_ANSWER_WITHIN, answer).await.map_err(late)?.map_err(Into::into)
}

async fn may(
    console: &Console,
    call: &Call,
    operation: Operation,
    Resource(kind, name): Resource<'_>,
) -> bool {
    console.host.may(call.user.caller.clone(), operation, (kind, name.to_owned())).await
}

impl Visit {
    pub async fn begin(call: Call, path: String, console: Arc<Console>) -> Result<Visit, Problem> {
        let client = soon(call.inner()).await?.client;
        let may_describe = may(&console, &call, Operation::Describe, Resource::CLUSTER).await;
        let status = match may_describe {
            true => soon(cluster::status(&client.admin())).await,
            // A request for the cluster's health would be refused, and would fill the audit topic.
            false => soon(client.admin().cluster(None)).await.map(|known| cluster::Status::of(&known)),
        };
        let survey = Survey::take(Arc::clone(&console), status, call.user.node, may_describe).await;
        Ok(Visit { call, path, admin: client.admin(), client, survey, console })
    }

    /// The value of a parameter, or an empty text.
    pub fn text(&self, name: &str) -> &str {
        self.call.query.all(name).next().unwrap_or_default()
    }

    /// The address of this port, for commands.
    pub fn origin(&self) -> String {
        let scheme = if self.call.user.caller.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.call.header(axum::http::header::HOST))
    }

    pub fn range(&self) -> TimeRange {
        let is_young = self.survey.figures.values().all(|node| node.uptime < YOUNG_FOR);
        let chosen = RANGES.into_iter().find(|range| range.word == self.text("range"));
        chosen.unwrap_or(RANGES[usize::from(!is_young)])
    }

    /// The address of this page with another value of a parameter.
    pub fn with(&self, name: &str, value: &str) -> String {
        address(&self.path, &[self.call.query.without(&[name, "done"]), vec![(name, value)]].concat())
    }

    /// Links to the parts of this page, and the name of the chosen one.
    pub fn tabs(&self, names: &[&'static str]) -> (Vec<Link>, &'static str) {
        let chosen =
            names.iter().find(|name| name.eq_ignore_ascii_case(self.text("tab"))).unwrap_or(&names[0]);
        let link = |name: &&str| Link {
            is_current: name == chosen,
            ..Link::new(name, address(&self.path, &[("tab", &name.to_lowercase())]))
        };
        (names.iter().map(link).collect(), chosen)
    }

    pub fn arranged(&self, table: Table) -> Result<Table, Problem> {
        table.arranged(&self.path, &self.call.query)
    }

    /// Why no user can change anything here.
    pub fn read_only(&self) -> Option<String> {
        self.console.is_read_only.then(|| "This broker has --console read-only".to_owned())
    }

    /// Why the user may not do this.
    pub async fn lacks(&self, operation: Operation, resource: Resource<'_>) -> Option<String> {
        let may = may(&self.console, &self.call, operation, resource).await;
        (!may).then(|| format!("This needs the permission `{operation}` on {resource}"))
    }

    /// Why the user cannot make this change.
    pub async fn cannot(&self, operation: Operation, resource: Resource<'_>) -> Option<String> {
        self.read_only().or(self.lacks(operation, resource).await)
    }

    /// Checks a permission. A refusal gets no audit record, because browsers reload a page every few seconds.
    pub async fn needs(&self, operation: Operation, resource: Resource<'_>) -> Result<(), Problem> {
        let refusal = self.lacks(operation, resource).await;
        refusal.map_or(Ok(()), |why| Err(Problem::of(ringlog_client::ErrorCode::NOT_AUTHORIZED, why)))
    }
}
