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
/// The requests and replies of the protocols, which only their own folders know.
const REQUESTS: &[&str] = &[
    "ringlog_protocol::messages",
    "ringlog_kafka::messages",
    "ringlog_kafka::request",
    "ringlog_kafka::reply",
];
/// Crates that only `admin/` may use. It has a thread of its own; the shards run on the reactor.
const OF_ADMIN: &[&str] = &["tokio", "axum"];

/// Finds imports from a higher folder, coordinators that know requests, and crates outside of their folder.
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
    let coordinators = tree.texts(".rs").filter(|(path, _)| path.starts_with("broker/src/coordinators/"));
    for (path, text) in coordinators {
        for request in REQUESTS.iter().filter(|request| text.contains(**request)) {
            findings.push(format!("{path}: names {request}, but clients of all protocols use coordinators"));
        }
    }
    for (file, path) in [ROOT, COMMAND_LINE].into_iter().flat_map(|root| imports::paths(tree, root)) {
        let is_of_admin = path.split("::").next().is_some_and(|name| OF_ADMIN.contains(&name));
        if is_of_admin && room(&file) != Some("admin") {
            findings.push(format!("{file}: names {path}, but only `admin/` and tests may use this crate"));
        }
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
    fn only_admin_and_tests_use_tokio_and_axum() {
        for code in
            ["use tokio::net;\n", "use axum::*;\n", "pub use axum as web;\n", "fn f() { tokio::spawn(g); }\n"]
        {
            assert!(findings("admin", code).is_empty());
            assert!(findings("node", &format!("#[cfg(test)]\nmod tests {{ {code} }}\n")).is_empty());
            assert_eq!((findings("node", code).len(), findings("cli", code).len()), (1, 1), "{code}");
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
