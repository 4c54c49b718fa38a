//! The exchanges, bindings and queues of AMQP and STOMP, and the sessions of MQTT.

use std::collections::BTreeMap;

use ringlog_broker_base::cores::listings::{Listing, SessionLine};

use super::lag::lag_cells;
use crate::console::display::{self, counted, topic_path};
use crate::console::table::{Cell, Look, State, Table};
use crate::console::view::Page;
use crate::console::visit::Visit;
use crate::describe::problem::Problem;

/// At most this many filters of a session are shown.
const MOST_FILTERS: usize = 5;
const WITH_AMQP: &str = "ringlog serve --amqp-listen 127.0.0.1:5672";

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let listing = visit.console.host.listing(visit.call.user.caller.clone()).await;
    let (tabs, chosen) = visit.tabs(&["Queues", "Exchanges", "Bindings", "Sessions"]);
    let table = match chosen {
        "Queues" => queues(visit, &listing)
            .or("No client of AMQP or STOMP has declared a queue that you may see.", WITH_AMQP),
        "Exchanges" => exchanges(&listing).or(
            "No client has declared an exchange that you may see. Those named amq.* always exist.",
            WITH_AMQP,
        ),
        "Bindings" => bindings(&listing).or("There are no bindings that you may see.", WITH_AMQP),
        _ => sessions(&listing).or(
            "There are no sessions of MQTT that you may see.",
            "ringlog serve --mqtt-listen 127.0.0.1:1883",
        ),
    };
    let mut page = Page { tabs, ..Page::new("Gateways") };
    page.add(visit.arranged(table)?);
    Ok(page)
}

fn queues(visit: &Visit, listing: &Listing) -> Table {
    let groups = visit.survey.groups();
    let rows = listing.queues.iter().map(|queue| {
        let (reader, topic) = (groups.get(&*queue.kind), &queue.kind);
        let [state, seconds, records] = lag_cells(reader);
        let (name, options) =
            (Cell::text(&queue.name).link(topic_path(topic)), Cell::text(&queue.options).look(Look::Dim));
        vec![name, state, Cell::number(reader.map(|reader| reader.members)), seconds, records, options]
    });
    Table::new(
        &counted(listing.queues.len(), "queue"),
        &["*Queue", "State", "#Consumers", "#Lag", "#Messages", "Options"],
        rows,
    )
}

fn exchanges(listing: &Listing) -> Table {
    let mut bound = BTreeMap::<&str, usize>::new();
    listing.bindings.iter().for_each(|binding| *bound.entry(&binding.exchange).or_default() += 1);
    let rows = listing.exchanges.iter().map(|exchange| {
        let count = Cell::number(Some(bound.get(&*exchange.name).copied().unwrap_or(0)));
        let link = display::address("/console/gateways", &[("tab", "bindings"), ("find", &exchange.name)]);
        vec![
            Cell::text(&exchange.name).link(link),
            Cell::text(&exchange.kind),
            count,
            Cell::text(&exchange.options).look(Look::Dim),
        ]
    });
    Table::new(
        &counted(listing.exchanges.len(), "exchange"),
        &["*Exchange", "Type", "#Bindings", "Options"],
        rows,
    )
}

fn bindings(listing: &Listing) -> Table {
    let rows = listing.bindings.iter().map(|binding| {
        let destination = match &binding.topic {
            Some(topic) => Cell::text(&binding.destination).link(topic_path(topic)),
            None => Cell::text(&binding.destination).tag("exchange"),
        };
        vec![
            Cell::text(&binding.exchange),
            Cell::text(&binding.key),
            destination,
            Cell::text(&binding.arguments).look(Look::Dim),
        ]
    });
    Table::new(
        &counted(listing.bindings.len(), "binding"),
        &["*Exchange", "Key", "Destination", "Arguments"],
        rows,
    )
}

fn sessions(listing: &Listing) -> Table {
    let rows = listing.sessions.iter().map(
        |SessionLine { client, user, node, expiry_seconds, filters, has_will }| {
            let state =
                node.map_or(Cell::state(State::Plain, "offline"), |_| Cell::state(State::Good, "connected"));
            let more =
                filters.len().checked_sub(MOST_FILTERS + 1).map(|others| format!("and {} more", others + 1));
            let filters = Vec::from_iter(filters.iter().take(MOST_FILTERS).cloned().chain(more)).join(", ");
            let stays =
                Cell::figure(Some(*expiry_seconds as f64).filter(|seconds| *seconds > 0.0), display::time);
            let client = if *has_will { Cell::text(client).tag("will") } else { Cell::text(client) };
            vec![client, Cell::text(user), state, Cell::number(*node), stays, Cell::text(filters)]
        },
    );
    Table::new(
        &counted(listing.sessions.len(), "session"),
        &["*Client id", "User", "State", "#Node", "#Stays offline for", "Filters"],
        rows,
    )
}
