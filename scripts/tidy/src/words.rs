//! Checks the width of comments, the length of functions, and words that are hard to understand.

use crate::source::blank_comments_and_strings;
use crate::tree::Tree;

/// The most columns of a comment, as for code.
const MAX_COLUMNS: usize = 110;
/// The most lines of a function, from its name to its last brace.
const MAX_FUNCTION_LINES: usize = 70;
/// Words that comments and pages must not use, and what to write instead.
const WORDS: &[(&str, &str)] = &[
    ("anew", "again"),
    ("believe", "use, or assume"),
    ("believed", "used, or assumed"),
    ("everybody", "all clients, or all tasks"),
    ("nobody", "no client, or no task"),
    ("nobody's", "what it belongs to"),
    ("outlive", "survive, or remain after"),
    ("outlives", "survives, or remains after"),
    ("somebody", "a client, or a task"),
    ("somebody's", "whose it is"),
    ("tell", "return, report or notify"),
    ("tells", "returns, reports or notifies"),
    ("told", "returned, reported or notified"),
    ("whoever", "who, or the one that"),
];
/// Phrases that comments and pages must not use, and what to write instead.
const PHRASES: &[(&str, &str)] = &[
    ("See the head of this file.", "one sentence that says what this is"),
    ("for ever", "forever"),
    ("known bug", "mutant"),
    ("planted bug", "mutant"),
];
/// Functions that may be longer. Rows may leave this list, but no new ones may come.
const LONG_FUNCTIONS: &[(&str, &str)] = &[
    ("testing/client/tests/client/support.rs", "serve"),
    ("testing/storage/tests/storage/common/random_damage.rs", "damage"),
];

/// Checks comments, functions and pages.
pub fn check(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    // The programs of `compat/` stay as they were written.
    for (path, text) in tree
        .texts(".rs")
        .filter(|(path, _)| *path != "scripts/tidy/src/words.rs")
        .filter(|(path, _)| !path.starts_with("compat/"))
    {
        for (number, line) in (1..).zip(text.lines()) {
            if !line.trim_start().starts_with("//") {
                continue;
            }
            let columns = line.chars().count();
            if columns > MAX_COLUMNS {
                findings.push(format!(
                    "{path}:{number}: a comment of {columns} columns, the limit is {MAX_COLUMNS}"
                ));
            }
            if line.contains("/// # Errors ") || line.contains("/// # Panics ") {
                findings.push(format!("{path}:{number}: rustdoc shows this whole line as a heading"));
            }
            findings.extend(banned_in(line).map(|words| format!("{path}:{number}: {words}")));
        }
        for (name, number, lines) in long_functions(text) {
            if !LONG_FUNCTIONS.contains(&(path, name.as_str())) {
                findings.push(format!(
                    "{path}:{number}: `{name}` has {lines} lines, the limit is {MAX_FUNCTION_LINES}"
                ));
            }
        }
    }
    for (path, text) in tree.texts(".md") {
        for (number, line) in (1..).zip(text.lines()) {
            findings.extend(banned_in(line).map(|words| format!("{path}:{number}: {words}")));
        }
    }
    findings
}

fn banned_in(line: &str) -> impl Iterator<Item = String> + '_ {
    let words = line.split(|letter: char| !letter.is_alphanumeric() && !['\'', '_'].contains(&letter));
    let words = words.filter_map(|word| {
        let word = word.to_lowercase();
        let (banned, plain) = WORDS.iter().find(|(banned, _)| *banned == word)?;
        Some((*banned, *plain))
    });
    // Only whole words count: `for every` is right.
    let has = |phrase: &str| line.split(phrase).skip(1).any(|rest| !rest.starts_with(char::is_alphabetic));
    let phrases = PHRASES.iter().copied().filter(move |(phrase, _)| has(phrase));
    words.chain(phrases).map(|(banned, plain)| format!("not `{banned}`: {plain}"))
}

/// The name, line and length of each function that is too long. With rustfmt's layout, a function ends at the
/// first closing brace with its own indentation.
fn long_functions(text: &str) -> Vec<(String, usize, usize)> {
    let code = blank_comments_and_strings(text);
    let lines: Vec<&str> = code.lines().collect();
    let mut long = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let Some(name) = function_named_in(line) else { continue };
        let indentation = &line[..line.len() - line.trim_start().len()];
        let rest = lines[at..].iter();
        let ends =
            |line: &&str| line.strip_prefix(indentation).is_some_and(|rest| rest.starts_with(['}', ';']));
        let is_declared_only = line.trim_end().ends_with(';');
        let length = rest.clone().skip(1).position(ends).map_or(1, |lines| lines + 2);
        if length > MAX_FUNCTION_LINES && !is_declared_only && !line.trim_end().ends_with('}') {
            long.push((name.to_owned(), at + 1, length));
        }
    }
    long
}

fn function_named_in(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().skip_while(|word| {
        matches!(*word, "pub" | "const" | "async" | "unsafe" | "extern") || word.starts_with("pub(")
    });
    if words.next() != Some("fn") {
        return None;
    }
    words.next()?.split(['(', '<']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_comment_is_found_and_wide_code_is_not() {
        let wide = "x".repeat(MAX_COLUMNS);
        let text = format!("    // {wide}\n    let a = \"{wide}\";\n");
        assert_eq!(check(&Tree::of(&[("client/src/a.rs", &text)])).len(), 1);
    }

    #[test]
    fn text_on_the_line_of_a_heading_is_found() {
        let text = "/// # Errors If it fails.\n/// # Panics\n/// If it is empty.\n";
        let findings = check(&Tree::of(&[("client/src/a.rs", text)]));
        assert_eq!(findings, ["client/src/a.rs:1: rustdoc shows this whole line as a heading"]);
    }

    #[test]
    fn a_banned_word_is_found_in_comments_and_pages_and_not_in_code() {
        let text = "// Made anew.\nlet anew = 1; // fine\n/// A renewal: see `made_anew`.\n";
        let findings = check(&Tree::of(&[("client/src/a.rs", text), ("README.md", "Whoever reads.\n")]));
        assert_eq!(
            findings,
            ["client/src/a.rs:1: not `anew`: again", "README.md:1: not `whoever`: who, or the one that"]
        );
    }

    #[test]
    fn a_comment_that_only_points_elsewhere_is_found() {
        assert_eq!(check(&Tree::of(&[("client/src/a.rs", "/// See the head of this file.\n")])).len(), 1);
    }

    #[test]
    fn a_long_function_is_found_by_its_name() {
        let body = "    go();\n".repeat(MAX_FUNCTION_LINES);
        let text =
            format!("fn short() {{}}\npub async fn long() {{\n{body}}}\ntrait T {{\n    fn none();\n}}\n");
        let findings = check(&Tree::of(&[("client/src/a.rs", &text)]));
        assert_eq!(findings, ["client/src/a.rs:2: `long` has 72 lines, the limit is 70"]);
    }
}
