//! One topic, and its tabs.

use ringlog_broker_base::metadata::topic_config::REPLICAS;
use ringlog_broker_base::metadata::topic_defaults::in_effect;
use ringlog_client::access::{Operation, Resource, ResourceKind};

use super::{access, groups, record, records, schemas};
use crate::console::display::{self, address, counted, topic_path};
use crate::console::form::{Field, Form, last_word, word};
use crate::console::table::{Cell, Link, Look, State, Table};
use crate::console::view::{Block, Facts, ONLY_VERDICT, Page, Square};
use crate::console::visit::{Visit, soon};
use crate::describe::problem::Problem;
use crate::describe::topic::{Description, PartitionLine, describe};
use crate::figures::Subject;

/// A grid has at most this many partitions.
const MOST_SQUARES: usize = 1_024;

pub async fn page(visit: &Visit) -> Result<Page, Problem> {
    let name = visit.call.part("topic");
    let topic = soon(describe(&visit.admin, name)).await?;
    let (tabs, tab) =
        visit.tabs(&["Records", "Partitions", "Charts", "Groups", "Settings", "Schema", "Access"]);
    let mut page = Page { tabs, forms: forms(visit, &topic).await, ..Page::below("Topics", name) };
    match tab {
        "Records" => {
            page.source = ONLY_VERDICT;
            page.blocks.push(Block::Records(Box::new(records::find(visit, &topic).await?)));
        }
        "Partitions" => {
            page.blocks.extend([Block::Facts(facts(visit, &topic)), squares(&topic)]);
            page.add(visit.arranged(partitions(&topic))?);
        }
        "Charts" => {
            visit.needs(Operation::Describe, Resource::CLUSTER).await?;
            page.blocks.extend([Block::Facts(facts(visit, &topic)), charts(visit, name).await]);
        }
        "Groups" => {
            visit.needs(Operation::Describe, Resource::CLUSTER).await?;
            page.add(visit.arranged(groups::of_topic(visit, name))?);
        }
        "Settings" => page.add(visit.arranged(settings(visit, &topic).await?)?),
        "Schema" => page.blocks.extend(schemas::of_topic(visit, name).await?),
        _ => {
            let mut rules = access::rules(visit).await?;
            rules.retain(|rule| rule.resource == ResourceKind::Topic && rule.covers(name));
            let command = format!("ringlog acl add USER read --topic {name}");
            page.add(
                visit.arranged(
                    access::rule_table(visit, &rules).await.or("No ACL names this topic.", command),
                )?,
            );
        }
    }
    Ok(page)
}

fn records_of(line: &PartitionLine) -> Option<i64> {
    Some(line.end_offset? - line.start_offset?)
}

async fn forms(visit: &Visit, topic: &Description) -> Vec<Form> {
    let (name, count) = (&*topic.topic.name, topic.partitions.len());
    let (about, resource) = ([("topic", name)], Resource::topic(name));
    let grow = Form::new("Add partitions", &format!("Add partitions to {name}"), "add-partitions", &about)
        .text(
            "They cannot be removed again. Records with a key may then go to another partition than before.",
        )
        .fields([Field::required("partitions", "Partitions in all").value(count + 1)])
        .like(format!("ringlog topic alter --partitions {{partitions}} {}", last_word(name)));
    let records = counted(topic.partitions.iter().filter_map(records_of).sum::<i64>(), "record");
    let delete = Form::new("Delete", &format!("Delete {name}"), "delete-topic", &about)
        .text(format!("Its records are lost, with the offsets and the queues of all groups in it. It has up to {records}."))
        .confirmed(name)
        .like(format!("ringlog topic delete {}", last_word(name)));
    vec![
        record::produce(visit, name, None).await,
        grow.unless(visit.cannot(Operation::Alter, resource).await),
        delete.unless(visit.cannot(Operation::Delete, resource).await),
    ]
}

fn facts(visit: &Visit, topic: &Description) -> Facts {
    let (lines, now) = (&topic.partitions, visit.survey.topic(&topic.topic.name));
    let size = lines.iter().map(|line| line.size_bytes).sum::<Option<u64>>();
    vec![
        ("Partitions", Cell::number(Some(lines.len()))),
        ("Replicas", Cell::number(lines.iter().map(|line| line.replicas.len()).min())),
        ("Records", Cell::number(lines.iter().map(records_of).sum::<Option<i64>>())),
        ("Size of one replica", Cell::figure(size.map(|size| size as f64), display::bytes)),
        ("In", Cell::figure(now.map(|now| f64::from(now.bytes_in)), display::byte_rate)),
        ("Out", Cell::figure(now.map(|now| f64::from(now.bytes_out)), display::byte_rate)),
    ]
}

fn state_of(line: &PartitionLine) -> (State, &'static str) {
    match line {
        PartitionLine { leader: None, .. } => (State::Bad, "no leader"),
        PartitionLine { quarantined: true, .. } => (State::Bad, "quarantined"),
        PartitionLine { end_offset: None, .. } => (State::Unknown, "no answer"),
        _ if line.in_sync.len() < line.replicas.len() => (State::Warn, "out of sync"),
        _ => (State::Good, "in sync"),
    }
}

fn records_link(topic: &Description, line: &PartitionLine) -> String {
    address(&topic_path(&topic.topic.name), &[("partition", &line.partition.to_string())])
}

fn squares(topic: &Description) -> Block {
    let largest = topic.partitions.iter().filter_map(|line| line.size_bytes).max().unwrap_or(0).max(1);
    let square = |line: &PartitionLine| {
        let (size, (state, label)) = (line.size_bytes.unwrap_or(0), state_of(line));
        Square {
            link: Link::new(&line.partition.to_string(), records_link(topic, line)),
            exact: format!("{}, {label}", display::bytes(size as f64)),
            shade: (size as f64 / largest as f64 * 4.0).round() as u8,
            state,
        }
    };
    Block::Squares("Shaded by size", topic.partitions.iter().take(MOST_SQUARES).map(square).collect())
}

fn partitions(topic: &Description) -> Table {
    let largest = topic.partitions.iter().filter_map(|line| line.size_bytes).max().unwrap_or(0).max(1);
    let nodes = |all: &[u32]| Cell::text(Vec::from_iter(all.iter().map(u32::to_string)).join(", "));
    let rows = topic.partitions.iter().map(|line| {
        let ((state, label), size) = (state_of(line), line.size_bytes.map(|size| size as f64));
        vec![
            Cell::number(Some(line.partition)).link(records_link(topic, line)),
            Cell::state(state, label),
            Cell::number(line.leader),
            nodes(&line.replicas),
            nodes(&line.in_sync),
            Cell::number(line.start_offset),
            Cell::number(line.end_offset),
            Cell::number(records_of(line)),
            Cell::figure(size, display::bytes).meter(size.unwrap_or(0.0) / largest as f64, State::Plain),
        ]
    });
    let columns =
        ["Partition", "State", "Leader", "Replicas", "In sync", "#Start", "#End", "#Records", "#Size"];
    Table::new(&counted(topic.partitions.len(), "partition"), &columns, rows)
}

async fn charts(visit: &Visit, name: &str) -> Block {
    let history = visit.survey.history(Subject::Topic(name.to_owned()), visit.range()).await;
    let now = |figure: fn(crate::figures::Topic) -> f32| visit.survey.topic(name).map(figure).map(f64::from);
    let mut charts = vec![
        history
            .amounts("Records in", display::rate, &[("", 0, |slot| slot.records_in)])
            .now(now(|it| it.records_in), display::rate),
        history
            .amounts("In", display::byte_rate, &[("", 0, |slot| slot.bytes_in)])
            .now(now(|it| it.bytes_in), display::byte_rate),
        history
            .amounts("Out", display::byte_rate, &[("", 1, |slot| slot.bytes_out)])
            .now(now(|it| it.bytes_out), display::byte_rate),
    ];
    charts.iter_mut().for_each(|chart| chart.link = format!("{}?from=time:", topic_path(name)));
    Block::Charts(charts)
}

async fn settings(visit: &Visit, topic: &Description) -> Result<Table, Problem> {
    let (name, config) = (&*topic.topic.name, &topic.topic.config);
    visit.needs(Operation::DescribeConfigs, Resource::topic(name)).await?;
    let refusal = visit.cannot(Operation::AlterConfigs, Resource::topic(name)).await;
    let has_store = visit.survey.figures.values().any(|node| node.remote.is_some());
    let usual = in_effect(name, config, has_store).into_iter().filter(|one| !config.contains_key(one.key));
    let all = config.iter().map(|(key, value)| (key.clone(), value.clone(), true));
    let rows =
        all.chain(usual.map(|one| (one.key.to_owned(), one.value, false))).map(|(key, value, is_set)| {
            let change = Form::new(
                "Change",
                &format!("Change {key}"),
                "alter-topic",
                &[("topic", name), ("name", &key)],
            )
            .text("A shorter retention removes records.")
            .fields([Field::required("value", "Value").value(&value)])
            .like(format!(
                "ringlog topic alter --set {}={{value}} {}",
                word(&key),
                last_word(name)
            ));
            let reset = Form::new(
                "Reset",
                &format!("Reset {key}"),
                "alter-topic",
                &[("topic", name), ("name", &key)],
            )
            .text("It gets its default again. A shorter retention removes records.")
            .like(format!("ringlog topic alter --unset {} {}", word(&key), last_word(name)));
            let can_change = ![REPLICAS, "ack"].contains(&&*key);
            let button = |form: Form, is_shown| {
                if is_shown { Cell::form(form.unless(refusal.clone())) } else { Cell::default() }
            };
            vec![
                Cell::text(&key).look(Look::Mono),
                Cell::text(&value).look(Look::Mono),
                Cell::meaning(&key, &value),
                if is_set { Cell::text("changed") } else { Cell::text("default").look(Look::Dim) },
                button(reset, can_change && is_set),
                button(change, can_change),
            ]
        });
    Ok(Table::new("Settings", &["Setting", "Value", "In units", "*Source", "", ""], rows))
}
