//! Checks that the files that a page names, in backticks or in a link, exist, and the headings in links, too.

use crate::tree::Tree;

/// The README shows how to begin. Everything else has a page of its own.
const MAX_README_LINES: usize = 110;

/// Each row of this page begins with a part of a message, in backticks.
const TROUBLESHOOTING: &str = "docs/troubleshooting.md";

/// Checks the `.md` files.
pub fn check(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for (page, text) in tree.texts(".md") {
        for (index, line) in lines_outside_code_blocks(text) {
            let named = backticked(line).filter(|name| names_a_path(tree, name) && !exists(tree, page, name));
            for name in named.chain(links(line).filter(|link| !leads_somewhere(tree, page, link))) {
                findings.push(format!("{page}:{}: names `{name}`, which does not exist", index + 1));
            }
        }
    }
    findings.extend(unknown_messages(tree));
    let lines = tree.text("README.md").map_or(0, |text| text.lines().count());
    if lines > MAX_README_LINES {
        findings.push(format!("README.md: {lines} lines, the limit is {MAX_README_LINES}"));
    }
    findings
}

/// Finds rows whose message is not in any source file. Messages in capital letters come from Kafka's clients,
/// and are skipped.
fn unknown_messages(tree: &Tree) -> impl Iterator<Item = String> {
    let rows = tree.text(TROUBLESHOOTING).unwrap_or_default().lines().filter(|line| line.starts_with("| `"));
    let messages = rows.flat_map(|row| backticked(row.split('|').nth(1).unwrap_or_default()));
    let is_in_code = |message: &str| {
        tree.texts(".rs").any(|(path, text)| path.contains("/src/") && text.contains(message))
    };
    let unknown =
        messages.filter(move |message| message.contains(char::is_lowercase) && !is_in_code(message));
    unknown.map(|message| format!("{TROUBLESHOOTING}: no program has the message `{message}`"))
}

/// Whether the file of a link exists, and the heading after its `#`.
fn leads_somewhere(tree: &Tree, page: &str, link: &str) -> bool {
    let (path, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { beside(page, path) };
    let has_heading = |text| headings(text).any(|known| known == heading);
    tree.has(&target) && (heading.is_empty() || tree.text(&target).is_some_and(has_heading))
}

/// The headings of a page, as links name them: in lower case, without punctuation, with `-` for spaces.
fn headings(text: &str) -> impl Iterator<Item = String> {
    lines_outside_code_blocks(text).filter(|(_, line)| line.starts_with('#')).map(|(_, line)| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
        kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
    })
}

/// Lines between ``` fences are commands and output, not names of files.
fn lines_outside_code_blocks(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut fenced = false;
    text.lines().enumerate().filter(move |(_, line)| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        !fenced && !fence
    })
}

fn backticked(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

/// Targets of `[text](target)` in the repository.
fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next()).filter(|target| {
        let outside = target.contains("://") || target.starts_with("mailto:");
        !outside && !target.is_empty()
    })
}

/// Whether a word in backticks is a path of the repository: it looks like one, and it begins with a folder of
/// the root or ends like a source file or a page. `a/<name>/b` and `*.log` are patterns.
fn names_a_path(tree: &Tree, name: &str) -> bool {
    let plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_./-:#@".contains(&byte));
    if !plain || name.starts_with(['/', '-']) || name.contains("..") {
        return false;
    }
    let path = path_of(name);
    let source = [".rs", ".md"].iter().any(|ending| path.len() > ending.len() && path.ends_with(ending));
    let below_root = path.split_once('/').is_some_and(|(first, _)| tree.has(first));
    source || below_root
}

/// The file in `broker/src/lib.rs:12`, `lib.rs::name` and `page.md#part`.
fn path_of(name: &str) -> &str {
    name.split([':', '#']).next().unwrap_or_default().trim_end_matches('/')
}

fn exists(tree: &Tree, page: &str, name: &str) -> bool {
    let path = path_of(name).trim_start_matches("./");
    tree.has_suffix(path) || tree.has(&beside(page, path))
}

/// The path in the repository of a path that `page` names from its own folder.
fn beside(page: &str, path: &str) -> String {
    let mut folder: Vec<&str> = page.split('/').collect();
    folder.pop();
    let mut rest = path.trim_end_matches('/');
    while let Some(above) = rest.strip_prefix("../") {
        folder.pop();
        rest = above;
    }
    folder.push(rest);
    folder.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(page: &str, text: &str) -> Vec<String> {
        check(&Tree::of(&[(page, text), ("docs/wire.md", ""), ("broker/src/handlers/produce.rs", "")]))
    }

    #[test]
    fn paths_that_exist_are_fine() {
        let text =
            "see `docs/wire.md`, `broker/src/handlers/`, `handlers/produce.rs:12` and `wire.md#frame`\n";
        assert!(findings("README.md", text).is_empty());
    }

    #[test]
    fn a_path_that_does_not_exist_is_found_with_its_line() {
        let found = findings("README.md", "\nsee `docs/nowhere.md`\n");
        assert_eq!(found, ["README.md:2: names `docs/nowhere.md`, which does not exist"]);
    }

    #[test]
    fn a_missing_source_file_is_found_by_its_ending() {
        assert_eq!(findings("README.md", "`handlers/consume.rs`\n").len(), 1);
    }

    #[test]
    fn a_broken_link_is_found_and_a_link_beside_the_page_is_not() {
        assert_eq!(findings("README.md", "[x](docs/gone.md)\n").len(), 1);
        assert!(
            findings("docs/on_disk.md", "[x](wire.md) [y](../docs/wire.md) [z](https://a.b/c.md)\n")
                .is_empty()
        );
    }

    #[test]
    fn a_link_to_a_heading_that_is_gone_is_found() {
        let text = "# `a`: The Start, now\n[x](#a-the-start-now) [y](#the-start)\n```sh\n# no heading\n```\n[z](#no-heading)\n";
        let found = findings("README.md", text);
        assert_eq!(
            found,
            [
                "README.md:2: names `#the-start`, which does not exist",
                "README.md:6: names `#no-heading`, which does not exist"
            ]
        );
    }

    #[test]
    fn advice_for_a_message_that_is_gone_is_found() {
        let page = "| `is full`, `NOT_LEADER` | `a` |\n| `is empty` | |\n";
        let tree = Tree::of(&[(TROUBLESHOOTING, page), ("broker/src/a.rs", "say!(\"the disk is full\");")]);
        assert_eq!(check(&tree), ["docs/troubleshooting.md: no program has the message `is empty`"]);
    }

    #[test]
    fn a_long_readme_is_found() {
        assert!(findings("README.md", &"\n".repeat(MAX_README_LINES)).is_empty());
        assert_eq!(findings("README.md", &"\n".repeat(MAX_README_LINES + 1)).len(), 1);
    }

    #[test]
    fn commands_patterns_and_code_blocks_are_not_paths() {
        let text = "`--file F` `topics/<name>/x.rs` `a/b` `docs/*.md`\n```\n`docs/nowhere.md`\n```\n";
        assert!(findings("README.md", text).is_empty());
    }
}
