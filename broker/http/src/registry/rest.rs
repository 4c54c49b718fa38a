//! The paths of Confluent's REST API.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderValue, Request, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use ringlog_broker_base::limits::{MAX_REGISTRY_BODY_BYTES, MAX_REGISTRY_REPLIES_BYTES};
use ringlog_reactor::cold::ColdSort;
use ringlog_schemas::registry::{Code, Fields, Mode, Pick, Plan, Proposal, Refusal, State, Version};
use ringlog_security::access::Operation;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::log::Decide;
use super::visit::Visit;
use crate::body;
use crate::describe::problem::Problem;
use crate::reply;

/// Where the registry is on the admin port.
pub const PREFIX: &str = "/registry";
const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// A reply of this size takes no more memory than the buffers of its connection.
const SHORT_REPLY_BYTES: usize = 64 << 10;

/// The bytes of long replies that clients have not read yet.
static UNREAD: Semaphore = Semaphore::const_new(MAX_REGISTRY_REPLIES_BYTES);

/// A reply that counts in [`UNREAD`] until it is dropped.
struct Unread(String, #[expect(dead_code, reason = "it is only dropped")] SemaphorePermit<'static>);

impl AsRef<[u8]> for Unread {
    fn as_ref(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

/// What a handler returns. A string is sent as it is, and not as JSON.
type Reply = Result<Value, Refusal>;

/// One request.
struct Call {
    visit: Visit,
    /// Newer clients send parameters that older registries lack, so unknown ones are ignored.
    query: Vec<(String, String)>,
    body: Bytes,
}

/// Answers a request. `path` is without [`PREFIX`].
pub async fn answer(visit: Visit, request: Request<Body>, path: &str) -> Response {
    let (parts, body) = request.into_parts();
    // The path is split before it is decoded, because a subject may contain `/`.
    let names = path.trim_matches('/').split('/').map(|name| percent_decode_str(name).decode_utf8());
    let Ok(names) = names.collect::<Result<Vec<_>, _>>() else {
        return refuse(Problem::invalid("the path is not UTF-8"));
    };
    let has_body = ["POST", "PUT"].contains(&parts.method.as_str());
    let (body, _room) = match has_body {
        true => match body::receive(&parts.headers, body, MAX_REGISTRY_BODY_BYTES).await {
            Ok((body, room)) => (body, Some(room)),
            Err(problem) => return refuse(problem),
        },
        false => Default::default(),
    };
    let query =
        form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes()).into_owned().collect();
    let method = if parts.method == "HEAD" { "GET" } else { parts.method.as_str() };
    let names = Vec::from_iter(names.iter().map(|name| &**name));
    match route(Call { visit, query, body }, method, &names).await {
        Ok(Value::String(text)) => reply(text),
        Ok(value) => reply(value.to_string()),
        Err(refusal) => error_reply(&refusal),
    }
}

fn reply(text: String) -> Response {
    // Short replies need no room, so that slow readers of long lists do not stop serializers.
    let bytes = if text.len() <= SHORT_REPLY_BYTES { 0 } else { text.len().min(MAX_REGISTRY_REPLIES_BYTES) };
    match UNREAD.try_acquire_many(bytes as u32) {
        Ok(room) => with_type(Response::new(Bytes::from_owner(Unread(text, room)).into())),
        Err(_) => refuse(Problem::unavailable("other clients have not read their replies yet")),
    }
}

/// The reply for a request that a guard of the port has refused, in the shape that clients of a registry
/// know.
pub fn refuse(problem: Problem) -> Response {
    let code = match problem.status {
        StatusCode::FORBIDDEN => Code::NOT_AUTHORIZED,
        status => Code(status.as_u16().into()),
    };
    error_reply(&code.because(problem.reason))
}

fn error_reply(Refusal { code, message }: &Refusal) -> Response {
    let status = StatusCode::from_u16(code.status()).expect("a code begins with its status");
    with_type(reply::reply(status, &json!({ "error_code": code.0, "message": message })))
}

fn with_type(mut response: Response) -> Response {
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    reply::guard(&mut response);
    response
}

#[rustfmt::skip]
async fn route(call: Call, method: &str, path: &[&str]) -> Reply {
    match (method, path) {
        ("GET", [""]) => Ok(json!({})),
        ("GET", ["contexts"]) => Ok(json!(["."])),
        ("GET", ["schemas"]) => call.all_versions().await,
        ("GET", ["schemas", "types"]) => Ok(json!(["AVRO", "JSON", "PROTOBUF"])),
        ("GET", ["schemas", "ids", id]) => call.schema(id).await,
        ("GET", ["schemas", "ids", id, "schema"]) => Ok(call.schema(id).await?["schema"].take()),
        ("GET", ["schemas", "ids", id, "subjects"]) => call.uses_of(id, |one| json!(*one.subject)).await,
        ("GET", ["schemas", "ids", id, "versions"]) => call.uses_of(id, place_of).await,
        ("PUT", ["schemas", "reserved"]) => call.reserve_ids().await,
        ("GET", ["subjects"]) => call.subjects().await,
        ("POST", ["subjects", subject]) => call.look_up(subject).await,
        ("DELETE", ["subjects", subject]) => call.delete_subject(subject).await,
        ("GET", ["subjects", subject, "metadata"]) => call.with_metadata(subject).await,
        ("GET", ["subjects", subject, "versions"]) => call.numbers(subject).await,
        ("POST", ["subjects", subject, "versions"]) => call.register(subject).await,
        ("GET", ["subjects", subject, "versions", pick]) => call.version(subject, pick.parse()?).await,
        ("DELETE", ["subjects", subject, "versions", pick]) => call.delete_version(subject, pick.parse()?).await,
        ("GET", ["subjects", subject, "versions", pick, "schema"]) => Ok(call.version(subject, pick.parse()?).await?["schema"].take()),
        ("GET", ["subjects", subject, "versions", pick, "referencedby"]) => call.referrers(subject, pick.parse()?).await,
        ("POST", ["compatibility", "subjects", subject, "versions"]) => call.compatibility(subject, None).await,
        ("POST", ["compatibility", "subjects", subject, "versions", pick]) => call.compatibility(subject, Some(pick.parse()?)).await,
        ("GET", ["config"] | ["config", _]) => call.config(path.get(1).copied()).await,
        ("PUT" | "DELETE", ["config"] | ["config", _]) => call.change_config(path.get(1).copied(), method == "PUT").await,
        ("GET", ["mode"] | ["mode", _]) => call.mode(path.get(1).copied()).await,
        ("PUT" | "DELETE", ["mode"] | ["mode", _]) => call.change_mode(path.get(1).copied(), method == "PUT").await,
        // Newer clients try paths that older registries lack, and continue only after an error of this shape.
        _ => Err(Code(404).because("the schema registry has no such path with this method; docs/registry.md lists them")),
    }
}

fn place_of(version: &Version) -> Value {
    json!({ "subject": *version.subject, "version": version.number })
}

fn parse_id(text: &str) -> Result<u32, Refusal> {
    text.trim().parse().map_err(|_| Code::UNKNOWN_SCHEMA.because(format!("Schema {text} not found")))
}

/// Boxes a decision. `to_json` converts its answer.
fn with_json_answer<T: 'static>(
    decide: impl Fn(&State) -> Result<Plan<T>, Refusal> + Send + Sync + 'static,
    to_json: fn(T) -> Value,
) -> Decide {
    Box::new(move |state| {
        let Plan { records, cleanup, answer } = decide(state)?;
        Ok(Plan { records, cleanup, answer: to_json(answer) })
    })
}

/// The resource of an audit record.
fn named(subject: Option<&str>) -> String {
    subject.map_or("schema registry".to_owned(), |subject| format!("subject {subject}"))
}

impl Call {
    fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(own, _)| own == name).map(|(_, value)| &**value)
    }

    fn text(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    fn has(&self, switch: &str) -> bool {
        self.text(switch).trim().eq_ignore_ascii_case("true")
    }

    /// The beginning of the subjects of a list. Clients put `:*:` before it for all contexts, or `:.:` for
    /// the default context, which is the only one here.
    fn prefix(&self) -> &str {
        let prefix = self.text("subjectPrefix");
        [":*:", ":.:"].into_iter().find_map(|context| prefix.strip_prefix(context)).unwrap_or(prefix)
    }

    /// Whether a list has soft-deleted items.
    fn with_deleted(&self) -> bool {
        self.has("deleted") || self.has("deletedOnly")
    }

    /// The part of a list that `offset` and `limit` choose. A negative limit means no limit.
    fn page<T>(&self, items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| self.text(name).trim().parse().ok();
        items.into_iter().skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX))
    }

    fn fields(&self) -> Result<Fields, Refusal> {
        let body = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        serde_json::from_slice(body)
            .map_err(|why| Code(400).because(format!("the body is no JSON object: {why}")))
    }

    /// The schema in the body. The user must be allowed to read the schemas that it refers to, because errors
    /// show parts of them, and a reference would make them readable.
    async fn proposal(&self) -> Result<Proposal, Refusal> {
        let mut proposal = Proposal::new(self.fields()?, self.has("normalize"))?;
        for reference in &mut proposal.content.references {
            let pick = if reference.version == -1 { Pick::Latest } else { Pick::Number(reference.version) };
            let missing = |refusal: Refusal| match refusal.code.status() {
                404 => {
                    Code::INVALID_SCHEMA.because(format!("Invalid reference `{}`: {refusal}", reference.name))
                }
                _ => refusal,
            };
            reference.version =
                self.visit.version(&reference.subject, pick, true).await.map_err(missing)?.number;
        }
        Ok(proposal)
    }

    /// Puts the schema of a version into a reply, in the form that `format` asks for.
    fn formatted(&self, version: &Version, mut reply: Value) -> Reply {
        if self.text("format").eq_ignore_ascii_case("serialized") && version.content.kind == "PROTOBUF" {
            let schema = self.visit.log.view().state.parsed(version)?;
            reply["schema"] = json!(schema.serialized().as_deref().unwrap_or(&version.content.text));
        }
        Ok(reply)
    }

    async fn all_versions(&self) -> Reply {
        let (prefix, deleted) = (self.prefix(), self.has("deleted"));
        let subjects = self.visit.subjects(prefix, deleted).await?;
        let most = if self.has("latestOnly") { 1 } else { usize::MAX };
        let state = &self.visit.log.view().state;
        let versions = subjects.iter().flat_map(|subject| {
            Vec::from_iter(state.visible(subject, deleted).rev().take(most)).into_iter().rev()
        });
        // The text of each item is made at once, because JSON values of all would take many times the memory.
        let items = Vec::from_iter(self.page(versions).map(|version| version.to_json().to_string()));
        Ok(Value::String(format!("[{}]", items.join(","))))
    }

    async fn schema(&self, id: &str) -> Reply {
        let version = self.visit.schema(parse_id(id)?).await?;
        let mut reply = version.content.to_json();
        if self.has("fetchMaxId") {
            reply["maxId"] = json!(self.visit.current(|state| Ok(state.highest_id())).await?);
        }
        self.formatted(&version, reply)
    }

    async fn reserve_ids(&self) -> Reply {
        self.visit.check(Operation::AlterConfigs, None).await?;
        let fields = self.fields()?;
        let decide = with_json_answer(move |state| state.reserve_ids(&fields), Value::from);
        let describe = Box::new(|id: &Value| format!("ids up to {id} of {}", named(None)));
        Ok(json!({ "maxId": self.visit.change("alter-configs", decide, describe).await? }))
    }

    async fn uses_of(&self, id: &str, item: fn(&Version) -> Value) -> Reply {
        let id = self.visit.schema(parse_id(id)?).await?.id;
        let all = self.visit.current(|state| Ok(Vec::from_iter(state.with_id(id).cloned()))).await?;
        let all = self.visit.readable(all, |version| &version.subject).await?;
        let mut items = Vec::from_iter(
            all.iter().filter(|one| !one.is_deleted || self.has("deleted")).map(|one| item(one)),
        );
        items.dedup();
        Ok(self.page(items).collect())
    }

    async fn subjects(&self) -> Reply {
        let mut subjects = self.visit.subjects(self.prefix(), self.with_deleted()).await?;
        if self.has("deletedOnly") {
            let state = &self.visit.log.view().state;
            subjects.retain(|subject| state.visible(subject, false).next().is_none());
        }
        Ok(self.page(&subjects).map(|subject| &**subject).collect())
    }

    async fn numbers(&self, subject: &str) -> Reply {
        let mut versions = self.visit.versions(subject, self.with_deleted()).await?;
        versions.retain(|version| version.is_deleted || !self.has("deletedOnly"));
        Ok(self.page(&versions).map(|version| version.number).collect())
    }

    async fn version(&self, subject: &str, pick: Pick) -> Reply {
        let version = self.visit.version(subject, pick, self.has("deleted")).await?;
        self.formatted(&version, version.to_json())
    }

    /// The newest version that has each `key` with its `value` among the properties of its metadata.
    async fn with_metadata(&self, subject: &str) -> Reply {
        let versions = self.visit.versions(subject, self.has("deleted")).await?;
        let has_all = |metadata: &Value| {
            self.all("key").zip(self.all("value")).all(|(key, value)| metadata["properties"][key] == value)
        };
        let found = versions.iter().rfind(|version| version.content.metadata.as_ref().is_some_and(has_all));
        let version = found.ok_or_else(|| Code::UNKNOWN_SCHEMA.because("Schema not found"))?;
        self.formatted(version, version.to_json())
    }

    async fn referrers(&self, subject: &str, pick: Pick) -> Reply {
        self.visit.check(Operation::Read, Some(subject)).await?;
        let ask = |state: &State| {
            let referrers = state.referrers(state.version(subject, pick, true)?);
            Ok(Vec::from_iter(referrers.filter(|one| !one.is_deleted).map(|one| one.id)))
        };
        let mut ids = self.visit.current(ask).await?;
        ids.sort_cold_by(Ord::cmp);
        ids.dedup();
        Ok(self.page(ids).collect())
    }

    async fn look_up(&self, subject: &str) -> Reply {
        self.visit.check(Operation::Read, Some(subject)).await?;
        let (proposal, deleted) = (self.proposal().await?, self.has("deleted"));
        let version = self.visit.known(|state| state.look_up(subject, &proposal, deleted).cloned()).await?;
        self.formatted(&version, version.to_json())
    }

    async fn compatibility(&self, subject: &str, with: Option<Pick>) -> Reply {
        self.visit.check(Operation::Read, Some(subject)).await?;
        let proposal = self.proposal().await?;
        let conflicts = self.visit.current(|state| state.conflicts(subject, with, &proposal)).await?;
        let mut reply = json!({ "is_compatible": conflicts.is_empty() });
        if self.has("verbose") {
            reply["messages"] = json!(conflicts);
        }
        Ok(reply)
    }

    async fn register(&self, subject: &str) -> Reply {
        self.visit.check(Operation::Write, Some(subject)).await?;
        let (proposal, name, subject) = (self.proposal().await?, named(Some(subject)), subject.to_owned());
        if proposal.id.is_some() {
            // All subjects share the ids, and a high id leaves fewer for the others.
            self.visit.check(Operation::AlterConfigs, None).await?;
        }
        let proposal = Arc::new(proposal);
        let decide = {
            let (subject, proposal) = (subject.clone(), Arc::clone(&proposal));
            with_json_answer(move |state| state.register(&subject, &proposal), Value::from)
        };
        let describe = Box::new(move |id: &Value| format!("schema {id} in {name}"));
        let registered = self.visit.change("register", decide, describe).await;
        // A serializer registers its schema at each start, which must also work without a quorum.
        let id = registered.or_else(|refusal| {
            let known = (refusal.code == Code::STORE_FAILED)
                .then(|| self.visit.log.view().state.register(&subject, &proposal).ok());
            let unchanged = known.flatten().filter(|plan| plan.records.is_empty());
            unchanged.map(|plan| Value::from(plan.answer)).ok_or(refusal)
        })?;
        Ok(json!({ "id": id }))
    }

    fn kind_of_delete(&self) -> (bool, &'static str) {
        if self.has("permanent") { (true, "delete-permanently") } else { (false, "delete") }
    }

    async fn delete_subject(&self, subject: &str) -> Reply {
        self.visit.check(Operation::Delete, Some(subject)).await?;
        let (permanent, action) = self.kind_of_delete();
        let name = named(Some(subject));
        let subject = subject.to_owned();
        let decide = with_json_answer(move |state| state.delete_subject(&subject, permanent), Value::from);
        self.visit.change(action, decide, Box::new(|_| name)).await
    }

    async fn delete_version(&self, subject: &str, pick: Pick) -> Reply {
        self.visit.check(Operation::Delete, Some(subject)).await?;
        let (permanent, action) = self.kind_of_delete();
        let name = named(Some(subject));
        let subject = subject.to_owned();
        // Resolves `latest` once, so that a retry does not delete the previous version too.
        let latest = |state: &State| Ok(Pick::Number(state.newest(&subject, permanent)?.number));
        let pick = if pick == Pick::Latest { self.visit.current(latest).await? } else { pick };
        let decide = move |state: &State| state.delete_version(&subject, pick, permanent);
        let describe = Box::new(move |number: &Value| format!("version {number} of {name}"));
        self.visit.change(action, with_json_answer(decide, Value::from), describe).await
    }

    async fn config(&self, subject: Option<&str>) -> Reply {
        self.visit.check(Operation::DescribeConfigs, subject).await?;
        Ok(self.visit.current(|state| state.config(subject, self.has("defaultToGlobal"))).await?.into())
    }

    async fn change_config(&self, subject: Option<&str>, has_value: bool) -> Reply {
        self.visit.check(Operation::AlterConfigs, subject).await?;
        let wanted = has_value.then(|| self.fields()).transpose()?;
        let (name, subject) = (named(subject), subject.map(str::to_owned));
        let decide = move |state: &State| match &wanted {
            Some(fields) => state.set_config(subject.as_deref(), fields),
            None => state.delete_config(subject.as_deref()),
        };
        self.visit.change("alter-configs", with_json_answer(decide, Value::from), Box::new(|_| name)).await
    }

    async fn mode(&self, subject: Option<&str>) -> Reply {
        self.visit.check(Operation::DescribeConfigs, subject).await?;
        let ask = |state: &State| match subject {
            Some(subject) if !self.has("defaultToGlobal") => state.own_mode(subject),
            _ if !self.visit.log.is_writable => Ok(Mode::ReadOnly),
            _ => Ok(state.mode(subject)),
        };
        Ok(json!({ "mode": self.visit.current(ask).await?.name() }))
    }

    async fn change_mode(&self, subject: Option<&str>, has_value: bool) -> Reply {
        self.visit.check(Operation::AlterConfigs, subject).await?;
        let wanted = has_value.then(|| Mode::of(&self.fields()?)).transpose()?;
        if wanted == Some(Mode::Import) {
            self.visit.check(Operation::AlterConfigs, None).await?;
        }
        let (name, subject, force) = (named(subject), subject.map(str::to_owned), self.has("force"));
        let decide = move |state: &State| match wanted {
            Some(mode) => state.set_mode(subject.as_deref(), mode, force),
            None => state.delete_mode(subject.as_deref()),
        };
        let decide = with_json_answer(decide, |mode| json!({ "mode": mode.name() }));
        let describe = move |_: &Value| format!("mode of {name}: {}", wanted.map_or("default", Mode::name));
        self.visit.change("alter-configs", decide, Box::new(describe)).await
    }
}
