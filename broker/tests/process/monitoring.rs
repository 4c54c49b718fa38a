//! The admin port of real brokers, and the commands that ask it.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{fs, thread};

use base64::Engine;
use ringlog_client::{Client, Record, block_on};
use serde_json::{Value, json};

use super::cluster::{self, Cluster, free_addresses};
use super::helpers::{
    Broker, PATIENCE, Running, folder, many_lines, next_of, patiently, ringlog, run, run_with_input,
};

/// The status and the body of the answer to a request. `None` if the port is not open.
fn exchange(admin: &str, line: &str, headers: &str) -> Option<(u16, String)> {
    let (mut stream, mut answer) = (TcpStream::connect(admin).ok()?, String::new());
    stream.set_read_timeout(Some(PATIENCE)).expect("a valid time");
    // Sends one piece: after a first piece, the broker may refuse and close, and a later piece would then
    // reset the connection.
    stream.write_all(format!("{line} HTTP/1.1\r\n{headers}\r\n").as_bytes()).ok()?;
    stream.read_to_string(&mut answer).ok()?;
    Some((answer.get(9..12)?.parse().ok()?, answer.split_once("\r\n\r\n")?.1.to_owned()))
}

pub fn get(admin: &str, path: &str) -> (u16, String) {
    exchange(admin, &format!("GET {path}"), &format!("Host: {admin}\r\n")).expect("it answers")
}

pub fn admin_of(broker: &Broker) -> String {
    let address = broker.said.split("http://").nth(1).and_then(|rest| rest.split('/').next());
    address.expect("the log names the admin port").to_owned()
}

/// The value of a series, added up over the pages that have it.
pub fn value(pages: &str, series: &str) -> Option<f64> {
    let values = pages
        .lines()
        .filter_map(|line| line.strip_prefix("ringlog_")?.strip_prefix(series)?.strip_prefix(' '));
    values.map(|value| value.parse::<f64>().expect("a number")).reduce(|sum, one| sum + one)
}

/// Scrapes until these series have these values, and returns the pages. Scrapes share their figures for a
/// moment, and a busy machine can make a core late.
fn scrape_until(admins: &[String], expected: &[(&str, Option<f64>)]) -> String {
    let mut pages = String::new();
    let found = patiently(|wait| {
        thread::sleep(wait);
        pages = admins.iter().map(|admin| get(admin, "/metrics").1).collect();
        expected.iter().all(|(series, wanted)| value(&pages, series) == *wanted).then_some(())
    });
    assert!(found.is_some(), "{expected:?} is not in {pages}");
    pages
}

#[test]
fn the_shards_share_the_memory_of_the_command_line() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--memory", "0.5 GiB"]);
    let limit = Some(f64::from(256 << 20));
    let limits =
        [("log_memory_limit_bytes{core=\"0\"}", limit), ("log_memory_limit_bytes{core=\"1\"}", limit)];
    scrape_until(&[admin_of(&broker)], &limits);
}

fn lag_by_the_command_line(described: &str) -> f64 {
    let described: Value = serde_json::from_str(described).expect("it is JSON");
    described["partitions"].as_array().expect("a list").iter().filter_map(|one| one["lag"].as_f64()).sum()
}

#[test]
fn metrics_and_top_have_the_figures_of_the_command_line() {
    const GROUP: &str = "a\"} 1\\\n<b>\x1b[2J";
    const LAG: &str = "group_lag_records{group=\"a\\\"} 1\\\\\\n<b>\x1b[2J\",topic=\"t\"}";
    let data = folder();
    let broker = Broker::start(data.path());
    let admins = [admin_of(&broker)];
    broker.create_topic("t", 3);
    broker.run_with_input(&["produce", "t"], many_lines(1_000));
    broker.run(&["group", "reset-offsets", GROUP, "--topic", "t", "--to", "-7"]);
    broker.run(&["consume", "t", "--until-end"]);
    let lag = lag_by_the_command_line(broker.run(&["group", "describe", GROUP, "--json"]).text());
    assert!(lag >= 7.0);
    let page = scrape_until(
        &admins,
        &[(LAG, Some(lag)), ("topic_appended_records_total{topic=\"t\"}", Some(1000.0))],
    );
    let of = |series: &str| value(&page, series).unwrap_or_else(|| panic!("{series} is not in {page}"));
    assert!(of(&LAG.replace("records", "seconds")) > 0.0);
    assert_eq!(of("topic_read_bytes_total{topic=\"t\"}"), of("topic_appended_bytes_total{topic=\"t\"}"));
    assert!(of("received_bytes_total{listener=\"native\"}") > of("topic_appended_bytes_total{topic=\"t\"}"));
    for kind in ["Produce", "Subscribe", "CreateTopic", "Group"] {
        let labels = format!("{{listener=\"native\",request=\"{kind}\"}}");
        assert_eq!(of(&format!("request_seconds_count{labels}")), of(&format!("requests_total{labels}")));
    }

    run(&mut broker.ringlog(&["topic", "create", "t"])).code(1);
    let error = "request_errors_total{listener=\"native\",request=\"CreateTopic\",error=\"TopicExists\"}";
    scrape_until(&admins, &[(error, Some(1.0))]);
    let partitions = get(&admins[0], "/metrics/partitions").1;
    let end = |partition| {
        value(&partitions, &format!("partition_end_offset{{topic=\"t\",partition=\"{partition}\"}}"))
    };
    assert_eq!((0..3).filter_map(end).sum::<f64>(), 1000.0);

    let top: Value =
        serde_json::from_str(broker.run(&["top", "groups", "--json", "--admin", &admins[0]]).text())
            .expect("JSON");
    assert_eq!(
        (&top["rows"][0]["group"], &top["rows"][0]["lag_records"]),
        (&json!(GROUP), &json!(lag as i64))
    );
    let table = broker.run(&["top", "Groups", "--admin", &format!("http://{}/", admins[0])]);
    assert!(table.text().contains("<b>") && !table.text().contains('\x1b'), "{}", table.text());
}

#[test]
fn a_cluster_has_the_lag_in_partitions_of_other_nodes_and_shows_a_lost_node() {
    const LAG: &str = "group_lag_records{group=\"g\",topic=\"single\"}";
    let mut cluster = Cluster::start();
    // Each node has partitions of this topic that the other nodes do not have.
    cluster.run(&["topic", "create", "single", "--partitions", "6", "--replicas", "1"]);
    run_with_input(
        &mut cluster.ringlog(&["produce", "single", "--key-sep", ":"]),
        many_lines(600).as_bytes(),
    )
    .ok();
    cluster.run(&["group", "reset-offsets", "g", "--topic", "single", "--to", "10"]);
    scrape_until(
        &cluster.admins,
        &[(LAG, Some(540.0)), ("quorum_is_leader", Some(1.0)), ("nodes_active", Some(9.0))],
    );
    run(ringlog().args(["health", "cluster", "--wait", "50s", "--admin", &cluster.admins[0]])).ok();

    drop(cluster.brokers[2].take());
    let lost = [(LAG, None), ("nodes_down", Some(2.0)), ("partitions_without_leader", Some(4.0))];
    let pages = scrape_until(&cluster.admins[..2], &lost);
    assert!(value(&pages, "partitions_under_replicated") > Some(4.0), "{pages}");
    run(ringlog().args(["health", "--wait", "50s", "--admin", &cluster.admins[0]])).ok();
    assert_eq!(get(&cluster.admins[0], "/health/cluster").0, 503);
}

#[test]
fn a_node_that_is_not_through_its_start_is_alive_and_not_ready() {
    let (data, addresses) = (folder(), free_addresses(4));
    let (socket, admin) = (data.path().join("notify"), &addresses[3]);
    let systemd = UnixDatagram::bind(&socket).expect("a socket");
    let mut serve = cluster::serve(&data.path().join("data"), "1", &addresses[..3].join(","), "127.0.0.1:0");
    let _node = Running::spawn(serve.env("RINGLOG_ADMIN_LISTEN", admin).env("NOTIFY_SOCKET", &socket));
    run(ringlog().args(["health", "live", "--wait", "30s", "--admin", admin])).ok();
    let refused = run(ringlog().args(["health", "--admin", admin])).code(1);
    assert!(refused.stderr.contains("starting for"), "{}", refused.stderr);
    assert_eq!(value(&get(admin, "/metrics").1, "recovery_seconds"), None);
    assert!(next_report(&systemd).contains("EXTEND_TIMEOUT_USEC="));
}

fn next_report(systemd: &UnixDatagram) -> String {
    let mut message = [0; 1024];
    systemd.set_read_timeout(Some(PATIENCE)).expect("a valid time");
    let length = systemd.recv(&mut message).expect("the broker reports");
    String::from_utf8_lossy(&message[..length]).into_owned()
}

#[test]
fn a_broker_whose_admin_port_is_taken_serves_and_reports_that_to_systemd() {
    let (data, taken) = (folder(), TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let (socket, address) =
        (data.path().join("notify"), taken.local_addr().expect("it is bound").to_string());
    let systemd = UnixDatagram::bind(&socket).expect("a socket");
    let reports = thread::spawn(move || while !next_report(&systemd).contains("READY=1") {});
    let mut serve = ringlog();
    serve.args(["serve", "--listen", "127.0.0.1:0", "--cores", "1", "--admin-listen", &address, "--data"]);
    let broker = Broker::spawn(serve.arg(data.path().join("data")).env("NOTIFY_SOCKET", &socket));
    assert!(broker.said.contains("no health checks and no metrics"), "{}", broker.said);
    reports.join().expect("it has reported");
    broker.create_topic("t", 1);
}

#[test]
fn wrong_requests_and_idle_connections_do_not_keep_probes_out() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1", "--admin-names", "A.example, b.example"]);
    let admin = admin_of(&broker);
    let status = |line, headers: &str| exchange(&admin, line, headers).map(|(status, _)| status);
    assert_eq!(status("GET /metrics", "Host: evil.example\r\n"), Some(421));
    assert_eq!(status("GET /api/v1/top/topics", "Host: evil.example\r\n"), Some(421));
    assert_eq!(status("GET /metrics/", "Host: b.example:9644\r\n"), Some(200));
    assert_eq!(status("GET /health/live", "Host: evil.example\r\n"), Some(200));
    assert_eq!(
        (status("POST /metrics", ""), status("GET /../metadata", ""), status("\0", "")),
        (Some(405), Some(404), Some(400))
    );
    assert_ne!(status("GET /metrics", &format!("A: {}\r\n", "a".repeat(1 << 20))), Some(200));
    let open = exchange(&admin, "GET /metrics", "Accept: application/openmetrics-text;version=1.0.0\r\n");
    assert!(open.expect("it answers").1.ends_with("\n# EOF\n"));

    let mut idle: Vec<_> = (0..100).map(|_| TcpStream::connect(&admin).expect("it accepts")).collect();
    assert_eq!(get(&admin, "/health/live").0, 200);
    idle[0].set_read_timeout(Some(PATIENCE)).expect("a valid time");
    assert_eq!(idle[0].read(&mut [0]).expect("the oldest one is closed"), 0);
    let wrong = run(ringlog().args(["health", "--admin", &broker.address.to_string()])).code(1);
    assert!(wrong.stderr.contains("admin port"), "{}", wrong.stderr);
}

#[test]
fn a_login_on_the_admin_port_needs_its_password_and_the_right_to_describe_the_cluster() {
    let data = folder();
    let password = data.path().join("password");
    fs::write(&password, "a long secret").expect("a file can be written");
    let password = password.to_str().expect("it is text");
    let broker =
        Broker::start_with(&data.path().join("data"), &["--cores", "1", "--admin-password-file", password]);
    let as_admin = |arguments: &[&str]| {
        broker.run(&[arguments, &["--user", "admin", "--password-file", password]].concat())
    };
    let admin = admin_of(&broker);
    let status = |pair: &str| {
        let header =
            format!("Authorization: Basic {}\r\n", base64::engine::general_purpose::STANDARD.encode(pair));
        exchange(&admin, "GET /metrics", &header).expect("it answers").0
    };
    as_admin(&["user", "add", "scraper", "--new-password-file", password]);
    assert_eq!(
        (status("admin:a long secret"), status("admin:wrong"), status("scraper:a long secret")),
        (200, 401, 403)
    );
    as_admin(&["acl", "add", "scraper", "describe", "--cluster"]);
    assert_eq!(status("scraper:a long secret"), 200);
    scrape_until(&[admin], &[("logins_failed_total{listener=\"admin\",mechanism=\"PLAIN\"}", Some(1.0))]);
}

#[test]
fn without_trust_in_loopback_the_admin_port_needs_a_login_for_all_but_its_probes() {
    let data = folder();
    let password = data.path().join("password");
    fs::write(&password, "a long secret").expect("a file can be written");
    let password = password.to_str().expect("it is text");
    let flags = ["--cores", "1", "--admin-password-file", password, "--trust-loopback", "off"];
    let broker = Broker::start_with(&data.path().join("data"), &flags);
    let (status, words) = get(&admin_of(&broker), "/metrics");
    assert!(status == 401 && words.contains("requires a login"), "{status} {words}");
    assert_eq!(get(&admin_of(&broker), "/health/live").0, 200);
}

#[test]
fn the_client_library_counts_what_the_broker_counts() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    broker.create_topic("t", 1);
    let (sender, reports) = channel();
    let has_panicked = std::sync::atomic::AtomicBool::new(false);
    let builder = Client::builder().on_statistics(Duration::ZERO, move |all| {
        assert!(
            has_panicked.swap(true, std::sync::atomic::Ordering::Relaxed),
            "this must not end the client"
        );
        drop(sender.send(all.clone()));
    });
    let client = block_on(builder.connect([broker.address.to_string()])).expect("it connects");
    let producer = block_on(client.producer("t").build()).expect("the topic is there");
    for _ in 0..5 {
        block_on(async { producer.send(Record::new("value")).await.expect("it is taken").await })
            .expect("it is stored");
    }
    assert!(block_on(client.admin().create_topic("t").send()).is_err());
    let counted = client.statistics();
    assert_eq!(
        (counted.sent_records, counted.produce_ack.count(), counted.request_errors["TopicExists"]),
        (5, 5, 1)
    );
    assert!(counted.sent_bytes > 5 * 61 && counted.received_bytes > 0 && counted.connections_lost == 0);
    let acks = ("produce_ack_seconds_count{ack=\"disk\"}", Some(5.0));
    scrape_until(
        &[admin_of(&broker)],
        &[acks, ("connections{listener=\"native\"}", Some(counted.connections as f64))],
    );
    broker.kill();
    while next_of(&reports, || "the callback is not called".to_owned()).expect("the client runs").connections
        > 0
    {}
    assert!(client.statistics().connections_lost > 0);
}

#[test]
fn records_written_with_epoll_survive_a_kill_and_are_read_by_the_usual_backend() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "2", "--io", " EPOLL"]);
    assert!(broker.said.contains("using epoll"), "{}", broker.said);
    broker.create_topic("t", 1);
    broker.run_with_input(&["produce", "t"], many_lines(5_000));
    broker.kill();
    assert!(Broker::start(data.path()).run(&["consume", "t", "--until-end"]).text() == many_lines(5_000));
    assert!(run(ringlog().args(["serve", "--io", "poll"])).code(2).stderr.contains("`uring` nor `epoll`"));
}

#[test]
fn completions_and_man_pages_name_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(run(ringlog().args(["completions", shell])).ok().text().contains("admin-listen"), "{shell}");
    }
    let pages = folder();
    run(ringlog().arg("man").arg(pages.path().join("man1"))).ok();
    let page = fs::read_to_string(pages.path().join("man1/ringlog-topic-create.1")).expect("it was written");
    assert!(page.contains("partitions"), "{page}");
}

#[test]
fn a_hook_waits_while_the_cluster_needs_its_broker_for_the_majority() {
    let mut cluster = Cluster::start();
    let admin = cluster.admins[0].clone();
    let health = |arguments: &[&str]| {
        let mut command = ringlog();
        command.args(["health", "--admin", &admin]).args(arguments);
        command
    };
    run(&mut health(&["majority", "--wait", "1m"])).ok();
    drop(cluster.brokers[2].take());
    patiently(|wait| (thread::sleep(wait), get(&admin, "/health/majority").0 == 503).1.then_some(()))
        .expect("it is needed");
    let mut hook =
        Running::spawn(&mut health(&["cluster", "--keep-majority", "1h", "--while-resolves", "localhost"]));
    hook.child.stderr.as_mut().expect("it is piped").read_exact(&mut [0]).expect("it says why it waits");
    cluster.brokers[2] = Some(Running::spawn(&mut cluster.serve(3)));
    assert!(hook.finish().stderr.contains("would lose its majority"));
}
