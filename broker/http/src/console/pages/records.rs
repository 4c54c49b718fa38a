//! The records of a topic. The address has the position at which a search continues, so the broker keeps
//! nothing.

use std::collections::BTreeMap;
use std::ops::Range;

use ringlog_broker_base::limits::{CONSOLE_ANSWER_WITHIN, CONSOLE_SEARCH_RECORDS, MAX_CONSOLE_PARTITIONS};
use ringlog_client::Position;
use ringlog_client::access::{Operation, Resource};
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::units::grouped;

use crate::console::display::{self, address, counted, record_path, topic_path};
use crate::console::search::{Found, PAGE, Row, Search};
use crate::console::table::{Cell, Link, Look, Table};
use crate::console::transactions::{self, Mark};
use crate::console::view::Records;
use crate::console::visit::{Visit, soon};
use crate::cursor::Cursor;
use crate::describe::position::{self, Place};
use crate::describe::problem::Problem;
use crate::describe::topic::Description;

type Offsets = BTreeMap<u32, Range<i64>>;

pub async fn find(visit: &Visit, topic: &Description) -> Result<Records, Problem> {
    let name = &*topic.topic.name;
    visit.needs(Operation::Read, Resource::topic(name)).await?;
    let [from, partitions, filter] =
        ["from", "partition", "filter"].map(|name| visit.text(name).trim().to_owned());
    let mut list = Records { action: topic_path(name), from, partitions, filter, ..Records::default() };
    list.table = table(name, Vec::new(), &BTreeMap::new()).or("Nothing was searched.", "");
    match search(visit, topic, &mut list).await {
        // The page shows the error, and keeps the form with the user's input.
        Err(problem) if problem.code == "invalid_request" => {
            list.errors.push(display::sentence(&problem.reason))
        }
        searched => searched?,
    }
    Ok(list)
}

async fn search(visit: &Visit, topic: &Description, list: &mut Records) -> Result<(), Problem> {
    let (name, id) = (&*topic.topic.name, topic.topic.id);
    let place = Some(&list.from).filter(|from| !from.is_empty()).map(|from| position::parse(from));
    let place = place.transpose().map_err(|why| Problem::invalid(format!("From: {why}")))?;
    let place = place.filter(|place| *place != Place::At(Position::End));
    let filter = Some(&list.filter).filter(|filter| !filter.is_empty()).map(|filter| filter.parse());
    let filter = filter.transpose().map_err(|why| Problem::invalid(format!("Filter: {why}")))?;
    let all = chosen(topic, list)?;
    let ends: BTreeMap<_, _> =
        all.iter().map(|(partition, offsets)| (*partition, offsets.end)).collect_cold();
    let (after, left) = (cursor(visit, "after", id)?, left(visit, topic, all, place).await?);
    let mut search = Search {
        call: &visit.call,
        client: &visit.client,
        pace: visit.survey.now().is_none_or(|now| now.records_in > 0.0).then_some(&visit.console.pace),
        topic: (name, id),
        filter,
        is_backward: place.is_none(),
        left,
    };
    let found = search.run().await?;
    list.errors.extend(found.errors.iter().map(|error| display::sentence(error)));

    if search.is_backward && !ends.is_empty() {
        // A partition that is without a leader for a moment keeps its earlier offset.
        let ends = after.unwrap_or_default().into_iter().chain(ends).collect_cold();
        list.newer = link(list, &[("after", &cursor_text(id, ends))]);
    }
    show(visit, &search, found, list).await;
    Ok(())
}

/// The address of the same search, with more parameters.
fn link(list: &Records, more: &[(&str, &str)]) -> String {
    let kept = [("from", &*list.from), ("partition", &*list.partitions), ("filter", &*list.filter)];
    address(&list.action, &[&kept, more].concat())
}

fn cursor_text(topic_id: u64, offsets: BTreeMap<u32, i64>) -> String {
    Cursor { topic_id, has_all: false, offsets }.to_string()
}

/// Adds the rows, the progress, and the link to further records.
async fn show(visit: &Visit, search: &Search<'_>, found: Found, list: &mut Records) {
    let (name, id) = search.topic;
    let left = search.left.values().map(|offsets| offsets.end - offsets.start).sum::<i64>();
    let number = |name| visit.text(name).parse::<u32>().map_or(0, i64::from);
    let (seen, matches) = (number("seen") + found.seen, number("found") + found.rows.len() as i64);
    if !visit.text("after").is_empty() && left > 0 {
        list.errors.push(format!("The live view has skipped {}.", counted(left, "record")));
    } else if left > 0 {
        let edge = |edge: fn(&Range<i64>) -> i64| {
            cursor_text(id, search.left.iter().map(|(at, left)| (*at, edge(left))).collect_cold())
        };
        let (low, high) = (edge(|left| left.start), edge(|left| left.end));
        let counts = [seen, matches].map(|count| count.to_string());
        let is_in_one_go = seen / CONSOLE_SEARCH_RECORDS == number("seen") / CONSOLE_SEARCH_RECORDS;
        list.is_unfinished = is_in_one_go && matches / PAGE as i64 == number("found") / PAGE as i64;
        let label = if search.filter.is_some() {
            "Go on"
        } else if search.is_backward {
            "Older"
        } else {
            "Newer"
        };
        list.more = Link::new(
            label,
            link(list, &[("low", &low), ("high", &high), ("seen", &counts[0]), ("found", &counts[1])]),
        );
    }
    let [searched, all] = [seen, seen + left].map(|count| grouped(count as u64));
    (list.progress, list.percent) = match search.filter {
        Some(_) => (
            format!("{} found in {searched} of {all} records", grouped(matches as u64)),
            Some(100 * seen / (seen + left).max(1)),
        ),
        None if left == 0 => (counted(matches, "record"), None),
        None => (format!("{} of up to {all} records", grouped(matches as u64)), None),
    };
    let download = |(label, format)| {
        let from = if search.is_backward { "" } else { &list.from };
        Link::new(
            label,
            address(
                &format!("/console/download/{name}"),
                &[
                    ("format", format),
                    ("from", from),
                    ("partition", &list.partitions),
                    ("filter", &list.filter),
                ],
            ),
        )
    };
    let links = [("Download JSON lines", "jsonl"), ("CSV", "csv")].map(download).into();
    let places = Vec::from_iter(found.rows.iter().map(|row| (row.partition, row.offset)));
    let marks = transactions::marks(&visit.client, name, places).await;
    let table = Table { links, ..table(name, found.rows, &marks) };
    list.table = match (&search.filter, left) {
        (Some(_), 1..) => table.or("No record has matched so far.", ""),
        (Some(_), _) => table.or("No record matches.", ""),
        (None, _) if !search.is_backward || !list.errors.is_empty() => {
            table.or("There is no record to show from here on.", "")
        }
        (None, _) => table.or("There are no records here.", format!("echo hello | ringlog produce {name}")),
    };
}

/// The offsets of the partitions that the form names.
fn chosen(topic: &Description, list: &mut Records) -> Result<Offsets, Problem> {
    let named = position::parse_partitions([&*list.partitions])?;
    if let Some(wrong) = named.iter().find(|partition| **partition as usize >= topic.partitions.len()) {
        return Err(Problem::invalid(format!(
            "There is no partition {wrong}; the last one is {}",
            topic.partitions.len() - 1
        )));
    }
    let lines = Vec::from_iter(
        topic.partitions.iter().filter(|line| named.is_empty() || named.contains(&line.partition)),
    );
    let mut known = Vec::from_iter(
        lines.iter().filter_map(|line| Some((line.partition, line.start_offset?..line.end_offset?))),
    );
    if known.len() < lines.len() {
        list.errors.push(format!(
            "Left out, because no leader answers: {}.",
            counted(lines.len() - known.len(), "partition")
        ));
    }
    known.sort_cold_by_key(|(_, offsets)| offsets.is_empty());
    if known.get(MAX_CONSOLE_PARTITIONS).is_some_and(|(_, offsets)| !offsets.is_empty()) {
        list.errors.push(format!("Only the first {MAX_CONSOLE_PARTITIONS} partitions with records are read. Name others in the form."));
    }
    Ok(known.into_iter().take(MAX_CONSOLE_PARTITIONS).collect_cold())
}

/// The offsets in a parameter.
pub fn cursor(visit: &Visit, name: &str, topic_id: u64) -> Result<Option<BTreeMap<u32, i64>>, Problem> {
    match visit.call.query.get(name, str::parse::<Cursor>)? {
        Some(cursor) if cursor.topic_id != topic_id => {
            Err(Problem::topic_deleted("this address is for a topic that was deleted"))
        }
        cursor => Ok(cursor.map(|cursor| cursor.offsets)),
    }
}

/// The part of these offsets that is not searched yet.
async fn left(
    visit: &Visit,
    topic: &Description,
    mut all: Offsets,
    place: Option<Place>,
) -> Result<Offsets, Problem> {
    let [low, high, after] = ["low", "high", "after"].map(|name| cursor(visit, name, topic.topic.id));
    let starts = match (low?.zip(high?), after?, place) {
        (Some((low, high)), ..) => {
            all.retain(|partition, _| low.contains_key(partition) && high.contains_key(partition));
            all.iter_mut().for_each(|(partition, offsets)| offsets.end = offsets.end.min(high[partition]));
            low
        }
        (_, Some(after), _) => after,
        (_, _, Some(place)) => {
            let finding = place.find_all(
                &visit.admin,
                &topic.topic.name,
                all.keys().copied().collect(),
                CONSOLE_ANSWER_WITHIN,
            );
            let found = soon(finding).await?;
            found.into_iter().map(|(partition, found)| (partition, found.offset)).collect_cold()
        }
        _ => BTreeMap::new(),
    };
    for (partition, offsets) in &mut all {
        offsets.start = offsets.start.max(starts.get(partition).copied().unwrap_or(0));
    }
    Ok(all)
}

fn table(topic: &str, rows: Vec<Row>, marks: &BTreeMap<(u32, i64), Mark>) -> Table {
    let rows = rows.into_iter().map(|row| {
        let link = record_path(topic, row.partition, row.offset);
        let (tag, meaning) = marks.get(&(row.partition, row.offset)).map_or(("", ""), |mark| mark.label());
        let data = |(text, is_text): (String, bool)| {
            Cell::shown(text).look(if is_text { Look::Text } else { Look::Dim })
        };
        vec![
            Cell::text(display::clock(row.time_ms)).exact(display::moment(row.time_ms)).link(&link),
            Cell::text(row.partition.to_string()).look(Look::Dim),
            Cell::text(row.offset.to_string()).look(Look::Dim),
            data(row.key),
            data(row.value).link(link).tag(tag).exact(meaning),
        ]
    });
    Table::new("Records", &["Time (UTC)", "#Partition", "#Offset", "Key", "*Value"], rows)
}
