//! Topics, groups and the cluster over HTTP, and the request of Confluent's REST Proxy.

use serde_json::{Value, json};

use super::helpers::{Broker, folder};
use super::web::{Reply, Web};

#[test]
fn descriptions_are_the_json_of_the_commands() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "2"]);
    let web = Web::of(&broker);
    broker.create_topic("t", 2);
    broker.run_with_input(&["produce", "t"], "a\nb\nc\n").ok();
    broker.run(&["group", "reset-offsets", "g", "--topic", "t", "--to", "begin"]).ok();
    assert!(web.post("/api/v1/topics/t/queues/q/jobs?wait=10s&lock=1h", "").ok()["jobs"].is_array());
    for (path, command, part) in [
        ("topics", "topic list", r#""name": "t""#),
        ("topics?internal", "topic list --internal", "__consumer_offsets"),
        ("topics/t", "topic describe t", "partition_offsets"),
        ("groups", "group list", "Queue"),
        ("groups/g", "group describe g", r#""committed": 0"#),
        ("groups/q", "group describe q", "workers"),
        ("cluster", "cluster status", "healthy"),
    ] {
        let arguments = Vec::from_iter(command.split(' ').chain(["--json"]));
        let is_same = |reply: &Reply| reply.text() == broker.run(&arguments).ok().text();
        web.until(&format!("/api/v1/{path}"), is_same).is(200, part);
    }
    web.get("/api/v1/topics/none").is(404, "unknown_topic");
    web.get("/api/v1/groups/none").is(404, "unknown_group");
}

#[test]
fn the_lag_on_a_large_topic_is_that_of_each_partition() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "2"]);
    broker.create_topic("t", 200);
    broker.run_with_input(&["produce", "t", "--partition", "150"], "a\nb\nc\n").ok();
    broker.run(&["group", "reset-offsets", "g", "--topic", "t", "--partition", "150", "--to", "1"]).ok();
    let found = Web::of(&broker).get("/api/v1/groups/g").ok();
    let ends = found["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| json!([one["partition"], one["end"], one["lag"]]));
    let expected =
        (0..200).map(|number| if number == 150 { json!([150, 3, 2]) } else { json!([number, 0, 0]) });
    assert_eq!(Vec::from_iter(ends), Vec::from_iter(expected));
}

fn reports(web: &Web, topic: &str, body: &str) -> Vec<Value> {
    let reply = web.post(&format!("/v3/clusters/any/topics/{topic}/records"), body);
    reply.is(200, "error_code");
    reply.text().lines().map(|line| serde_json::from_str(line).expect("it is JSON")).collect()
}

#[test]
fn the_request_of_the_rest_proxy_has_a_report_for_each_record() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    broker.create_topic("t", 2);
    let web = Web::of(&broker);
    let body = r#"{"partition_id": 1, "timestamp": "2026-01-31T12:00:00Z",
        "headers": [{"name": "h", "value": "eA=="}, {"name": "none"}],
        "key": {"type": "BINARY", "data": "/wA="}, "value": {"type": "JSON", "data": {"z": 1.10, "a": " "}}
    }{"value":{"type":"BINARY","data":1}} {"value":{"type":"AVRO","data":1}} {"value":{"data":1}} {"vaule":1} []
    {"partition_id":1,"key":{"type":"STRING","data":"k"},"value":{"type":"JSON","data":null}} {"value": ? {}"#;
    let all = reports(&web, "t", body);
    assert_eq!(
        Value::from_iter(all.iter().map(|one| one["error_code"].clone())),
        json!([200, 400, 400, 400, 400, 400, 200, 400])
    );
    let first = json!({
        "error_code": 200, "cluster_id": "any", "topic_name": "t", "partition_id": 1, "offset": 0,
        "timestamp": "2026-01-31T12:00:00Z", "key": { "type": "BINARY", "size": 2 }, "value": { "type": "JSON", "size": 18 },
    });
    assert_eq!((&all[0], &all[6]["offset"]), (&first, &json!(1)));

    let stored = &web.get("/api/v1/topics/t/records").ok()["records"];
    let first = json!({
        "topic": "t", "partition": 1, "offset": 0, "timestamp": 1_769_860_800_000_i64,
        "key": { "base64": "/wA=" }, "value": r#"{"z":1.10,"a":" "}"#,
        "headers": [{ "name": "h", "value": "x" }, { "name": "none", "value": null }],
    });
    assert_eq!((&stored[0], &stored[1]["key"], &stored[1]["value"]), (&first, &json!("k"), &Value::Null));
    assert!(stored[2].is_null(), "{stored}");

    assert_eq!(reports(&web, "none", "{}")[0]["error_code"], 404);
    assert_eq!(reports(&web, "t", r#"{"partition_id":2}"#)[0]["error_code"], 404);
    web.post("/v3/clusters/any/topics/t/records", " ").is(400, r#""error_code":400"#);
    web.with("origin", "http://other.example")
        .post("/v3/clusters/any/topics/t/records", "{}")
        .is(403, "forbidden");
}
