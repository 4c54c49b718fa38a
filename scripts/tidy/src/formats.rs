//! Checks that no stored format has a field for one protocol. Otherwise each new protocol would need a new
//! version of the format. Use a list of names and values, as `NodeInfo::listeners` does.

use crate::source::blank_comments_and_strings;
use crate::tree::Tree;

/// The folders with types that are stored, or sent to other nodes.
const FOLDERS: &[&str] = &["broker/base/src/metadata/", "replication/src/", "security/src/", "storage/src/"];
/// A type that derives one of these can be stored.
const ENCODERS: &[&str] = &["Archive", "Serialize"];
/// All types of this folder are stored. It encodes them itself.
const FORMATS: &str = "storage/src/format/";
const PROTOCOLS: &[&str] = &["native", "kafka", "mqtt", "amqp", "stomp", "http"];
/// The first format of the metadata log had such a field, and must stay readable.
const ACCEPTED: &str = "replication/src/cluster/first_format.rs";

/// Finds fields and variants of stored types that have the name of a protocol.
pub fn check(tree: &Tree) -> Vec<String> {
    let is_checked = |path: &str| FOLDERS.iter().any(|folder| path.starts_with(folder)) && path != ACCEPTED;
    let mut findings = Vec::new();
    for (path, text) in tree.texts(".rs").filter(|(path, _)| is_checked(path)) {
        let code = blank_comments_and_strings(text);
        for (number, line) in lines_of_stored_types(&code, path.starts_with(FORMATS)) {
            let line = line.to_lowercase();
            if let Some(protocol) = PROTOCOLS.iter().find(|protocol| has_word_that_begins(&line, protocol)) {
                findings.push(format!(
                    "{path}:{number}: a stored format has a field for the protocol `{protocol}`"
                ));
            }
        }
    }
    findings
}

/// Whether a word of the line begins with `start`. So `alternative` does not match `native`.
fn has_word_that_begins(line: &str, start: &str) -> bool {
    line.split(|letter: char| !letter.is_alphanumeric()).any(|word| word.starts_with(start))
}

/// With rustfmt's layout, a type ends at the first line that begins with a closing brace or ends with `;`.
fn lines_of_stored_types(code: &str, all_are_stored: bool) -> Vec<(usize, &str)> {
    let (mut is_stored, mut is_inside) = (all_are_stored, false);
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(code.lines()) {
        is_stored |= !line.starts_with("use ") && ENCODERS.iter().any(|encoder| line.contains(encoder));
        is_inside |= line.split_whitespace().take(2).any(|word| matches!(word, "struct" | "enum"));
        if is_inside && is_stored {
            lines.push((number, line));
        }
        if line.starts_with('}') || line.trim_end().ends_with(';') {
            (is_stored, is_inside) = (all_are_stored, false);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, code: &str) -> Vec<String> {
        check(&Tree::of(&[(path, code)]))
    }

    #[test]
    fn a_field_or_a_variant_for_one_protocol_is_found() {
        let field =
            "#[derive(Archive)]\npub struct Node {\n    id: [u8; 16],\n    pub mqtt_address: String,\n}\n";
        assert_eq!(
            findings("replication/src/cluster/state.rs", field),
            ["replication/src/cluster/state.rs:4: a stored format has a field for the protocol `mqtt`"]
        );
        let variant = "#[derive(serde::Serialize)]\nenum Port {\n    Any {\n        a: u8,\n    },\n    KafkaPort(u16),\n}\n";
        assert_eq!(findings("broker/base/src/metadata/node_file.rs", variant).len(), 1);
        assert_eq!(
            findings("storage/src/format/cut.rs", "pub struct Cut {\n    is_native: bool,\n}\n").len(),
            1
        );
    }

    #[test]
    fn comments_and_types_that_are_not_stored_may_name_a_protocol() {
        let code = "use rkyv::Archive;\n#[derive(Archive)]\nstruct Stored {\n    /// As in Kafka.\n    alternative: u8,\n}\n\
                    struct InMemory {\n    kafka: String,\n}\n";
        assert!(findings("broker/base/src/metadata/this_node.rs", code).is_empty());
    }
}
