//! What users get wrong or try on their first day: each command refuses it, warns of it, or accepts it.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use ringlog_client::{Client, Record, block_on};

use super::helpers::{Broker, Ran, Running, folder, free_address, ringlog, run, run_with_input};

/// Runs a command whose words have no spaces.
fn ask(broker: &Broker, line: &str, input: &str) -> Ran {
    run_with_input(&mut broker.ringlog(&Vec::from_iter(line.split(' '))), input.as_bytes())
}

#[track_caller]
fn says(ran: Ran, code: i32, words: &str) -> Ran {
    assert!(ran.stderr.contains(words), "{words:?} is missing in: {}", ran.stderr);
    ran.code(code)
}

fn with_topic(data: &Path) -> Broker {
    let broker = Broker::start_with(data, &["--cores", "1"]);
    broker.create_topic("t", 1);
    broker
}

#[test]
fn an_expected_offset_succeeds_only_if_it_holds() {
    let data = folder();
    let broker = with_topic(data.path());
    let produce =
        |more: &str, input| ask(&broker, &format!("produce t --partition 0 --expect-offset{more}"), input);
    produce("=0", "a\n").ok();
    says(produce("=-1", "b\n"), 2, "an offset from 0");
    says(produce("=0 --ack none", "b\n"), 2, "--ack none");
    says(produce("=0", ""), 1, "ends at offset 1");
    produce("=1", "").ok();
    assert_eq!(ask(&broker, "consume t --until-end", "").text(), "a\n");
}

#[test]
fn input_in_another_form_gets_a_warning() {
    let data = folder();
    let broker = with_topic(data.path());
    let warned =
        says(ask(&broker, "produce t --key-sep : --null N", "a:N\r\nb:N\r\n"), 0, "line 1 ends with CR LF");
    assert_eq!(warned.stderr.lines().count(), 2);
    assert_eq!(
        ask(&broker, "produce t --key-sep : --null N --crlf", "\u{feff}c:N\r\n").stderr,
        "acked 1 of 1 records\n"
    );
    assert_eq!(ask(&broker, "consume t --until-end --null - --format %k%v", "").text(), "aN\rbN\rc-");
    let at = |time: &str| ask(&broker, "produce t --json", &format!(r#"{{"value":"","timestamp":{time}}}"#));
    says(at("1769860800"), 0, "looks like seconds");
    assert!(!at("1769860800000").stderr.contains("warning"));
    says(ask(&broker, "consume t --group g --format jsonl --count 1", ""), 2, "expected `json`");
    says(ask(&broker, "consume t --format {value} --count 1", ""), 0, "no placeholder");
}

#[test]
fn text_of_others_does_not_command_the_terminal() {
    let data = folder();
    let broker = with_topic(data.path());
    let (text, escaped) = ("\x1b[2J\u{9b}\u{202e}", r"\u{1b}[2J\u{9b}\u{202e}");
    ask(&broker, &format!("topic alter t --set leader.replication.throttled.replicas={text}"), "").ok();
    let reset = says(ask(&broker, &format!("group reset-offsets {text} --topic t --to 0"), ""), 0, escaped);
    for line in ["topic describe t", "group list", &format!("group describe {text}")] {
        assert!(ask(&broker, line, "").text().contains(escaped), "{line}");
    }
    let json = ask(&broker, "group list --json", "");
    assert_eq!(serde_json::from_str::<serde_json::Value>(json.text()).unwrap()[0]["name"], text);
    let log = Broker::start_with(&data.path().join(text), &["--cores", "1"]).said.clone();
    for shown in [&reset.stderr, json.text(), &log] {
        assert!(!shown.contains(['\x1b', '\u{9b}', '\u{202e}']), "{shown:?}");
    }
}

#[test]
fn acls_that_match_nothing_and_spaces_in_passwords_are_named() {
    let data = folder();
    let [password, spaced] =
        [("right", "a-long-password\n"), ("spaced", "a-long-password \n")].map(|(name, text)| {
            fs::write(data.path().join(name), text).unwrap();
            data.path().join(name).display().to_string()
        });
    let broker =
        Broker::start_with(&data.path().join("data"), &["--cores", "1", "--admin-password-file", &password]);
    let admin = |line: &str| {
        ask(&broker, &format!("--user admin --password-file={password} {line}"), "secret-of-alice")
    };
    admin("user add alice").ok();
    says(admin("acl add alice,bob read --topic t --deny"), 0, "has no user `alice,bob`");
    says(admin("acl add alice read --topic a;b"), 2, "no topic can have the name");
    assert!(!admin("acl add alice read --topic t").ok().stderr.contains("warning"));
    admin("acl add alice read --topic t --deny --host 10.0.0.0/8").ok();
    says(admin("acl test alice read --topic t"), 0, "test that with --host");
    admin("acl test alice read --topic t --host 10.1.2.3").code(1);
    admin("acl add Group:ext read --topic t --deny").ok();
    says(admin("acl test alice read --topic t"), 0, "such as Group:ext");
    says(admin("acl test Group:ext read --topic t"), 1, "");
    says(
        ask(&broker, &format!("topic list --user admin --password-file {spaced}"), ""),
        1,
        "ends with a space",
    );
}

#[test]
fn an_endless_file_is_refused() {
    let client = format!("topic list --broker {}", free_address());
    for line in [
        "serve --config",
        "check --config",
        &format!("{client} --tls-ca"),
        &format!("{client} --user a --password-file"),
    ] {
        let ran = run(ringlog().args(line.split(' ')).arg("/dev/zero"));
        assert!(
            ran.code != Some(0) && ran.stderr.contains("more than 16777216 bytes"),
            "{line}: {}",
            ran.stderr
        );
    }
}

#[test]
fn messages_name_the_cause() {
    let data = folder();
    let broker = with_topic(data.path());
    says(ask(&broker, "topic create two --set min.insync.replicas=2", ""), 0, "the topic has 1 replica,");
    says(ask(&broker, "topic alter t --set flush.ms=5", ""), 0, "has no effect");
    assert_eq!(ask(&broker, "topic alter t --set min.insync.replicas=1", "").stderr, "changed t\n");
    says(ask(&broker, "consume t --group=", ""), 1, "the name of the group is empty");
    says(ask(&broker, "produce t --delivery-timeout 0", ""), 1, "--delivery-timeout 0");
    says(ask(&broker, "topic alter t --set retention.ms=1M", ""), 1, "m (minutes)");
    assert!(!ask(&broker, "topic delete nope", "").code(1).stderr.contains("create"));
    assert!(!ask(&broker, "consume t --jsn-lines", "").code(2).stderr.contains("-- --"));
    let admin = broker.said.split("http://").nth(1).and_then(|rest| rest.split('/').next()).unwrap();
    says(ask(&broker, &format!("topic list --broker {admin}"), ""), 1, "it answers in HTTP");
}

#[test]
fn the_admin_port_names_its_broker() {
    let (data, listen, admin) = (folder(), free_address(), free_address());
    let serve = ["serve", "--cores", "1", "--listen", &listen, "--admin-listen", &admin, "--data"];
    let _broker = Broker::spawn(ringlog().args(serve).arg(data.path()));
    let (mut stream, mut answer) = (TcpStream::connect(admin).unwrap(), String::new());
    stream.write_all(b"GET /health/live HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(&format!("\r\nringlog-listen: {listen}\r\n")), "{answer}");
}

#[test]
fn usual_forms_are_taken() {
    let data = folder();
    let broker = with_topic(data.path());
    says(ask(&broker, "topic create t --if-not-exists --partitions 2", ""), 0, "with 1 partition");
    ask(&broker, "topic delete nope --if-exists", "").ok();
    ask(&broker, "produce t --file -", "a\n").ok();
    let first = ["--broker", &broker.address.to_string(), "consume", "t", "--json", "--until-end"];
    assert!(run(ringlog().args(first)).ok().text().contains(r#""value":"a""#));
}

#[test]
fn a_group_reads_until_the_end_also_if_that_is_a_marker() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    broker.create_topic("t", 3);
    let read = || ask(&broker, "consume t --group g --until-end --committed", "").ok().text().to_owned();
    assert_eq!(read(), "");
    ask(&broker, "produce t --partition 1", "a\nb\n").ok();
    assert_eq!(read(), "a\nb\n");
    block_on(async {
        let client = Client::connect([broker.address.to_string()]).await.unwrap();
        let mut transaction = client.transaction("x").build().await.unwrap();
        drop(transaction.send("t", Record::new("c").partition(2)).await.unwrap());
        transaction.commit().await.unwrap();
    });
    assert_eq!(read(), "c\n");
    assert_eq!(read(), "");
}

#[test]
fn offsets_of_many_partitions_stay_with_their_partitions() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    broker.create_topic("t", 300);
    ask(&broker, "produce t --partition 200", "a\nb\n").ok();
    ask(&broker, "group reset-offsets g --topic t --to -1", "").ok();
    let group: serde_json::Value =
        serde_json::from_str(ask(&broker, "group describe g --json", "").text()).unwrap();
    let lags = group["partitions"].as_array().unwrap().iter().map(|one| one["lag"].as_i64().unwrap());
    assert!(lags.eq((0..300).map(|partition| i64::from(partition == 200))));
}

#[test]
fn options_give_the_behaviour_of_an_earlier_version() {
    let (data, taken) = (folder(), TcpListener::bind("127.0.0.1:0").unwrap());
    let taken = taken.local_addr().unwrap().to_string();
    let flags = [
        "--cores",
        "1",
        "--admin-listen",
        &taken,
        "--kafka-listen",
        "127.0.0.1:0",
        "--ready-line-ends-with-time",
    ];
    let broker = Broker::start_with(data.path(), &flags);
    assert!(broker.said.contains("the port is taken") && !broker.said.contains("ready"), "{}", broker.said);
    let second = broker.ready.split(", ").nth(1).unwrap();
    assert!(second.starts_with("for Kafka on") && broker.ready.ends_with(" ms"), "{}", broker.ready);
    for (line, default, option, with_option) in [
        ("topic create t --set segment.ms=0", 1, "--skip-out-of-range", 0),
        ("consume t --from 999 --until-end", 0, "--strict-from", 1),
        ("produce t --partition 9", 1, "--allow-empty", 0),
    ] {
        ask(&broker, line, "").code(default);
        ask(&broker, &format!("{line} {option}"), "").code(with_option);
    }
    ask(&broker, "produce t", "a\n").ok();
    let mut reader = Running::spawn(&mut broker.ringlog(&["consume", "t", "--signal-as-exit-code"]));
    let lines = reader.lines();
    lines.recv().unwrap();
    reader.signal("TERM");
    assert_eq!(reader.child.wait().unwrap().code(), Some(143));
}

#[test]
fn root_is_warned_of_the_directory_of_another_user() {
    let data = folder();
    if std::os::unix::fs::chown(data.path(), Some(12_345), None).is_err() {
        return eprintln!("not run: this is not root");
    }
    assert!(Broker::start_with(data.path(), &["--cores", "1"]).said.contains("running as root"));
}

#[test]
fn the_pages_of_a_package_link_only_to_its_files() {
    let share = folder();
    run(Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../packages/documents")).arg(share.path())).ok();
    for pages in ["doc/ringlog", "doc/ringlog/decisions"].map(|name| share.path().join(name)) {
        for page in fs::read_dir(&pages)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.extension().is_some_and(|end| end == "md"))
        {
            for rest in fs::read_to_string(&page).unwrap().split("](").skip(1) {
                let target = rest.split([')', '#']).next().unwrap();
                assert!(
                    target.contains("://") || pages.join(target).exists(),
                    "{}: {target}",
                    page.display()
                );
            }
        }
    }
    assert!(
        ["prometheus/alerts.yaml", "grafana/ringlog.json"].iter().all(|file| share
            .path()
            .join("ringlog")
            .join(file)
            .exists())
    );
}

#[test]
fn the_lag_of_a_group_has_the_partitions_without_an_offset() {
    let data = folder();
    let broker = with_topic(data.path());
    ask(&broker, "group reset-offsets g --topic t --to begin", "").ok();
    ask(&broker, "topic alter t --partitions 2", "").ok();
    ask(&broker, "produce t --partition 1", "a\nb\n").ok();
    let described: serde_json::Value =
        serde_json::from_str(ask(&broker, "group describe g --json", "").text()).unwrap();
    assert_eq!(described["partitions"][1]["lag"], 2, "{described}");
}

#[test]
fn values_that_cannot_work_as_given_are_explained() {
    let data = folder();
    let broker = with_topic(data.path());
    says(ask(&broker, "consume t --partition 0-2", ""), 2, "such as 0,1,2");
    says(ask(&broker, "consume t --timeout 0", ""), 1, "--timeout 0 does not wait");
    says(ask(&broker, "produce new\nline", ""), 1, r"no topic `new\nline`: a topic name has only");
    says(ask(&broker, "group reset-offsets g --topic t --to 9", ""), 0, "so 9 becomes 0");
    let file = data.path().join("import.txt");
    fs::write(&file, "a\nb\n").unwrap();
    let import = format!("produce t --name import --resume {}", file.display());
    ask(&broker, &import, "").ok();
    says(ask(&broker, &import, ""), 0, "2 records are in the log already; the file has no others");
}
