//! Checks that something guards the invariants in the head of a file: an assert in that file, or the tests
//! that the head names. Tests are for what no assert can see, such as the order in which writes reach a disk.

use std::collections::BTreeSet;

use crate::tree::Tree;

/// Begins the sentence of a head that names its tests.
const TESTED_BY: &str = "Tested by ";
/// These files are the checks of the invariants that they state.
const CHECKERS: &str = "sim/src/check/";

/// Checks the heads of all files.
pub fn check(tree: &Tree) -> Vec<String> {
    let tests: BTreeSet<&str> = tree.texts(".rs").flat_map(|(_, text)| test_names(text)).collect();
    let mut findings = Vec::new();
    for (path, text) in tree.texts(".rs").filter(|(path, _)| !path.starts_with(CHECKERS)) {
        let head = head(text);
        let named = named_tests(&head);
        let missing = named.iter().filter(|name| !tests.contains(*name));
        findings.extend(missing.map(|name| format!("{path}: its head names `{name}`, which is not a test")));
        if head.contains("Invariant") && named.is_empty() && !has_assert(text) {
            findings.push(format!(
                "{path}: assert the invariant of its head, or add to the head: {TESTED_BY}`name_of_a_test`."
            ));
        }
    }
    findings
}

/// The `//!` lines, joined into one.
fn head(text: &str) -> String {
    text.lines().map_while(|line| line.strip_prefix("//!")).collect()
}

fn named_tests(head: &str) -> Vec<&str> {
    let sentences = head.split(TESTED_BY).skip(1).filter_map(|rest| rest.split('.').next());
    sentences.flat_map(|sentence| sentence.split('`').skip(1).step_by(2)).collect()
}

fn test_names(text: &str) -> impl Iterator<Item = &str> {
    text.split("#[test]").skip(1).filter_map(|rest| rest.split_once("fn ")?.1.split('(').next())
}

/// Whether the text has an assert. Asserts in tests and comments do not count, and neither do debug asserts.
fn has_assert(text: &str) -> bool {
    let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let mut words =
        code.lines().filter(|line| !line.trim().starts_with("//")).flat_map(str::split_whitespace);
    words.any(|word| word.starts_with("assert") && word.contains("!("))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(rest: &str) -> Vec<String> {
        let text = format!("//! Invariant: a ≤ b.\n{rest}");
        check(&Tree::of(&[("storage/src/a.rs", &text), ("storage/tests/a.rs", "#[test]\nfn a_stays() {}")]))
    }

    #[test]
    fn an_invariant_needs_an_assert_that_a_release_has() {
        assert!(findings("fn f() { assert_eq!(a, b); }").is_empty());
        for rest in ["", "debug_assert!(a);", "// assert!(a)", "#[cfg(test)]\nmod tests { assert!(a); }"] {
            assert_eq!(findings(rest).len(), 1, "{rest}");
        }
    }

    #[test]
    fn a_head_may_name_tests_that_exist() {
        assert!(findings("//! Tested by\n//! `a_stays`. See `other`.").is_empty());
        assert_eq!(
            findings("//! Tested by `a_stays` and `gone`."),
            ["storage/src/a.rs: its head names `gone`, which is not a test"]
        );
    }
}
