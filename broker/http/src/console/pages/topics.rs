//! The list of the topics.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use ringlog_broker_base::limits::HISTORY_NAMES;
use ringlog_client::TopicInfo;
use ringlog_protocol::internal_topics::{self, SCHEMAS_TOPIC};
use ringlog_reactor::cold::ColdSort;

use crate::console::display::{self, counted, topic_path};
use crate::console::form::{Field, Form, Input};
use crate::console::survey::SPARKS;
use crate::console::table::{Cell, Link, Look, State, Table};
use crate::console::view::Page;
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;
use crate::figures::Subject;

/// While replicas are out of sync, at most this many topics are checked for such a replica.
const MOST_ASKED: usize = 500;

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let (mut topics, with_internal) = (soon(visit.admin.topics()).await?, !visit.text("internal").is_empty());
    topics.retain(|topic| with_internal || !is_internal(&topic.name));
    let mut lags = BTreeMap::<&str, (usize, f64)>::new();
    for ((_, topic), reader) in &visit.survey.readers {
        let (count, seconds) = lags.entry(topic).or_default();
        (*count, *seconds) = (*count + 1, seconds.max(reader.lag.unwrap_or_default().1));
    }
    let rates = rates_in(visit, &Vec::from_iter(topics.iter().map(|topic| topic.name.clone()))).await;
    let knows_groups = visit.survey.knows_all_groups();
    let rows = topics.iter().zip(states(visit, &topics).await).zip(rates).map(|((topic, state), rate)| {
        let (now, lag) = (visit.survey.topic(&topic.name), lags.get(&*topic.name));
        let is_corrupt = visit.survey.figures.values().any(|node| node.quarantined.contains(&topic.name));
        vec![
            Cell::text(&topic.name).link(topic_path(&topic.name)),
            if is_corrupt { Cell::state(State::Bad, "quarantined") } else { state },
            Cell::number(Some(topic.partitions.len())),
            Cell::figure(now.map(|now| now.stored_bytes as f64), display::bytes),
            rate,
            Cell::figure(now.map(|now| f64::from(now.bytes_out)), display::byte_rate),
            Cell::figure(now.and_then(|now| now.idle).map(f64::from), last_write),
            Cell::number(knows_groups.then(|| lag.map_or(0, |(count, _)| *count))),
            Cell::figure(lag.map(|(_, seconds)| *seconds), display::time),
        ]
    });
    let columns =
        ["*Topic", "State", "#Partitions", "#Size", "#In", "#Out", "#Last write", "#Groups", "#Largest lag"];
    let table = Table::new(&counted(topics.len(), "topic"), &columns, rows);
    let mut table = visit.arranged(
        table.or("There are no topics that you may see.", "ringlog topic create orders --partitions 4"),
    )?;
    let (label, value) =
        if with_internal { ("Hide internal topics", "") } else { ("Show internal topics", "1") };
    table.links.insert(0, Link::new(label, visit.with("internal", value)));
    let mut page = Page { forms: vec![create().unless(visit.read_only())], ..Page::new("Topics") };
    page.add(table);
    Ok(page)
}

pub fn is_internal(topic: &str) -> bool {
    internal_topics::is_internal(topic) || topic == SCHEMAS_TOPIC
}

fn last_write(seconds: f64) -> String {
    if seconds < 1.0 { "now".to_owned() } else { format!("{} ago", display::time(seconds.round())) }
}

/// The incoming bytes of each topic, with a small chart for those that have had records.
pub async fn rates_in(visit: &Visit, names: &[String]) -> Vec<Cell> {
    let now = Vec::from_iter(names.iter().map(|name| visit.survey.topic(name)));
    let mut cells = Vec::from_iter(
        now.iter().map(|now| Cell::figure(now.map(|now| f64::from(now.bytes_in)), display::byte_rate)),
    );
    let mut active =
        Vec::from_iter((0..names.len()).filter(|at| now[*at].is_some_and(|now| now.idle.is_some())));
    active.sort_cold_by_key(|at| std::cmp::Reverse(now[*at].map(|now| now.bytes_in as u64)));
    active.truncate(HISTORY_NAMES / 2);
    let subjects = active.iter().map(|at| Subject::Topic(names[*at].clone())).collect();
    for (at, history) in active.into_iter().zip(visit.survey.histories(subjects, SPARKS, None).await) {
        cells[at].look = Look::Spark(history.spark(|slot| slot.bytes_in));
    }
    cells
}

async fn states(visit: &Visit, topics: &[TopicInfo]) -> Vec<Cell> {
    let is_sound = |node: &crate::describe::cluster::NodeStatus| node.running && node.out_of_sync == 0;
    if visit
        .survey
        .status
        .as_ref()
        .is_ok_and(|status| status.controller.is_some() && status.nodes.iter().all(is_sound))
    {
        return vec![Cell::state(State::Good, "in sync"); topics.len()];
    }
    let state = async |topic: &TopicInfo| match visit.admin.cluster(Some(&topic.name)).await {
        Ok(known) if known.controller == 0 => None,
        Ok(known) if known.partitions.iter().any(|one| one.leader == 0) => {
            Some(Cell::state(State::Bad, "no leader"))
        }
        Ok(known) if known.partitions.iter().any(|one| one.in_sync.len() < one.replicas.len()) => {
            Some(Cell::state(State::Warn, "out of sync"))
        }
        known => known.ok().map(|_| Cell::state(State::Good, "in sync")),
    };
    let asking = stream::iter(Vec::from_iter(topics.iter().take(MOST_ASKED).map(state))).buffered(16);
    let mut known = soon(async { Ok::<Vec<_>, Problem>(asking.collect().await) }).await.unwrap_or_default();
    known.resize(topics.len(), None);
    known.into_iter().map(|state| state.unwrap_or(Cell::state(State::Unknown, "unknown"))).collect()
}

fn create() -> Form {
    let fields = [
        Field::required("name", "Name").hint("orders"),
        Field::required("partitions", "Partitions").value(1),
        Field::new("replicas", "Replicas", Input::Line).hint("3, or all nodes if there are fewer"),
        Field::new("set", "Settings, one in each line", Input::Lines).hint("retention.ms=7d"),
    ];
    let command =
        "ringlog topic create {name} --partitions {partitions}[ --replicas {replicas}][ --set {set}]";
    Form::new("Create", "Create a topic", "create-topic", &[]).fields(fields).like(command)
}
