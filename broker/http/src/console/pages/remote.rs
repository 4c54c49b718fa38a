//! The object store of a cluster, as a part of the page of its nodes.

use std::cmp::Reverse;

use ringlog_client::{RemoteStatus, RemoteTopic};
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::units::period;
use ringlog_reactor::wall_clock_ms;

use crate::console::display::{self, counted, topic_path};
use crate::console::table::{Cell, State, Table};
use crate::console::view::Block;
use crate::console::visit::{Visit, soon};

/// At most this many topics are shown, those that need attention first.
const MOST_TOPICS: usize = 50;
/// An upload that has been due for this many milliseconds is late.
const UPLOAD_LATE_MS: u64 = 60_000;

/// A table of the topics, and the problems. Without a store, the nodes are not asked.
pub async fn blocks(visit: &Visit) -> Vec<Block> {
    if visit.survey.figures.values().all(|node| node.remote.is_none()) {
        return Vec::new();
    }
    let Ok(status) = soon(visit.admin.remote_status()).await else {
        return vec![Block::Note(State::Unknown, "The state of the object store is not known.".to_owned())];
    };
    let problems = status.problems_at(wall_clock_ms()).into_iter();
    let notes =
        problems.map(|text| Block::Note(State::Warn, display::sentence(&format!("Object store: {text}"))));
    [Block::Table(table(&status))].into_iter().chain(notes).collect()
}

fn row(topic: &RemoteTopic) -> Vec<Cell> {
    let state = match topic.word() {
        "on" if topic.due_ms >= UPLOAD_LATE_MS => Cell::state(State::Warn, "uploads are late"),
        "on" => Cell::state(State::Good, "copied"),
        "off" => Cell::state(State::Plain, "not copied"),
        "paused" => Cell::state(State::Plain, "paused"),
        other => Cell::state(State::Unknown, other),
    };
    let bytes = |bytes: u64| Cell::figure(topic.is_copied.then_some(bytes as f64), display::bytes);
    vec![
        Cell::text(&topic.name).link(topic_path(&topic.name)),
        bytes(topic.remote_bytes),
        bytes(topic.waiting_bytes),
        Cell::number(topic.is_copied.then_some(topic.remote_only)),
        state,
    ]
}

fn table(status: &RemoteStatus) -> Table {
    let mut topics = Vec::from_iter(&status.topics);
    topics.sort_cold_by_key(|topic| {
        Reverse((topic.due_ms >= UPLOAD_LATE_MS, !topic.is_copied, topic.remote_bytes))
    });
    let age = |ms: i64| display::time(display::age(ms));
    let foot = match (&status.restore, status.exact_point_ms) {
        (Some(restore), _) => {
            format!("A restore goes on, and has {} left.", counted(restore.partitions, "partition"))
        }
        _ if status.is_read_only => "This cluster only reads the store.".to_owned(),
        (_, Some(ms)) => {
            format!(
                "The newest exact restore point is {} old. Points are kept for {}.",
                age(ms),
                period(status.spec.keep_ms.unwrap_or(0))
            )
        }
        (_, None) => "There is no exact restore point yet.".to_owned(),
    };
    let title = format!("Object store {}", status.spec.address.as_ref().map_or("", |address| &address.url));
    let columns = ["Topic", "#In segments", "#Not yet", "#Offsets only there", "*State"];
    Table { foot, ..Table::new(&title, &columns, topics.into_iter().take(MOST_TOPICS).map(row)) }
}
