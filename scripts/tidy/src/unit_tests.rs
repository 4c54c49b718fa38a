//! Checks that no unit test is in a package with `test = false`, where `cargo test` would leave it out
//! without a message, unless a package in `testing/` compiles it.

use crate::source::blank_comments_and_strings;
use crate::tree::Tree;

/// The tools of this repository. `.ci/run` asks for their unit tests with `--lib --bins`.
const TOOLS: &[&str] = &["loadgen", "perf", "perf/instructions", "sim"];

/// Checks the sources of each package.
pub fn check(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for (manifest, text) in tree.texts("/Cargo.toml") {
        let folder = manifest.trim_end_matches("/Cargo.toml");
        if TOOLS.contains(&folder) || !text.lines().any(|line| line == "test = false") {
            continue;
        }
        let target = format!("path = \"../../{folder}/src/lib.rs\"");
        let top = folder.split_once('/').map_or(folder, |(top, _)| top);
        if tree.text(&format!("testing/{top}/Cargo.toml")).is_some_and(|tests| tests.contains(&target)) {
            continue;
        }
        let sources = format!("{folder}/src/");
        for (path, source) in tree.texts(".rs").filter(|(path, _)| path.starts_with(&sources)) {
            if blank_comments_and_strings(source).contains("test]") {
                findings
                    .push(format!("{path}: a test that never runs; remove `test = false` from {manifest}"));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_cargo_leaves_out_is_found() {
        let count =
            |manifest, path, source| check(&Tree::of(&[("a/Cargo.toml", manifest), (path, source)])).len();
        assert_eq!(count("[lib]\ntest = false\n", "a/src/lib.rs", "#[test]\nfn f() {}"), 1);
        assert_eq!(count("[lib]\ntest = false\n", "a/src/lib.rs", "//! #[test]\n"), 0);
        assert_eq!(count("[lib]\ntest = false\n", "a/tests/a.rs", "#[test]\nfn f() {}"), 0);
        assert_eq!(count("[lib]\ndoctest = false\n", "a/src/lib.rs", "#[test]\nfn f() {}"), 0);
    }

    #[test]
    fn another_package_may_compile_the_tests() {
        let count = |tests| {
            let manifest = ("a/Cargo.toml", "[lib]\ntest = false\n");
            let source = ("a/src/lib.rs", "#[test]\nfn f() {}");
            check(&Tree::of(&[manifest, source, ("testing/a/Cargo.toml", tests)])).len()
        };
        assert_eq!(count("[[test]]\npath = \"../../a/src/lib.rs\"\n"), 0);
        assert_eq!(count("[[test]]\nname = \"a\"\n"), 1);
    }
}
