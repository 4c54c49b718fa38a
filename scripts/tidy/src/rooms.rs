//! Checks the order of the folders in the broker's crates: a file may use its own folder and those on the
//! floors before it in this table. Folders of one floor do not use each other. `layers.rs` has the order of
//! the crates.

use crate::imports;
use crate::tree::Tree;

/// The layers (floors) of folders, the lowest first. Files outside of folders have their own name here.
const FLOORS: &[&[&str]] = &[
    // broker/base
    &["limits"],
    &["config"],
    &["meters", "health"],
    &["metadata"],
    &["security"],
    &["net"],
    &["cores"],
    // broker/cluster
    &["replica"],
    // broker/control
    &["control"],
    // broker/engine
    &["shard"],
    &["ops"],
    &["coordinators"],
    &["queues"],
    // broker/offsite
    &["mirrors", "remote"],
    // The protocols and the admin port
    &["gateway"],
    &["native", "kafka", "amqp", "mqtt", "stomp", "http", "admin", "demo"],
    &["node", "commands"],
    // broker
    &["check"],
    &["doctor"],
    &["offline"],
    &["cli"],
    &["main"],
];
/// Each of these crates counts as one folder with the crates in it, apart from the folders in `GATEWAYS`.
const WHOLE_CRATES: &[&str] =
    &["commands", "control", "demo", "gateway", "native", "kafka", "http", "admin", "node"];
/// The protocols in `broker/gateway/`.
const GATEWAYS: &[&str] = &["amqp", "mqtt", "stomp"];
/// Paths of other crates, the folders that may name them, and the reason. Tests may name all of them.
const OUTSIDE: &[(&[&str], Rooms, &str)] = &[
    (
        &["tokio", "hyper"],
        Rooms::Only(&["http", "admin"]),
        "only `http/` and `admin/` have threads without the reactor",
    ),
    (
        &["ringlog_kafka::messages", "ringlog_kafka::request", "ringlog_kafka::reply", "ringlog_kafka::Code"],
        Rooms::Only(&["kafka", "mirrors"]),
        "only `kafka/` and its client `mirrors/` know the requests and the error codes of Kafka",
    ),
    (
        &["ringlog_protocol::errors", "ringlog_protocol::ErrorCode", "ringlog_protocol::ErrorReply"],
        Rooms::AllBut(&["cores", "replica", "control", "shard", "ops", "coordinators", "queues", "kafka"]),
        "the errors of all protocols are in `ops/error.rs`",
    ),
    (
        &["ringlog_protocol::messages", "ringlog_protocol::Kind"],
        Rooms::AllBut(&["coordinators", "queues", "kafka"]),
        "coordinators and other protocols know no native request",
    ),
];

/// A folder, a crate, and the only module of that crate that the folder may name.
const ONE_MODULE: &[(&str, &str, &str)] =
    &[("cli", "ringlog_broker_http", "describe"), ("commands", "ringlog_broker_http", "describe")];

/// A set of folders.
enum Rooms {
    Only(&'static [&'static str]),
    AllBut(&'static [&'static str]),
}

impl Rooms {
    fn have(&self, file: &str) -> bool {
        let room = room(file).unwrap_or_default();
        match self {
            Rooms::Only(rooms) => rooms.contains(&room),
            Rooms::AllBut(rooms) => !rooms.contains(&room),
        }
    }
}

/// Finds imports from a higher folder, and from crates that a folder must not know.
pub fn check(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    let is_root = |path: &&str| {
        path.starts_with("broker/") && (path.ends_with("src/lib.rs") || path.ends_with("src/main.rs"))
    };
    let roots: Vec<&str> = tree.texts(".rs").map(|(path, _)| path).filter(is_root).collect();
    for (from, targets) in roots.iter().flat_map(|root| imports::of(tree, root)) {
        for (to, item) in targets {
            let (Some(own), Some(other)) = (rank(&from), rank(&to)) else {
                findings.push(format!("{from}, {to}: a folder without a row in scripts/tidy/src/rooms.rs"));
                continue;
            };
            if other.0 > own.0 || other.0 == own.0 && other != own {
                findings.push(format!(
                    "{from}: takes {item} from {to}, which is not below it: see scripts/tidy/src/rooms.rs"
                ));
            }
        }
    }
    for (file, path) in roots.iter().flat_map(|root| imports::paths(tree, root)) {
        let is_in = |outer: &&str| {
            path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        };
        let broken = OUTSIDE.iter().filter(|(paths, rooms, _)| paths.iter().any(is_in) && !rooms.have(&file));
        findings.extend(broken.map(|(_, _, reason)| format!("{file}: names {path}, but {reason}")));
        for (folder, package, module) in ONE_MODULE {
            let allowed = format!("{package}::{module}");
            if room(&file) == Some(*folder) && is_in(package) && !is_in(&allowed.as_str()) {
                findings.push(format!("{file}: names {path}, but `{folder}/` may use only {allowed}"));
            }
        }
    }
    findings
}

/// The folder of a file, or its own name if it is in none.
fn room(file: &str) -> Option<&str> {
    let (package, inside) = file.split_once("/src/")?;
    let folder = inside.split(['/', '.']).next()?;
    let outer = package.strip_prefix("broker/").and_then(|path| path.split('/').next());
    let whole = outer.filter(|name| WHOLE_CRATES.contains(name));
    Some(whole.filter(|_| !GATEWAYS.contains(&folder)).unwrap_or(folder))
}

/// The floor of a file, and the place of its folder there.
fn rank(file: &str) -> Option<(usize, usize)> {
    let room = room(file)?;
    let place = |(floor, rooms): (usize, &&[&str])| Some((floor, rooms.iter().position(|one| *one == room)?));
    FLOORS.iter().enumerate().find_map(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_room_may_use_those_below_it_and_none_above() {
        let of = |security: &'static str, net: &'static str| {
            check(&Tree::of(&[
                ("broker/base/src/lib.rs", "mod net;\nmod security;\n"),
                ("broker/base/src/security.rs", security),
                ("broker/base/src/net/mod.rs", "pub mod outbox;\n"),
                ("broker/base/src/net/outbox.rs", net),
            ]))
        };
        assert!(of("pub struct Caller;\n", "use crate::security::Caller;\n").is_empty());
        assert_eq!(of("use crate::net::outbox::Outbox;\n", "pub struct Outbox;\n").len(), 1);
    }

    #[test]
    fn rooms_of_one_floor_do_not_use_each_other() {
        let files = [
            ("broker/base/src/lib.rs", "mod health;\nmod meters;\n"),
            ("broker/base/src/health.rs", "use crate::meters::Meters;\n"),
            ("broker/base/src/meters.rs", "pub struct Meters;\n"),
        ];
        assert_eq!(check(&Tree::of(&files)).len(), 1);
    }

    #[test]
    fn a_gateway_may_use_the_shared_modules_and_no_other_gateway() {
        let of = |stomp: &'static str, wire: &'static str| {
            check(&Tree::of(&[
                ("broker/gateway/src/lib.rs", "mod amqp;\nmod stomp;\nmod wire;\n"),
                ("broker/gateway/src/amqp/mod.rs", "pub struct Table;\n"),
                ("broker/gateway/src/stomp/mod.rs", stomp),
                ("broker/gateway/src/wire.rs", wire),
            ]))
        };
        assert!(of("use crate::wire::Wire;\n", "pub struct Wire;\n").is_empty());
        assert_eq!(of("use crate::amqp::Table;\n", "").len(), 1);
        assert_eq!(of("", "use crate::amqp::Table;\n").len(), 1);
    }

    /// The number of findings for a crate in which only this module has code.
    fn findings(package: &str, module: &str, code: &str) -> usize {
        let (root, file) = (format!("{package}/src/lib.rs"), format!("{package}/src/{module}/mod.rs"));
        check(&Tree::of(&[(&root, &format!("mod {module};\n")), (&file, code)])).len()
    }

    #[test]
    fn only_admin_and_tests_use_tokio_and_hyper() {
        for code in [
            "use tokio::net;\n",
            "use hyper::*;\n",
            "pub use hyper as web;\n",
            "fn f() { tokio::spawn(g); }\n",
        ] {
            assert_eq!(findings("broker/admin", "server", code), 0);
            assert_eq!(findings("broker", "node", &format!("#[cfg(test)]\nmod tests {{ {code} }}\n")), 0);
            assert_eq!((findings("broker", "node", code), findings("broker", "cli", code)), (1, 1), "{code}");
        }
    }

    #[test]
    fn the_command_line_uses_only_describe_of_the_http_crate() {
        assert_eq!(findings("broker", "cli", "use ringlog_broker_http::describe::{json, topic};\n"), 0);
        assert_eq!(findings("broker", "cli", "use ringlog_broker_http::{Api, describe::json};\n"), 1);
        assert_eq!(findings("broker", "node", "use ringlog_broker_http::Api;\n"), 0);
    }

    #[test]
    fn requests_and_error_codes_stay_in_their_protocol() {
        let of_kafka = "use ringlog_kafka::{Code, Uuid, messages::JoinGroupRequest};\n";
        let native = "use ringlog_protocol::{Ack, ErrorCode, messages::GroupRequest};\n";
        for (package, module, found) in [
            ("broker/kafka", "handlers", (0, 2)),
            ("broker/native", "handlers", (2, 0)),
            ("broker/engine", "coordinators", (2, 2)),
            ("broker/engine", "ops", (2, 1)),
        ] {
            assert_eq!(
                (findings(package, module, of_kafka), findings(package, module, native)),
                found,
                "{package}"
            );
        }
    }

    #[test]
    fn a_folder_that_is_not_in_the_table_is_found() {
        let files = [
            ("broker/base/src/lib.rs", "mod attic;\nmod config;\n"),
            ("broker/base/src/attic.rs", "use crate::config::C;\n"),
            ("broker/base/src/config/mod.rs", ""),
        ];
        assert_eq!(check(&Tree::of(&files)).len(), 1);
    }
}
