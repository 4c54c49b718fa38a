//! Checks the order of the folders in `broker/src`: a file may use its own folder and those on the floors
//! before it in this table. Folders of one floor do not use each other: a protocol knows no other one.

use crate::imports;
use crate::tree::Tree;

const ROOT: &str = "broker/src/lib.rs";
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
    &["native", "kafka"],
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

/// Finds imports from a higher folder, and coordinators that know requests.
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
    findings
}

/// The floor of a file, and the place of its folder there.
fn rank(file: &str) -> Option<(usize, usize)> {
    let room = file.strip_prefix("broker/src/")?.split(['/', '.']).next()?;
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
