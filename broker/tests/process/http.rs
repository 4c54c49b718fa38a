//! Records, jobs and offsets over HTTP.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Range;

use ringlog_client::{Client, Record, block_on};
use ringlog_replication::introduction::{INTRODUCED, InnerClient, Opening};
use ringlog_replication::packet::{Hello, Packet};
use ringlog_replication::quorum::voter::Voter;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::helpers::{Broker, folder, patiently, ringlog, run};
use super::web::{Reply, Web, password_file, started, with_users};

const RECORDS: &str = "/api/v1/topics/t/records";
const STREAM: &str = "/api/v1/topics/t/stream";

fn send_lines(web: &Web, lines: &str) -> Reply {
    web.with("content-type", "application/x-ndjson").post(RECORDS, lines)
}

/// Appends records whose keys and values are these numbers.
fn send_numbers(web: &Web, numbers: Range<u32>) -> Value {
    let line =
        |number: u32| format!("{}\n", json!({ "key": number.to_string(), "value": number.to_string() }));
    send_lines(web, &numbers.map(line).collect::<String>()).ok()
}

fn number_of(record: &Value) -> u32 {
    record["value"].as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{record}"))
}

/// All records, page by page.
fn read_all(web: &Web, query: &str) -> Vec<Value> {
    let (mut records, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = web.get(&format!("{RECORDS}?cursor={cursor}&{query}")).ok();
        records.extend_from_slice(page["records"].as_array().expect("a list"));
        if page["at_end"] == true {
            return records;
        }
        cursor = page["cursor"].as_str().expect("a text").to_owned();
    }
}

#[test]
fn what_was_answered_is_there_after_a_kill() {
    let (web, broker, data) = started(3, &[]);
    let answered = send_numbers(&web, 0..500);
    let raw = web.post(&format!("{RECORDS}?partition=1&key=a%20b&header=x=y=z"), [0xff, 0, b'\n']).ok();
    broker.kill();
    let broker = Broker::start(data.path());
    let web = Web::of(&broker);
    let records = read_all(&web, "limit=70");
    assert_eq!(records.len(), 501);
    for record in records.iter().filter(|record| record["key"] != "a b") {
        let place = json!({ "partition": record["partition"], "offset": record["offset"] });
        assert_eq!(answered["records"][number_of(record) as usize], place);
    }
    let value = web.get(&format!("/api/v1/topics/t/partitions/1/records/{}", raw["records"][0]["offset"]));
    assert_eq!((&*value.bytes, value.header("content-disposition")), (&[0xff, 0, b'\n'][..], "attachment"));
    let found = read_all(&web, "filter=header.x=y=z");
    assert_eq!((found.len(), &found[0]["value"]), (1, &json!({ "base64": "/wAK" })));
    assert_eq!(read_all(&web, "from=-2&partition=0,2").len(), 4);
}

#[test]
fn wrong_requests_get_their_cause_and_append_nothing() {
    let (web, broker, _data) = started(2, &[]);
    send_lines(&web, "\u{feff}{\"value\":\"a\"}\r\n\r\n{\"valeu\":\"b\"}").is(400, "line 3");
    send_lines(&web, "\n").is(400, "no record");
    send_lines(&web, &"{\"value\":null}\n".repeat(10_001)).is(413, "at most 10000");
    web.post(RECORDS, vec![0; 9 << 20]).is(413, "too_large");
    web.with("content-encoding", "gzip").post(RECORDS, "x").is(415, "compressed");
    for (query, status, cause) in [
        ("kee=a", 400, "this request has: key"),
        ("key=a&key=b", 400, "twice"),
        ("partition=2", 404, "unknown_partition"),
        ("offset=0", 400, "needs the parameter `partition`"),
        ("partition=0&offset=1", 409, "other_log_end"),
    ] {
        web.post(&format!("{RECORDS}?{query}"), "x").is(status, cause);
    }
    web.post("/api/v1/topics/other/records", "x").is(404, "unknown_topic");
    web.send("DELETE", RECORDS, "").is(405, "unknown_route");
    for (query, cause) in
        [("wait=5", "unit"), ("limit=0", "from 1"), ("cursor=x", "cursor"), ("from=soon", "from")]
    {
        web.get(&format!("{RECORDS}?{query}")).is(400, cause);
    }
    web.get("/api/v1/topics/t/partitions/0/records/0").is(404, "unknown_record");

    let empty = web.get(RECORDS).ok();
    assert_eq!((&empty["records"], &empty["at_end"]), (&json!([]), &json!(true)));
    broker.run(&["topic", "delete", "t"]);
    broker.create_topic("t", 2);
    web.get(&format!("{RECORDS}?cursor={}", empty["cursor"].as_str().expect("a text")))
        .is(410, "topic_deleted");
    web.post(&format!("{RECORDS}?partition=0&offset=0"), "x").ok();
}

#[test]
fn a_stream_goes_on_at_another_node_without_a_gap() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--partitions", "3", "--replicas", "3"]);
    let webs = Vec::from_iter(cluster.admins.iter().map(|admin| Web::at(admin)));
    for web in &webs {
        web.until(RECORDS, |reply| reply.status == 200);
    }
    let mut events = webs[0].events(STREAM);
    let (mut last_id, _) = events.next().expect("the first event has only an id");
    send_numbers(&webs[1], 0..300);
    let mut numbers = Vec::new();
    let mut take = |events: &mut dyn Iterator<Item = (String, String)>, last_id: &mut String, count| {
        for (id, data) in events.filter(|(_, data)| data != "{}").take(count) {
            numbers.push(number_of(&serde_json::from_str(&data).expect("it is JSON")));
            *last_id = id;
        }
    };
    take(&mut events, &mut last_id, 130);
    drop(cluster.brokers[0].take());
    cluster.wait_until("degraded");
    send_numbers(&webs[1], 300..400);
    take(&mut webs[2].with("last-event-id", &last_id).events(STREAM), &mut last_id, 270);
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..400));
}

#[test]
fn a_slow_reader_of_a_stream_loses_nothing() {
    const COUNT: usize = 600;
    let (web, broker, _data) = started(1, &[]);
    let events = web.events(STREAM);
    // Far more than the buffers of the sockets hold.
    broker.run_with_input(&["produce", "t"], format!("{}\n", "x".repeat(64 << 10)).repeat(COUNT));
    let offset = |data: &str| serde_json::from_str::<Value>(data).ok()?["offset"].as_u64();
    assert!(events.filter_map(|(_, data)| offset(&data)).take(COUNT).eq(0..COUNT as u64));
}

#[test]
fn streams_and_probes_do_not_replace_each_other() {
    let (web, _broker, _data) = started(1, &[]);
    let mut streams = Vec::from_iter((0..64).map(|_| web.events(STREAM)));
    web.get(STREAM).is(503, "64 streams");
    let _idle = Vec::from_iter((0..100).map(|_| TcpStream::connect(&web.admin).expect("it accepts")));
    web.get("/health/live").ok();
    send_numbers(&web, 7..8);
    for stream in &mut streams {
        assert!(stream.any(|(_, data)| data.contains("\"value\":\"7\"")));
    }
}

#[test]
fn a_job_is_settled_once_by_its_worker() {
    let (web, _broker) = with_users();
    let (ann, bob) = (web.user("ann"), web.user("bob"));
    let take = |web: &Web, query: &str| {
        let job =
            web.post(&format!("/api/v1/topics/t/queues/q/jobs?wait=50s&{query}"), "").ok()["jobs"][0].take();
        let path = format!("/api/v1/jobs/{}", job["id"].as_str().expect("there is a job"));
        (path, (number_of(&job["record"]), job["deliveries"].as_u64().expect("a number")))
    };
    send_numbers(&ann, 0..1);
    let (first, job) = take(&ann, "lock=10m");
    assert_eq!(job, (0, 1));
    assert_eq!(bob.post("/api/v1/topics/t/queues/q/jobs", "").ok(), json!({ "jobs": [] }));
    bob.post(&format!("{first}/ack"), "").is(409, "lock_lost");
    ann.post(&format!("{first}/extend?lock=1m"), "").ok();
    ann.post(&format!("{first}/retry?delay=100ms"), "").ok();
    ann.post(&format!("{first}/ack"), "").is(409, "lock_lost");

    let (forgotten, job) = take(&bob, "lock=1s");
    assert_eq!(job, (0, 2));
    let (last, job) = take(&ann, "lock=10m");
    assert_eq!(job, (0, 3));
    bob.post(&format!("{forgotten}/ack"), "").is(409, "lock_lost");
    ann.post(&format!("{last}/ack"), "").ok();
    send_numbers(&ann, 1..2);
    let (rejected, job) = take(&bob, "lock=10m");
    assert_eq!(job, (1, 1));
    bob.post(&format!("{rejected}/reject?reason=no"), "").ok();
    assert_eq!(bob.post("/api/v1/topics/t/queues/q/jobs", "").ok(), json!({ "jobs": [] }));
}

#[test]
fn a_queue_without_leaders_is_not_an_empty_one() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--replicas", "1"]);
    let leader = cluster.leader_of("t");
    let web = Web::at(&cluster.admins[leader % 3]);
    let take = || web.post("/api/v1/topics/t/queues/q/jobs", "");
    assert_eq!(
        patiently(|_| Some(take()).filter(|reply| reply.status == 200)).expect("a leader").ok(),
        json!({ "jobs": [] })
    );
    drop(cluster.brokers[leader - 1].take());
    cluster.wait_until("degraded");
    take().is(503, "unavailable");
}

#[test]
fn a_stream_whose_records_retention_has_removed_gets_a_status() {
    let (web, broker, _data) = started(2, &[]);
    broker.run(&["topic", "alter", "t", "--set", "segment.bytes=16k", "--set", "retention.bytes=16k"]);
    let cursor = web.get(RECORDS).ok()["cursor"].take();
    let has_moved = |_| {
        web.post(&format!("{RECORDS}?partition=1"), [b'x'; 20_000]).ok();
        std::thread::sleep(std::time::Duration::from_millis(100));
        web.get("/api/v1/topics/t").ok()["partition_offsets"][1]["start_offset"]
            .as_i64()
            .filter(|start| *start > 0)
    };
    patiently(has_moved).expect("retention removes a segment");
    // A record of the other partition must not begin the stream.
    web.post(&format!("{RECORDS}?partition=0"), "x").ok();
    let source =
        web.with("accept", "text/event-stream").with("last-event-id", cursor.as_str().expect("a text"));
    source.get(STREAM).is(410, "begin again without the cursor");
}

#[test]
fn the_offsets_of_a_group_are_where_its_next_member_begins() {
    let (web, broker, _data) = started(1, &[]);
    send_numbers(&web, 0..5);
    let offsets = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 3 }] });
    web.send("PUT", "/api/v1/groups/a%2Fb/offsets", offsets.to_string()).ok();
    assert_eq!(web.get("/api/v1/groups/a%2Fb/offsets").ok(), offsets);
    assert_eq!(broker.run(&["consume", "t", "--group", "a/b", "--until-end"]).text(), "3\n4\n");
    web.send("PUT", "/api/v1/groups/g/offsets", "[]").is(400, "expected");
}

#[test]
fn this_machine_needs_a_login_for_records() {
    let (web, as_admin) = with_users();
    assert_eq!(web.get("/metrics").status, 200);
    web.get(RECORDS).is(401, "authentication_required");
    web.user("eve").get(RECORDS).is(401, "authentication_required");
    web.user("ann").get(RECORDS).ok();
    as_admin(&["user", "remove", "ann"]);
    web.user("ann").until(RECORDS, |reply| reply.status == 401);
}

#[test]
fn a_user_has_the_same_permissions_on_every_node() {
    let data = folder();
    let password = password_file(data.path());
    let cluster = Cluster::start_with_password(Some(&password));
    cluster.run(&["topic", "create", "t", "--partitions", "3", "--replicas", "1"]);
    for (user, operations) in [("ann", "read,write"), ("bob", "read")] {
        cluster.run(&["user", "add", user, "--new-password-file", &password]);
        cluster.run(&["acl", "add", user, operations, "--topic", "t"]);
    }
    for web in cluster.admins.iter().map(|admin| Web::at(admin)) {
        web.user("bob").until(RECORDS, |reply| reply.status == 200);
    }
    for web in cluster.admins.iter().map(|admin| Web::at(admin)) {
        for path in (0..3).map(|partition| format!("{RECORDS}?partition={partition}")) {
            web.user("ann").post(&path, "1").ok();
            web.user("bob").post(&path, "2").is(403, "bob");
        }
    }
    let records = read_all(&Web::at(&cluster.admins[0]).user("bob"), "");
    assert_eq!(Vec::from_iter(records.iter().map(number_of)), [1; 9]);
}

#[test]
fn only_a_member_of_the_cluster_can_name_a_user() {
    let cluster = Cluster::start();
    let answer = |id: u128| {
        let from = Voter { node: 2, data: 7 };
        let hello = Hello { version: INTRODUCED, cluster: id, from, generation: 1, to: 1, shard: 0 };
        let client = InnerClient {
            user: "admin".to_owned(),
            groups: Vec::new(),
            has_unknown_groups: false,
            proof: "PLAIN".to_owned(),
            address: "127.0.0.1".to_owned(),
            has_tls: false,
        };
        let (mut stream, mut answer) =
            (TcpStream::connect(&cluster.nodes[0]).expect("it accepts"), Vec::new());
        let opening = [Packet::Hello(hello).encode(0), Opening::InnerClient(client).encode()].concat();
        stream.write_all(&opening).and_then(|()| stream.read_to_end(&mut answer)).expect("it answers");
        String::from_utf8_lossy(&answer).into_owned()
    };
    let refusal = answer(0);
    let id = refusal
        .split_once("belongs to cluster ")
        .and_then(|(_, rest)| u128::from_str_radix(&rest[..32], 16).ok());
    assert!(answer(id.expect("the refusal names the cluster")).contains("node 2 is not a member"));
}

#[test]
fn other_machines_get_records_only_if_the_operator_says_so() {
    let from_elsewhere = |web: &Web| web.with("x-forwarded-for", "192.0.2.1");
    let (web, _broker, _data) = started(1, &["--insecure"]);
    web.get(RECORDS).ok();
    from_elsewhere(&web).get(RECORDS).is(403, "--console on");
    let (web, _broker, _data) = started(1, &["--console", "on"]);
    from_elsewhere(&web).get(RECORDS).is(403, "--insecure");
    let (web, _broker, _data) = started(1, &["--console", "Read-Only", "--insecure"]);
    from_elsewhere(&web).get(RECORDS).ok();
    web.post(RECORDS, "x").is(403, "read-only");
    let (web, _broker, _data) = started(1, &["--console", "off"]);
    web.get(RECORDS).is(403, "--console off");
    run(ringlog().args(["serve", "--console", "maybe"])).code(2);
}

#[test]
fn pages_of_other_sites_change_nothing() {
    let (web, _broker, _data) = started(1, &[]);
    web.with("origin", "http://other.example").post(RECORDS, "x").is(403, "another site");
    web.with("origin", "null").post(RECORDS, "x").is(403, "another site");
    web.with("sec-fetch-site", "same-site").post(RECORDS, "x").is(403, "another site");
    web.with("host", "other.example").get(RECORDS).is(421, "--admin-names");
    web.with("origin", &format!("http://{}", web.admin)).post(RECORDS, "1").ok();
    assert_eq!(read_all(&web, "").len(), 1);
}

#[test]
fn a_client_that_has_left_takes_no_job_and_keeps_no_place() {
    let (web, _broker, _data) = started(1, &[]);
    let request = |line: &str| {
        let mut stream = TcpStream::connect(&web.admin).expect("it accepts");
        stream.write_all(format!("{line} HTTP/1.1\r\n\r\n").as_bytes()).expect("it reads");
        stream
    };
    let waiting = request("POST /api/v1/topics/t/queues/q/jobs?wait=60s&lock=1h");
    let workers = |count: u64| move |reply: &Reply| reply.status == 200 && reply.ok()["workers"] == count;
    web.until("/api/v1/groups/q", workers(1));
    drop(waiting);
    web.until("/api/v1/groups/q", workers(0));
    send_numbers(&web, 0..1);
    assert_eq!(web.post("/api/v1/topics/t/queues/q/jobs?wait=50s", "").ok()["jobs"][0]["deliveries"], 1);

    // A script that has sent a probe still gets the answer.
    let (mut probe, mut answer) = (request("GET /metrics"), String::new());
    probe
        .shutdown(std::net::Shutdown::Write)
        .and_then(|()| probe.read_to_string(&mut answer))
        .expect("it answers");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[test]
fn a_take_that_gets_no_reply_gives_its_jobs_back() {
    let (web, _broker, _data) = started(1, &[]);
    let path = "/api/v1/topics/t/queues/q/jobs?wait=20s&lock=1h";
    let workers = |count: u64| move |reply: &Reply| reply.status == 200 && reply.ok()["workers"] == count;
    // The client must leave while the take waits for a second job. That time is short, so the test repeats.
    for number in 0..20 {
        let (mut stream, mut reply) = (TcpStream::connect(&web.admin).expect("it accepts"), String::new());
        stream.write_all(format!("POST {path}&limit=2 HTTP/1.1\r\n\r\n").as_bytes()).expect("it reads");
        web.until("/api/v1/groups/q", workers(1));
        send_numbers(&web, number..number + 1);
        std::thread::sleep(std::time::Duration::from_micros(u64::from(number) * 300));
        stream.shutdown(std::net::Shutdown::Write).expect("it is open");
        drop(stream.read_to_string(&mut reply));
        let jobs = match reply.split_once("\r\n\r\n") {
            Some((_, body)) => serde_json::from_str(body).expect("it is JSON"),
            None => web.post(path, "").ok(),
        };
        let job = &jobs["jobs"][0];
        assert_eq!((number_of(&job["record"]), &job["deliveries"]), (number, &json!(1)));
        web.post(&format!("/api/v1/jobs/{}/ack", job["id"].as_str().expect("a text")), "").ok();
        web.until("/api/v1/groups/q", workers(0));
    }
}

#[test]
fn a_busy_partition_does_not_starve_the_others() {
    let (web, _broker, _data) = started(2, &[]);
    let mut cursor = web.get(RECORDS).ok()["cursor"].take();
    send_lines(&web, &"{\"partition\":0,\"value\":\"0\"}\n".repeat(200)).ok();
    web.post(&format!("{RECORDS}?partition=1"), "1").ok();
    let mut pages = (0..50).map(|_| {
        let mut page =
            web.get(&format!("{RECORDS}?limit=1&cursor={}", cursor.as_str().expect("a text"))).ok();
        cursor = page["cursor"].take();
        number_of(&page["records"][0])
    });
    assert!(pages.any(|number| number == 1));
}

#[test]
fn a_committed_read_ends_at_an_open_transaction_and_gets_all_of_it_later() {
    let (web, broker, _data) = started(1, &[]);
    let client = block_on(Client::connect([broker.address.to_string()])).expect("it connects");
    let mut transaction = block_on(client.transaction("x").build()).expect("it begins");
    let send = |transaction: &mut ringlog_client::Transaction, value: &'static str, end: i64| {
        block_on(transaction.send("t", Record::new(value))).map(drop).expect("it is taken");
        web.until("/api/v1/topics/t", |reply| {
            reply.ok()["partition_offsets"][0]["end_offset"].as_i64() >= Some(end)
        });
    };
    send(&mut transaction, "1", 1);
    block_on(transaction.commit()).expect("it commits");
    send(&mut transaction, "2", 3);
    assert_eq!(read_all(&web, "committed").len(), 1);
    let cursor = web.get(&format!("{RECORDS}?committed&from=end")).ok()["cursor"].take();
    send(&mut transaction, "3", 4);
    block_on(transaction.commit()).expect("it commits");
    let page =
        web.get(&format!("{RECORDS}?committed&wait=50s&cursor={}", cursor.as_str().expect("a text"))).ok();
    assert_eq!(number_of(&page["records"][0]), 2);
}

#[test]
fn an_event_source_gets_a_status_only_for_what_does_not_pass() {
    let (web, as_admin) = with_users();
    as_admin(&["acl", "add", "bob", "read", "--topic", "t", "--deny"]);
    let [ann, bob] = ["ann", "bob"].map(|user| web.user(user).with("accept", "text/event-stream"));
    bob.get(STREAM).is(403, "not_authorized");
    let streams = Vec::from_iter((0..64).map(|_| ann.events(STREAM)));
    ann.get(STREAM).is(200, "event: failure\ndata: {\"code\":\"unavailable\"");
    drop(streams);
    assert!(patiently(|_| ann.events(STREAM).next().filter(|(_, data)| data == "{}")).is_some());
}
