//! Users, ACLs and quotas as keys and values, both in JSON. The file of a single node, the metadata log and
//! the native protocol all carry these texts. `docs/on_disk.md` describes them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::from_str;

use super::quota::{Entity, Name, Quotas};
use super::rule::Rule;
use super::rules::Rules;
use super::words::Rate;
use crate::sasl::Mechanism;
use crate::sasl::credential::{Credential, Hash, ROUNDS};

/// All keys and their values.
pub type Entries = BTreeMap<String, String>;
/// A key and its new value. `None` removes the key.
pub type Change = (String, Option<String>);

/// What an entry is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Key {
    /// The value is a [`Credential`].
    User(String, Hash),
    /// The value is `null`.
    Rule(Rule),
    /// The value is a number.
    Quota(Entity, Rate),
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it has no map")
}

impl Key {
    /// Reads a key.
    ///
    /// # Errors
    /// If the key is invalid, or is another spelling of a valid key: no client could remove such an entry.
    pub fn read(text: &str) -> Result<Key, String> {
        let key = from_str(text).ok().filter(|key| json(key) == text);
        key.ok_or_else(|| "the key is not that of a user, a rule or a quota".to_owned())
    }

    /// The change that sets the value of this key.
    pub fn put(&self, value: &impl Serialize) -> Change {
        (json(self), Some(json(value)))
    }

    /// The change that removes this key.
    pub fn remove(&self) -> Change {
        (json(self), None)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::User(name, hash) => write!(f, "{} of user `{name}`", Mechanism::Scram(*hash).name()),
            Key::Rule(rule) => write!(f, "rule: {rule}"),
            Key::Quota(Entity { user, client }, rate) => {
                write!(f, "{rate} of user {user}, client id {client}")
            }
        }
    }
}

/// The users, ACLs and quotas that the entries define.
#[derive(Debug, Default)]
pub struct Access {
    /// The credentials, by user.
    pub users: BTreeMap<String, BTreeMap<Hash, Credential>>,
    /// The ACLs.
    pub rules: Rules,
    /// The quotas.
    pub quotas: Quotas,
}

impl Access {
    /// Reads and checks entries.
    ///
    /// # Errors
    /// What is wrong with the first invalid entry. The message has no part of a value.
    pub fn read<'a>(entries: impl IntoIterator<Item = (&'a String, &'a String)>) -> Result<Access, String> {
        let mut access = Access::default();
        for (key, value) in entries {
            match Key::read(key)? {
                Key::User(name, _) if name.is_empty() || name.contains(char::is_control) => {
                    return Err("a user needs a name, without control characters".to_owned());
                }
                Key::User(name, hash) => {
                    let credential =
                        from_str(value).ok().filter(|it: &Credential| ROUNDS.contains(&it.rounds));
                    let credential =
                        credential.ok_or("a credential has a salt, keys, and 4096 to 16384 rounds")?;
                    access.users.entry(name).or_default().insert(hash, credential);
                }
                Key::Rule(rule) => rule.check().map(|()| access.rules.add(rule))?,
                Key::Quota(Entity { user: Name::Any, client: Name::Any }, _) => {
                    return Err("a quota is for a user, a client id, or both".to_owned());
                }
                Key::Quota(entity, rate) => {
                    let limit = from_str(value).ok().filter(|limit: &f64| *limit > 0.0);
                    access.quotas.0.insert((entity, rate), limit.ok_or("a quota is a number above 0")?);
                }
            }
        }
        Ok(access)
    }
}
