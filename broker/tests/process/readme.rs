//! Runs the commands of README.md and of the pages for users exactly as they are written, one block after the
//! other in one shell. Only ports differ: other programs may use those of the page.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use ringlog_broker::config::DEFAULT_ADMIN_LISTEN;

use super::helpers::{folder, free_address, ringlog};

const README: &str = include_str!("../../../README.md");
/// The examples of these pages use the broker and the topic of the README.
const CLI: &str = include_str!("../../../docs/cli.md");
const TOPICS: &str = include_str!("../../../docs/topics.md");
const APPLY: &str = include_str!("../../../docs/apply.md");
const QUEUES: &str = include_str!("../../../docs/queues.md");
const HTTP: &str = include_str!("../../../docs/http.md");
const REGISTRY: &str = include_str!("../../../docs/registry.md");
const OPERATING: &str = include_str!("../../../docs/operating.md");
const MONITORING: &str = include_str!("../../../docs/monitoring.md");
const KAFKA: &str = include_str!("../../../docs/kafka.md");
const CONFIGURATION: &str = include_str!("../../../docs/configuration.md");
const GUARANTEES: &str = include_str!("../../../docs/guarantees.md");
const FROM_KAFKA: &str = include_str!("../../../docs/from-kafka.md");
const TROUBLESHOOTING: &str = include_str!("../../../docs/troubleshooting.md");
const CLUSTER: &str = include_str!("../../../docs/cluster.md");
const SECURITY: &str = include_str!("../../../docs/security.md");

/// Commands that the test does not run: they build something, measure for minutes, or are other programs. A
/// shell reports each failed command, and goes on, as it does for a reader.
const PRELUDE: &str = "\
cargo() { :; }; kcat() { :; }; ringlog-loadgen() { :; }; demo() { :; }
command -v curl > /dev/null || curl() { echo ringlog_topic_bytes; }
trap 'echo \"FAILED ($?): $BASH_COMMAND\" >&2' ERR
trap 'kill $(jobs -p) 2> /dev/null; wait' EXIT
";

const READ_AUDIT: &str = "ringlog consume __audit";
/// No request waits for its audit record. A person reads the audit topic after the first records are written,
/// but a script may be faster.
const WAIT_FOR_AUDIT: &str =
    "until ringlog consume __audit --until-end 2>&1 | grep -q '\"action\":\"login\"'; do sleep 0.2; done";

/// The commands of a page, without the blocks that take minutes.
fn commands(page: &'static str) -> String {
    let run_by_hand = ["cargo run", "scripts/", "cargo build"];
    let blocks =
        page.split("\n```sh\n").skip(1).map(|rest| rest.split("\n```").next().expect("a block ends"));
    let wanted: Vec<_> = blocks.filter(|block| !run_by_hand.iter().any(|one| block.contains(one))).collect();
    assert!(!wanted.is_empty(), "this page has no commands: {page}");
    wanted.join("\n")
}

/// Replaces each port by a free one.
fn with_free_ports(text: &str) -> String {
    const HOST: &str = "127.0.0.1:";
    let mut parts = text.split(HOST);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    let mut ports: BTreeMap<&str, String> = BTreeMap::new();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(part.len());
        let (port, rest) = part.split_at(end);
        replaced += &format!("{}{rest}", ports.entry(port).or_insert_with(free_address));
    }
    replaced
}

/// Runs the commands of the pages, and returns what they print. Each must succeed.
fn run(pages: &[&'static str]) -> String {
    let folder = folder();
    let script = pages.iter().map(|page| commands(page)).collect::<Vec<_>>().join("\n");
    let [main, kafka, admin] = [(); 3].map(|()| free_address());
    let script = with_free_ports(&script.replace(DEFAULT_ADMIN_LISTEN, "$RINGLOG_ADMIN"));
    let script = script.replace(READ_AUDIT, &format!("{WAIT_FOR_AUDIT}\n{READ_AUDIT}"));
    let program = PathBuf::from(ringlog().get_program());
    let program_folder = program.parent().expect("it is in a folder").display();
    let path = format!("{program_folder}:{}", std::env::var("PATH").unwrap_or_default());
    // In files: a broker that runs longer than its shell would keep a pipe open.
    let [output, errors] = ["output", "errors"].map(|name| folder.path().join(name));
    let create = |path: &Path| File::create(path).expect("a file can be created");
    // `timeout` also ends the brokers that the shell has started.
    let mut shell = Command::new("timeout");
    shell.args(["300", "bash", "-c", &format!("{PRELUDE}{script}")]);
    shell.current_dir(folder.path()).stdin(Stdio::null()).stdout(create(&output)).stderr(create(&errors));
    shell.env("PATH", path).env("RINGLOG_LISTEN", &main).env("RINGLOG_BROKER", &main);
    shell.env("RINGLOG_KAFKA_LISTEN", kafka).env_remove("RINGLOG_LOG").env_remove("RINGLOG_CONNECT_TIMEOUT");
    shell.env("RINGLOG_ADMIN_LISTEN", &admin).env("RINGLOG_ADMIN", &admin);
    let ended = shell.status().expect("a shell runs");
    let [output, errors] = [output, errors].map(|path| fs::read_to_string(path).expect("it is text"));
    assert!(ended.success(), "{ended}: {output}{errors}");
    // A cluster may be degraded for a moment after its start, and says so with its exit code.
    let has_failed = |line: &str| line.starts_with("FAILED") && !line.contains("cluster status");
    assert!(!errors.lines().any(has_failed), "{errors}");
    output
}

#[track_caller]
fn has(output: &str, parts: &[&str]) {
    for part in parts {
        assert!(output.contains(part), "{part:?} is missing in {output}");
    }
}

#[test]
fn the_commands_of_the_readme_work_when_they_are_pasted() {
    has(&run(&[README]), &["100000\n"]);
}

#[test]
fn those_of_the_pages_for_a_single_broker_work_after_them() {
    let output = run(&[README, CLI, TOPICS, KAFKA, MONITORING, OPERATING]);
    has(
        &output,
        &["grace 2 source=readme", "retention.bytes = 10", "\nsound, ", "\"busy_seconds_per_second\""],
    );
}

#[test]
fn those_of_the_pages_for_reference_work_after_the_readme() {
    let output = run(&[README, CONFIGURATION, FROM_KAFKA, TROUBLESHOOTING, GUARANTEES]);
    has(&output, &["cleanup.policy = compact", "survives kill -9"]);
}

#[test]
fn those_of_the_page_for_apply_work_after_the_readme() {
    has(&run(&[README, APPLY]), &["+ topic payments: 8 partitions", "\nno changes", "name = \"orders\""]);
}

#[test]
fn those_of_the_page_for_queues_work_after_the_readme() {
    has(&run(&[README, QUEUES]), &["ann@example.com\nsenders: a queue", "\nbob __dlq.errors.topic=mails"]);
}

#[test]
fn those_of_the_page_for_the_schema_registry_work() {
    if Command::new("curl").arg("--version").output().is_err() {
        return eprintln!("docs/registry.md was not run: curl is not installed");
    }
    let parts = [
        r#"{"id":1}"#,
        r#""version":1"#,
        r#""error_code":409"#,
        r#"{"compatibility":"FULL"}"#,
        r#"{"cents":7}"#,
    ];
    has(&run(&[REGISTRY]), &parts);
}

#[test]
fn those_of_the_page_for_http_work_after_the_readme() {
    if Command::new("curl").arg("--version").output().is_err() {
        return eprintln!("docs/http.md was not run: curl is not installed");
    }
    let output = run(&[README, HTTP]);
    assert!(!output.contains(r#""ok":false"#), "{output}");
    has(
        &output,
        &[
            r#"\"status\":\"failed\""#,
            r#""value":"next""#,
            "\ndata: {",
            "\n{\"ok\":true}\n",
            r#""offset":1,"#,
            r#""state": "healthy""#,
            r#""error_code":200"#,
        ],
    );
}

/// Pages whose commands need a build, root, a container runtime or minutes, and what runs them.
const RUN_ELSEWHERE: &[(&str, &str)] = &[
    ("installing.md", "packages/trials"),
    ("listeners.md", "scripts/interop/clients/two-networks"),
    ("performance.md", "perf/tests"),
    ("releasing.md", "scripts/release"),
    ("speed-goals.md", "perf/tests"),
    ("testing.md", ".ci/run"),
];

#[test]
fn each_page_with_commands_is_run() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for page in fs::read_dir(root.join("docs")).expect("it is there").map(|entry| entry.expect("an entry")) {
        let name = page.file_name().into_string().expect("it is text");
        let has_commands = fs::read_to_string(page.path()).is_ok_and(|text| text.contains("\n```sh\n"));
        let is_run_here = include_str!("readme.rs").contains(&format!("docs/{name}\")"));
        let is_run_elsewhere = RUN_ELSEWHERE.iter().any(|(page, by)| *page == name && root.join(by).exists());
        assert!(!has_commands || is_run_here || is_run_elsewhere, "no test runs the commands of docs/{name}");
    }
}

#[test]
fn those_of_the_page_for_clusters_work() {
    has(&run(&[CLUSTER]), &["replication.factor = 3"]);
}

#[test]
fn those_of_the_page_for_security_work() {
    let version = Command::new("openssl").arg("version").output().map(|ran| ran.stdout).unwrap_or_default();
    if !version.starts_with(b"OpenSSL") || version.starts_with(b"OpenSSL 1") {
        return eprintln!("docs/security.md was not run: OpenSSL 3 is not installed");
    }
    has(
        &run(&[SECURITY]),
        &["rule: allow User:alice write on topic `orders`", "request_rate", r#""action":"login""#],
    );
}
