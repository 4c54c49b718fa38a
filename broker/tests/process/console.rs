//! The pages of the console, as their HTML. `scripts/interop/console/check` has them in a browser.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;

use regex::Regex;
use ringlog_client::{Client, Position, Record, block_on};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::helpers::{Broker, Running, folder, free_address, patiently, run};
use super::web::{PASSWORD, Reply, Web, password_file, started, with_users};

/// The first group of each match, without the escapes of HTML in addresses.
fn all(pattern: &str, reply: &Reply) -> Vec<String> {
    let (pattern, text) = (Regex::new(pattern).expect("a pattern"), reply.text());
    pattern.captures_iter(&text).map(|found| found[1].replace("&#38;", "&")).collect()
}

fn has(text: &str) -> impl Fn(&Reply) -> bool {
    move |reply| reply.text().contains(text)
}

/// Sends a form that must succeed, and returns the next page.
#[track_caller]
fn change(web: &Web, change: &str, fields: &str) -> Reply {
    let reply = web.post(&format!("/console/change/{change}"), fields);
    assert_eq!(reply.status, 303, "{}", reply.text());
    let page = web.get(reply.header("location"));
    assert_eq!(page.status, 200, "{}", page.text());
    page
}

/// The partition and the offset of all records of a search, page by page.
fn walk(web: &Web, query: &str) -> Vec<String> {
    let (mut found, mut next) = (Vec::new(), Some(format!("/console/topics/t?{query}")));
    while let Some(page) = next.map(|address| web.get(&address)) {
        found.extend(all(r#"<tr><td[^>]*><a class="cut" href="/console/topics/t/(\d+/\d+)""#, &page));
        next = all(r#"id="more" href="([^"]*)""#, &page).pop();
    }
    found
}

#[test]
fn pages_of_records_have_each_record_once() {
    let (web, broker, _data) = started(3, &[]);
    // One partition is busy, one has a few records, and one has none.
    let (mut ends, mut places) = ([0; 2], Vec::new());
    let line = |number: usize| {
        let partition = usize::from(number % 40 == 7);
        places.push(format!("{partition}/{}", ends[partition]));
        ends[partition] += 1;
        let value = json!({ "third": number % 3 }).to_string();
        format!(
            "{}\n",
            json!({ "partition": partition, "timestamp": 1_790_000_000_000 + number, "value": value })
        )
    };
    broker.run(&["topic", "alter", "t", "--set", "retention.ms=-1"]);
    broker.run_with_input(&["produce", "t", "--json"], (0..400).map(line).collect::<String>());
    assert_eq!(walk(&web, "from=oldest"), places);
    assert_eq!(walk(&web, "from=-3&partition=1"), ["1/7", "1/8", "1/9"]);
    places.reverse();
    assert_eq!(walk(&web, ""), places);
    assert_eq!(walk(&web, "filter=third=0"), Vec::from_iter(places.into_iter().step_by(3)));
    web.get("/console/topics/t?from=soon").is(200, "From: expected");

    let newer = all(r#"data-newer="([^"]*)""#, &web.get("/console/topics/t")).remove(0);
    broker.run_with_input(&["produce", "t", "--partition", "2"], "x\n".repeat(60));
    web.get(&newer).is(200, "has skipped 10 records");
}

#[test]
fn a_corrupt_batch_is_named_and_hides_no_other_record() {
    let (_, broker, data) = started(1, &[]);
    for line in ["first", "to be corrupt", "last"] {
        broker.run_with_input(&["produce", "t"], line);
    }
    broker.stop_by("TERM");
    let path = super::check::segment(data.path());
    let mut bytes = std::fs::read(&path).expect("a file");
    let at = bytes.windows(13).position(|part| part == b"to be corrupt").expect("the record is there");
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).expect("it can be written");
    let broker = Broker::start(data.path());
    let web = Web::of(&broker);
    assert_eq!([walk(&web, ""), walk(&web, "from=oldest")], [["0/2", "0/0"], ["0/0", "0/2"]]);
    web.get("/console/topics/t").is(200, "Partition 0 is corrupt at offset 1.");
    web.until("/console", has("The topic t has a corrupt partition"));
    web.get("/console/topics").is(200, ">quarantined<");
}

#[test]
fn records_of_aborted_and_open_transactions_are_marked() {
    let (web, broker, _data) = started(1, &[]);
    let client = block_on(Client::connect([broker.address.to_string()])).expect("it connects");
    let mut transaction = block_on(client.transaction("x").build()).expect("it begins");
    broker.run_with_input(&["produce", "t"], "plain");
    for value in ["lost", "kept", "lost too", "open"] {
        block_on(transaction.send("t", Record::new(value))).map(drop).expect("it is taken");
        web.until("/console/topics/t", has(&format!("{value}</a>")));
        match value {
            "open" => {}
            "kept" => block_on(transaction.commit()).map(drop).expect("it commits"),
            _ => block_on(transaction.abort()).map(drop).expect("it aborts"),
        }
    }
    let shows = |query: &str, values: &[&str]| {
        web.until(&format!("/console/topics/t?{query}"), |page| {
            let cells = all(r#"data-name="Value"[^>]*><a [^>]*>(.*?)</a>"#, page).into_iter();
            cells
                .map(|cell| cell.replace(r#"<span class="tag">"#, "").replace("</span>", ":"))
                .eq(values.iter().copied())
        })
    };
    shows("", &["pending: open", "aborted: lost too", "kept", "aborted: lost", "plain"]);
    shows("filter=lost&from=oldest", &["aborted: lost", "aborted: lost too"]);
    web.until("/console/topics/t/0/1", has(">aborted<"));
    web.until("/console/topics/t/0/7", has(">pending<"));
    block_on(transaction.commit()).expect("it commits");
    shows("filter=open", &["open"]);
    web.until("/console/topics/t/0/7", |page| page.status == 200 && !has("Transaction")(page));
}

#[test]
fn markup_in_names_and_records_stays_text() {
    const MARKUP: &str = "=1+\"'><img src=x>\u{202e}\x1b</textarea>";
    let (web, broker, _data) = started(1, &[]);
    let record = json!({ "key": MARKUP, "value": MARKUP, "headers": [{ "name": MARKUP, "value": MARKUP }] });
    let editable = json!({ "value": "</textarea><img src=x>" });
    broker.run_with_input(&["produce", "t", "--json"], format!("{record}\n{editable}"));
    broker.run(&["group", "reset-offsets", MARKUP, "--topic", "t", "--to", "0"]);
    web.until("/console", has("no members"));
    // Each link is followed, so each page of this broker is seen.
    let (mut left, mut seen) = (vec!["/console/jump?find=%22%3E%3Cimg".to_owned()], BTreeSet::new());
    while let Some(address) = left.pop() {
        let page = web.get(&address);
        assert!(
            page.status == 200 && page.header("content-security-policy").contains("script-src 'self'"),
            "{address}: {}",
            page.text()
        );
        assert!(
            !["<img", "\u{202e}", "\x1b"].iter().any(|part| page.text().contains(part)),
            "{address}: {}",
            page.text()
        );
        let links = all(r#"<a [^>]*href="(/console[^"]*)""#, &page).into_iter();
        left.extend(links.filter(|link| {
            !["sort=", "range=", "/download/"].iter().any(|part| link.contains(part))
                && seen.insert(link.clone())
        }));
    }
    assert!(
        seen.len() > 20 && seen.iter().any(|address| address.starts_with("/console/group?name=%3D1")),
        "{seen:?}"
    );
    web.get("/console/download/t?format=csv").is(200, ",0,0,\"'=1+\"\"'>");
    assert_eq!(
        web.get("/console/download/t").text(),
        broker.run(&["consume", "t", "--json", "--until-end"]).text()
    );
}

#[test]
fn the_figures_of_a_group_are_those_of_the_command_line() {
    let (web, broker, _data) = started(2, &[]);
    broker.run_with_input(&["produce", "t", "--partition", "1"], "x\n".repeat(900));
    broker.run(&["group", "reset-offsets", "g", "--topic", "t", "--to", "end"]);
    let preview = change(&web, "preview-offsets?name=g", "topic=t&from=-123");
    preview.is(200, "reads 123 records again");
    let apply = all(r#"action="/console/change/(set-offsets[^"]*)""#, &preview).remove(0);
    broker.run_with_input(&["produce", "t", "--partition", "1"], "x\n");
    let page = change(&web, &apply, "");

    let described: Value =
        serde_json::from_str(broker.run(&["group", "describe", "g", "--json"]).text()).expect("JSON");
    assert_eq!(described["partitions"][1]["committed"], 777);
    for (column, field) in [("Committed", "committed"), ("End", "end"), ("Lag", "lag")] {
        let cells = all(&format!(r#"data-name="{column}">.*?<span class="\w+">(\d+)<"#), &page);
        assert_eq!(cells, [0, 1].map(|at| described["partitions"][at][field].to_string()));
    }
    page.is(200, "/console/topics/t/1/777");
    web.until("/console/groups", has(r#"data-name="Records" title="124""#));

    broker.run(&["group", "reset-offsets", "g", "--topic", "t", "--to", "end"]);
    broker.run_with_input(&["produce", "t"], "x\n".repeat(900));
    web.until("/console/group?name=g", |page| {
        let rates = all(r#"<dt>(?:Read|Written)</dt><dd[^>]*><span class="cut">([^<]*)/s<"#, page);
        rates.len() == 2 && rates[1] != "0" && rates[0] != rates[1]
    });
}

#[test]
fn a_group_that_has_never_committed_shows_the_records_of_its_members() {
    let (web, broker, _data) = started(2, &[]);
    broker.run_with_input(&["produce", "t"], "x\n".repeat(37));
    let client = block_on(Client::connect([broker.address.to_string()])).expect("it connects");
    let member = client.consumer_group("g").topics(["t"]).from(Position::Begin).manual_commits();
    let mut member = block_on(member.build()).expect("it joins");
    block_on(member.next()).expect("it gets a record");
    web.until("/console/groups", has(r#"data-name="Records" title="37""#)).is(200, "has never committed");
    assert!(!web.get("/metrics").text().contains(r#"group="g",topic="#), "metrics count only from offsets");
}

#[test]
fn forms_change_topics_and_queues() {
    let (web, broker, _data) = started(1, &[]);
    change(&web, "create-topic", "name=+new+&partitions=2&set=retention.ms+%3D+1d%0D%0A%0D%0A")
        .is(200, "is created");
    change(&web, "add-partitions?topic=new", "partitions=3").is(200, "3 partitions");
    change(&web, "alter-topic?topic=new&name=retention.bytes", "value=1k").is(200, "is changed");
    let described = broker.run(&["topic", "describe", "new"]);
    assert!(
        described.text().contains("retention.bytes = 1024\n  retention.ms = 86400000"),
        "{}",
        described.text()
    );
    web.post("/console/change/create-topic", "name=a/b&partitions=1").is(400, "note bad");
    web.post("/console/change/delete-topic?topic=new", "confirm=t").is(400, "another name");
    change(&web, "delete-topic?topic=new", "confirm=new");
    web.get("/console/topics/new").is(404, "no topic");

    change(&web, "produce?topic=t", "key=k&value=a%0D%0Ab&headers=h%3D1").is(200, "on stable storage");
    assert_eq!(broker.run(&["consume", "t", "--until-end", "--format", "%k %v %h"]).text(), "k a\nb h=1");
    broker.create_topic("dead", 1);
    change(&web, "alter-queue?name=q", "set=errors.deadletterqueue.topic.name%3Ddead");
    run(&mut broker.ringlog(&["consume", "t", "--queue", "q", "--until-end", "--run", "false"]));
    web.until("/console/group?name=q", has("t/0/0"));
    assert!(!change(&web, "redrive?name=q", "count=1").text().contains(">t/0/0<"));
    assert_eq!(broker.run(&["consume", "t", "--queue", "q", "--until-end"]).text(), "a\nb\n");
}

#[test]
fn a_tombstone_is_sent_only_on_purpose_and_differs_from_an_empty_value() {
    let (web, broker, _data) = started(1, &[]);
    web.post("/console/change/produce?topic=t", "key=k&value=x&tombstone=true").is(400, "has no value");
    web.post("/api/v1/topics/t/records?key=k&tombstone", "x").is(400, "has no value");
    change(&web, "produce?topic=t", "key=k&value=&tombstone=true").is(200, r#"value="true" checked"#);
    change(&web, "produce?topic=t", "key=k&value=").is(200, r#"value="true">"#);
    web.post("/api/v1/topics/t/records?key=k&tombstone", "").ok();
    let records = broker.run(&["consume", "t", "--json", "--until-end"]);
    let value = |line| serde_json::from_str::<Value>(line).expect("JSON")["value"].take();
    assert_eq!(Value::from_iter(records.text().lines().map(value)), json!([null, "", null]));
}

#[test]
fn a_user_sees_and_changes_only_what_the_acls_allow() {
    let (web, as_admin) = with_users();
    as_admin(&["topic", "create", "hidden"]);
    let (admin, ann) = (web.user("admin"), web.user("ann"));
    admin.until("/console", has("hidden"));
    for path in ["", "/topics", "/jump?find=d", "/clients", "/nodes/1", "/access?tab=audit"] {
        let page = ann.get(&format!("/console{path}"));
        assert!(
            !page.text().contains("/hidden") && !page.text().contains("class=\"card chart"),
            "{}",
            page.text()
        );
    }
    ann.get("/console/topics/hidden").is(403, "ann");
    ann.get("/console/access").is(403, "`describe` on the cluster");
    ann.post("/console/change/delete-topic?topic=hidden", "confirm=hidden").is(403, "ann");

    let rule = "who=ann&operation=read&resource=topic&name=hid&pattern=prefixed";
    ann.post("/console/change/add-acl", rule).is(403, "ann");
    admin
        .post("/console/change/add-acl", "who=ann&operation=read&resource=group&name=g*")
        .is(400, "no pattern");
    let rules = change(&admin, "add-acl", rule);
    change(&admin, "test-acl", "who=ann&operation=write&resource=topic&name=hidden").is(200, "may not write");
    ann.get("/console/topics/hidden").is(200, "disabled title=\"This needs the permission `write`");
    let remove = all(r#"action="/console/change/(remove-acl[^"]*prefixed[^"]*)""#, &rules).remove(0);
    change(&admin, &remove, "");
    ann.get("/console/topics/hidden").is(403, "ann");
    admin.until("/console/access?tab=audit", has("User:ann"));
}

#[test]
fn the_overview_has_each_recent_change_once_for_readers_of_the_audit() {
    let (web, as_admin) = with_users();
    let admin = web.user("admin");
    admin.until("/console", has(">Recent changes<"));
    for name in ["first", "second"] {
        web.user("ann").post("/console/change/create-topic", "name=refused&partitions=1").is(403, "ann");
        as_admin(&["topic", "create", name]);
        let cells = |name: &str, page: &Reply| {
            all(&format!(r#"data-name="{name}"[^>]*><span class="cut">([^<]*)"#), page)
        };
        let page = admin
            .until("/console", |page| cells("Resource", page).first().is_some_and(|it| it.contains(name)));
        let resources = cells("Resource", &page);
        assert_eq!(
            resources.iter().filter(|one| one.contains("first") || one.contains("refused")).count(),
            1
        );
        assert!(!cells("Action", &page).contains(&"login".to_owned()));
    }
    assert!(!has("Recent changes")(&web.user("ann").get("/console")));
}

#[test]
fn a_session_ends_with_its_logout_and_with_its_password() {
    let (web, _broker) = with_users();
    assert_eq!(
        web.get("/console/topics?sort=Size").header("location"),
        "/console/login?next=%2Fconsole%2Ftopics%3Fsort%3DSize"
    );
    web.post("/console/login", "user=ann&password=wrong").is(403, "Log in");
    let log_in = |next: &str| {
        let reply = web.post(&format!("/console/login?next={next}"), format!("user=ann&password={PASSWORD}"));
        assert!(reply.header("set-cookie").ends_with("HttpOnly; SameSite=Strict"), "{reply:?}");
        (
            web.with("cookie", reply.header("set-cookie").split(';').next().expect("a part")),
            reply.header("location").to_owned(),
        )
    };
    let ((first, next), (second, elsewhere)) = (log_in("/console/groups"), log_in("//other.example/console"));
    assert_eq!((&*next, &*elsewhere), ("/console/groups", "/console"));
    first.get("/console/topics").is(200, "Log out");
    first
        .with("sec-fetch-site", "cross-site")
        .post("/console/change/produce?topic=t", "value=x")
        .is(403, "another site");
    first.post("/console/logout", "");
    assert_eq!((first.get("/console").status, second.get("/console").status), (303, 200));
    change(&web.user("admin"), "set-password?name=ann", "password=another+long+secret");
    second.until("/console", |reply| reply.status == 303);
}

#[test]
fn a_wrong_password_is_audited_and_the_way_to_the_login_is_not() {
    let (web, _broker) = with_users();
    web.get(web.get("/console").header("location")).is(200, "Log in");
    web.post("/console/login", "user=ann&password=wrong").is(403, "Log in");
    let path = "/api/v1/topics/__audit/records?filter=result=refused";
    let refused = web.user("admin").until(path, has("User:ann")).ok();
    assert_eq!(refused["records"].as_array().map(Vec::len), Some(1), "{refused}");
}

#[test]
fn a_console_that_only_reads_has_a_login_and_no_forms() {
    let data = folder();
    let flags =
        ["--cores", "1", "--console", "read-only", "--admin-password-file", &password_file(data.path())];
    let broker = Broker::start_with(&data.path().join("data"), &flags);
    assert!(broker.said.contains("the console is at http://127.0.0.1:"), "{}", broker.said);
    let web = Web::of(&broker);
    assert_eq!(web.post("/console/login", format!("user=admin&password={PASSWORD}")).status, 303);
    web.user("admin").get("/console/topics").is(200, "disabled title=\"This broker has --console read-only");
    web.user("admin").post("/console/change/create-topic", "name=t&partitions=1").is(403, "read-only");
}

#[test]
fn the_overview_names_a_lost_node_at_any_other() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--partitions", "3", "--replicas", "1"]);
    let webs = Vec::from_iter(cluster.admins.iter().map(|admin| Web::at(admin)));
    webs[0].until("/console/nodes/2", has("Running for</dt><dd title"));
    drop(cluster.brokers[2].take());
    for web in &webs[..2] {
        let page = web.until("/console", has("Without a leader, so neither written nor read"));
        assert!(has("Node 3 is down")(&page) && has("<h2>Not serving")(&page), "{}", page.text());
    }
    webs[0].get("/console/topics").is(200, "no leader");
    webs[0].get("/console/topics/t").is(200, "no leader answers: 1 partition");
    drop(cluster.brokers[1].take());
    webs[0].until("/console", has("quorum has no leader")).is(200, "Groups may be missing");
}

#[test]
fn a_moving_partition_is_listed_until_it_has_arrived() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--replicas", "1"]);
    cluster.run(&["cluster", "reassign", "t", "--to", "1"]);
    drop(cluster.brokers[2].take());
    cluster.wait_until("degraded");
    // The command does not wait for a node that is down, and the move stays.
    run(&mut cluster.ringlog(&["cluster", "reassign", "t", "--to", "2,3"])).code(1);
    let web = Web::at(&cluster.admins[0]);
    let page = web.until("/console/nodes", has("waits for node 3, which is down"));
    assert_eq!(all(r#"data-name="\w+ nodes"><span class="cut">([^<]*)"#, &page), ["1", "2, 3"]);
    cluster.brokers[2] = Some(Running::spawn(&mut cluster.serve(3)));
    web.until("/console/nodes", |page| page.status == 200 && !has("moving partition")(page));
}

#[test]
fn schemas_are_registered_compared_and_used_for_records() {
    let (web, _broker, _data) = started(1, &["--registry", "on"]);
    let form = |fields: &str| {
        format!(
            r#"kind=AVRO&schema={{"type":"record","name":"r","fields":[{{"name":"id","type":"int"}}{fields}]}}"#
        )
    };
    change(&web, "register-schema?name=t-value", &form(""));
    web.post("/console/change/check-schema?name=t-value", form(r#",{"name":"b","type":"int"}"#))
        .is(409, "not compatible");
    let page =
        change(&web, "register-schema?name=t-value", &form(r#",{"name":"b","type":"int","default":0}"#));
    assert!(
        all(r#"<span class="changed">([^<]*)<"#, &page).iter().any(|line| line.contains("default")),
        "{}",
        page.text()
    );
    web.post("/api/v1/topics/t/records", [0, 0, 0, 0, 1, 42]).ok();
    assert_eq!(walk(&web, "filter=id=21"), ["0/0"]);
    web.get("/console/topics/t/0/0").is(200, "by AVRO schema 1</h3><div class=\"code mono\"><details open>");
    change(&web, "delete-subject?name=t-value", "confirm=t-value").is(200, "0 subjects");
}

#[test]
fn the_objects_of_gateways_are_text_on_their_page_and_not_in_an_export() {
    let (stomp, mqtt) = (free_address(), free_address());
    let (web, broker, _data) = started(1, &["--stomp-listen", &stomp, "--mqtt-listen", &mqtt]);
    let frames =
        "CONNECT\n\n\0SEND\ndestination:/queue/<i>\n\n\0SUBSCRIBE\ndestination:/exchange/amq.topic/<u>\n\n\0";
    let connect = b"\x10\x0f\0\x04MQTT\x04\0\0\0\0\x03<s>";
    let _clients = [(stomp, frames.as_bytes()), (mqtt, connect)].map(|(address, bytes)| {
        let mut client = TcpStream::connect(address).unwrap();
        client.write_all(bytes).map(|()| client).unwrap()
    });
    for (tab, name) in [("queues", "&#60;i&#62;"), ("bindings", "&#60;u&#62;"), ("sessions", "&#60;s&#62;")] {
        patiently(|_| has(name)(&web.get(&format!("/console/gateways?tab={tab}"))).then_some(())).expect(tab);
    }
    let export = broker.run(&["apply", "--export"]).ok();
    assert_eq!(
        export.text().matches("[[topic]]").count(),
        2,
        "`t` and `mqtt`, and none of a queue: {}",
        export.text()
    );
}
