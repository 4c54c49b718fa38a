//! The subjects of the schema registry.

use std::collections::HashSet;

use axum::http::StatusCode;
use ringlog_schemas::registry::Version;

use crate::console::display::{address, counted, in_path};
use crate::console::form::{Field, Form, Input, word};
use crate::console::table::{Cell, Look, State, Table};
use crate::console::value::Code;
use crate::console::view::{Block, ONLY_VERDICT, Page};
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;

pub fn subject_path(subject: &str, version: Option<i32>) -> String {
    address(
        "/console/subject",
        &[("name", subject), ("version", &version.map(|it| it.to_string()).unwrap_or_default())],
    )
}

fn without_registry() -> Table {
    Table::new("Schemas", &[], []).or("This broker has no schema registry.", "ringlog serve --registry on")
}

fn name_cell(version: &Version) -> Cell {
    Cell::text(&*version.subject).link(subject_path(&version.subject, None))
}

fn register(visit: &Visit, button: &'static str, change: &str, last: Option<&Version>) -> Form {
    let kind = last.map_or("AVRO", |last| &last.content.kind);
    let mut fields = vec![
        Field::choice("kind", "Format", ["AVRO", "PROTOBUF", "JSON"]).value(kind),
        Field::new("schema", "Schema", Input::Lines)
            .value(last.map(|last| code(last).text()).unwrap_or_default()),
    ];
    let subject = last.map_or("", |last| &last.subject);
    if last.is_none() {
        fields.insert(0, Field::required("name", "Subject").hint("orders-value"));
    }
    let path = if change == "check-schema" { "compatibility/subjects" } else { "subjects" };
    let name = last.map_or("{name}".to_owned(), |last| in_path(&last.subject));
    Form::new(button, &format!("{button} a schema"), change, &[("name", subject)])
        .text(if last.is_some_and(|last| !last.content.references.is_empty()) {
            "It gets the references of the newest version."
        } else {
            ""
        })
        .fields(fields)
        .like(format!("curl --json @FILE {}/registry/{path}/{name}/versions", word(&visit.origin())))
        .unless(visit.read_only())
}

pub async fn list(visit: &Visit) -> Result<Page, Problem> {
    let (mut page, registry) = (Page::new("Schemas"), &visit.call.registry);
    if !registry.is_on() {
        page.add(without_registry());
        return Ok(page);
    }
    let subjects = soon(registry.subjects(&visit.call.user)).await?;
    let rows = subjects.iter().map(|last| {
        vec![
            name_cell(last),
            Cell::text(&last.content.kind).look(Look::Dim),
            Cell::number(Some(last.number)),
            Cell::number(Some(last.id)),
        ]
    });
    let table = Table::new(
        &counted(subjects.len(), "subject"),
        &["*Subject", "Format", "#Newest version", "#Id"],
        rows,
    );
    page.forms.push(register(visit, "Register", "register-schema", None));
    page.add(
        visit
            .arranged(table.or("There are no subjects that you may read. Serializers register them.", ""))?,
    );
    Ok(page)
}

fn code(version: &Version) -> Code {
    let title = format!("{}, version {}, id {}", version.subject, version.number, version.id);
    Code::of(&title, Some(version.content.text.as_bytes()))
}

/// The schemas of the key and the value of a topic.
pub async fn of_topic(visit: &Visit, topic: &str) -> Result<Vec<Block>, Problem> {
    if !visit.call.registry.is_on() {
        return Ok(vec![Block::Table(without_registry())]);
    }
    let mut newest = Vec::new();
    for subject in [format!("{topic}-key"), format!("{topic}-value")] {
        let versions = soon(visit.call.registry.versions(&visit.call.user, &subject)).await?;
        newest.extend(versions.into_iter().rfind(|version| !version.is_deleted));
    }
    let rows = newest
        .iter()
        .map(|last| vec![name_cell(last), Cell::text(&last.content.kind), Cell::number(Some(last.number))]);
    let table = Table::new("Subjects", &["*Subject", "Format", "#Newest version"], rows);
    let table = table.or(&format!("There is no subject {topic}-key or {topic}-value."), "");
    Ok([Block::Table(table)].into_iter().chain(newest.iter().map(|last| Block::Code(code(last)))).collect())
}

/// The text of a version. The lines that the other version lacks are marked.
fn beside(version: &Version, other: &Version) -> Block {
    let (own, others) = (code(version), code(other).text());
    let bare = |line: &str| line.trim().trim_end_matches(',').to_owned();
    let others = HashSet::<_>::from_iter(others.lines().map(bare));
    let line = |line: &str| {
        [(if others.contains(&bare(line)) { "" } else { "changed" }, line.to_owned()), ("", "\n".to_owned())]
    };
    Block::Code(Code { parts: own.text().lines().flat_map(line).collect(), is_half: true, ..own })
}

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let (name, registry) = (visit.text("name"), &visit.call.registry);
    let versions = soon(registry.versions(&visit.call.user, name)).await?;
    let last = versions.iter().rfind(|version| !version.is_deleted).or(versions.last());
    let last = last.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "", "there is no such subject"))?;
    let wanted = visit.call.query.number("version", 1..=i32::MAX)?.unwrap_or(last.number);
    let at = versions.iter().position(|version| version.number == wanted);
    let at = at.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "", "the subject has no such version"))?;
    let delete = Form::new("Delete", &format!("Delete {name}"), "delete-subject", &[("name", name)])
        .text("Its versions are hidden. Their ids stay valid, so records can still be decoded.")
        .confirmed(name)
        .like(format!("curl -X DELETE {}/registry/subjects/{}", word(&visit.origin()), in_path(name)));
    let forms = [("Check", "check-schema"), ("Register", "register-schema")]
        .map(|(button, change)| register(visit, button, change, Some(last)));
    let forms = forms.into_iter().chain([delete.unless(visit.read_only())]).collect();
    let (mut page, shown) =
        (Page { forms, source: ONLY_VERDICT, ..Page::below("Schemas", name) }, &versions[at]);
    page.blocks.push(Block::Facts(vec![
        ("Format", Cell::text(&shown.content.kind)),
        ("Compatibility", Cell::text(registry.level(&visit.call.user, name).await.unwrap_or_default())),
        ("Version", Cell::number(Some(shown.number))),
        ("Id", Cell::number(Some(shown.id))),
    ]));
    match at.checked_sub(1).map(|before| &versions[before]) {
        Some(before) => page.blocks.extend([beside(before, shown), beside(shown, before)]),
        None => page.blocks.push(Block::Code(code(shown))),
    }
    let references = shown.content.references.iter().map(|one| {
        vec![
            Cell::text(&one.name),
            Cell::text(&*one.subject).link(subject_path(&one.subject, Some(one.version))),
            Cell::number(Some(one.version)),
        ]
    });
    if !shown.content.references.is_empty() {
        page.add(Table::new("References", &["Name", "*Subject", "#Version"], references));
    }
    let rows = versions.iter().rev().map(|version| {
        let state = if version.is_deleted {
            Cell::state(State::Plain, "deleted")
        } else {
            Cell::text("registered").look(Look::Dim)
        };
        vec![
            Cell::number(Some(version.number)).link(subject_path(name, Some(version.number))),
            state,
            Cell::number(Some(version.id)),
        ]
    });
    page.add(visit.arranged(Table::new(
        &counted(versions.len(), "version"),
        &["Version", "*State", "#Id"],
        rows,
    ))?);
    Ok(page)
}
