//! Checks whether two sides may be compared, and lists other differences between them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::result::RunResult;

use super::super::{units, verdict};

/// The reasons why the two sides must not be compared. Empty if they may.
pub fn refusals(a: &[RunResult], b: &[RunResult]) -> Vec<String> {
    let mut refusals = Vec::new();
    for (side, number, result) in numbered("A", a).chain(numbered("B", b)) {
        let name = if number == 0 { side.to_owned() } else { format!("{side} (result {})", number + 1) };
        for problem in verdict::problems(result) {
            refusals.push(format!("{name} is {}: {}", problem.word, units::plain(&problem.text)));
        }
    }
    let commands = distinct(a, b, |result| result.command.to_string());
    if commands.len() > 1 {
        refusals.push(format!("they are results of different commands: {}", commands.join(", ")));
    }
    let classes = distinct(a, b, |result| result.environment.target.ack_class.to_string());
    if classes.len() > 1 {
        refusals.push(format!(
            "their acknowledgements mean different things: {}; latencies are compared within an ack class only",
            classes.join(", ")
        ));
    }
    refusals
}

fn numbered<'a>(
    side: &'a str,
    results: &'a [RunResult],
) -> impl Iterator<Item = (&'a str, usize, &'a RunResult)> {
    results.iter().enumerate().map(move |(number, result)| (side, number, result))
}

fn distinct(a: &[RunResult], b: &[RunResult], of: impl Fn(&RunResult) -> String) -> Vec<String> {
    let all: BTreeSet<String> = a.iter().chain(b).map(of).collect();
    all.into_iter().collect()
}

/// All settings and properties of the environment that differ, with their values.
pub fn differences(a: &[RunResult], b: &[RunResult]) -> Vec<String> {
    let facts_a: Vec<BTreeMap<String, String>> = a.iter().map(facts).collect();
    let facts_b: Vec<BTreeMap<String, String>> = b.iter().map(facts).collect();
    let names: BTreeSet<&String> = facts_a.iter().chain(&facts_b).flat_map(BTreeMap::keys).collect();
    let values = |facts: &[BTreeMap<String, String>], name: &str| {
        let values: BTreeSet<String> =
            facts.iter().map(|facts| facts.get(name).cloned().unwrap_or_else(|| "-".to_owned())).collect();
        values.into_iter().collect::<Vec<String>>()
    };
    names
        .into_iter()
        .filter_map(|name| {
            let (of_a, of_b) = (values(&facts_a, name), values(&facts_b, name));
            let same = of_a == of_b && of_a.len() == 1;
            (!same).then(|| format!("{name}: A {}, B {}", of_a.join(" | "), of_b.join(" | ")))
        })
        .collect()
}

/// Settings and environment, by their paths in the JSON file.
fn facts(result: &RunResult) -> BTreeMap<String, String> {
    fn collect(place: &str, value: &Value, into: &mut BTreeMap<String, String>) {
        match value {
            Value::Object(fields) => {
                fields.iter().for_each(|(name, value)| collect(&format!("{place}.{name}"), value, into));
            }
            value => drop(into.insert(units::plain(place), units::setting(value))),
        }
    }
    let mut facts = BTreeMap::new();
    collect("environment", &json!(result.environment), &mut facts);
    collect("settings", &json!(result.settings), &mut facts);
    facts
}
