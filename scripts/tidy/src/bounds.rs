//! Checks that the limits of the broker and the storage are in their `limits.rs`, where they can be found and
//! compared.

use crate::tree::Tree;

/// The folders with a `limits.rs`.
const FOLDERS: &[&str] = &["broker/", "storage/"];
/// Constants that are named like a limit but are not limits. Rows may leave this list, but no new ones may
/// come.
const ACCEPTED: &[(&str, &str)] = &[
    // The position of a field.
    ("storage/src/format/index.rs", "MAX_TIMESTAMP"),
];

/// Finds limits outside of `limits.rs`. Constants inside of functions and test modules are not checked.
pub fn check(tree: &Tree) -> Vec<String> {
    let is_checked = |path: &str| {
        FOLDERS.iter().any(|folder| path.starts_with(folder))
            && path.contains("/src/")
            && !path.ends_with("/limits.rs")
    };
    let mut findings = Vec::new();
    for (path, text) in tree.texts(".rs").filter(|(path, _)| is_checked(path)) {
        for (number, line) in (1..).zip(text.lines()) {
            let Some(name) = constant_named_in(line) else { continue };
            let is_limit = name.starts_with("MAX_") || name.ends_with("_LIMIT");
            if is_limit && !ACCEPTED.contains(&(path, name)) {
                findings.push(format!("{path}:{number}: `{name}` is a limit; move it to `limits.rs`"));
            }
        }
    }
    findings
}

/// The name of the constant that a line defines, if it is not indented.
fn constant_named_in(line: &str) -> Option<&str> {
    let (visibility, rest) = line.split_once("const ")?;
    let is_visibility = visibility.is_empty() || visibility.starts_with("pub") && visibility.ends_with(' ');
    if is_visibility { rest.split(':').next() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_outside_of_its_file_is_found() {
        let text = "pub(crate) const MAX_TOPICS: usize = 1;\nconst ROW_LIMIT: u8 = 2;\nconst NAME: u8 = 3;\n";
        let tree =
            Tree::of(&[("broker/src/a.rs", text), ("broker/src/limits.rs", text), ("client/src/a.rs", text)]);
        assert_eq!(
            check(&tree),
            [
                "broker/src/a.rs:1: `MAX_TOPICS` is a limit; move it to `limits.rs`",
                "broker/src/a.rs:2: `ROW_LIMIT` is a limit; move it to `limits.rs`",
            ]
        );
    }

    #[test]
    fn constants_of_functions_and_accepted_ones_are_left_alone() {
        let local = "fn f() {\n    const MAX_TOPICS: usize = 1;\n}\n";
        let field = "pub const MAX_TIMESTAMP: usize = 32;\n";
        let tree = Tree::of(&[("broker/src/a.rs", local), ("storage/src/format/index.rs", field)]);
        assert!(check(&tree).is_empty());
    }
}
