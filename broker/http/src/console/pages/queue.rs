//! One queue, with its dead letters.

use std::collections::BTreeSet;

use ringlog_client::access::{Operation, Resource};
use ringlog_reactor::cold::ColdCollect;

use super::lag::lag_cells;
use crate::console::display::{self, counted, record_path, topic_path};
use crate::console::form::{Field, Form, last_word};
use crate::console::table::{Cell, Look, State, Table};
use crate::console::view::{Block, Page};
use crate::console::visit::{Visit, soon};
use crate::describe::dead_letters::{DeadLetters, NO_TOPIC, TOKIO_TIMER};
use crate::describe::problem::Problem;
use crate::describe::queue::{Description, Line};
use crate::figures::Subject;

/// At most this many dead letters are listed, the oldest first.
const MOST_DEAD_LETTERS: usize = 100;

pub async fn page(visit: &Visit, queue: &Description) -> Result<Page, Problem> {
    let (name, resource) = (&*queue.name, Resource::group(&queue.name));
    let alter = Form::new(
        "Change a setting",
        &format!("Change a setting of {name}"),
        "alter-queue",
        &[("name", name)],
    )
    .fields([Field::required("set", "KEY=VALUE").hint("share.delivery.count.limit=10")])
    .like(format!("ringlog group alter --set {{set}} {}", last_word(name)));
    let delete = Form::new("Delete", &format!("Delete {name}"), "delete-queue", &[("name", name)])
        .text("Which records are done is lost, with the settings of the queue. The records stay.")
        .confirmed(name)
        .like(format!("ringlog group delete {}", last_word(name)))
        .unless((queue.workers > 0).then(|| "Stop the workers of the queue first".to_owned()));
    let forms = vec![
        alter.unless(visit.cannot(Operation::AlterConfigs, resource).await),
        delete.unless(visit.cannot(Operation::Delete, resource).await),
    ];
    let mut page = Page { forms, ..Page::below("Groups", name) };
    let errors: BTreeSet<_> =
        queue.partitions.iter().filter_map(|line| line.trouble.as_deref()).collect_cold();
    page.blocks
        .extend(errors.into_iter().take(3).map(|why| Block::Note(State::Warn, display::sentence(why))));
    let sum = |figure: fn(&Line) -> u64| {
        queue.partitions.iter().map(|line| (line.start >= 0).then(|| figure(line))).sum::<Option<u64>>()
    };
    let reader = visit.survey.groups().remove(name);
    let [state, ..] = lag_cells(reader.as_ref());
    page.blocks.push(Block::Facts(vec![
        ("Progress", state),
        ("Workers", Cell::number(Some(queue.workers))),
        ("Ready", Cell::number(sum(|line| line.ready))),
        ("Out", Cell::number(sum(|line| line.out))),
        ("Delayed", Cell::number(sum(|line| line.delayed))),
        ("Dead", Cell::number(sum(|line| line.dead))),
    ]));
    if let Some((records, seconds)) = reader.and_then(|reader| reader.lag) {
        let history = visit.survey.history(Subject::Group(name.to_owned()), visit.range()).await;
        let parts: [(_, _, crate::console::chart::Figure); 3] = [
            ("all", 0, |slot| slot.lag_records),
            ("out", 1, |slot| slot.out),
            ("delayed", 2, |slot| slot.delayed),
        ];
        let jobs = history
            .amounts("Jobs that are not done", display::count, &parts)
            .now(Some(records as f64), display::count);
        page.blocks.push(Block::Charts(vec![
            jobs,
            history.lag("Age of the oldest job").now(Some(seconds), display::time),
        ]));
    }
    page.add(visit.arranged(partitions(queue))?);
    page.blocks.push(match soon(dead_letter_table(visit, name)).await {
        Ok(table) => Block::Table(table),
        Err(problem) => Block::Note(
            if problem.code == NO_TOPIC { State::Plain } else { State::Unknown },
            display::sentence(&problem.reason),
        ),
    });
    let settings = queue.settings.iter().map(|(key, value)| {
        vec![Cell::text(key).look(Look::Mono), Cell::text(value).look(Look::Mono), Cell::meaning(key, value)]
    });
    page.add(
        Table::new("Settings", &["Setting", "Value", "*In units"], settings).or("You may see none.", ""),
    );
    Ok(page)
}

fn partitions(queue: &Description) -> Table {
    let rows = queue.partitions.iter().map(|line| {
        let count = |count: u64| Cell::number((line.start >= 0).then_some(count));
        let oldest = Cell::figure(line.oldest_ms.map(display::age), display::time);
        vec![
            Cell::text(&line.topic).link(topic_path(&line.topic)),
            Cell::number(Some(line.partition)),
            count(line.ready),
            count(line.out),
            count(line.delayed),
            count(line.dead),
            count(line.lost),
            if line.oldest_ms.is_some() {
                oldest.link(record_path(&line.topic, line.partition, line.start))
            } else {
                oldest
            },
        ]
    });
    let columns = ["Topic", "#Partition", "#Ready", "#Out", "#Delayed", "#Dead", "#Lost", "#Oldest"];
    Table::new(&counted(queue.partitions.len(), "partition"), &columns, rows)
}

async fn dead_letter_table(visit: &Visit, name: &str) -> Result<Table, Problem> {
    let mut reader = DeadLetters::open(&visit.client, name, false, TOKIO_TIMER).await?;
    let mut rows = Vec::new();
    while rows.len() < MOST_DEAD_LETTERS
        && let Some(dead_letter) = reader.next().await?
    {
        let place = format!("{}/{}/{}", dead_letter.topic, dead_letter.partition, dead_letter.offset);
        let copy = &dead_letter.copy;
        rows.push(vec![
            Cell::text(place).link(record_path(&copy.topic, copy.partition, copy.offset)),
            Cell::text(display::clock(dead_letter.died_ms)).look(Look::Mono),
            Cell::number(Some(dead_letter.deliveries)),
            Cell::text(&dead_letter.reason),
        ]);
    }
    let refusal = visit.cannot(Operation::Read, Resource::group(name)).await;
    let refusal = refusal.or(rows.is_empty().then(|| "There are no dead letters".to_owned()));
    let form = |button: &'static str, text| {
        let verb = button.to_lowercase();
        Form::new(button, &format!("{button} dead letters of {name}"), &verb, &[("name", name)])
            .text(text)
            .fields([Field::required("count", "How many, from the top of the list")
                .value(if verb == "discard" { 1 } else { rows.len() })])
            .like(format!("ringlog queue {verb} --count {{count}} {}", last_word(name)))
            .unless(refusal.clone())
    };
    let forms = [
        form("Redrive", "The records become ready again, in this queue only."),
        form("Discard", "No worker gets these records again.").dangerous(),
    ];
    let foot = if rows.len() == MOST_DEAD_LETTERS {
        "These are the first ones. `ringlog queue dead` lists all."
    } else {
        ""
    };
    let table = Table::new("Dead letters", &["Record", "Died (UTC)", "#Deliveries", "*Reason"], rows);
    Ok(Table { foot: foot.to_owned(), ..table.forms(forms) })
}
