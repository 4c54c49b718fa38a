//! The first page: the verdict, the traffic, the nodes, the busiest topics, the groups with the most lag, and
//! recent changes.

use ringlog_reactor::cold::ColdSort;

use super::{audit, groups, lag, nodes, topics};
use crate::console::display::{self, counted, topic_path};
use crate::console::table::{Cell, Link, Table};
use crate::console::view::{Block, Page};
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;
use crate::figures::{Subject, quantile};

/// The number of rows in the short tables.
const TOP: usize = 5;

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let (mut page, survey) = (Page::new("Overview"), &visit.survey);
    let mut names = match survey.figures.values().next() {
        Some(node) => Vec::from_iter(node.topics.keys().cloned()),
        None => soon(visit.admin.topics()).await.into_iter().flatten().map(|topic| topic.name).collect(),
    };
    names.retain(|name| !topics::is_internal(name));
    let mut summary = vec![counted(names.len(), "topic")];
    if let Ok(status) = &survey.status {
        summary.insert(0, counted(status.nodes.len(), "node"));
        let survives = status.health.survives.filter(|count| *count > 0);
        summary.extend(survives.map(|count| format!("survives the loss of {}", counted(count, "node"))));
    }
    page.blocks.push(Block::Verdict(summary.join(" · ")));
    if let Some(now) = survey.now() {
        let history = survey.history(Subject::Node, visit.range()).await;
        let value = |value: f32| Some(f64::from(value));
        page.blocks.push(Block::Charts(vec![
            history
                .amounts("In", display::byte_rate, &[("", 0, |slot| slot.bytes_in)])
                .now(value(now.bytes_in), display::byte_rate),
            history
                .amounts("Out", display::byte_rate, &[("", 1, |slot| slot.bytes_out)])
                .now(value(now.bytes_out), display::byte_rate),
            history
                .latencies("Acknowledgement", |slot| &slot.acks)
                .now(quantile(&now.acks, 0.99), display::latency),
            history
                .lag("Lag of running groups")
                .now(value(now.lag_seconds).filter(|_| survey.knows_all_groups()), display::time),
        ]));
    }
    if let Ok(status) = &survey.status {
        page.add(nodes::table(status, survey, None));
    }
    if survey.may_describe {
        page.add(busiest(visit, names).await);
        page.add(latest(visit));
    }
    page.blocks.extend(audit::recent_changes(visit).await.map(Block::Table));
    Ok(page)
}

async fn busiest(visit: &Visit, mut names: Vec<String>) -> Table {
    let figures = |name: &str| visit.survey.topic(name).unwrap_or_default();
    names.sort_cold_by_key(|name| std::cmp::Reverse(figures(name).bytes_in as u64));
    names.truncate(TOP);
    let rates = topics::rates_in(visit, &names).await;
    let rows = names.iter().zip(rates).map(|(name, rate)| {
        let topic = figures(name);
        let (records, size) = (Some(f64::from(topic.records_in)), Some(topic.stored_bytes as f64));
        vec![
            Cell::text(name).link(topic_path(name)),
            rate,
            Cell::figure(records, display::rate),
            Cell::figure(size, display::bytes),
        ]
    });
    let table = Table::new("Busiest topics", &["*Topic", "#In", "#Records", "#Size"], rows);
    let table = table.or("There are no topics yet.", "ringlog topic create orders --partitions 4");
    Table { is_half: true, links: vec![Link::new("All topics →", "/console/topics")], ..table }
}

fn latest(visit: &Visit) -> Table {
    let mut all = Vec::from_iter(visit.survey.groups().into_values());
    all.sort_cold_by_key(|group| {
        std::cmp::Reverse(group.lag.map_or(u64::MAX, |(_, seconds)| seconds as u64))
    });
    let rows = all.iter().take(TOP).map(|group| {
        let [state, seconds, records] = lag::lag_cells(Some(group));
        vec![lag::name_cell(&group.name), state, seconds, records]
    });
    let table = Table::new("Groups with the most lag", &["*Group", "State", "#Lag", "#Records"], rows);
    let table = match visit.survey.knows_all_groups() {
        true => table.or("No group has read yet.", "ringlog consume orders --group billing"),
        false => Table { foot: groups::SOME_MISSING.to_owned(), ..table.or("No group is known.", "") },
    };
    Table { is_half: true, links: vec![Link::new("All groups →", "/console/groups")], ..table }
}
