//! Checks the order of the folders in `broker/src`: a file may use its own folder and those on the floors
//! before it in this table. Folders of one floor do not use each other: a protocol knows no other one.

use crate::imports;
use crate::tree::Tree;

const ROOT: &str = "broker/src/lib.rs";
const COMMAND_LINE: &str = "broker/src/main.rs";
/// The lowest floor first. Files outside of folders have their own name here.
const FLOORS: &[&[&str]] = &[
    &["limits"],
    &["config"],
    &["meters", "health"],
    &["metadata"],
    &["security"],
    &["net"],
    &["peers"],
    &["replica"],
    &["control"],
    &["shard"],
    &["ops"],
    &["coordinators"],
    &["native", "kafka", "admin"],
    &["node"],
    &["check"],
    &["doctor"],
    &["offline"],
];
/// Paths of other crates, the folders that may name them, and the reason. Tests may name all of them.
const OUTSIDE: &[(&[&str], Rooms, &str)] = &[
    (&["tokio", "hyper"], Rooms::Only(&["admin"]), "only `admin/` has a thread without the reactor"),
    (
        &["ringlog_kafka::messages", "ringlog_kafka::request", "ringlog_kafka::reply", "ringlog_kafka::Code"],
        Rooms::Only(&["kafka"]),
        "only `kafka/` knows the requests and the error codes of Kafka",
    ),
    (
        &["ringlog_protocol::errors", "ringlog_protocol::ErrorCode", "ringlog_protocol::ErrorReply"],
        Rooms::AllBut(&["peers", "replica", "control", "shard", "ops", "coordinators", "kafka"]),
        "the errors of all protocols are in `ops/error.rs`",
    ),
    (
        &["ringlog_protocol::messages", "ringlog_protocol::Kind"],
        Rooms::AllBut(&["coordinators", "kafka"]),
        "coordinators and other protocols know no native request",
    ),
];

/// Some folders.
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
    for (from, targets) in imports::of(tree, ROOT) {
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
    for (file, path) in [ROOT, COMMAND_LINE].into_iter().flat_map(|root| imports::paths(tree, root)) {
        let is_in = |outer: &&str| {
            path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        };
        let broken = OUTSIDE.iter().filter(|(paths, rooms, _)| paths.iter().any(is_in) && !rooms.have(&file));
        findings.extend(broken.map(|(_, _, reason)| format!("{file}: names {path}, but {reason}")));
    }
    findings
}

/// The folder of a file, or its own name if it is in none.
fn room(file: &str) -> Option<&str> {
    file.strip_prefix("broker/src/")?.split(['/', '.']).next()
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
        let of = |net: &'static str, native: &'static str| {
            check(&Tree::of(&[
                (ROOT, "mod net;\nmod native;\n"),
                ("broker/src/net/mod.rs", "pub mod outbox;\n"),
                ("broker/src/net/outbox.rs", net),
                ("broker/src/native/mod.rs", "pub mod session;\n"),
                ("broker/src/native/session.rs", native),
            ]))
        };
        assert!(of("pub struct Outbox;\n", "use crate::net::outbox::Outbox;\n").is_empty());
        assert_eq!(of("use crate::native::session::Session;\n", "pub struct Session;\n").len(), 1);
    }

    #[test]
    fn a_protocol_may_not_use_another_one_and_coordinators_know_no_requests() {
        let files = [
            (ROOT, "mod kafka;\nmod native;\nmod coordinators;\n"),
            ("broker/src/kafka.rs", "use crate::native::N;\n"),
            ("broker/src/native.rs", "pub struct N;\n"),
            ("broker/src/coordinators/mod.rs", "use ringlog_kafka::messages::JoinGroupRequest;\n"),
        ];
        assert_eq!(check(&Tree::of(&files)).len(), 2);
    }

    /// The findings for a broker in which only this folder has code.
    fn findings(room: &str, code: &str) -> Vec<String> {
        let (file, root) =
            (format!("broker/src/{room}/mod.rs"), if room == "cli" { COMMAND_LINE } else { ROOT });
        let mut files = vec![(
            root,
            "mod admin;\nmod cli;\nmod coordinators;\nmod kafka;\nmod native;\nmod node;\nmod ops;\n",
        )];
        files.extend([
            ("broker/src/admin/mod.rs", ""),
            ("broker/src/kafka/mod.rs", ""),
            ("broker/src/ops/mod.rs", ""),
        ]);
        files.push((&file, code));
        check(&Tree::of(&files))
    }

    #[test]
    fn admin_is_on_the_floor_of_the_protocols() {
        assert!(findings("admin", "use crate::ops::Topics;\n").is_empty());
        assert!(findings("node", "use crate::admin::Server;\n").is_empty());
        assert_eq!(findings("admin", "use crate::kafka::Core;\n").len(), 1);
        assert_eq!(findings("kafka", "use crate::admin::*;\n").len(), 1);
    }

    #[test]
    fn only_admin_and_tests_use_tokio_and_hyper() {
        for code in [
            "use tokio::net;\n",
            "use hyper::*;\n",
            "pub use hyper as web;\n",
            "fn f() { tokio::spawn(g); }\n",
        ] {
            assert!(findings("admin", code).is_empty());
            assert!(findings("node", &format!("#[cfg(test)]\nmod tests {{ {code} }}\n")).is_empty());
            assert_eq!((findings("node", code).len(), findings("cli", code).len()), (1, 1), "{code}");
        }
    }

    #[test]
    fn requests_and_error_codes_stay_in_their_protocol() {
        let of_kafka = "use ringlog_kafka::{Code, Uuid, messages::JoinGroupRequest};\n";
        let native = "use ringlog_protocol::{Ack, ErrorCode, messages::GroupRequest};\n";
        for (room, found) in
            [("kafka", (0, 2)), ("native", (2, 0)), ("coordinators", (2, 2)), ("ops", (2, 1))]
        {
            assert_eq!((findings(room, of_kafka).len(), findings(room, native).len()), found, "{room}");
        }
    }

    #[test]
    fn a_folder_that_is_not_in_the_table_is_found() {
        let files = [
            (ROOT, "mod attic;\nmod config;\n"),
            ("broker/src/attic.rs", "use crate::config::C;\n"),
            ("broker/src/config/mod.rs", ""),
        ];
        assert_eq!(check(&Tree::of(&files)).len(), 1);
    }
}
