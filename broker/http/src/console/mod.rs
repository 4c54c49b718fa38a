//! The console: web pages, below `/console`. `docs/console.md` describes them.
//!
//! `routes` names a function for each path. A function of `pages` gets a `visit`, asks the cluster as the
//! user, and returns the blocks of its page (`view`, `table`, `form`, `chart`, `value`). `render` turns those
//! into HTML. `survey` collects the figures of all nodes, and `verdict` finds the problems in them. `changes`
//! has what forms do, `search` finds records, and `transactions` marks those that are not committed.
//!
//! Invariants:
//! - Only templates write markup, and they escape all values. So names and records stay text.
//! - A page shows and changes only what its user may.
//!
//! Tested by `markup_in_names_and_records_stays_text` and `a_user_sees_and_changes_only_what_the_acls_allow`.

mod changes;
mod chart;
mod display;
mod download;
mod form;
mod host;
mod icons;
mod pace;
mod pages;
mod render;
mod routes;
mod search;
mod survey;
mod table;
mod transactions;
mod value;
mod verdict;
mod view;
mod visit;

pub use self::host::{Console, HasSession, Host};
pub use self::render::{LOGIN, LOGOUT, file, has_path, login_page, read_form, redirect, refusal_page};
pub(crate) use self::routes::router;
