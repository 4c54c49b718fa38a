//! One consumer group.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::limits::{CONSOLE_ANSWER_WITHIN, MAX_HTTP_READ_PARTITIONS};
use ringlog_client::access::{Operation, Resource};
use ringlog_reactor::cold::ColdCollect;

use super::lag::lag_cells;
use crate::console::display::{self, address, counted, group_path, record_path, topic_path};
use crate::console::form::{Field, Form, Input, last_word, word};
use crate::console::table::{Cell, Link, Look, State, Table};
use crate::console::view::{Block, ONLY_VERDICT, Page};
use crate::console::visit::{Visit, soon};
use crate::cursor::Cursor;
use crate::describe::group::{Description, PartitionLine};
use crate::describe::position;
use crate::describe::problem::Problem;
use crate::figures::Subject;

pub async fn page(visit: &Visit, group: &Description) -> Result<Page, Problem> {
    let (name, resource) = (&*group.name, Resource::group(&group.name));
    let in_use = (group.members > 0).then(|| "Stop the members of the group first".to_owned());
    let cannot_set = visit.cannot(Operation::Read, resource).await.or(in_use.clone());
    if !visit.text("topic").is_empty() {
        return preview(visit, group, cannot_set).await;
    }
    let delete = Form::new("Delete", &format!("Delete {name}"), "delete-group", &[("name", name)])
        .text("Its offsets are lost. The records stay.")
        .confirmed(name)
        .like(format!("ringlog group delete {}", last_word(name)));
    let delete = delete.unless(visit.cannot(Operation::Delete, resource).await).unless(in_use);
    let mut page =
        Page { forms: vec![set_offsets(group).unless(cannot_set), delete], ..Page::below("Groups", name) };
    let errors: BTreeSet<_> = group.partitions.iter().filter_map(|line| line.error.as_deref()).collect_cold();
    page.blocks
        .extend(errors.into_iter().take(3).map(|why| Block::Note(State::Warn, display::sentence(why))));
    let reader = visit.survey.groups().remove(name);
    let (read, written) = reader.as_ref().and_then(|reader| reader.rates).unzip();
    let rate = |rate| Cell::figure(rate, display::rate).exact("Records a second, in about the last minute");
    let ([state, seconds, _], lag) = (lag_cells(reader.as_ref()), reader.and_then(|reader| reader.lag));
    page.blocks.push(Block::Facts(vec![
        ("Progress", state),
        ("Lag", seconds),
        ("Records left", Cell::number(group.partitions.iter().map(|line| line.lag).sum::<Option<i64>>())),
        ("Read", rate(read)),
        ("Written", rate(written)),
        ("Members", Cell::number(Some(group.members))),
        ("State", Cell::text(&group.state)),
        ("Assignor", Cell::text(if group.assignor.is_empty() { display::UNKNOWN } else { &group.assignor })),
    ]));
    if let Some((records, seconds)) = lag {
        let history = visit.survey.history(Subject::Group(name.to_owned()), visit.range()).await;
        let left = history.amounts("Records left", display::count, &[("", 0, |slot| slot.lag_records)]);
        page.blocks.push(Block::Charts(vec![
            history.lag("Lag").now(Some(seconds), display::time),
            left.now(Some(records as f64), display::count),
        ]));
    }
    page.add(visit.arranged(partitions(group))?);
    Ok(page)
}

fn partitions(group: &Description) -> Table {
    let largest = group.partitions.iter().filter_map(|line| line.lag).max().unwrap_or(0).max(1);
    let rows = group.partitions.iter().map(|line| {
        let PartitionLine { topic, partition, committed, end, lag, member, .. } = line;
        let next = end
            .zip(*lag)
            .filter(|(_, lag)| *lag > 0)
            .map(|(end, lag)| record_path(topic, *partition, end - lag));
        vec![
            Cell::text(topic).link(topic_path(topic)),
            Cell::number(Some(*partition)),
            Cell::number(*committed),
            Cell::number(*end),
            Cell::number(*lag).meter(lag.unwrap_or(0) as f64 / largest as f64, State::Plain),
            member.as_ref().map_or(Cell::text("none").look(Look::Dim), Cell::text),
            next.map_or(Cell::default(), |link| Cell::text("Show").link(link)),
        ]
    });
    let columns = ["Topic", "#Partition", "#Committed", "#End", "#Lag", "*Member", "Next record"];
    Table::new(&counted(group.partitions.len(), "partition"), &columns, rows)
}

fn set_offsets(group: &Description) -> Form {
    let topics: BTreeSet<_> = group.partitions.iter().map(|line| &line.topic).collect_cold();
    let fields = [
        if topics.is_empty() {
            Field::required("topic", "Topic")
        } else {
            Field::choice("topic", "Topic", topics)
        },
        Field::required("from", "To").hint("begin, end, an offset, -10, or time:-1h"),
        Field::new("partition", "Partitions", Input::Line).hint("all"),
    ];
    let command = format!(
        "ringlog group reset-offsets --topic {{topic}} --to {{from}}[ --partition {{partition}}] --dry-run {}",
        last_word(&group.name)
    );
    Form::new(
        "Set offsets",
        &format!("Set the offsets of {}", group.name),
        "preview-offsets",
        &[("name", &group.name)],
    )
    .text("The next page shows what would change.")
    .fields(fields)
    .like(command)
}

/// Shows the new offsets. Exactly these are then set, also if the end of a partition has moved.
async fn preview(visit: &Visit, group: &Description, refusal: Option<String>) -> Result<Page, Problem> {
    let (name, topic, to) =
        (&*group.name, soon(visit.admin.topic(visit.text("topic"))).await?, visit.text("from"));
    let place = position::parse(to).map_err(|why| Problem::invalid(format!("To: {why}")))?;
    let mut partitions = position::parse_partitions([visit.text("partition")])?;
    if partitions.is_empty() {
        partitions.extend(0..topic.partitions.len() as u32);
    }
    if partitions.len() > MAX_HTTP_READ_PARTITIONS {
        return Err(Problem::invalid(format!(
            "for more than {MAX_HTTP_READ_PARTITIONS} partitions, use `ringlog group reset-offsets`"
        )));
    }
    let mut cursor = Cursor { topic_id: topic.id, has_all: false, offsets: BTreeMap::new() };
    let mut rows = Vec::new();
    for (partition, found) in
        soon(place.find_all(&visit.admin, &topic.name, partitions, CONSOLE_ANSWER_WITHIN)).await?
    {
        let line =
            group.partitions.iter().find(|line| line.topic == topic.name && line.partition == partition);
        let (old, new) = (
            line.and_then(|line| line.committed),
            found.offset.clamp(found.start_offset, found.high_watermark),
        );
        let effect = match new - old.unwrap_or(0).max(found.start_offset) {
            0 => Cell::text("no change").look(Look::Dim),
            skipped @ 1.. => Cell::state(State::Warn, &format!("skips {}", counted(skipped, "record"))),
            repeated => Cell::text(format!("reads {} again", counted(-repeated, "record"))),
        };
        rows.push(vec![
            Cell::number(Some(partition)),
            Cell::number(old),
            Cell::number(Some(new)),
            Cell::number(Some(found.high_watermark)),
            effect,
        ]);
        cursor.offsets.insert(partition, new);
    }
    let chosen = Some(visit.text("partition"))
        .filter(|list| !list.is_empty())
        .map(|list| format!(" --partition {}", word(list)));
    let about = [("name", name), ("topic", &topic.name), ("offsets", &cursor.to_string())];
    let apply =
        Form::new("Apply", &format!("Set these offsets for {name}"), "set-offsets", &about).like(format!(
            "ringlog group reset-offsets --topic {} --to {}{} {}",
            word(&topic.name),
            word(to),
            chosen.unwrap_or_default(),
            last_word(name)
        ));
    let mut page = Page { source: ONLY_VERDICT, ..Page::below("Groups", "New offsets") };
    page.path.push(Link::new(name, group_path(name)));
    let table = Table::new(&topic.name, &["Partition", "#Committed", "#New", "#End", "*Effect"], rows);
    let links = vec![Link::new("Cancel", address("/console/group", &[("name", name)]))];
    page.add(Table {
        foot: "Nothing is changed yet.".to_owned(),
        links,
        ..table.forms([apply.unless(refusal)])
    });
    Ok(page)
}
