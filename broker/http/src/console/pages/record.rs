//! One record, as a page or in the side panel.

use ringlog_client::ConsumedRecord;
use ringlog_client::access::{Operation, Resource};

use crate::console::display::{self, counted, record_path, shown, topic_path};
use crate::console::form::{Field, Form, Input, word};
use crate::console::table::{Cell, Link, State};
use crate::console::transactions;
use crate::console::value::{Code, SHOWN_BYTES, preview};
use crate::console::view::{Block, ONLY_VERDICT, Page, Record};
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;
use crate::read;

/// At most this many headers are shown. Further headers are only counted.
const MOST_HEADERS: usize = 100;

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let (topic, (partition, asked)) = (visit.call.part("topic"), read::place_in_path(&visit.call)?);
    let record = soon(read::first_from(&visit.client, topic, partition, asked)).await?;
    let offset = record.offset;
    let mut page = Page {
        source: ONLY_VERDICT,
        ..Page::below("Topics", &format!("Record {offset} of partition {partition}"))
    };
    page.path.push(Link::new(topic, topic_path(topic)));
    if offset != asked {
        let why = format!(
            "Offset {asked} has no record: it was compacted, or is the end of a transaction. This is the next one."
        );
        page.blocks.push(Block::Note(State::Plain, why));
    }
    let size = Cell::figure(record.value.as_ref().map(|value| value.len() as f64), display::bytes);
    let download = format!("/api/v1/topics/{topic}/partitions/{partition}/records/{offset}");
    let mut facts = vec![
        (
            "Time (UTC)",
            Cell::text(display::clock(record.timestamp_ms)).exact(display::moment(record.timestamp_ms)),
        ),
        ("Age", Cell::figure(Some(display::age(record.timestamp_ms)), display::time)),
        ("Download the value", if record.value.is_some() { size.link(download) } else { size }),
    ];
    for mark in transactions::marks(&visit.client, topic, vec![(partition, offset)]).await.into_values() {
        let (word, meaning) = mark.label();
        facts.push(("Transaction", Cell::state(State::Warn, word).exact(meaning)));
    }
    let mut parts = vec![
        code(visit, "Key", record.key.as_deref()).await.folded(),
        code(visit, "Value", record.value.as_deref()).await.folded(),
    ];
    parts.extend((!record.headers.is_empty()).then(|| headers(&record)));
    let link = Link::new(&format!("{topic}/{partition}/{offset}"), record_path(topic, partition, offset));
    let again = produce(visit, topic, Some(&record)).await;
    page.blocks.push(Block::Record(Box::new(Record { link, again, facts, parts })));
    Ok(page)
}

async fn code(visit: &Visit, title: &str, bytes: Option<&[u8]>) -> Code {
    match visit.call.registry.decode(&visit.call.user, bytes.unwrap_or_default()).await {
        Some(Ok(decoded)) => Code::of(
            &format!("{title}, by {} schema {}", decoded.kind, decoded.id),
            Some(decoded.json.as_bytes()),
        ),
        Some(Err(why)) => Code::of(&format!("{title}, not decoded: {why}"), bytes),
        None => Code::of(title, bytes),
    }
}

fn headers(record: &ConsumedRecord) -> Code {
    let mut code = Code { title: counted(record.headers.len(), "header"), ..Code::default() };
    for header in record.headers.iter().take(MOST_HEADERS) {
        let (value, is_text) = preview(header.value.as_deref());
        code.parts.extend([
            ("name", shown(&header.name)),
            ("mark", "=".to_owned()),
            (if is_text { "" } else { "mark" }, value + "\n"),
        ]);
    }
    code
}

/// The key, the value and the headers of a record, as form fields. `None` if a form would not return exactly
/// these bytes.
fn as_fields(record: &ConsumedRecord) -> Option<[String; 3]> {
    let text = |bytes: &[u8], may_have: &[char]| {
        let is_kept =
            |text: &&str| !text.contains(|letter: char| letter.is_control() && !may_have.contains(&letter));
        Some(str::from_utf8(bytes).ok().filter(is_kept).filter(|text| text.len() <= SHOWN_BYTES)?.to_owned())
    };
    let header = |header: &ringlog_client::Header| {
        let name = text(header.name.as_bytes(), &[]).filter(|name| !name.contains('='))?;
        Some(format!("{name}={}\n", text(header.value.as_deref()?, &[])?))
    };
    let key = record
        .key
        .as_deref()
        .map_or(Some(String::new()), |key| text(key, &[]).filter(|key| !key.is_empty()))?;
    Some([
        key,
        text(record.value.as_deref().unwrap_or_default(), &['\n', '\t'])?,
        record.headers.iter().map(header).collect::<Option<_>>()?,
    ])
}

/// The form that appends a record, which may begin as a copy.
pub async fn produce(visit: &Visit, topic: &str, copy: Option<&ConsumedRecord>) -> Form {
    let (values, button) =
        copy.map_or((Some(Default::default()), "Produce"), |copy| (as_fields(copy), "Send again"));
    let refusal =
        values.is_none().then(|| "A form takes only text; use `ringlog produce --format json`".to_owned());
    let [key, value, headers] = values.unwrap_or_default();
    let tombstone = if copy.is_some_and(|copy| copy.value.is_none()) { "true" } else { "" };
    let fields = [
        Field::new("key", "Key", Input::Line).value(key).hint("none"),
        Field::new("value", "Value", Input::Lines).value(value),
        Field::new("tombstone", "A tombstone: the value is null", Input::Check).value(tombstone),
        Field::new("headers", "Headers, one in each line", Input::Lines)
            .value(headers)
            .hint("source=console"),
        Field::new("partition", "Partition", Input::Line).hint("chosen by the key"),
    ];
    let address = word(&format!("{}/api/v1/topics/{topic}/records", visit.origin()));
    Form::new(button, &format!("Append a record to {topic}"), "produce", &[("topic", topic)])
        .fields(fields)
        .like(format!("curl {address} --data-raw {{value}}[ --url-query tombstone={{tombstone}}][ --url-query key={{key}}][ --url-query header={{headers}}][ --url-query partition={{partition}}]"))
        .unless(visit.cannot(Operation::Write, Resource::topic(topic)).await)
        .unless(refusal)
}
