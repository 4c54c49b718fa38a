//! Requests against a state and the topic that it follows.

use std::collections::BTreeMap;

use ringlog_reactor::Random;
use serde_json::{Value, json};

use super::*;

/// A registry with one node.
#[derive(Default)]
struct Registry {
    state: State,
    topic: Vec<Record>,
}

fn fields(value: Value) -> Fields {
    serde_json::from_value(value).unwrap()
}

fn body(value: Value) -> Proposal {
    Proposal::new(fields(value), false).unwrap()
}

/// An Avro record with fields of the type int. A field whose name ends with `?` has a default.
fn record(names: &str) -> String {
    let field = |name: &str| match name.strip_suffix('?') {
        Some(name) => json!({ "name": name, "type": "int", "default": 0 }),
        None => json!({ "name": name, "type": "int" }),
    };
    json!({ "type": "record", "name": "R", "fields": Value::from_iter(names.split_whitespace().map(field)) })
        .to_string()
}

fn user_of(subject: &str, version: i32) -> Proposal {
    let text = r#"{"type":"record","name":"Outer","fields":[{"name":"inner","type":"R"}]}"#;
    body(json!({ "schema": text, "references": [{ "name": "R", "subject": subject, "version": version }] }))
}

impl Registry {
    fn replaying(records: impl IntoIterator<Item = Record>) -> Registry {
        let mut registry = Registry::default();
        records.into_iter().for_each(|record| registry.append(record));
        registry
    }

    fn append(&mut self, record: Record) {
        self.state.apply(&record.key, record.value.as_deref());
        self.topic.push(record);
    }

    /// Appends a record of another registry.
    fn foreign(&mut self, key: &str, value: Value) {
        self.append(Record { key: key.into(), value: (!value.is_null()).then(|| value.to_string().into()) });
    }

    /// The answer, or the number of the error.
    fn run<T>(&mut self, decide: impl FnOnce(&State) -> Result<Plan<T>, Refusal>) -> Result<T, u32> {
        let plan = decide(&self.state).map_err(|refusal| refusal.code.0)?;
        plan.records.into_iter().chain(plan.cleanup).for_each(|record| self.append(record));
        Ok(plan.answer)
    }

    fn post(&mut self, subject: &str, proposal: &Proposal) -> Result<u32, u32> {
        self.run(|state| state.register(subject, proposal))
    }

    fn register(&mut self, subject: &str, text: &str) -> Result<u32, u32> {
        self.post(subject, &body(json!({ "schema": text })))
    }

    fn import(&mut self, subject: &str, text: &str, id: u32, version: i32) -> Result<u32, u32> {
        self.post(subject, &body(json!({ "schema": text, "id": id, "version": version })))
    }

    fn delete(&mut self, subject: &str, version: i32, permanent: bool) -> Result<i32, u32> {
        self.run(|state| state.delete_version(subject, Pick::Number(version), permanent))
    }

    fn delete_subject(&mut self, subject: &str, permanent: bool) -> Result<Vec<i32>, u32> {
        self.run(|state| state.delete_subject(subject, permanent))
    }

    fn set_level(&mut self, subject: Option<&str>, level: &str) -> Result<(), u32> {
        self.run(|state| state.set_config(subject, &fields(json!({ "compatibility": level })))).map(drop)
    }

    fn set_mode(&mut self, subject: Option<&str>, mode: Mode, force: bool) -> Result<(), u32> {
        self.run(|state| state.set_mode(subject, mode, force)).map(drop)
    }

    fn numbers(&self, subject: &str, deleted: bool) -> Vec<i32> {
        self.state.visible(subject, deleted).map(|version| version.number).collect()
    }

    /// A node that starts when only the last record of each key is left, and no tombstone.
    fn compacted(&self) -> Registry {
        let last = BTreeMap::from_iter(self.topic.iter().enumerate().map(|(at, record)| (&record.key, at)));
        let kept =
            self.topic.iter().enumerate().filter(|(at, one)| last[&one.key] == *at && one.value.is_some());
        Registry::replaying(kept.map(|(_, record)| record.clone()))
    }

    /// The whole state that requests can read.
    fn shown(&self) -> Value {
        let versions = self.state.subjects("", true).flat_map(|subject| self.state.visible(subject, true));
        let settings = self.state.settings.iter().map(|(key, value)| json!([format!("{key:?}"), value]));
        Value::from_iter(versions.map(|version| version.to_json()).chain(settings))
    }
}

#[test]
fn records_have_confluents_format() {
    let mut registry = Registry::default();
    registry.register("a\"/é", r#"{"type": "int"}"#).unwrap();
    registry.set_level(None, "full").unwrap();
    registry.set_mode(Some("b"), Mode::ReadOnly, false).unwrap();
    registry.delete_subject("a\"/é", false).unwrap();
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let lines =
        registry.topic.iter().map(|one| format!("{} {}", text(&one.key), text(one.value.as_ref().unwrap())));
    assert_eq!(
        Vec::from_iter(lines),
        [
            r#"{"keytype":"SCHEMA","subject":"a\"/é","version":1,"magic":1} {"deleted":false,"id":1,"schema":"\"int\"","subject":"a\"/é","version":1}"#,
            r#"{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}"#,
            r#"{"keytype":"MODE","subject":"b","magic":0} {"mode":"READONLY"}"#,
            r#"{"keytype":"DELETE_SUBJECT","subject":"a\"/é","magic":0} {"subject":"a\"/é","version":1}"#,
        ]
    );
}

#[test]
fn an_equal_schema_has_one_id_and_is_written_once_for_a_subject() {
    let mut registry = Registry::default();
    assert_eq!(registry.register("a", r#""string""#), Ok(1));
    assert_eq!(registry.register("a", r#" { "type" : "string" } "#), Ok(1));
    assert_eq!(registry.topic.len(), 1);
    assert_eq!(registry.register("b", r#"{"type":"string"}"#), Ok(1));
    // Avro's canonical form would treat these two schemas as equal.
    assert_eq!(registry.register("c", &record("x")), Ok(2));
    assert_eq!(registry.register("c", &record("x?")), Ok(3));
}

#[test]
fn each_level_checks_its_versions() {
    // The history, the new schema, and the levels that accept it.
    for (history, new, accepting) in [
        (
            ["x", "x y?"],
            "x y? z?",
            "BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE",
        ),
        (["x", "x y?"], "x y", "BACKWARD FORWARD FORWARD_TRANSITIVE FULL"),
        (["x", "x?"], "", "BACKWARD BACKWARD_TRANSITIVE FORWARD FULL"),
        (["x", "x y?"], "y?", "BACKWARD BACKWARD_TRANSITIVE"),
        (["x", "x y?"], "x z", "FORWARD FORWARD_TRANSITIVE"),
        (["x", "x y?"], "z", ""),
    ] {
        for level in
            "BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE NONE".split(' ')
        {
            let mut registry = Registry::default();
            registry.set_level(None, "FULL_TRANSITIVE").unwrap();
            history.iter().for_each(|old| assert!(registry.register("a", &record(old)).is_ok()));
            registry.set_level(Some("a"), level).unwrap();
            let is_accepted = level == "NONE" || accepting.split(' ').any(|one| one == level);
            let conflicts = registry.state.conflicts("a", None, &body(json!({ "schema": record(new) })));
            assert_eq!(conflicts.unwrap().is_empty(), is_accepted, "{history:?} {new} {level}");
            assert_eq!(registry.register("a", &record(new)), if is_accepted { Ok(3) } else { Err(409) });
        }
    }
}

#[test]
fn a_soft_delete_hides_a_version_and_a_hard_one_needs_it_first() {
    let mut registry = Registry::default();
    registry.register("a", &record("x")).unwrap();
    registry.register("a", &record("x y?")).unwrap();
    assert_eq!([registry.delete("a", 3, false), registry.delete("b", 1, false)], [Err(40402), Err(40401)]);
    assert_eq!(
        [true, false, false].map(|hard| registry.delete("a", 2, hard)),
        [Err(40407), Ok(2), Err(40406)]
    );
    assert_eq!((registry.numbers("a", false), registry.numbers("a", true)), (vec![1], vec![1, 2]));
    assert!(registry.state.schema(2).is_ok());
    assert_eq!(registry.delete("a", 2, true), Ok(2));
    assert_eq!(registry.state.schema(2).unwrap_err().code, Code::UNKNOWN_SCHEMA);

    registry.set_level(Some("a"), "NONE").unwrap();
    let deletes = [true, false, false, true, true].map(|hard| registry.delete_subject("a", hard));
    assert_eq!(deletes, [Err(40405), Ok(vec![1]), Err(40404), Ok(vec![1]), Err(40401)]);
    assert_eq!(registry.shown(), json!([]));
}

#[test]
fn a_schema_that_returns_has_its_old_id_and_a_new_version() {
    let mut registry = Registry::default();
    registry.register("a", &record("x")).unwrap();
    registry.delete_subject("a", false).unwrap();
    assert_eq!(registry.register("a", &record("x")), Ok(1));
    assert_eq!((registry.numbers("a", false), registry.compacted().numbers("a", false)), (vec![2], vec![2]));
}

#[test]
fn a_referenced_version_stays() {
    let mut registry = Registry::default();
    assert_eq!(registry.post("outer", &user_of("inner", 1)), Err(42201));
    registry.register("inner", &record("x")).unwrap();
    assert_eq!([-1, 1].map(|version| registry.post("outer", &user_of("inner", version))), [Ok(2), Ok(2)]);
    let inner = registry.state.schema(1).unwrap();
    assert_eq!(registry.state.dependents([inner]), ["inner".into(), "outer".into()]);
    assert_eq!(registry.delete("inner", 1, false), Err(42206));
    assert_eq!(registry.delete_subject("inner", false), Err(42206));

    registry.delete_subject("outer", false).unwrap();
    assert_eq!([false, true].map(|hard| registry.delete("inner", 1, hard)), [Ok(1), Err(42206)]);
    assert!(registry.state.parsed(registry.state.schema(2).unwrap()).is_ok());
    assert_eq!(registry.post("other", &user_of("inner", 1)), Err(42201));
    registry.delete_subject("outer", true).unwrap();
    assert_eq!(registry.delete("inner", 1, true), Ok(1));
}

#[test]
fn a_new_schema_in_the_place_of_a_deleted_one_is_parsed_again() {
    let mut registry = Registry::default();
    for text in [r#""int""#, r#""string""#] {
        let id = registry.register("a", text).unwrap();
        assert_eq!(registry.state.parsed(registry.state.schema(id).unwrap()).unwrap().text(), text);
        assert_eq!([false, true].map(|hard| registry.delete("a", 1, hard)), [Ok(1), Ok(1)]);
    }
}

#[test]
fn an_import_takes_ids_and_versions_as_given_and_can_be_repeated() {
    let mut registry = Registry::default();
    assert_eq!(registry.import("a", &record("x"), 50, 7), Err(42205));
    registry.register("old", r#""int""#).unwrap();
    assert_eq!([false, true].map(|force| registry.set_mode(None, Mode::Import, force)), [Err(42205), Ok(())]);
    assert_eq!(registry.register("a", &record("x")), Err(42205));
    for _ in 0..2 {
        assert_eq!(registry.import("a", &record("x"), 50, 7), Ok(50));
        assert_eq!(registry.import("a", &record("y"), 40, 3), Ok(40));
        assert_eq!(registry.import("b", &record("x"), 50, 1), Ok(50));
        assert_eq!(registry.import("b", &record("x"), 51, 2), Ok(51));
    }
    assert_eq!(registry.topic.len(), 6);
    assert_eq!(registry.import("c", &record("z"), 50, 1), Err(42205));
    assert_eq!(registry.import("a", &record("z"), 60, 7), Err(42205));
    registry.run(|state| state.delete_mode(None)).unwrap();
    assert_eq!(
        (registry.register("a", &record("x z?")), registry.numbers("a", false)),
        (Ok(52), vec![3, 7, 8])
    );
}

#[test]
fn the_last_id_and_the_last_version_are_not_exceeded() {
    let mut registry = Registry::default();
    registry.set_mode(Some("a"), Mode::Import, false).unwrap();
    registry.import("a", r#""int""#, i32::MAX as u32, i32::MAX).unwrap();
    registry.set_mode(Some("a"), Mode::ReadWrite, false).unwrap();
    assert_eq!(["a", "b"].map(|subject| registry.register(subject, r#""long""#)), [Err(42205); 2]);
    [false, true].into_iter().for_each(|hard| assert!(registry.delete_subject("a", hard).is_ok()));
    assert_eq!(registry.compacted().register("b", r#""long""#), Err(42205));
}

#[test]
fn a_read_only_mode_refuses_changes_and_still_finds_what_is_there() {
    let mut registry = Registry::default();
    registry.register("a", r#""int""#).unwrap();
    registry.set_mode(None, Mode::ReadOnly, false).unwrap();
    assert_eq!([r#""int""#, r#""long""#].map(|text| registry.register("a", text)), [Ok(1), Err(42205)]);
    assert_eq!((registry.delete("a", 1, false), registry.set_level(None, "NONE")), (Err(42205), Err(42205)));
    registry.set_mode(Some("a"), Mode::ReadWrite, false).unwrap();
    assert_eq!(registry.register("a", r#""long""#), Ok(2));
    registry.set_mode(None, Mode::ReadOnlyOverride, false).unwrap();
    assert_eq!(registry.register("a", r#""double""#), Err(42205));
}

#[test]
fn metadata_and_rules_are_returned_and_a_serializer_need_not_know_them() {
    let mut registry = Registry::default();
    let request = json!({ "schema": "\"int\"", "metadata": { "properties": { "a": "b" } }, "ruleSet": { "domainRules": [] } });
    assert_eq!(registry.post("a", &body(request.clone())), Ok(1));
    assert_eq!(registry.compacted().state.schema(1).unwrap().content.to_json(), request);
    assert_eq!(["a", "b"].map(|subject| registry.register(subject, r#""int""#)), [Ok(1), Ok(2)]);
}

#[test]
fn wrong_names_bodies_and_settings_are_refused() {
    let mut registry = Registry::default();
    for subject in ["", ":.team:a", "a\n", "__GLOBAL", "_ringlog_highest_id", &"a".repeat(1_025)] {
        assert_eq!(registry.register(subject, r#""int""#), Err(42208), "{subject}");
        assert_eq!(registry.set_level(Some(subject), "FULL"), Err(42208), "{subject}");
    }
    for (request, code) in [
        (json!({}), 42201),
        (json!({ "schema": { "type": "int" } }), 42201),
        (json!({ "schema": "\"int\"", "schemaType": "XML" }), 42201),
        (json!({ "schema": "\"int\"", "references": [{ "name": "a" }] }), 42201),
        (json!({ "schema": "\"int\"", "id": 1_u64 << 31 }), 42201),
        (json!({ "schema": "\"int\"", "version": 2 }), 42201),
        (json!({ "schema": "\"int\"", "version": "x" }), 42202),
        (json!({ "schema": " ".repeat((1 << 20) + 1) }), 42209),
        (json!({ "schema": "\"int\"", "metadata": { "a": "x".repeat(4 << 20) } }), 42209),
    ] {
        assert_eq!(
            registry.run(|state| state.register("a", &Proposal::new(fields(request), false)?)),
            Err(code)
        );
    }
    assert_eq!(registry.set_level(None, "SIDEWAYS"), Err(42203));
    assert_eq!(registry.run(|state| state.set_config(None, &fields(json!({ "alias": "b" })))), Err(42205));
    assert_eq!(registry.topic, []);
}

#[test]
fn a_schema_of_another_registry_is_found_by_its_own_text_and_by_an_equal_one() {
    let mut registry = Registry::default();
    let spaced =
        r#"{ "fields": [ { "type": { "type": "int" }, "name": "x" } ], "name": "R", "type": "record" }"#;
    for (version, text) in [(1, "not a schema here"), (2, spaced)] {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"a","version":{version},"magic":1}}"#);
        registry
            .foreign(&key, json!({ "subject": "a", "version": version, "id": 10 + version, "schema": text }));
    }
    for (text, id) in [("not a schema here", 11), (spaced, 12), (&record("x"), 12)] {
        assert_eq!(registry.state.look_up("a", &body(json!({ "schema": text })), false).unwrap().id, id);
        assert_eq!(registry.register("a", text), Ok(id));
    }
    registry.delete_subject("a", false).unwrap();
    assert_eq!(registry.register("a", &record("x")), Ok(12));
}

#[test]
fn keys_of_other_registries_are_deleted_by_their_bytes_and_unknown_fields_stay() {
    let mut registry = Registry::default();
    let value =
        json!({ "subject": "a", "version": 1, "id": 1, "schema": "\"int\"", "deleted": false, "guid": "g" });
    registry.foreign(r#"{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}"#, value.clone());
    registry.foreign(
        r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":1,"node":0}"#,
        value.clone(),
    );
    registry.foreign(r#"{"keytype":"NOOP","magic":0}"#, Value::Null);
    assert_eq!((registry.state.version_count(), registry.state.skipped()), (1, 0));
    registry.delete("a", 1, false).unwrap();
    assert!(
        registry.topic[3]
            .value
            .as_ref()
            .is_some_and(|value| value.windows(10).any(|part| part == br#""guid":"g""#))
    );
    registry.delete("a", 1, true).unwrap();
    assert_eq!(registry.compacted().shown(), json!([]));

    registry.foreign(r#"{"keytype":"SCHEMA","subject":":.team:a","version":1,"magic":1}"#, value.clone());
    registry.foreign(r#"{"keytype":"CONTEXT","magic":0}"#, value);
    registry.foreign(r#"{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}"#, json!({ "id": 1 }));
    assert_eq!((registry.state.version_count(), registry.state.skipped()), (0, 3));
}

#[test]
fn a_hard_delete_without_the_soft_one_before_it_is_applied() {
    let mut registry = Registry::default();
    registry.register("a", r#""int""#).unwrap();
    registry.foreign(r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#, Value::Null);
    assert_eq!((registry.shown(), registry.state.bytes), (json!([]), 0));
}

#[test]
fn references_in_a_circle_or_in_too_many_levels_end() {
    let mut registry = Registry::default();
    for version in 1..=200 {
        let next = version % 200 + 1;
        let references = json!([{ "name": next.to_string(), "subject": "a", "version": next }]);
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"a","version":{version},"magic":1}}"#);
        registry.foreign(&key, json!({ "id": version, "schema": "\"int\"", "references": references }));
    }
    let first = registry.state.schema(1).unwrap();
    assert!(registry.state.parsed(first).is_err_and(|refusal| refusal.message.contains("levels")));
    assert_eq!(registry.state.dependents([first]).len(), 1);
}

/// Makes one request, or appends only its first records, like a node that is killed.
fn random_request(registry: &mut Registry, random: &Random) {
    let pick = |all: &[&'static str]| all[random.below(all.len() as u64) as usize];
    let (subject, other) = (pick(&["a", "b", "c"]), pick(&["a", "b", "c"]));
    let (version, is_hard) = (1 + random.below(4) as i32, random.below(2) == 0);
    let state = &registry.state;
    let of = |records, cleanup: Vec<Record>| [records, cleanup].concat();
    let records = match random.below(10) {
        0..4 => {
            let text = record(&[pick(&["x", "x?", ""]), pick(&["y", "y?", ""])].join(" "));
            state.register(subject, &body(json!({ "schema": text }))).map(|plan| plan.records)
        }
        4 => state.register(subject, &user_of(other, version)).map(|plan| plan.records),
        5 => {
            let level = fields(json!({ "compatibility": pick(&["NONE", "FULL", "FORWARD"]) }));
            state.set_config(Some(subject), &level).map(|plan| plan.records)
        }
        6 | 7 => state
            .delete_version(subject, Pick::Number(version), is_hard)
            .map(|plan| of(plan.records, plan.cleanup)),
        _ => state.delete_subject(subject, is_hard).map(|plan| of(plan.records, plan.cleanup)),
    };
    let stored = if random.below(5) == 0 { random.below(3) as usize } else { usize::MAX };
    records.into_iter().flatten().take(stored).for_each(|record| registry.append(record));
}

#[test]
fn random_requests_keep_the_rules_also_after_compaction() {
    let mut hard_deletes = 0;
    for seed in 0..60 {
        let (random, mut registry, mut given) = (Random::new(seed), Registry::default(), BTreeMap::new());
        for step in 0..200 {
            random_request(&mut registry, &random);
            let (state, mut ids) = (&registry.state, BTreeMap::new());
            for version in state.subjects("", true).flat_map(|subject| state.visible(subject, true)) {
                let first = given.entry(version.id).or_insert_with(|| version.content.clone());
                assert_eq!(*first, version.content, "seed {seed}, step {step}: an id was given twice");
                let id = ids.entry(version.content.to_json().to_string()).or_insert(version.id);
                assert_eq!(*id, version.id, "seed {seed}, step {step}: a schema has two ids");
                assert!(state.parsed(version).is_ok(), "seed {seed}, step {step}: a reference is gone");
            }
            if random.below(10) == 0 {
                hard_deletes += registry.topic.iter().filter(|record| record.value.is_none()).count();
                let compacted = registry.compacted();
                assert_eq!(compacted.shown(), registry.shown(), "seed {seed}, step {step}");
                registry = compacted;
            }
        }
        assert_eq!(registry.state.skipped(), 0);
    }
    assert!(hard_deletes > 500, "{hard_deletes}");
}

#[test]
fn fuzz_stored_records() {
    let mut registry = Registry::default();
    registry.register("a", &record("x")).unwrap();
    registry.post("b", &user_of("a", 1)).unwrap();
    registry.set_level(Some("b"), "FULL").unwrap();
    registry.set_mode(None, Mode::ReadWrite, false).unwrap();
    [false, true].into_iter().for_each(|hard| assert!(registry.delete_subject("b", hard).is_ok()));
    let line =
        |record: &Record| [&record.key[..], b"\t", record.value.as_deref().unwrap_or_default()].concat();
    let seeds = [2, 5, registry.topic.len()]
        .map(|count| Vec::from_iter(registry.topic[..count].iter().map(line)).join(&b'\n'));
    ringlog_fuzz::Target::new("schema-records").seeds(seeds).run(|bytes| {
        let mut registry = Registry::replaying(bytes.split(|byte| *byte == b'\n').map(|line| {
            let mut parts = line.splitn(2, |byte| *byte == b'\t').map(<[u8]>::to_vec);
            Record {
                key: parts.next().unwrap_or_default(),
                value: parts.next().filter(|value| !value.is_empty()),
            }
        }));
        let skipped = registry.state.skipped();
        for subject in Vec::from_iter(registry.state.subjects("", true).cloned()) {
            let _answers = (
                registry.register(&subject, &record("x y?")),
                registry.set_level(Some(&subject), "NONE"),
                registry.run(|state| state.delete_version(&subject, Pick::Latest, false)),
                [false, true].map(|hard| registry.delete_subject(&subject, hard)),
            );
        }
        assert_eq!(registry.state.skipped(), skipped, "the registry reads what it writes");
        if skipped == 0 { Ok(()) } else { Err("a record was skipped".to_owned()) }
    });
}
