//! The nodes, and their clients.

use axum::http::StatusCode;
use ringlog_client::UpgradeAction;
use ringlog_client::access::{Operation, Resource};
use ringlog_reactor::cold::ColdSort;

use super::{mirrors, remote};
use crate::console::display::{self, address, counted, topic_path};
use crate::console::form::Form;
use crate::console::survey::Survey;
use crate::console::table::{Cell, Look, State, Table};
use crate::console::verdict::{disk_state, node_link};
use crate::console::view::{Block, Page};
use crate::console::visit::{Visit, soon};
use crate::describe::cluster::{NodeState, NodeStatus, Status};
use crate::describe::problem::Problem;
use crate::figures::{Client, FiguresRequest, Present, Subject, quantile};

fn state_cell(node: &NodeStatus) -> Cell {
    let state = match node.state {
        NodeState::Running => State::Good,
        NodeState::Drained => State::Plain,
        NodeState::Unknown => State::Unknown,
        NodeState::Full | NodeState::Sick | NodeState::Away => State::Bad,
    };
    Cell::state(state, if node.state == NodeState::Away { "down" } else { node.state.word() })
}

fn disk_cell(figures: Option<&Present>) -> Cell {
    let Some(((used, state), disk)) = figures.and_then(|node| disk_state(node).zip(node.disk)) else {
        return Cell::figure(None, display::percent);
    };
    let [free, total] = [disk.free_bytes, disk.total_bytes].map(|bytes| display::bytes(bytes as f64));
    Cell::figure(Some(used), display::percent).meter(used, state).exact(format!("{free} of {total} are free"))
}

fn drain(node: &NodeStatus) -> Form {
    let (number, about) = (node.node, [("name", &*node.node.to_string())]);
    let command = format!("ringlog cluster drain {number}");
    match node.draining {
        true => Form::new("Undrain", &format!("Let node {number} lead again"), "undrain", &about)
            .like(command + " --undo"),
        false => Form::new("Drain", &format!("Drain node {number}"), "drain", &about)
            .text("Other nodes lead its partitions, and it gets no new replicas. No data moves.")
            .like(command),
    }
}

/// The table of the nodes. With `Some`, each row has a form, and the inner value is why the user cannot use
/// it.
pub fn table(status: &Status, survey: &Survey, refusal: Option<Option<String>>) -> Table {
    let rows = status.nodes.iter().map(|node| {
        let (figures, link) = (survey.figures.get(&node.node), node_link(node.node));
        let known = |count: u32| Cell::number(status.controller.map(|_| count));
        let mut cores = Cell::figure(figures.map(|node| f64::from(node.now.busy)), display::percent)
            .exact("The busiest core");
        if let Some(figures) = figures.filter(|figures| !figures.cores.is_empty()) {
            cores.look = Look::Bars(figures.cores.iter().map(|busy| (busy * 100.0).ceil() as u8).collect());
        }
        let mut row = vec![
            Cell::text(link.text).link(link.address),
            state_cell(node),
            Cell::text(Vec::from_iter([&node.address].into_iter().chain(&node.rack).cloned()).join(" · "))
                .look(Look::Dim),
            known(node.leads),
            Cell::number(Some(node.replicas)),
            known(node.out_of_sync),
            cores,
            disk_cell(figures),
            Cell::figure(figures.and_then(|node| quantile(&node.now.syncs, 0.5)), display::latency)
                .exact("The median of a synced write"),
        ];
        row.extend(refusal.clone().map(|refusal| Cell::form(drain(node).unless(refusal))));
        row
    });
    let columns =
        ["Node", "State", "Address", "#Leads", "#Replicas", "#Out of sync", "#Cores", "#Disk", "#fsync", ""];
    Table::new("Nodes", &columns[..columns.len() - usize::from(refusal.is_none())], rows)
}

pub async fn list(visit: &Visit) -> Result<Page, Problem> {
    let (status, mut page) = (visit.survey.status.as_ref().map_err(Problem::clone)?, Page::new("Nodes"));
    let is_alone = (status.nodes.len() == 1).then(|| "This needs a cluster of several nodes".to_owned());
    let refusal = visit.cannot(Operation::Alter, Resource::CLUSTER).await.or(is_alone);
    let balance = Form::new("Balance", "Balance the cluster", "balance", &[])
        .text("Replicas move to other racks, and to nodes with fewer bytes, less load or fewer replicas. Without the setting move.rate, at full speed.")
        .like("ringlog cluster balance");
    page.forms.push(balance.unless(refusal.clone()));
    if status.nodes.len() > 1 && visit.survey.may_describe {
        let level =
            soon(visit.admin.upgrade(UpgradeAction::Describe)).await.ok().map(|upgrade| upgrade.level);
        let survives =
            status.health.survives.map_or(display::UNKNOWN.to_owned(), |count| counted(count, "node"));
        page.blocks.push(Block::Facts(vec![
            (
                "Survives the loss of",
                Cell::text(survives).exact(display::sentence(&status.health.survives_because)),
            ),
            (
                "Leader of the quorum",
                status
                    .controller
                    .map_or(Cell::state(State::Bad, "none"), |node| Cell::text(node_link(node).text)),
            ),
            ("Voters", Cell::text(Vec::from_iter(status.voters.iter().map(u32::to_string)).join(", "))),
            ("Feature level", Cell::number(level)),
        ]));
    }
    page.add(table(status, &visit.survey, Some(refusal)));
    page.blocks.extend(moves(status, &visit.survey).map(Block::Table));
    page.blocks.extend(mirrors::blocks(visit).await);
    page.blocks.extend(remote::blocks(visit).await);
    Ok(page)
}

/// The partitions that move, if there are any.
fn moves(status: &Status, survey: &Survey) -> Option<Table> {
    // The leader of the quorum has the newest state.
    let nodes = status
        .controller
        .and_then(|node| survey.figures.get(&node))
        .into_iter()
        .chain(survey.figures.values());
    let (count, first) =
        nodes.filter_map(|node| node.moves.as_ref()).next().filter(|(count, _)| *count > 0)?;
    let names = |all: &[u32]| Vec::from_iter(all.iter().map(u32::to_string)).join(", ");
    let is_down = |node: &&u32| !status.nodes.iter().any(|one| one.node == **node && one.running);
    let rows = first.iter().map(|one| {
        let state = match one.to.iter().find(is_down) {
            Some(node) => Cell::state(State::Warn, &format!("waits for node {node}, which is down")),
            None if one.awaited.is_empty() => Cell::state(State::Plain, "copied"),
            None => Cell::state(State::Plain, &format!("copying to {}", names(&one.awaited))),
        };
        vec![
            Cell::text(&one.topic).link(address(&topic_path(&one.topic), &[("tab", "partitions")])),
            Cell::number(Some(one.partition)),
            Cell::text(names(&one.from)),
            Cell::text(names(&one.to)),
            state,
        ]
    });
    let columns = ["Topic", "#Partition", "From nodes", "To nodes", "*State"];
    let foot = if first.len() as u64 == *count { "" } else { "These are the first ones." };
    Some(Table { foot: foot.to_owned(), ..Table::new(&counted(*count, "moving partition"), &columns, rows) })
}

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let status = visit.survey.status.as_ref().map_err(Problem::clone)?;
    let node = status.nodes.iter().find(|node| node.node.to_string() == visit.call.part("node"));
    let node = node.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "", "the cluster has no such node"))?;
    let (figures, mut page) =
        (visit.survey.figures.get(&node.node), Page::below("Nodes", &node_link(node.node).text));
    let symptoms = status.health.symptoms.iter().flatten().filter(|symptom| symptom.node == node.node);
    let notes =
        symptoms.map(|symptom| &symptom.message).chain(figures.into_iter().flat_map(|node| &node.alarms));
    page.blocks.extend(notes.map(|text| Block::Note(State::Warn, display::sentence(text))));
    let certificate = figures.and_then(|node| node.certificates.iter().map(|(.., end)| *end).min());
    let mut facts = vec![
        ("State", state_cell(node)),
        ("Address", Cell::text(&node.address)),
        ("Version", Cell::text(figures.map_or(display::UNKNOWN, |node| &node.version))),
        ("Running for", Cell::figure(figures.map(|node| node.uptime), display::time)),
        ("Cores", Cell::number(Some(node.shards))),
        ("Disk", disk_cell(figures)),
    ];
    let places = [("Rack", &node.rack), ("Machine", &node.machine)];
    facts.extend(places.into_iter().filter_map(|(kind, name)| Some((kind, Cell::text(name.as_ref()?)))));
    facts.extend(certificate.map(|end| {
        ("Certificates valid until", Cell::text(display::moment(end).split('T').next().unwrap_or_default()))
    }));
    page.blocks.push(Block::Facts(facts));
    if let Some(Present { now, .. }) = figures {
        let history =
            visit.survey.histories(vec![Subject::Node], visit.range(), Some(node.node)).await.remove(0);
        let traffic = history.amounts(
            "Traffic",
            display::byte_rate,
            &[("in", 0, |slot| slot.bytes_in), ("out", 1, |slot| slot.bytes_out)],
        );
        let busy = history.amounts("Busiest core", display::percent, &[("", 0, |slot| slot.busy)]);
        page.blocks.push(Block::Charts(vec![
            traffic.now(Some(f64::from(now.bytes_in)), display::byte_rate),
            busy.now(Some(f64::from(now.busy)), display::percent),
            history
                .latencies("Acknowledgement", |slot| &slot.acks)
                .now(quantile(&now.acks, 0.99), display::latency),
            history.latencies("fsync", |slot| &slot.syncs).now(quantile(&now.syncs, 0.99), display::latency),
        ]));
    }
    Ok(page)
}

pub async fn clients(visit: &Visit) -> Result<Page, Problem> {
    visit.needs(Operation::Describe, Resource::CLUSTER).await?;
    let all = visit.survey.ask::<Vec<Client>>(&FiguresRequest::Clients).await;
    let mut all = Vec::from_iter(
        all.iter().flat_map(|(node, clients)| clients.iter().map(move |client| (node, client))),
    );
    all.sort_cold_by_key(|&(node, client)| (&client.id, &client.host, *node));
    let rows = all.into_iter().map(|(node, client)| {
        vec![
            if client.id.is_empty() { Cell::text("no id").look(Look::Dim) } else { Cell::text(&client.id) },
            Cell::text(&client.user),
            Cell::text(&client.host),
            Cell::text(&client.listener).look(Look::Dim),
            Cell::number(Some(*node)),
            Cell::number(Some(client.connections)),
            Cell::figure(Some(f64::from(client.bytes_in)), display::byte_rate),
            Cell::figure(Some(f64::from(client.bytes_out)), display::byte_rate),
        ]
    });
    let columns = ["*Client", "User", "Address", "Listener", "#Node", "#Connections", "#In", "#Out"];
    let mut page = Page::new("Clients");
    page.add(visit.arranged(
        Table::new("Connected now", &columns, rows).or("No client was connected at the last sample.", ""),
    )?);
    Ok(page)
}
