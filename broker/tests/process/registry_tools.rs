//! What uses the schema registry: decoding over HTTP and by `consume`, and `schema import`.

use serde_json::{Value, json};

use super::helpers::{Ran, folder, ringlog, run};
use super::registry::{SUBJECTS, delete, post, post_outer, put, record, register, started};
use super::web::{PASSWORD, Web, password_file};

const RECORDS: &str = "/api/v1/topics/t/records";

fn url_of(web: &Web) -> String {
    format!("http://{}/registry", web.admin)
}

fn import(old: &Web, new: &Web, flags: &[&str]) -> Ran {
    run(ringlog().args(["schema", "import", &url_of(old), "--registry", &url_of(new)]).args(flags))
}

#[test]
fn records_are_decoded_for_a_user_who_may_read_their_schemas() {
    let data = folder();
    let password = password_file(data.path());
    let (web, broker) = started(&data.path().join("data"), "on", &["--admin-password-file", &password]);
    let command = |line: &str| {
        broker.ringlog(&Vec::from_iter(line.split(' ').chain([
            "--user",
            "admin",
            "--password-file",
            &password,
        ])))
    };
    for line in [
        "topic create t",
        &format!("user add reader --new-password-file {password}"),
        "acl add reader read --topic t",
    ] {
        run(&mut command(line)).ok();
    }
    let (admin, reader) = (web.user("admin"), web.user("reader"));
    assert_eq!(
        [register(&admin, "common", &record("R", &["x"])), register(&admin, "secret", "\"int\"")],
        [1, 2]
    );
    post_outer(&admin, "t-value", "common").is(200, "3");
    // A good value, plain text, one that is cut off, an unknown id, and the schema of another subject.
    for value in ["\0\0\0\0\x03\x0e", "plain", "\0\0\0\0\x03", "\0\0\0\0\x09", "\0\0\0\0\x02\x02"] {
        admin.post(RECORDS, value).ok();
    }
    let page = reader.get(&format!("{RECORDS}?decode=schema")).ok();
    let shown =
        |at: usize| (&page["records"][at]["value"], page["records"][at]["headers"][0]["value"].as_str());
    assert_eq!([shown(0), shown(1)], [(&json!(r#"{"inner":{"x":7}}"#), None), (&json!("plain"), None)]);
    for (at, why) in [(2, "does not fit schema 3"), (3, "value: Schema 9 not"), (4, "may read no subject")] {
        assert!(shown(at).1.is_some_and(|text| text.contains(why)), "{page}");
    }
    assert_eq!(admin.get(&format!("{RECORDS}?decode=schema&from=4")).ok()["records"][0]["value"], "1");
    let mut events = reader.events("/api/v1/topics/t/stream?decode=schema&from=begin&filter=inner.x=7");
    assert!(events.find(|(_, data)| data != "{}").is_some_and(|(_, data)| data.contains(r#""offset":0"#)));

    let mut consume = command("consume t --until-end --decode schema");
    assert!(
        run(consume.env("RINGLOG_REGISTRY_URL", url_of(&web)))
            .code(1)
            .last_words()
            .contains("requires a login")
    );
    let url = url_of(&web).replace("://", &format!("://admin:{PASSWORD}@"));
    let printed = run(consume.env("RINGLOG_REGISTRY_URL", url)).ok();
    assert_eq!(printed.text(), "{\"inner\":{\"x\":7}}\nplain\n\0\0\0\0\x03\n\0\0\0\0\x09\n1\n");
    assert!(printed.stderr.contains("offset 3 is not decoded") && !printed.stderr.contains(PASSWORD));
    let url = url_of(&web).replace("://", &format!("://reader:{PASSWORD}@"));
    let printed = run(consume.env("RINGLOG_REGISTRY_URL", url)).ok();
    assert!(printed.text().ends_with("\n\0\0\0\0\x02\x02\n"), "{}", printed.text());
    assert!(printed.stderr.contains("may read no subject with schema 2"), "{}", printed.stderr);
}

#[test]
fn a_key_that_is_not_decoded_is_named_and_only_if_it_is_printed() {
    let data = folder();
    let (web, broker) = started(data.path(), "on", &[]);
    broker.create_topic("t", 1);
    // Two numbers of eight bytes. The second one begins like the id 9.
    let lines = "\0\0\0\0\0\0\0\x07:a\n\0\0\0\0\x09\0\0\x07:b\n";
    broker.run_with_input(&["produce", "t", "--key-sep", ":"], lines);
    let page = web.get(&format!("{RECORDS}?decode=schema")).ok();
    let reasons = [0, 1].map(|at| page["records"][at]["headers"][0]["value"].as_str());
    assert_eq!(reasons, [None, Some("key: Schema 9 not found")]);
    let url = url_of(&web);
    let consume = ["consume", "t", "--until-end", "--decode", "schema", "--registry", &url, "--format"];
    let said = |format: &str| broker.run(&[&consume[..], &[format]].concat()).stderr;
    let (with_keys, without) = (said("%k %v\\n"), said("%v\\n"));
    assert!(with_keys.contains("the key at partition 0, offset 1 is not decoded"), "{with_keys}");
    assert_eq!([with_keys, without].map(|text| text.matches("not decoded").count()), [1, 0]);
}

#[test]
fn an_import_copies_ids_versions_deletes_and_levels_and_can_be_repeated() {
    let data = [folder(), folder()];
    let [(old, _first), (new, _second)] = data.each_ref().map(|data| started(data.path(), "on", &[]));
    for fields in [&["x"][..], &["x", "y"], &["x", "z"]] {
        register(&old, "inner%2F1", &record("R", fields));
    }
    // These subjects come before their reference in the order of names.
    assert_eq!(["a", "gone"].map(|subject| post_outer(&old, subject, "inner/1").status), [200; 2]);
    for path in
        ["gone", "inner%2F1/versions/2", "inner%2F1/versions/2?permanent=true", "inner%2F1/versions/3"]
    {
        delete(&old, &format!("/subjects/{path}")).ok();
    }
    put(&old, "/config/a", json!({ "compatibility": "NONE" })).ok();
    put(&old, "/config", json!({ "compatibility": "FULL" })).ok();
    put(&old, "/mode/a", json!({ "mode": "READONLY" })).ok();
    let shown = |web: &Web| {
        let paths = ["schemas?deleted=true", "config", "config/a", "mode", "mode/a"];
        Value::from_iter(paths.map(|path| web.get(&format!("/registry/{path}")).ok()))
    };
    assert_eq!(import(&old, &new, &[]).ok().last_words(), "imported 4 versions of 3 subjects");
    assert_eq!(shown(&new), shown(&old));
    import(&old, &new, &[]).ok();
    assert_eq!((shown(&new), register(&new, "b", "\"int\"")), (shown(&old), 5));
    assert!(import(&old, &new, &[]).code(1).last_words().contains("--force"));
    import(&old, &new, &["--force"]).ok();
}

#[test]
fn an_import_that_fails_leaves_no_id_to_give_away() {
    let data = [folder(), folder()];
    let [(old, _first), (new, _second)] = data.each_ref().map(|data| started(data.path(), "on", &[]));
    assert_eq!([register(&old, "a", "\"int\""), register(&old, "b", "\"long\"")], [1, 2]);
    // This schema has the subject, the number and the id of another schema.
    register(&new, "a", "\"string\"");
    assert!(import(&old, &new, &[]).code(1).last_words().contains("--force"));
    let failed = import(&old, &new, &["--force"]).code(1);
    assert!(failed.stderr.contains("version 1 of `a`: another schema has the id 1"), "{}", failed.stderr);
    assert_eq!(new.get(SUBJECTS).ok(), json!(["a", "b"]));
    post(&new, "c", "\"bytes\"").is(422, "IMPORT");
}

#[test]
fn an_import_reserves_the_ids_that_the_old_registry_has_deleted() {
    let data = [folder(), folder()];
    let [(old, _first), (new, second)] = data.each_ref().map(|data| started(data.path(), "on", &[]));
    // Without a schema, a registry cannot be asked for its highest id.
    assert!(import(&old, &new, &[]).ok().stderr.contains("does not report its highest id"));
    assert_eq!([register(&old, "a", "\"int\""), register(&old, "gone", "\"long\"")], [1, 2]);
    assert_eq!(old.get("/registry/schemas/ids/1?fetchMaxId=true").ok()["maxId"], 2);
    for path in ["/subjects/gone", "/subjects/gone?permanent=true"] {
        delete(&old, path).ok();
    }
    assert!(!import(&old, &new, &[]).ok().stderr.contains("warning"));
    second.kill();
    let (new, _second) = started(data[1].path(), "on", &[]);
    assert_eq!(new.get(SUBJECTS).ok(), json!(["a"]));
    assert!(register(&new, "b", "\"string\"") > 2);
}
