//! `ringlog mirror status --history`: the offsets of promotions and failbacks.

use std::io::Write;

use ringlog_client::{Admin, MirrorStage, MirrorState, MirroredPartition, MirroredTopic, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::Output;

/// Prints the events of one mirror, or of all.
pub fn show(admin: &Admin, name: Option<&str>, json: bool) -> Result<(), Failure> {
    let mut events = block_on(admin.mirror_history())?;
    events.retain(|event| name.is_none_or(|name| event.name == name));
    let mut output = Output::open()?;
    if json {
        return output.write_json(&Vec::from_iter(events.iter().map(as_json)));
    }
    if events.is_empty() {
        say!("the cluster has stored no such promotion or failback");
    }
    events.iter().try_for_each(|event| write(event, &mut output))
}

/// Prints the newest event of a mirror that has this stage, and is not among the `earlier` ones. Returns
/// false if the cluster has none.
pub fn show_new(
    admin: &Admin,
    name: &str,
    stage: MirrorStage,
    earlier: &[MirrorState],
) -> Result<bool, Failure> {
    let Ok(events) = block_on(admin.mirror_history()) else {
        say!("the cluster does not answer now; `ringlog mirror status {name} --history` prints the offsets");
        return Ok(true);
    };
    match events.iter().rfind(|event| event.name == name && event.stage == stage && !earlier.contains(event))
    {
        Some(event) => write(event, &mut Output::open()?).map(|()| true),
        None => Ok(false),
    }
}

fn write(event: &MirrorState, output: &mut Output) -> Result<(), Failure> {
    output.print(|out| writeln!(out, "{}", one_line(&event.waits_for)))?;
    let mut rows = Vec::new();
    for topic in &event.topics {
        for (number, one) in topic.partitions.iter().enumerate() {
            rows.push([topic.name.clone(), number.to_string(), one.end.to_string(), one.trouble.clone()]);
        }
    }
    if rows.is_empty() {
        Ok(())
    } else {
        output.write_table(["TOPIC", "PARTITION", "OFFSET", "NOTE"], rows.into_iter())
    }
}

fn as_json(event: &MirrorState) -> Value {
    let partition = |(number, one): (usize, &MirroredPartition)| json!({"partition": number, "offset": one.end, "note": Some(&one.trouble).filter(|note| !note.is_empty())});
    let topic = |topic: &MirroredTopic| json!({"name": topic.name, "partitions": Vec::from_iter(topic.partitions.iter().enumerate().map(partition))});
    json!({
        "name": event.name,
        "event": if event.stage == MirrorStage::Ending { "promotion" } else { "failback" },
        "from": event.spec.from,
        "summary": event.waits_for,
        "topics": Vec::from_iter(event.topics.iter().map(topic)),
    })
}
