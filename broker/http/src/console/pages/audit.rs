//! The records of the audit topic, for the pages Access and Overview.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_broker_base::limits::{CONSOLE_AUDIT_RECORDS, CONSOLE_CHANGES_AMONG, CONSOLE_CHANGES_WITHIN};
use ringlog_client::access::{Operation, Resource};
use ringlog_client::{ConsumerEvent, Position};
use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_reactor::cold::ColdSort;
use tokio::time::timeout;

use crate::console::display::{self, record_path, topic_path};
use crate::console::host::AuditEntry;
use crate::console::table::{Cell, Link, Look, State, Table};
use crate::console::visit::Visit;
use crate::describe::position::Place;
use crate::describe::problem::Problem;

/// The number of rows in the table "Recent changes".
const CHANGES: usize = 5;

fn time_cell(entry: &AuditEntry) -> Cell {
    let (time_ms, offset, partition) = entry.place;
    Cell::text(display::clock(time_ms)).look(Look::Mono).link(record_path(AUDIT_TOPIC, partition, offset))
}

/// Reads the last records of each partition, but none before its offset in `next`. Then sets that offset to
/// the partition's end. `None`: there is no audit topic.
async fn read(
    visit: &Visit,
    last: u64,
    next: &mut BTreeMap<u32, i64>,
) -> Result<Option<Vec<AuditEntry>>, Problem> {
    let partitions = match visit.admin.topic(AUDIT_TOPIC).await {
        Err(error) if crate::describe::lacks_topic(&error) => return Ok(None),
        topic => (0..topic?.partitions.len() as u32).collect(),
    };
    let mut entries = Vec::new();
    for (partition, log) in
        Place::Last(last).find_all(&visit.admin, AUDIT_TOPIC, partitions, Duration::ZERO).await?
    {
        let from = log.offset.max(next.insert(partition, log.high_watermark).unwrap_or(0));
        if from >= log.high_watermark {
            continue;
        }
        let consumer =
            visit.client.consumer(AUDIT_TOPIC).partitions([partition]).from(Position::Offset(from));
        let mut consumer = consumer.end_events().build().await?;
        while let Some(ConsumerEvent::Record(record)) = consumer.next_event().await.transpose()?
            && record.offset < log.high_watermark
        {
            let entry =
                serde_json::from_slice(record.value.as_deref().unwrap_or_default()).unwrap_or_default();
            entries.push(AuditEntry { place: (record.timestamp_ms, record.offset, partition), ..entry });
        }
    }
    Ok(Some(entries))
}

pub async fn newest(visit: &Visit) -> Result<Table, Problem> {
    let columns = ["Time (UTC)", "Principal", "Address", "Action", "Result", "*Resource"];
    let table = |rows| Table::new("Newest audit records", &columns, rows);
    visit.needs(Operation::Read, Resource::topic(AUDIT_TOPIC)).await?;
    let Some(mut entries) = read(visit, CONSOLE_AUDIT_RECORDS, &mut BTreeMap::new()).await? else {
        let command = "ringlog serve --admin-password-file FILE";
        return Ok(table(Vec::new()).or("Only a broker with authentication keeps audit records.", command));
    };
    entries.sort_cold_by_key(|entry| Reverse(entry.place));
    let rows = entries.iter().map(|entry| {
        let result = match entry.reason.is_empty() {
            true => Cell::text(&entry.result),
            false => Cell::state(State::Warn, &entry.result),
        };
        vec![
            time_cell(entry),
            Cell::text(&entry.principal),
            Cell::text(&entry.address).look(Look::Dim),
            Cell::text(&entry.action),
            result.exact(display::shown(&entry.reason)),
            Cell::text(&entry.resource),
        ]
    });
    Ok(Table { links: vec![Link::new("Search all →", topic_path(AUDIT_TOPIC))], ..table(rows.collect()) })
}

/// The table "Recent changes". `None`: there is no audit topic, or the user may not read it.
pub async fn recent_changes(visit: &Visit) -> Option<Table> {
    visit.needs(Operation::Read, Resource::topic(AUDIT_TOPIC)).await.ok()?;
    // The overview reloads every two seconds. It reads only new records, or its own reads would dominate its
    // traffic chart.
    let update = async {
        let mut known = visit.console.changes.lock().await;
        let mut next = known.next.clone();
        let Some(new) = read(visit, CONSOLE_CHANGES_AMONG, &mut next).await? else { return Ok(None) };
        known.next = next;
        known
            .newest
            .extend(new.into_iter().filter(|entry| entry.result == "done" && entry.action != "login"));
        known.newest.sort_cold_by_key(|entry| Reverse(entry.place));
        known.newest.truncate(CHANGES);
        Ok::<_, Problem>(Some(known.newest.clone()))
    };
    let (changes, otherwise) = match timeout(CONSOLE_CHANGES_WITHIN, update).await {
        Ok(Ok(changes)) => (changes?, "The newest audit records have no change."),
        Ok(Err(_)) | Err(_) => (Vec::new(), "The audit topic cannot be read now."),
    };
    let rows = changes.iter().map(|entry| {
        vec![
            time_cell(entry),
            Cell::text(&entry.principal),
            Cell::text(&entry.action),
            Cell::text(&entry.resource),
        ]
    });
    let table = Table::new("Recent changes", &["Time (UTC)", "Principal", "Action", "*Resource"], rows);
    Some(Table {
        links: vec![Link::new("Audit →", "/console/access?tab=audit")], ..table.or(otherwise, "")
    })
}
