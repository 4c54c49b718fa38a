//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Checks of the repository that the compiler does not make: dependencies between crates and folders, circles
//! of imports, `unsafe`, the length of files and functions, the language of comments, unused coverage marks,
//! the number of mutants, limits outside of `limits.rs`, fields for one protocol in stored formats, and the
//! links of the pages.
//!
//! Run it in the root of the workspace (`cargo run -p ringlog-tidy`). It prints `tidy: ok`, or all findings
//! and exits with 1.
#![forbid(unsafe_code)]

mod bounds;
mod circles;
mod docs;
mod formats;
mod imports;
mod invariants;
mod layers;
mod marks;
mod mutants;
mod rooms;
mod source;
mod tree;
mod unit_tests;
mod words;

use std::path::PathBuf;
use std::process::ExitCode;

fn main() -> ExitCode {
    let root = std::env::args_os().nth(1).map_or_else(|| PathBuf::from("."), PathBuf::from);
    let tree = match tree::Tree::read(&root) {
        Ok(tree) => tree,
        Err(error) => {
            eprintln!("tidy: cannot read {}: {error}", root.display());
            return ExitCode::FAILURE;
        }
    };
    let mut findings = layers::check(&tree);
    findings.extend(circles::check(&tree));
    findings.extend(rooms::check(&tree));
    findings.extend(formats::check(&tree));
    findings.extend(source::check(&tree));
    findings.extend(invariants::check(&tree));
    findings.extend(docs::check(&tree));
    findings.extend(words::check(&tree));
    findings.extend(marks::check(&tree));
    findings.extend(mutants::check(&tree));
    findings.extend(bounds::check(&tree));
    findings.extend(unit_tests::check(&tree));
    if findings.is_empty() {
        println!("tidy: ok");
        return ExitCode::SUCCESS;
    }
    for finding in &findings {
        println!("tidy: {finding}");
    }
    ExitCode::FAILURE
}
