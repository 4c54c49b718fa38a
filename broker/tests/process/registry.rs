//! The schema registry of real brokers.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::thread;

use ringlog_client::{Client, Record, block_on};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::helpers::{Broker, Running, folder, patiently, ringlog, run, run_with_input};
use super::monitoring::value;
use super::web::{Reply, Web, password_file};

pub const SUBJECTS: &str = "/registry/subjects";

pub fn started(data: &Path, mode: &str, flags: &[&str]) -> (Web, Broker) {
    let broker = Broker::start_with(data, &[&["--cores", "2", "--registry", mode], flags].concat());
    (Web::of(&broker), broker)
}

/// An Avro record with fields of the type int, each with a default.
pub fn record(name: &str, fields: &[&str]) -> String {
    let fields = fields.iter().map(|name| json!({ "name": name, "type": "int", "default": 0 }));
    json!({ "type": "record", "name": name, "fields": Value::from_iter(fields) }).to_string()
}

pub fn post(web: &Web, subject: &str, schema: &str) -> Reply {
    web.post(&format!("{SUBJECTS}/{subject}/versions"), json!({ "schema": schema }).to_string())
}

#[track_caller]
pub fn register(web: &Web, subject: &str, schema: &str) -> u64 {
    post(web, subject, schema).ok()["id"].as_u64().expect("an id")
}

/// Registers a record whose only field has the type `R` of the first version of another subject.
pub fn post_outer(web: &Web, subject: &str, inner: &str) -> Reply {
    let schema = r#"{"type":"record","name":"Outer","fields":[{"name":"inner","type":"R"}]}"#;
    let body = json!({ "schema": schema, "references": [{ "name": "R", "subject": inner, "version": 1 }] });
    web.post(&format!("{SUBJECTS}/{subject}/versions"), body.to_string())
}

pub fn delete(web: &Web, path: &str) -> Reply {
    web.send("DELETE", &format!("/registry{path}"), "")
}

pub fn put(web: &Web, path: &str, body: Value) -> Reply {
    web.send("PUT", &format!("/registry{path}"), body.to_string())
}

#[test]
fn the_paths_answer_as_those_of_confluents_registry() {
    let data = folder();
    let (web, _broker) = started(data.path(), "on", &[]);
    let get = |path: &str| web.get(&format!("/registry{path}")).ok();
    let (first, second) = (record("R", &["x"]), record("R", &["x", "y"]));
    assert_eq!([&first, &second, &first].map(|text| register(&web, "a%2Fb%20c", text)), [1, 2, 1]);
    assert_eq!(
        (register(&web, "inner", &first), post_outer(&web, "outer", "inner").ok()),
        (1, json!({ "id": 3 }))
    );
    let text = get("/schemas/ids/2")["schema"].clone();
    let latest = json!({ "subject": "a/b c", "version": 2, "id": 2, "schema": text });
    let uses = json!([{ "subject": "a/b c", "version": 1 }, { "subject": "inner", "version": 1 }]);
    for (path, expected) in [
        ("", json!({})),
        ("/subjects/", json!(["a/b c", "inner", "outer"])),
        ("/subjects?subjectPrefix=in&unknown=1", json!(["inner"])),
        ("/subjects?subjectPrefix=:*:", json!(["a/b c", "inner", "outer"])),
        ("/subjects?subjectPrefix=:.:in", json!(["inner"])),
        ("/subjects?subjectPrefix=:.team:", json!([])),
        ("/schemas?subjectPrefix=:*:a&latestOnly=true", json!([latest])),
        ("/subjects?offset=1&limit=1", json!(["inner"])),
        ("/subjects/a%2Fb%20c/versions", json!([1, 2])),
        ("/subjects/a%2Fb%20c/versions/latest", latest.clone()),
        ("/subjects/a%2Fb%20c/versions/-1", latest.clone()),
        ("/subjects/a%2Fb%20c/versions/2/schema", serde_json::from_str(&second).expect("it is JSON")),
        ("/subjects/inner/versions/1/referencedby", json!([3])),
        ("/schemas?subjectPrefix=a&latestOnly=true", json!([latest])),
        ("/schemas/ids/1/subjects", json!(["a/b c", "inner"])),
        ("/schemas/ids/1/versions", uses),
        ("/schemas/types", json!(["AVRO", "JSON", "PROTOBUF"])),
        ("/config", json!({ "compatibilityLevel": "BACKWARD" })),
        ("/config/inner?defaultToGlobal=true", json!({ "compatibilityLevel": "BACKWARD" })),
        ("/mode", json!({ "mode": "READWRITE" })),
    ] {
        assert_eq!(get(path), expected, "{path}");
    }
    assert_eq!(
        web.post(&format!("{SUBJECTS}/a%2Fb%20c"), json!({ "schema": second }).to_string()).ok(),
        latest
    );

    let check =
        |path: &str| web.post(&format!("/registry/compatibility/subjects/{path}"), r#"{"schema":"\"int\""}"#);
    assert_eq!(check("inner/versions/latest").ok(), json!({ "is_compatible": false }));
    check("inner/versions?verbose=true").is(200, "cannot read records of version 1");
    post(&web, "inner", "\"int\"").is(409, r#""error_code":409"#);
    assert_eq!(
        put(&web, "/config/inner", json!({ "compatibility": "NONE" })).ok(),
        json!({ "compatibility": "NONE" })
    );
    assert_eq!(check("inner/versions/1").ok(), json!({ "is_compatible": true }));
    assert_eq!(
        delete(&web, "/config/inner").ok(),
        json!({ "compatibilityLevel": "NONE", "compatibility": "NONE" })
    );

    delete(&web, "/subjects/inner").is(422, "42206");
    assert_eq!(delete(&web, "/subjects/a%2Fb%20c/versions/latest").ok(), json!(2));
    assert_eq!(delete(&web, "/subjects/outer").ok(), json!([1]));
    assert_eq!(get("/subjects/a%2Fb%20c/versions?deleted=true"), json!([1, 2]));
    assert_eq!(
        (get("/subjects?deletedOnly=true"), &get("/schemas/ids/2")["schema"]),
        (json!(["outer"]), &text)
    );
    assert_eq!(delete(&web, "/subjects/outer?permanent=true").ok(), json!([1]));
    web.get("/registry/schemas/ids/3").is(404, "40403");
}

#[test]
fn wrong_requests_get_confluents_error_codes_and_write_nothing() {
    let data = folder();
    let (web, broker) = started(data.path(), "on", &[]);
    register(&web, "a", "\"int\"");
    let schema = |text: &str| json!({ "schema": text }).to_string();
    let deep = format!("{}\"int\"{}", r#"{"type":"array","items":"#.repeat(30_000), "}".repeat(30_000));
    for (line, body, code) in [
        ("GET /subjects/b/versions", String::new(), 40401),
        ("GET /subjects/a/versions/2", String::new(), 40402),
        ("GET /subjects/a/versions/0", String::new(), 42202),
        ("GET /subjects/a/versions/99999999999", String::new(), 42202),
        ("GET /subjects/%ff/versions", String::new(), 400),
        ("GET /schemas/ids/x", String::new(), 40403),
        ("GET /config/a", String::new(), 40408),
        ("GET /mode/a", String::new(), 40409),
        ("GET /associations/resources/-/t", String::new(), 404),
        ("DELETE /subjects/a?permanent=true", String::new(), 40405),
        ("POST /compatibility/subjects/b/versions/1", schema("\"long\""), 40402),
        ("POST /subjects/a", schema("\"long\""), 40403),
        ("POST /subjects/b/versions", String::new(), 400),
        ("POST /subjects/b/versions", "[".repeat(100_000), 400),
        ("POST /subjects/b/versions", format!(r#"{{"metadata":{}"#, "[".repeat(100_000)), 400),
        ("POST /subjects/b/versions", schema("{"), 42201),
        ("POST /subjects/b/versions", schema(&deep), 42201),
        ("POST /subjects/b/versions", schema(&" ".repeat(2 << 20)), 42209),
        ("POST /subjects/b/versions", r#"{"schema":"\"long\"","id":7}"#.to_owned(), 42205),
        ("POST /subjects/:.team:b/versions", schema("\"int\""), 42208),
        ("POST /subjects/b%00/versions", schema("\"int\""), 42208),
        ("PUT /schemas/reserved", r#"{"maxId":9}"#.to_owned(), 42205),
        ("PUT /schemas/reserved", r#"{"maxId":4294967295}"#.to_owned(), 42201),
        ("PUT /config", r#"{"compatibility":1}"#.to_owned(), 42203),
        ("PUT /mode", r#"{"mode":"OPEN"}"#.to_owned(), 42204),
        ("PUT /mode", r#"{"mode":"IMPORT"}"#.to_owned(), 42205),
    ] {
        let (method, path) = line.split_once(' ').expect("two words");
        let status = code.to_string()[..3].parse().expect("a number");
        web.send(method, &format!("/registry{path}"), body).is(status, &format!(r#""error_code":{code},"#));
    }
    post_outer(&web, "b", "missing").is(422, "42201");
    post(&web.with("origin", "http://other.example"), "b", "\"int\"").is(403, "40301");
    web.with("host", "other.example").get(SUBJECTS).is(421, "--admin-names");
    web.with("x-forwarded-for", "192.0.2.1").get(SUBJECTS).is(403, "--insecure");
    assert_eq!(broker.run(&["consume", "_schemas", "--until-end"]).text().lines().count(), 1);
}

#[test]
fn what_was_registered_is_there_after_a_kill() {
    let data = folder();
    let (web, broker) = started(data.path(), "on", &[]);
    // This schema is near the limit, and much longer in a record.
    let large = json!({ "type": "fixed", "name": "F", "size": 1, "doc": "\"".repeat(500_000) }).to_string();
    assert_eq!([register(&web, "a", "\"int\""), register(&web, "large", &large)], [1, 2]);
    put(&web, "/config", json!({ "compatibility": "FULL" })).ok();
    let before = web.get("/registry/schemas").ok();
    broker.kill();
    let (web, broker) = started(data.path(), "on", &[]);
    assert_eq!(web.get("/registry/schemas").ok(), before);
    post(&web, "a", "\"long\"").is(409, "FULL");
    assert_eq!(register(&web, "b", "\"long\""), 3);
    let page = web.get("/metrics").text();
    let series = ["schema_versions", r#"schema_requests_total{listener="admin",status="409"}"#];
    assert_eq!(series.map(|name| value(&page, name)), [Some(3.0), Some(1.0)]);
    assert_eq!(broker.stop_by("TERM").0, Some(0));
}

#[test]
fn a_broker_has_no_registry_and_no_topic_for_it_unless_it_is_asked_to() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    Web::of(&broker).get(SUBJECTS).is(404, "--registry on");
    assert_eq!(value(&Web::of(&broker).get("/metrics").text(), "schema_versions"), None);
    broker.create_topic("_schemas", 1);
    broker.run_with_input(&["produce", "_schemas"], "of another registry\n");
    broker.run(&["topic", "delete", "_schemas"]);
}

#[test]
fn its_own_port_has_only_the_registry_and_needs_neither_the_admin_port_nor_the_console() {
    let (data, flags) = (folder(), ["--cores", "1", "--console", "off", "--admin-listen", "none"]);
    let broker =
        Broker::start_with(data.path(), &[&flags[..], &["--registry-listen", "127.0.0.1:0"]].concat());
    let address = broker.said.split("registry listens on ").nth(1).and_then(|rest| rest.lines().next());
    let web = Web::at(address.expect("the log names the port"));
    assert_eq!(web.post("/subjects/a/versions", r#"{"schema":"\"int\""}"#).ok(), json!({ "id": 1 }));
    for path in ["/metrics", "/api/v1/topics/_schemas/records", SUBJECTS] {
        web.get(path).is(404, r#""error_code":404"#);
    }

    let (other, taken) = (folder(), TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let taken = taken.local_addr().expect("it has an address").to_string();
    for (more, code, words) in
        [(["--registry-listen", &taken], 1, "is taken"), (["--registry", "on"], 2, "has no port")]
    {
        let mut serve = ringlog();
        serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(other.path()).args(flags).args(more);
        assert!(run(&mut serve).code(code).last_words().contains(words));
    }
}

#[test]
fn no_client_changes_the_topic_while_the_registry_is_on() {
    let data = folder();
    let (web, broker) = started(data.path(), "on", &[]);
    register(&web, "a", "\"int\"");
    for line in [
        "produce _schemas --key-sep :",
        "topic delete _schemas",
        "topic alter _schemas --partitions 2",
        "topic alter _schemas --set cleanup.policy=delete",
    ] {
        let refused = run_with_input(&mut broker.ringlog(&Vec::from_iter(line.split(' '))), b"k:v\n").code(1);
        assert!(refused.stderr.contains("--registry on"), "{line}: {}", refused.stderr);
    }
    assert_eq!(register(&web, "a", "\"long\""), 2);
}

#[test]
fn a_topic_that_would_lose_schemas_gets_none() {
    let data = folder();
    started(data.path(), "off", &[]).1.create_topic("_schemas", 1);
    post(&started(data.path(), "on", &[]).0, "a", "\"int\"").is(500, "cleanup.policy=compact");
}

#[test]
fn a_compacted_copy_of_the_topic_is_served_and_gives_no_id_again() {
    let (old, new) = (folder(), folder());
    let (web, broker) = started(old.path(), "on", &[]);
    assert_eq!([register(&web, "a", "\"int\""), register(&web, "b", "\"long\"")], [1, 2]);
    assert_eq!(
        ["", "?permanent=true"].map(|how| delete(&web, &format!("/subjects/b{how}")).status),
        [200; 2]
    );
    let records = broker.run(&["consume", "_schemas", "--until-end", "--format", "%k\\t%v\\n"]);
    let last = BTreeMap::from_iter(records.text().lines().filter_map(|line| line.split_once('\t')));

    let (web, broker) = started(new.path(), "read-only", &[]);
    assert_eq!(web.get(SUBJECTS).ok(), json!([]));
    broker.run(&["topic", "create", "_schemas", "--set", "cleanup.policy=compact"]);
    // A copier with transactions leaves a marker at the end.
    block_on(async {
        let client = Client::connect([broker.address.to_string()]).await.expect("it listens");
        let mut transaction = client.transaction("copier").build().await.expect("it is free");
        for (key, value) in last.into_iter().filter(|(_, value)| !value.is_empty()).chain([("unknown", "1")])
        {
            let record = Record::new(value.to_owned()).key(key.to_owned());
            transaction.send("_schemas", record).await.expect("there is room");
        }
        transaction.commit().await.expect("it is stored");
    });
    web.until(SUBJECTS, |reply| reply.ok() == json!(["a"]));
    assert_eq!(value(&web.get("/metrics").text(), "schema_records_skipped_total"), Some(1.0));
    assert_eq!(register(&web, "a", "\"int\""), 1);
    post(&web, "c", "\"string\"").is(422, "--registry read-only");
    assert_eq!(web.get("/registry/mode").ok(), json!({ "mode": "READONLY" }));
    drop(broker);
    assert!(register(&started(new.path(), "on", &[]).0, "c", "\"string\"") > 2);
}

#[test]
fn three_nodes_register_at_once_and_give_no_id_twice() {
    let data = folder();
    let mut cluster = Cluster::start_with(Some(&password_file(data.path())), &["--registry", "on"]);
    let webs = Vec::from_iter(cluster.admins.iter().map(|admin| Web::at(admin).user("admin")));
    webs.iter().for_each(|web| drop(web.until(SUBJECTS, |reply| reply.status == 200)));
    let round = |webs: &[&Web], round: usize| {
        thread::scope(|scope| {
            let writer = |number: usize| {
                let (web, other) = (webs[number % webs.len()], webs[(number + 1) % webs.len()]);
                let write = move |step| {
                    let text = record("R", &[&format!("f{round}_{number}_{step}")]);
                    // A client repeats a request that has failed while the topic had no leader.
                    let reply =
                        patiently(|_| Some(post(web, "shared", &text)).filter(|reply| reply.status < 500));
                    let id = reply.expect("it gets a leader").ok()["id"].as_u64().expect("an id");
                    other.until(&format!("/registry/schemas/ids/{id}"), |reply| reply.status < 500).ok();
                    id
                };
                scope.spawn(move || Vec::from_iter((0..10).map(write)))
            };
            let writers = Vec::from_iter((0..6).map(writer));
            Vec::from_iter(writers.into_iter().flat_map(|writer| writer.join().expect("it succeeds")))
        })
    };
    let mut ids = round(&Vec::from_iter(&webs), 0);
    let leader = cluster.leader_of("_schemas") - 1;
    drop(cluster.brokers[leader].take());
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    ids.extend(round(&[&webs[second], &webs[third]], 1));
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(1..=120));
    let all = webs[second].get("/registry/schemas").ok();
    assert_eq!(webs[third].get(&format!("{SUBJECTS}/shared/versions")).ok(), json!(ids));

    // Serializers and deserializers keep working without a quorum.
    drop(cluster.brokers[second].take());
    let text = all[0]["schema"].as_str().expect("a text");
    assert_eq!(webs[third].get("/registry/schemas/ids/1").ok()["schema"], text);
    assert_eq!(register(&webs[third], "shared", text), 1);
    for node in [leader, second] {
        cluster.brokers[node] = Some(Running::spawn(&mut cluster.serve(node + 1)));
    }
    cluster.wait_until("healthy");
    assert_eq!(webs[leader].until("/registry/schemas", |reply| reply.status == 200).ok(), all);
}

#[test]
fn subjects_have_the_permissions_of_their_topics_and_their_own() {
    let data = folder();
    let password = password_file(data.path());
    let flags = ["--admin-password-file", &password, "--allow-if-no-rule"];
    let (web, broker) = started(&data.path().join("data"), "on", &flags);
    let as_admin = |line: &str| {
        let login = ["--user", "admin", "--password-file", &password];
        broker.run(&Vec::from_iter(line.split(' ').chain(login)))
    };
    let [admin, writer, reader, other] = ["admin", "writer", "reader", "other"].map(|name| web.user(name));
    for name in ["writer", "reader", "other"] {
        as_admin(&format!("user add {name} --new-password-file {password}"));
    }
    for acl in [
        "writer write --topic orders",
        "reader read --topic orders",
        "reader read --topic subject:orders-key --deny",
        "writer read --topic subject:common",
        "other all --topic sub --prefixed",
        "other describe --cluster",
        "admin all --topic subject:secret",
    ] {
        as_admin(&format!("acl add {acl}"));
    }
    web.get(SUBJECTS).is(401, r#""error_code":401"#);
    assert_eq!(
        [register(&admin, "common", &record("R", &["x"])), register(&admin, "secret", &record("R", &[]))],
        [1, 2]
    );
    assert_eq!(register(&writer, "orders-key", "\"int\""), 3);
    // A reference would make a schema readable.
    post_outer(&writer, "orders-value", "secret").is(403, "subject:secret");
    assert_eq!(post_outer(&writer, "orders-value", "common").ok(), json!({ "id": 4 }));

    assert_eq!(writer.get(SUBJECTS).ok(), json!(["common", "orders-key", "orders-value"]));
    assert_eq!(
        (reader.get(SUBJECTS).ok(), other.get("/registry/schemas").ok()),
        (json!(["orders-value"]), json!([]))
    );
    let statuses = |web: &Web| [1, 2, 3, 4].map(|id| web.get(&format!("/registry/schemas/ids/{id}")).status);
    assert_eq!([statuses(&reader), statuses(&other)], [[200, 403, 403, 200], [403; 4]]);
    assert_eq!(reader.get("/registry/schemas/ids/1/subjects").ok(), json!([]));
    reader.get(&format!("{SUBJECTS}/common/versions/1")).ok();
    for refused in [
        reader.get(&format!("{SUBJECTS}/common/versions/latest")),
        reader.get(&format!("{SUBJECTS}/common/versions/2")),
        reader.get(&format!("{SUBJECTS}/secret/versions/1/schema")),
        reader.post(&format!("{SUBJECTS}/secret"), r#"{"schema":"\"int\""}"#),
        reader.post("/registry/compatibility/subjects/secret/versions", r#"{"schema":"\"int\""}"#),
        post(&reader, "orders-value", "\"int\""),
        post(&other, "orders-value", "\"int\""),
        delete(&writer, "/subjects/orders-key"),
        delete(&writer, "/subjects/orders-key/versions/1"),
        put(&writer, "/config/orders-key", json!({ "compatibility": "NONE" })),
        put(&writer, "/mode/orders-key", json!({ "mode": "READONLY" })),
        put(&writer, "/config", json!({ "compatibility": "NONE" })),
        put(&writer, "/schemas/reserved", json!({ "maxId": 9 })),
        // No ACL names this subject, so only the import is refused.
        put(&writer, "/mode/free", json!({ "mode": "IMPORT" })),
        writer.post(&format!("{SUBJECTS}/free/versions"), r#"{"schema":"\"int\"","id":9}"#),
    ] {
        refused.is(403, "40301");
    }
    let wanted = [r#""action":"register","resource":"schema 3 in subject orders-key""#, "subject:secret"];
    let has_all = |text: &str| wanted.iter().all(|part| text.contains(part));
    let found = patiently(|_| has_all(as_admin("consume __audit --until-end").text()).then_some(()));
    assert!(found.is_some(), "the audit topic has the change and the refusal");
}

#[test]
fn a_reader_or_writer_of_a_subject_sees_its_configuration_unless_that_is_denied() {
    let data = folder();
    let password = password_file(data.path());
    let (web, broker) = started(&data.path().join("data"), "on", &["--admin-password-file", &password]);
    for line in [
        &format!("user add ann --new-password-file {password}"),
        "acl add ann write --topic written",
        "acl add ann read --topic read",
        "acl add ann describe-configs --topic subject:read-key --deny",
    ] {
        broker.run(&Vec::from_iter(line.split(' ').chain(["--user", "admin", "--password-file", &password])));
    }
    let ann = web.user("ann");
    let status = |path: &str| ann.get(&format!("/registry/config{path}?defaultToGlobal=true")).status;
    assert_eq!(["/written-value", "/read-value"].map(status), [200; 2]);
    assert_eq!(["/read-key", "/other-value", ""].map(status), [403; 3]);
}
