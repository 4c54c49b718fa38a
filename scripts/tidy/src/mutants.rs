//! Limits the switches of mutants in production code. Each one makes a guard harder to read, so only the
//! guards of records and permissions get one.

use crate::tree::Tree;

const MAX_SWITCHES: usize = 150;
/// The start of a switch.
const CALL: &str = "mutant(\"";
/// The simulator has the table of the mutants, and the scripts are not production code.
const SKIPPED: &[&str] = &["sim/", "scripts/"];

/// Counts the switches of all crates.
pub fn check(tree: &Tree) -> Vec<String> {
    let is_production =
        |path: &str| path.contains("/src/") && !SKIPPED.iter().any(|folder| path.starts_with(folder));
    let sources = tree.texts(".rs").filter(|(path, _)| is_production(path));
    let switches: usize = sources.map(|(_, text)| text.matches(CALL).count()).sum();
    if switches <= MAX_SWITCHES {
        return Vec::new();
    }
    vec![format!("the code has {switches} switches of mutants, but at most {MAX_SWITCHES} are allowed")]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_switch_too_many_in_production_code_is_found() {
        let one = "if is_durable || mutant(\"unsynced\") {}\n";
        let most = one.repeat(MAX_SWITCHES);
        let allowed = [("storage/src/a.rs", &*most), ("sim/src/mutants.rs", one), ("queue/tests/a.rs", one)];
        assert!(check(&Tree::of(&allowed)).is_empty());
        assert_eq!(
            check(&Tree::of(&[("storage/src/a.rs", &most), ("broker/base/src/b.rs", one)])),
            ["the code has 151 switches of mutants, but at most 150 are allowed"]
        );
    }
}
