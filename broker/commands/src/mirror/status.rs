//! `ringlog mirror status`: the progress of the mirrors.

use std::collections::BTreeMap;
use std::io::Write;

use ringlog_client::{
    Admin, AdminError, MirrorStage, MirrorState, MirroredPartition, MirroredTopic, block_on,
};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::{Output, counted};

/// At most this many different errors of partitions are printed.
const MOST_ERRORS: usize = 20;

/// Prints one mirror, or all. Fails if one of them has a problem.
pub fn show(admin: &Admin, name: Option<&str>, json: bool) -> Result<(), Failure> {
    let mirrors = match name {
        Some(name) => vec![named(admin, name)?],
        None => block_on(admin.mirrors())?,
    };
    let mut output = Output::open()?;
    if json {
        output.write_json(&Vec::from_iter(mirrors.iter().map(as_json)))?;
    } else if mirrors.is_empty() {
        say!("there is no mirror; `ringlog mirror create --help` shows how to begin one");
    } else {
        mirrors.iter().try_for_each(|mirror| write(mirror, &mut output))?;
    }
    if mirrors.iter().all(|mirror| problems(mirror).is_empty()) { Ok(()) } else { Err(Failure::Told(1)) }
}

/// A mirror, if it exists.
pub fn find(admin: &Admin, name: &str) -> Result<Option<MirrorState>, AdminError> {
    Ok(block_on(admin.mirrors())?.into_iter().find(|mirror| mirror.name == name))
}

/// A mirror that must exist.
pub fn named(admin: &Admin, name: &str) -> Result<MirrorState, Failure> {
    let unknown = || {
        format!(
            "there is no mirror `{name}`; one that was promoted is gone, `ringlog mirror status --history` has its offsets, and `ringlog mirror status` lists the others"
        )
    };
    find(admin, name)?.ok_or_else(|| Failure::said(unknown()))
}

fn write(mirror: &MirrorState, output: &mut Output) -> Result<(), Failure> {
    let (name, from, stage) = (&mirror.name, mirror.spec.from.join(","), mirror.stage.word());
    let (topics, groups) = (counted(mirror.topics.len(), "topic"), counted(mirror.groups as usize, "group"));
    // A paused mirror does not know its groups.
    let groups = if mirror.groups > 0 { format!(" and the offsets of {groups}") } else { String::new() };
    output.print(|out| writeln!(out, "mirror {name} of {from} is {stage}, with {topics}{groups}"))?;
    let row = |topic @ MirroredTopic { name, partitions }: &MirroredTopic| {
        let stopped = partitions.iter().filter(|one| one.is_stopped).count();
        let lag = topic.lag().map_or("unknown".to_owned(), |offsets| offsets.to_string());
        let late = format!("{} s", partitions.iter().map(|one| one.lag_ms / 1000).max().unwrap_or(0));
        [name.clone(), partitions.len().to_string(), stopped.to_string(), lag, late]
    };
    if !mirror.topics.is_empty() {
        output.write_table(
            ["TOPIC", "PARTITIONS", "STOPPED", "LAG", "INCOMPLETE FOR"],
            mirror.topics.iter().map(row),
        )?;
    }
    let mut notes = Vec::from_iter(problems(mirror).into_iter().map(|message| format!("problem: {message}")));
    if mirror.topics.is_empty() && notes.is_empty() {
        notes.push(format!("no topic matches `{}` yet; the pattern is for whole names", mirror.spec.topics));
    }
    let step = if is_failing_back(mirror) { "failback" } else { "promotion" };
    notes.extend((!mirror.waits_for.is_empty()).then(|| format!("the {step} waits: {}", mirror.waits_for)));
    output.print(|out| notes.iter().try_for_each(|note| writeln!(out, "{}", one_line(note))))
}

/// The problems of the mirror, and the errors of its partitions. Many partitions often have the same one.
fn problems(mirror: &MirrorState) -> Vec<String> {
    let mut errors = BTreeMap::<&str, (String, usize)>::new();
    for topic in &mirror.topics {
        for (number, one) in topic.partitions.iter().enumerate().filter(|(_, one)| !one.trouble.is_empty()) {
            errors
                .entry(&one.trouble)
                .or_insert_with(|| (format!("partition {number} of topic {}", topic.name), 0))
                .1 += 1;
        }
    }
    let messages = errors.into_iter().take(MOST_ERRORS).map(|(error, (first, count))| match count {
        1 => format!("{first}: {error}"),
        _ => format!("{first}, and {} more: {error}", count - 1),
    });
    mirror.problems.iter().cloned().chain(messages).collect()
}

fn as_json(mirror: &MirrorState) -> Value {
    let known = |offset: i64| (offset >= 0).then_some(offset);
    let partition = |(number, one): (usize, &MirroredPartition)| {
        json!({
            "partition": number,
            "end": known(one.end),
            "source_end": known(one.source_end),
            "lag_ms": one.lag_ms,
            "stopped": one.is_stopped,
            "trouble": Some(&one.trouble).filter(|message| !message.is_empty()),
        })
    };
    let topic = |topic: &MirroredTopic| {
        let partitions = Vec::from_iter(topic.partitions.iter().enumerate().map(partition));
        json!({"name": topic.name, "lag": topic.lag(), "partitions": partitions})
    };
    let spec = &mirror.spec;
    json!({
        "name": mirror.name,
        "stage": mirror.stage.word(),
        "settings": {
            "from": spec.from,
            "topics": spec.topics,
            "groups": spec.groups,
            "properties": spec.properties,
            "acls": spec.copies_acls,
            "set": spec.settings.iter().cloned().collect_cold::<BTreeMap<_, _>>(),
        },
        "groups": mirror.groups,
        "problems": problems(mirror),
        "waits_for": Some(&mirror.waits_for).filter(|message| !message.is_empty()),
        "topics": Vec::from_iter(mirror.topics.iter().map(topic)),
    })
}

/// Whether a failback of the mirror is in progress.
pub fn is_failing_back(mirror: &MirrorState) -> bool {
    mirror.stage == MirrorStage::Paused && !mirror.waits_for.is_empty()
}
