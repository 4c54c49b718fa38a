//! The changes that the forms make. Each change is a request of the user's inner client, so the cluster
//! checks and audits it.

use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, StatusCode, header};
use ringlog_broker_base::limits::{
    CONSOLE_ANSWER_WITHIN, HTTP_REPLY_BYTES, HTTP_REQUEST_WITHIN, MAX_HTTP_RECORDS,
};
use ringlog_broker_base::metadata::topic_config::REPLICAS;
use ringlog_broker_base::security::typed_acls::check_name;
use ringlog_client::access::{Entity, Name, Rate};
use ringlog_client::{ChangeCluster, ErrorCode};
use ringlog_reactor::units::parse_bytes;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::display::{address, group_path, in_path, record_path, shown, topic_path};
use super::pages::access::rule_of;
use super::pages::schemas::subject_path;
use super::visit::Visit;
use crate::cursor::Cursor;
use crate::describe::dead_letters::{self, Decision, Gone};
use crate::describe::problem::Problem;
use crate::describe::{position, setting_values};
use crate::produce;
use crate::query::number_in;
use crate::registry::{self, Port};

/// Each change, and the message that the next page shows.
const DONE: &[(&str, &str)] = &[
    ("create-topic", "The topic is created."),
    ("add-partitions", "The partitions are added."),
    ("alter-topic", "The setting is changed."),
    ("delete-topic", "The topic is deleted."),
    ("produce", "The record is on stable storage."),
    ("set-offsets", "The offsets are set."),
    ("delete-group", "The group is deleted."),
    ("alter-queue", "The setting is changed."),
    ("delete-queue", "The queue is deleted."),
    ("redrive", "The records are ready again."),
    ("discard", "The records are given up."),
    ("drain", "Other nodes take over its partitions."),
    ("undrain", "The node may lead again."),
    ("balance", "Replicas move where the nodes have uneven shares."),
    ("add-user", "The user is added."),
    ("set-password", "The password is set."),
    ("remove-user", "The user is removed."),
    ("add-acl", "The ACL is added."),
    ("remove-acl", "The ACL is removed."),
    ("set-quota", "The quota is set."),
    ("remove-quota", "The quota is removed."),
    ("register-schema", "The schema is registered."),
    ("check-schema", "The schema is compatible. Nothing was registered."),
    ("delete-subject", "The subject is deleted."),
];

/// The message that a page shows after this change.
pub fn done(change: &str) -> Option<&'static str> {
    DONE.iter().find(|(name, _)| *name == change).map(|(_, message)| *message)
}

/// A form that was sent.
struct Sent<'a> {
    visit: &'a Visit,
    fields: Vec<(String, String)>,
}

/// Makes the change that the path names. Returns the address of the next page.
pub async fn make(visit: &Visit, body: &[u8]) -> Result<String, Problem> {
    let fields = form_urlencoded::parse(body)
        .take(32)
        .map(|(name, value)| (name.into_owned(), value.replace("\r\n", "\n")));
    let (sent, change) = (Sent { visit, fields: fields.collect() }, visit.call.part("change"));
    let making = async {
        match change.rsplit('-').next().unwrap_or_default() {
            "topic" | "partitions" | "produce" => sent.change_topic(change).await,
            "offsets" | "group" | "queue" | "redrive" | "discard" => sent.change_group(change).await,
            "drain" | "undrain" | "balance" => sent.change_cluster(change).await,
            "schema" | "subject" => sent.change_subject(change).await,
            _ => sent.change_access(change).await,
        }
    };
    let late =
        |_| Problem::outcome_unknown("the cluster has not answered in time; the change may be made or not");
    let next = timeout(HTTP_REQUEST_WITHIN + CONSOLE_ANSWER_WITHIN, making).await.map_err(late)??;
    Ok(match done(change) {
        Some(_) => format!("{next}{}done={change}", if next.contains('?') { '&' } else { '?' }),
        None => next,
    })
}

fn unknown() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_route", "there is no such form")
}

impl Sent<'_> {
    /// A field, as it was typed.
    fn exact(&self, name: &str) -> &str {
        self.fields.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }

    /// A parameter of the form's address, or else a field without the spaces around it.
    fn text(&self, name: &str) -> &str {
        Some(self.visit.text(name)).filter(|text| !text.is_empty()).unwrap_or(self.exact(name).trim())
    }

    fn number(&self, name: &str, least: u32, most: u32) -> Result<u32, Problem> {
        number_in(self.text(name), &(least..=most)).map_err(|why| Problem::invalid(format!("{name}: {why}")))
    }

    /// The name in this field, if the user has confirmed it by typing it again.
    fn confirmed(&self, name: &str) -> Result<&str, Problem> {
        let name = self.text(name);
        let is_confirmed = [name.trim(), shown(name).trim()].contains(&self.text("confirm"));
        is_confirmed
            .then_some(name)
            .ok_or_else(|| Problem::invalid("that is another name, so nothing was changed"))
    }

    /// The lines of a field, each as `NAME=VALUE`.
    fn pairs(&self, name: &str) -> Result<Vec<(&str, &str)>, Problem> {
        let lines = self.exact(name).lines().filter(|line| !line.trim().is_empty());
        lines
            .map(|line| {
                line.split_once('=').ok_or_else(|| Problem::invalid(format!("`{}` lacks a `=`", shown(line))))
            })
            .collect()
    }

    fn about<T: serde::de::DeserializeOwned>(&self) -> Result<T, Problem> {
        serde_json::from_str(self.text("about"))
            .map_err(|_| Problem::invalid("the address of this form is not complete"))
    }

    async fn change_topic(&self, change: &str) -> Result<String, Problem> {
        let (admin, topic) = (&self.visit.admin, self.text("topic"));
        let tab = |tab| address(&topic_path(topic), &[("tab", tab)]);
        match change {
            "create-topic" => {
                let mut new = admin.create_topic(self.text("name")).partitions(self.number(
                    "partitions",
                    1,
                    u32::MAX,
                )?);
                let replicas = Some((REPLICAS, self.text("replicas"))).filter(|(_, count)| !count.is_empty());
                for (key, value) in self.pairs("set")?.into_iter().chain(replicas) {
                    new = new.config(key.trim(), setting_values::plain(key.trim(), value.trim()));
                }
                Ok(topic_path(&new.send().await?.name))
            }
            "add-partitions" => Ok(admin
                .add_partitions(topic, self.number("partitions", 1, u32::MAX)?)
                .await
                .map(|()| tab("partitions"))?),
            "alter-topic" => {
                let (key, value) =
                    (self.text("name"), Some(self.text("value")).filter(|value| !value.is_empty()));
                admin
                    .alter_topic(
                        topic,
                        [(key.to_owned(), value.map(|value| setting_values::plain(key, value)))],
                    )
                    .await?;
                Ok(tab("settings"))
            }
            "delete-topic" => Ok(admin
                .delete_topic(self.confirmed("topic")?)
                .await
                .map(|()| "/console/topics".to_owned())?),
            // If all disks are full, the producer would wait for space until its timeout.
            "produce"
                if self
                    .visit
                    .survey
                    .status
                    .as_ref()
                    .is_ok_and(|all| all.nodes.iter().all(|one| one.disk_full)) =>
            {
                Err(Problem::of(
                    ErrorCode::DiskFull,
                    "the disk is full; delete a topic, or lower a retention",
                ))
            }
            "produce" => self.produce(topic).await,
            _ => Err(unknown()),
        }
    }

    async fn produce(&self, topic: &str) -> Result<String, Problem> {
        let (value, is_tombstone) = (self.exact("value").to_owned(), !self.text("tombstone").is_empty());
        let mut record = produce::with_value(value.into(), is_tombstone)?;
        if !self.exact("key").is_empty() {
            record = record.key(self.exact("key").to_owned());
        }
        if !self.text("partition").is_empty() {
            record = record.partition(self.number("partition", 0, u32::MAX)?);
        }
        let record = self
            .pairs("headers")?
            .into_iter()
            .fold(record, |record, (name, value)| record.header(name, value.to_owned()));
        let acked =
            produce::deliver(&self.visit.call.inner().await?.producer, topic, &[record]).await.remove(0)?;
        Ok(record_path(topic, acked.partition, acked.offset))
    }

    async fn change_group(&self, change: &str) -> Result<String, Problem> {
        let (admin, name, topic) = (&self.visit.admin, self.text("name"), self.text("topic"));
        match change {
            "preview-offsets" => {
                position::parse(self.text("from")).map_err(|why| Problem::invalid(format!("To: {why}")))?;
                return Ok(address(
                    "/console/group",
                    &["name", "topic", "from", "partition"].map(|name| (name, self.text(name))),
                ));
            }
            "set-offsets" => {
                let cursor: Cursor = self.text("offsets").parse().map_err(Problem::invalid)?;
                if admin.topic(topic).await?.id != cursor.topic_id {
                    return Err(Problem::topic_deleted("these offsets are for a topic that was deleted"));
                }
                let offsets = cursor
                    .offsets
                    .into_iter()
                    .map(|(partition, offset)| ((topic.to_owned(), partition), offset));
                admin.set_group_offsets(name, offsets).await?;
            }
            "alter-queue" => {
                let value = |value: &str| Some(value.trim().to_owned()).filter(|value| !value.is_empty());
                admin
                    .alter_queue(
                        name,
                        Vec::from_iter(
                            self.pairs("set")?
                                .into_iter()
                                .map(|(key, new)| (key.trim().to_owned(), value(new))),
                        ),
                    )
                    .await?;
            }
            "redrive" | "discard" => {
                let decision =
                    if change == "redrive" { Decision::Redrive(Gone::Stop) } else { Decision::Discard };
                dead_letters::decide_first(
                    &self.visit.client,
                    name,
                    self.number("count", 1, MAX_HTTP_RECORDS as u32)? as usize,
                    decision,
                )
                .await?;
            }
            "delete-group" => admin.delete_group(self.confirmed("name")?).await?,
            "delete-queue" => admin.delete_queue(self.confirmed("name")?).await?,
            _ => return Err(unknown()),
        }
        Ok(if change.starts_with("delete") { "/console/groups".to_owned() } else { group_path(name) })
    }

    async fn change_cluster(&self, change: &str) -> Result<String, Problem> {
        let change = match change {
            "balance" => ChangeCluster::Balance,
            "drain" | "undrain" => {
                ChangeCluster::Drain { node: self.number("name", 1, u32::MAX)?, on: change == "drain" }
            }
            _ => return Err(unknown()),
        };
        self.visit.admin.change_cluster(change).await?;
        Ok("/console/nodes".to_owned())
    }

    async fn change_access(&self, change: &str) -> Result<String, Problem> {
        let (admin, name) = (&self.visit.admin, self.text("name"));
        let rule = || rule_of(|name| self.text(name)).map_err(Problem::invalid);
        match change {
            "add-user" if admin.users().await?.iter().any(|(user, _)| user == name) => {
                return Err(Problem::new(StatusCode::CONFLICT, "", "this user exists already"));
            }
            "add-user" | "set-password" => {
                admin.set_password(name, self.exact("password").as_bytes(), Default::default()).await?
            }
            "remove-user" => admin.remove_user(self.confirmed("name")?).await?,
            "add-acl" => {
                let rule = rule()?;
                check_name(&rule).map_err(Problem::invalid)?;
                admin.add_rules(&[rule]).await?
            }
            "remove-acl" => admin.remove_rules(&[self.about()?]).await?,
            "test-acl" => {
                return Ok(address(
                    "/console/access",
                    &[("tab", "acls"), ("about", &json!(rule()?).to_string())],
                ));
            }
            "set-quota" => {
                let [user, client] = ["who", "client"].map(|name| match self.text(name) {
                    "" => Name::Any,
                    "*" => Name::Default,
                    name => Name::Is(name.to_owned()),
                });
                let rates =
                    [("produce", Rate::Produce), ("consume", Rate::Consume), ("requests", Rate::Requests)];
                let (_, rate) =
                    rates.into_iter().find(|(word, _)| *word == self.text("rate")).ok_or_else(unknown)?;
                let limit =
                    parse_bytes(self.text("limit").trim_end_matches("/s")).map_err(Problem::invalid)?;
                admin.set_quotas(&Entity { user, client }, &[(rate, Some(limit as f64))]).await?;
            }
            "remove-quota" => {
                let (user, client) = self.about()?;
                admin
                    .set_quotas(
                        &Entity { user, client },
                        &Vec::from_iter(Rate::ALL.iter().map(|rate| (*rate, None))),
                    )
                    .await?;
            }
            _ => return Err(unknown()),
        }
        let tab = if change.ends_with("acl") {
            "acls"
        } else if change.ends_with("quota") {
            "quotas"
        } else {
            "users"
        };
        Ok(address("/console/access", &[("tab", tab)]))
    }

    async fn change_subject(&self, change: &str) -> Result<String, Problem> {
        let (call, name) = (&self.visit.call, self.text("name"));
        let subject = in_path(name);
        if change == "delete-subject" {
            self.confirmed("name")?;
            return self
                .ask_registry(Method::DELETE, format!("subjects/{subject}"), Value::Null)
                .await
                .map(|_| "/console/schemas".to_owned());
        }
        let last =
            call.registry.versions(&call.user, name).await?.into_iter().rfind(|version| !version.is_deleted);
        let references = last.iter().flat_map(|last| &last.content.references);
        let references = references
            .map(|one| json!({ "name": one.name, "subject": &*one.subject, "version": one.version }));
        let schema = json!({ "schemaType": self.text("kind"), "schema": self.text("schema"), "references": Value::from_iter(references) });
        let path = match change {
            "register-schema" => format!("subjects/{subject}/versions"),
            "check-schema" => format!("compatibility/subjects/{subject}/versions?verbose=true"),
            _ => return Err(unknown()),
        };
        let answer = self.ask_registry(Method::POST, path, schema).await?;
        if answer["is_compatible"] == false {
            let reasons =
                Vec::from_iter(answer["messages"].as_array().into_iter().flatten().filter_map(Value::as_str));
            return Err(Problem::new(
                StatusCode::CONFLICT,
                "",
                format!("it is not compatible: {}", reasons.join("; ")),
            ));
        }
        Ok(subject_path(name, None))
    }

    /// Uses the registry's REST API as the user.
    async fn ask_registry(&self, method: Method, path: String, body: Value) -> Result<Value, Problem> {
        let request = Request::builder().method(method).uri(format!("{}/{path}", registry::PREFIX));
        let request =
            request.header(header::CONTENT_TYPE, "application/json").body(Body::from(body.to_string()));
        let call = &self.visit.call;
        let (head, body) = call
            .registry
            .answer(request.map_err(Problem::invalid)?, &call.user, Port::Admin)
            .await
            .into_parts();
        let answer: Value =
            serde_json::from_slice(&to_bytes(body, HTTP_REPLY_BYTES).await.unwrap_or_default())
                .unwrap_or_default();
        match head.status.is_success() {
            true => Ok(answer),
            false => Err(Problem::new(head.status, "", answer["message"].as_str().unwrap_or_default())),
        }
    }
}
