//! `ringlog apply`, with one broker and with a cluster.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::cluster::Cluster;
use super::helpers::{Broker, Ran, folder, free_address, ringlog, run, run_with_input};
use super::remote::fill_tiered;
use super::web::{PASSWORD, password_file};

const FILE: &str = r#"
[[topic]]
name = "shop.orders"
partitions = 4
settings = { retention.ms = "30d", "cleanup.policy" = "Delete, compact", retention.consumed = "False" }

[[acl]]
who = "alice"
operations = ["read", "write"]
topic = "shop."
prefixed = true

[[quota]]
who = "alice"
produce = "10MiB"
"#;
const DELETE_ALL: &str = "--yes --delete topics,acls,quotas";

/// A broker that requires authentication. All its users have the same password.
struct Secured {
    broker: Broker,
    password: String,
    data: TempDir,
}

impl Secured {
    fn start() -> Secured {
        let data = folder();
        let password = password_file(data.path());
        let flags = ["--cores", "1", "--admin-password-file", &password];
        Secured { broker: Broker::start_with(&data.path().join("data"), &flags), password, data }
    }

    fn ask(&self, user: &str, line: &str, input: &str) -> Ran {
        let mut command = self.broker.ringlog(&line.split_whitespace().collect::<Vec<_>>());
        command.env("RINGLOG_USER", user).env("RINGLOG_PASSWORD_FILE", &self.password);
        run_with_input(&mut command, input.as_bytes())
    }

    fn admin(&self, line: &str) -> Ran {
        self.ask("admin", line, PASSWORD).ok()
    }

    fn apply(&self, flags: &str, file: &str) -> Ran {
        self.ask("admin", &format!("apply - {flags}"), file)
    }

    fn export(&self) -> String {
        self.admin("apply --export").text().to_owned()
    }
}

#[track_caller]
fn says(ran: Ran, code: i32, parts: &[&str]) {
    let ran = ran.code(code);
    let all = format!("{}{}", ran.text(), ran.stderr);
    for part in parts {
        assert!(all.contains(part), "{part:?} is missing in {all}");
    }
}

#[test]
fn a_file_is_applied_once_and_its_export_is_no_change() {
    let secured = Secured::start();
    let diff = [
        "+ ACL allow User:alice write on topic `shop.` (prefixed)\n",
        "+ quota produce of user alice: 10MiB\n",
        "+ topic shop.orders: 4 partitions\n",
        "    retention.ms = 30d\n",
        "4 to create, 0 to change, 0 to delete\n",
        "has no user `alice`",
    ];
    says(secured.apply("--dry-run", FILE), 1, &diff);
    says(secured.apply("", FILE), 2, &["nothing was changed", "--yes"]);
    assert_eq!(secured.export(), "");
    says(secured.apply("--yes", &format!("\u{feff}{}", FILE.replace('\n', "\r\n"))), 0, &["made 4 changes"]);
    says(secured.admin("topic describe shop.orders"), 0, &["retention.ms = 2592000000"]);
    secured.admin("acl test alice write --topic shop.orders");
    for file in [FILE, &secured.export()] {
        assert_eq!(secured.apply("--dry-run --delete topics,acls,quotas", file).ok().text(), "no changes\n");
    }
}

#[test]
fn drift_is_shown_and_repaired() {
    let secured = Secured::start();
    secured.apply("--yes", FILE).ok();
    secured.admin("topic alter shop.orders --set retention.ms=-1 --set segment.bytes=1m");
    secured.admin("quota set alice --produce 1k");
    let file = FILE.replace("partitions = 4", "partitions = 6");
    let diff = [
        "retention.ms: -1 -> 30d\n",
        "segment.bytes: 1MiB -> 1GiB (default)\n",
        "4 -> 6 partitions",
        "1KiB -> 10MiB",
        "retention gets shorter",
    ];
    says(secured.apply("--dry-run", &file), 1, &diff);
    let json: serde_json::Value =
        serde_json::from_str(secured.apply("--yes --json", &file).ok().text()).unwrap();
    let last = &json["changes"][2];
    assert!(last["partitions"]["to"] == 6 && last["done"] == true, "{json}");
    secured.apply("--dry-run", &file).ok();
}

#[test]
fn a_file_with_a_mistake_changes_nothing() {
    let secured = Secured::start();
    secured.apply("--yes", FILE).ok();
    secured.admin("topic create other");
    let before = secured.export();
    for (right, wrong, causes) in [
        ("partitions", "partitons", ["line 4: unknown key", "did you mean `partitions`?"]),
        ("retention.ms", "retension.ms", ["line 5: unknown setting", "did you mean `retention.ms`?"]),
        ("partitions = 4", "partitions = 2", ["line 4: ", "has 4 partitions, and cannot go down to 2"]),
        ("partitions = 4", "replicas = 3", ["line 4: ", "ringlog cluster reassign shop.orders"]),
        ("{ ", "{ ack = 'memory', ", ["line 5: ", "`ack` of the topic"]),
        ("\"shop.\"", "\"shop*\"", ["line 7: ", "is no pattern"]),
        ("prefixed", "\"\\u001b[2J\"", ["line 11: ", "[2J"]),
    ] {
        let ran =
            secured.apply(DELETE_ALL, &format!("{}[[topic]]\nname = 'new'", FILE.replace(right, wrong)));
        assert!(!ran.stderr.contains('\x1b'));
        says(ran, 2, &causes);
    }
    says(secured.apply(DELETE_ALL, "# nothing\n"), 2, &["is empty"]);
    says(secured.apply(DELETE_ALL, "[[quota]]\nwho = 'a'\nrequests = 1"), 2, &["has no topic"]);
    assert_eq!(secured.export(), before);
}

#[test]
fn only_the_named_kinds_are_deleted_and_never_the_reserved_topics() {
    let secured = Secured::start();
    for line in ["topic create old", "topic create _schemas", "acl add bob read --topic old"] {
        secured.admin(line);
    }
    secured.admin("quota set alice --requests 5");
    says(secured.apply("--yes", FILE), 0, &["? topic old is not in the file", "3 not in the file"]);
    secured.apply("--dry-run", FILE).ok();
    says(secured.apply("--yes --delete acls", FILE), 0, &["- ACL allow User:bob", "made 1 change"]);
    says(
        secured.apply(DELETE_ALL, FILE),
        0,
        &["- topic old, with all", "- quota requests", "made 2 changes"],
    );
    let topics = secured.admin("topic list --internal");
    assert!(topics.text().contains("_schemas") && !topics.text().contains("old"), "{}", topics.text());
    assert!(!secured.export().contains("bob"));
}

#[test]
fn a_user_with_few_permissions_learns_what_is_hidden_and_what_was_done() {
    let secured = Secured::start();
    secured.admin("topic create secret --partitions 3");
    secured.admin("user add bob");
    secured.admin("acl add bob create,describe --topic bob. --prefixed");
    let apply = |flags: &str, file: &str| secured.ask("bob", &format!("apply - {flags}"), file);
    let own = "[[topic]]\nname = 'bob.a'\n";
    says(apply("--yes", FILE), 2, &["may not list the ACLs"]);
    says(apply("--yes --delete topics", own), 2, &["may not see all topics"]);
    says(apply("--dry-run", "[[topic]]\nname = 'secret'"), 2, &["may not see the topic `secret`"]);
    says(apply("--yes", own), 0, &["made 1 change", "the diff leaves those out"]);
    says(secured.ask("bob", "apply --export", ""), 1, &["# Incomplete", "name = \"bob.a\""]);
    let file = format!("{own}partitions = 2\nsettings.segment.ms = '1d'\n[[topic]]\nname = 'bob.b'");
    for flag in ["--dry-run", "--yes"] {
        says(apply(flag, &file), 2, &["cannot change topic bob.a", "nothing was changed"]);
    }
    says(apply("--dry-run", &format!("{own}partitions = 2")), 1, &["1 -> 2 partitions", "not validated"]);

    // Only the changes themselves show whether a new ACL allows them.
    secured.admin("acl add bob alter,describe --cluster");
    let acl = |operations| format!("\n[[acl]]\nwho = 'bob'\noperations = '{operations}'\ntopic = 'bob.a'");
    let outcomes = ["done: create topic bob.b", "failed: change topic bob.a", "not tried: ", "made 2 of 4"];
    says(apply("--yes", &(file.clone() + &acl("read"))), 1, &outcomes);
    says(apply("--yes", &(file + &acl("alter,alter-configs"))), 0, &["made 4 changes"]);
}

#[test]
fn a_terminal_is_asked() {
    if Command::new("script").arg("--version").output().is_err() {
        return eprintln!("the question was not tested: script is not installed");
    }
    let secured = Secured::start();
    fs::write(secured.data.path().join("file"), FILE).unwrap();
    for (answer, code, outcome) in [("\n", 2, "nothing was changed"), ("yes\n", 0, "made 4 changes")] {
        let client = secured.broker.ringlog(&[]);
        let mut script = Command::new("script");
        script.envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))));
        script.env("PROGRAM", client.get_program()).current_dir(secured.data.path());
        script.args(["-qec", "\"$PROGRAM\" apply file --user admin --password-file password", "/dev/null"]);
        says(run_with_input(&mut script, answer.as_bytes()), code, &["Make these changes?", outcome]);
    }
}

#[test]
fn a_dry_run_tells_a_missing_broker_from_drift() {
    let mut command = ringlog();
    run_with_input(command.args(["apply", "-", "--dry-run", "--broker", &free_address()]), FILE.as_bytes())
        .code(2);
    says(run(ringlog().args(["apply", "no-such-file"])), 2, &["cannot read no-such-file"]);
}

#[test]
fn a_single_broker_takes_several_topics_and_one_replica() {
    let data = folder();
    let broker = Broker::start_with(data.path(), &["--cores", "1"]);
    let topics = (0..8).map(|number| format!("[[topic]]\nname = 't{number}'\nreplicas = 1\n"));
    let file = topics.collect::<Vec<_>>().concat();
    says(broker.run_with_input(&["apply", "-", "--yes"], &file), 0, &["made 8 changes"]);
    broker.run_with_input(&["apply", "-", "--dry-run"], &file);
    let refused = run_with_input(&mut broker.ringlog(&["apply", "-", "--yes"]), FILE.as_bytes());
    says(refused, 2, &["nothing was changed", "no logins"]);
}

#[test]
fn what_a_cluster_adds_is_no_drift_and_all_its_nodes_lead_new_topics() {
    let cluster = Cluster::start();
    let apply =
        |flag, file: &str| run_with_input(&mut cluster.ringlog(&["apply", "-", flag]), file.as_bytes());
    let topics = (0..9).map(|number| format!("[[topic]]\nname = 't{number}'\n"));
    let file = topics.collect::<Vec<_>>().concat() + "[[topic]]\nname = 'one'\nreplicas = 1\n";
    apply("--yes", &file).ok();
    let leaders: Vec<_> = (0..9).map(|number| cluster.leader_of(&format!("t{number}"))).collect();
    assert!((1..=3).all(|node| leaders.contains(&node)), "{leaders:?}");
    apply("--dry-run", &file).ok();
    cluster.run(&["cluster", "reassign", "one", "--to", "1,2,3"]);
    apply("--dry-run", cluster.run(&["apply", "--export"]).text()).ok();
    says(apply("--yes", &file), 2, &["has 3 replicas, not 1"]);
    let file = file.replace("replicas = 1", "replicas = 3");
    says(apply("--yes", &file), 0, &["min.insync.replicas: 1 -> 2 (default)"]);
    apply("--dry-run", &file).ok();
}

#[test]
fn what_the_broker_refuses_stops_a_dry_run_and_all_changes() {
    let (store, secured) = (folder(), Secured::start());
    secured.admin(&format!("remote set {}", store.path().display()));
    secured.admin("topic create t");
    let before = secured.export();
    for (name, setting, cause) in [
        ("t", "local.retention.ms = '8d'", "line 4: cannot change topic t: `local.retention.ms` is"),
        ("u", "local.retention.ms = '8d'", "line 4: cannot create topic u: `local.retention.ms` is"),
        ("t", "cleanup.policy = 'compact'", "drops 0 records"),
        ("t", "min.insync.racks = 2", "this broker is alone"),
        ("u", "min.insync.racks = 2", "this broker is alone"),
        ("u", "mirror.name = 'm'", "only a mirror"),
    ] {
        let file = format!("\n[[topic]]\nname = '{name}'\nsettings.{setting}\n{FILE}");
        for flags in ["--dry-run", DELETE_ALL] {
            says(secured.apply(flags, &file), 2, &[cause, "nothing was changed"]);
        }
    }
    assert_eq!(secured.export(), before);
}

#[test]
fn a_copy_is_switched_off_and_on_and_the_dropped_records_are_counted() {
    let (store, data) = (folder(), folder());
    let broker = Broker::start_with(data.path(), &["--cores", "2"]);
    let apply = |file: &str| run_with_input(&mut broker.ringlog(&["apply", "-", "--yes"]), file.as_bytes());
    let stored = |topic| broker.run(&["topic", "describe", topic]).text().to_owned();
    broker.run(&["remote", "set", store.path().to_str().unwrap()]);
    broker.create_topic("t", 1);
    let (plain, off) = ("[[topic]]\nname = 't'\n", "settings.remote.storage.enable = false\n");
    says(apply(&format!("{plain}{off}")), 0, &["drops 0 records", "made 1 change"]);
    assert!(stored("t").contains("remote.storage.enable = false"));
    says(apply(plain), 0, &["remote.storage.enable: false -> (default)"]);
    assert!(!stored("t").contains("remote.storage.enable"));

    fill_tiered(&broker);
    let accept = "settings.remote.log.delete.on.disable = true\n";
    let file = "[[topic]]\nname = 'events'\n";
    says(apply(&format!("{file}{accept}")), 0, &["made 1 change"]);
    says(
        apply(&format!("{file}{accept}{off}")),
        2,
        &["that only the object store has", "in the same request"],
    );
    let both = ["--set", "remote.storage.enable=false", "--set", "remote.log.delete.on.disable=true"];
    let altered = broker.run(&[&["topic", "alter", "events"], &both[..]].concat());
    let kept = broker.run(&["consume", "events", "--until-end"]).text().lines().count();
    says(altered, 0, &[&format!("drops {} records that only the object store has", 5000 - kept)]);
}
