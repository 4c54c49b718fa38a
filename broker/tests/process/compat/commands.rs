//! Commands print all fields that they had, with the same types and values, and end with the same code.

use serde::Deserialize;
use serde_json::Value;

use super::super::helpers::{Broker, run};
use super::{answers, data_of};

/// A command, and what it did.
#[derive(Deserialize)]
pub struct Recorded {
    command: String,
    code: i32,
    output: Vec<Value>,
}

impl Recorded {
    /// The arguments of a command that creates a topic. `None` if it does something else.
    pub fn creation(&self) -> Option<Vec<&str>> {
        let creates = self.command.starts_with("topic create") && self.code == 0;
        creates.then(|| self.command.split(' ').collect())
    }
}

/// Fields whose values are different in each run, or depend on how much a broker stores itself. The
/// recording of `limit` has lost its `.0` in jq.
const VARIABLE: [&str; 9] = [
    "address",
    "generation",
    "leader_epoch",
    "journal_frames",
    "bytes",
    "size_bytes",
    "leads",
    "replicas",
    "limit",
];

/// Why a script that reads `old` could fail with `new`.
fn difference(old: &Value, new: &Value) -> Option<String> {
    match (old, new) {
        (Value::Null, _) => None,
        (Value::Object(old), Value::Object(new)) => old.iter().find_map(|(name, old)| {
            let Some(new) = new.get(name) else { return Some(format!("`{name}` is missing")) };
            let is_variable = VARIABLE.contains(&name.as_str());
            let found = if is_variable { other_type(old, new) } else { difference(old, new) };
            found.map(|found| format!("{name}: {found}"))
        }),
        (Value::Array(old), Value::Array(new)) => {
            // The broker's own topics are only listed with `--internal`.
            let is_internal = |one: &&Value| one["name"].as_str().is_some_and(|name| name.starts_with("__"));
            let old: Vec<&Value> = old.iter().filter(|one| !is_internal(one)).collect();
            let less = (old.len() > new.len()).then(|| format!("{} of {} are left", new.len(), old.len()));
            less.or_else(|| old.iter().zip(new).find_map(|(old, new)| difference(old, new)))
        }
        _ => (old != new).then(|| format!("{old} has become {new}")),
    }
}

fn place(record: &Value) -> (Option<u64>, Option<u64>) {
    (record["partition"].as_u64(), record["offset"].as_u64())
}

fn other_type(old: &Value, new: &Value) -> Option<String> {
    let is_same = std::mem::discriminant(old) == std::mem::discriminant(new);
    (!is_same).then(|| format!("{old} has become {new}"))
}

#[test]
fn commands_print_the_fields_of_earlier_versions() {
    let mut differences = Vec::new();
    for version in answers() {
        let (used, free) = (data_of(&version.version), data_of(&version.version));
        let broker = Broker::start(used.path());
        for recorded in version.commands {
            let data = free.path().to_str().expect("a path is text");
            let words = recorded.command.replace("DATA", data);
            let ran = run(&mut broker.ringlog(&words.split(' ').collect::<Vec<_>>()));
            let name = format!("{}: ringlog {}", version.version, recorded.command);
            if ran.code != Some(recorded.code) {
                differences
                    .push(format!("{name}: exit code {:?}, not {}: {}", ran.code, recorded.code, ran.stderr));
            }
            let output: Result<Vec<Value>, _> =
                serde_json::Deserializer::from_slice(&ran.stdout).into_iter().collect();
            let mut output = output.unwrap_or_else(|error| panic!("{name}: {error}"));
            // Records of several partitions come in any order.
            let mut recorded = recorded.output;
            recorded.sort_by_key(place);
            output.sort_by_key(place);
            let found = difference(&Value::Array(recorded), &Value::Array(output));
            differences.extend(found.map(|found| format!("{name}: {found}")));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
