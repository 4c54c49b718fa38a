//! The schema ids that the registry has confirmed to this core, so that it is not asked for each batch.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use ringlog_broker_base::limits::{MAX_KNOWN_SCHEMA_IDS, SCHEMA_REFUSAL_LOGGED_EVERY};
use ringlog_reactor::{Instant, now};

/// The part of a record that has a schema id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    /// The name of the part, which is also the end of its subject's name.
    pub fn name(self) -> &'static str {
        if self == Part::Key { "key" } else { "value" }
    }
}

/// The id of a topic, a part of its records, and a schema id.
pub type SchemaUse = (u64, Part, u32);

/// The uses of schema ids that the registry has confirmed. Each look-up gets the registry's count of changes,
/// and all uses are forgotten when that count changes.
#[derive(Default)]
pub struct KnownSchemas {
    changes: Cell<u64>,
    uses: RefCell<BTreeSet<SchemaUse>>,
    logged_at: Cell<Option<Instant>>,
}

impl KnownSchemas {
    pub fn has(&self, changes: u64, wanted: SchemaUse) -> bool {
        self.changes.get() == changes && self.uses.borrow().contains(&wanted)
    }

    /// Adds a confirmed use. `changes` is the number from before the request to the registry.
    pub fn add(&self, changes: u64, confirmed: SchemaUse) {
        let mut uses = self.uses.borrow_mut();
        if self.changes.replace(changes) != changes || uses.len() >= MAX_KNOWN_SCHEMA_IDS {
            uses.clear();
        }
        uses.insert(confirmed);
    }

    /// Whether a refusal gets a line in the log now.
    pub fn may_log(&self) -> bool {
        let is_due = self.logged_at.get().is_none_or(|at| now() - at >= SCHEMA_REFUSAL_LOGGED_EVERY);
        if is_due {
            self.logged_at.set(Some(now()));
        }
        is_due
    }
}
