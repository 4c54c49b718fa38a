//! Users, ACLs and quotas.

mod entries;
mod host;
mod quota;
mod rule;
mod rules;
mod words;

pub use entries::{Access, Change, Entries, Key};
pub use host::Host;
pub use quota::{Entity, Name, Quotas};
pub use rule::{CLUSTER_NAME, Principal, Resource, Rule, SUBJECT_PREFIX};
pub use rules::{Decision, Rules};
pub use words::{Operation, Pattern, Permission, Rate, ResourceKind};
