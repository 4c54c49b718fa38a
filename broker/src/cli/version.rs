//! The text of `ringlog --version`, and the kind of this build.

use std::sync::LazyLock;

use ringlog_replication::levels::NEWEST;

/// Whether this is the build of `cargo run`, which optimizes only the path of a record.
pub const IS_QUICK_BUILD: bool = ringlog_macros::is_quick_build!();
/// How to get the build for production.
pub const INSTALL: &str = "cargo install --locked --path broker";

/// The version, the commit, and the newest feature level that this binary knows. The variable
/// `RINGLOG_COMMIT` of the build names the commit. No date: the same source always gives the same binary.
pub fn text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let commit = option_env!("RINGLOG_COMMIT").filter(|commit| !commit.is_empty()).unwrap_or("unknown");
        format!("{} ({commit}, level {NEWEST})", env!("CARGO_PKG_VERSION"))
    });
    &TEXT
}
