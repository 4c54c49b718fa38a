//! Finds the quota of a client, in Kafka's order.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::words::Rate;

/// The user or the client id that a quota is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Name {
    /// Only this name.
    Is(String),
    /// Each name that has no quota of its own.
    Default,
    /// The name does not matter: all clients share the quota.
    Any,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Name::Is(name) => name,
            Name::Default => "(default)",
            Name::Any => "(any)",
        })
    }
}

/// The clients that a quota is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entity {
    /// The user of the clients.
    pub user: Name,
    /// The client id of the clients.
    pub client: Name,
}

/// All quotas, in units a second for each node.
#[derive(Debug, Default)]
pub struct Quotas(pub BTreeMap<(Entity, Rate), f64>);

impl Quotas {
    /// The most specific quota for a client, and the clients that share it. The user has priority over the
    /// client id.
    pub fn find(&self, user: &str, client: &str, rate: Rate) -> Option<(Entity, f64)> {
        let names = |name: &str| [Name::Is(name.to_owned()), Name::Default, Name::Any];
        let mut entities = names(user)
            .into_iter()
            .flat_map(|user| names(client).map(|client| Entity { user: user.clone(), client }));
        let ((found, _), limit) = entities.find_map(|entity| self.0.get_key_value(&(entity, rate)))?;
        let sharing =
            |found: &Name, own: &str| if *found == Name::Any { Name::Any } else { Name::Is(own.to_owned()) };
        Some((Entity { user: sharing(&found.user, user), client: sharing(&found.client, client) }, *limit))
    }
}
