//! The list of the consumer groups and queues.

use ringlog_broker_base::limits::CONSOLE_ANSWER_WITHIN;

use super::lag::{kind_cell, lag_cells, name_cell};
use super::{group, queue};
use crate::console::display::{counted, topic_path};
use crate::console::table::{Cell, Look, State, Table};
use crate::console::view::{Block, Page};
use crate::console::visit::{Visit, soon};
use crate::describe;
use crate::describe::group::Described;
use crate::describe::problem::Problem;

pub const SOME_MISSING: &str = "Groups may be missing, because not all nodes could be asked.";

pub async fn list(visit: &Visit) -> Result<Page, Problem> {
    let (groups, known) = (soon(describe::group::list(&visit.admin)).await?, visit.survey.groups());
    let rows = groups.iter().map(|line| {
        let reader = known.get(&*line.name);
        let [state, seconds, records] = lag_cells(reader);
        vec![
            name_cell(&line.name),
            kind_cell(line.state == describe::queue::STATE),
            if reader.is_some() { state } else { Cell::text(line.state.to_lowercase()).look(Look::Dim) },
            reader
                .filter(|reader| !reader.topic.is_empty())
                .map_or(Cell::default(), |reader| Cell::text(&reader.topic).link(topic_path(&reader.topic))),
            Cell::number(reader.map(|reader| reader.members)),
            seconds,
            records,
        ]
    });
    let columns = ["*Group", "Kind", "State", "Topic with most lag", "#Members", "#Lag", "#Records"];
    let table = Table::new(&counted(groups.len(), "group"), &columns, rows);
    let mut page = Page::new("Groups");
    if visit.survey.may_describe && !visit.survey.knows_all_groups() {
        page.blocks.push(Block::Note(State::Unknown, SOME_MISSING.to_owned()));
    }
    page.add(visit.arranged(
        table.or("There are no groups that you may see.", "ringlog consume orders --group billing"),
    )?);
    Ok(page)
}

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    if visit.text("name").is_empty() {
        return Err(Problem::invalid("the address names no group"));
    }
    match soon(describe::group::describe(&visit.admin, visit.text("name"), CONSOLE_ANSWER_WITHIN / 2)).await?
    {
        Described::Group(found) => group::page(visit, &found).await,
        Described::Queue(found) => queue::page(visit, &found).await,
    }
}

/// The groups that read a topic.
pub fn of_topic(visit: &Visit, topic: &str) -> Table {
    let rows = visit.survey.readers.values().filter(|reader| reader.topic == topic).map(|reader| {
        let [state, seconds, records] = lag_cells(Some(reader));
        vec![
            name_cell(&reader.name),
            kind_cell(reader.is_queue),
            state,
            Cell::number(Some(reader.members)),
            seconds,
            records,
        ]
    });
    Table::new("Groups", &["*Group", "Kind", "State", "#Members", "#Lag", "#Records"], rows)
        .or("No group reads this topic.", format!("ringlog consume {topic} --group NAME"))
}
